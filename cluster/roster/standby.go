package roster

// Dispensable reports whether the cluster needs this peer neither for its data, nor to notice a failure. The peer has
// no vote and no copies, all voters are well, and two near servers have the log and watch each other.
func (r *Roster) Dispensable() bool {
	if self, _ := r.Member(r.Self); !self.NoStore {
		return false
	}
	v, servers := r.View(), 0
	for _, p := range v.Peers {
		switch {
		case p.ID == v.Self && (p.Voter || p.Stored > 0), p.Voter && !p.Available():
			return false
		case !p.Optional() && p.Available() && !v.Far(p.ID):
			servers++
		}
	}
	return servers >= 2
}
