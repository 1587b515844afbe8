package roster

// IsDispensable reports whether the cluster can do without this peer's prompt messages. The peer has no vote and no
// copies, and all voters and a near server are well.
func (r *Roster) IsDispensable() bool {
	if self, _ := r.Member(r.Self); !self.NoStore {
		return false
	}
	v := r.View()
	servers := 0
	for _, p := range v.Peers {
		switch {
		case p.ID == v.Self && (p.Voter || p.Stored > 0), p.Voter && !p.Available():
			return false
		case !p.Optional() && p.Available() && !v.Far(p.ID):
			servers++
		}
	}
	return servers > 0
}

// StoresNothing reports whether this peer is a member with --no-store, and has given up its last replica.
func (r *Roster) StoresNothing() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	own, measured := r.hints[r.Self]
	return r.members[r.Self].NoStore && measured && own.Stored == 0
}
