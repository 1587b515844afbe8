package node

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/cluster"
	"dfs/cluster/gossip"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/net/addr"
)

// hints is a peer's last report, and whether the peer seems alive.
type hints struct {
	seen     cluster.State
	stored   int64
	capacity int64
	reserve  int64 // the part of its capacity that can hold no blocks
	load     float64
	bad      uint64 // bad replicas that wait for repair
	damaged  uint64 // those of them without a good replica anywhere
	free     int64  // free bytes on the disk of its log and state; 0: unknown
	trouble  string
	stalled  bool   // its disk does not answer, while others do
	noLeader bool   // it cannot reach the leader
	misses   uint64 // number of members that others hear and it cannot reach
	work     gossip.Work
	level    uint32 // highest format level it supports; 0: not heard
	secrecy  cluster.Secrecy

	surveying  bool  // its store may lack replicas that it has not missed yet
	unreadable int64 // its share of the bytes in bad replicas that no peer can supply
}

// roster lists the members with the newest hints about each. The transport looks up addresses in it, and every
// cluster.View is made from it. It is safe for concurrent use.
type roster struct {
	self cluster.PeerID
	own  atomic.Uint32 // this peer's role

	mu      sync.Mutex
	index   uint64 // index of the newest facts
	members map[cluster.PeerID]cluster.Member
	absent  map[cluster.PeerID]state.Absence // a fact, too
	voters  map[cluster.PeerID]bool
	addrs   map[cluster.PeerID][]string // addresses from members' reports, newer than the facts
	// the sources of beacons, which may be newer than a member's last report
	sightings map[cluster.PeerID][]string

	hints   map[cluster.PeerID]hints
	leaving map[cluster.PeerID]int // removed members, with the ticks until their links are cut
	// Members that only others know, see introduce, with the ticks until they are forgotten.
	newcomers map[cluster.PeerID]int
}

const (
	leavingTicks = 8 // links to a removed peer stay for this time, so that it learns of its removal
	// A newcomer is remembered for this time after it was last named. By then the log or a snapshot has arrived.
	newcomerTicks = 5 * 60 * 4
)

func newRoster(self cluster.PeerID, known []cluster.Member) *roster {
	r := &roster{
		self:   self,
		voters: map[cluster.PeerID]bool{},
		addrs:  map[cluster.PeerID][]string{},
		hints:  map[cluster.PeerID]hints{},

		sightings: map[cluster.PeerID][]string{},

		leaving:   map[cluster.PeerID]int{},
		newcomers: map[cluster.PeerID]int{},
	}
	r.setMembers(0, known)
	return r
}

// setMembers replaces the facts.
func (r *roster) setMembers(index uint64, ms []cluster.Member) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id := range r.members {
		r.leaving[id] = leavingTicks
	}
	r.index = index
	r.members = make(map[cluster.PeerID]cluster.Member, len(ms))
	for _, m := range ms {
		r.members[m.ID] = m
		delete(r.leaving, m.ID)
		delete(r.newcomers, m.ID)
	}
	if m, ok := r.members[r.self]; ok { // a removed peer gains no rights
		r.own.Store(uint32(m.Role))
	}
}

func (r *roster) setAbsences(all map[cluster.PeerID]state.Absence) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.absent = all
}

// introduce adds members that another member has seen join since the newest facts. This peer opens links to them,
// because one of them may be the leader, which sends the log. In all other respects only the facts decide who is a
// member.
func (r *roster) introduce(all []Newcomer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range all {
		if _, ok := r.members[p.ID]; !ok && p.ID != r.self {
			r.newcomers[p.ID] = newcomerTicks
			r.addrs[p.ID] = addr.Merge([]string{p.Addr}, r.addrs[p.ID])
		}
	}
}

// remember applies the peers file after the log. The peers file has newer addresses, and newcomers if a person has
// added them.
func (r *roster) remember(peers []cluster.Member) {
	for _, m := range peers {
		if m.ID != r.self {
			r.introduce([]Newcomer{{ID: m.ID, Addr: m.Addr}})
			r.found(m.ID, m.Addrs()...)
		}
	}
}

// joinedSince returns the members that the log admitted after index.
func (r *roster) joinedSince(index uint64) (all []Newcomer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, m := range r.members {
		if m.Joined > index && len(all) < NewcomersMax {
			all = append(all, Newcomer{ID: id, Addr: portable(r.addrsWith(id))})
		}
	}
	return all
}

// tick counts time, and reports whether links must be cut.
func (r *roster) tick() (cut bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, some := range []map[cluster.PeerID]int{r.leaving, r.newcomers} {
		for id, left := range some {
			if left--; left <= 0 {
				delete(some, id)
				cut = true
			} else {
				some[id] = left
			}
		}
	}
	return cut
}

func (r *roster) setVoters(ids []cluster.PeerID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	clear(r.voters)
	for _, id := range ids {
		r.voters[id] = true
	}
}

// found records the addresses that a peer reports, or at which it was reached.
func (r *roster) found(id cluster.PeerID, addrs ...string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if m := r.members[id]; slices.Equal(m.Addrs(), addrs) {
		delete(r.addrs, id)
	} else {
		r.addrs[id] = addrs
	}
}

func (r *roster) hint(all map[cluster.PeerID]hints) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.hints = all
}

// allHints returns the hints about each member. The caller must not change the map.
func (r *roster) allHints() map[cluster.PeerID]hints {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.hints
}

// stalled reports whether a member says that its disk does not answer, while others do.
func (r *roster) stalled(id cluster.PeerID) bool { return r.allHints()[id].stalled }

// addrsOf is the transport's address book. It returns the addresses that a peer reported last, then those in the log:
// either may be the older ones.
func (r *roster) addrsOf(id cluster.PeerID) []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.addrsWith(id)
}

func (r *roster) addrsWith(id cluster.PeerID) []string { // with mu held
	m := r.members[id]
	return addr.Merge(r.sightings[id], r.addrs[id], m.Addrs())
}

// isMember reports whether a peer is a member as far as this one knows, or was one a moment ago. A peer that has just
// joined knows no members yet, and accepts every valid certificate.
func (r *roster) isMember(id cluster.PeerID) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, ok := r.members[id]
	return ok || len(r.members) == 0 || r.leaving[id] > 0 || r.newcomers[id] > 0
}

func (r *roster) member(id cluster.PeerID) (cluster.Member, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	m, ok := r.members[id]
	return m, ok
}

// view returns the present view of the members.
func (r *roster) view() cluster.View {
	r.mu.Lock()
	defer r.mu.Unlock()
	peers := make([]cluster.Peer, 0, len(r.members))
	for id, m := range r.members {
		h, known := r.hints[id]
		p := cluster.Peer{Member: m, Voter: r.voters[id], Seen: h.seen, Stored: h.stored, Load: h.load,
			Trouble: h.trouble, Level: h.level, Secrecy: h.secrecy, Stalled: h.stalled}
		if until := r.absent[id].Until; until != 0 {
			p.InMaintenance = until > time.Now().UnixNano()
		}
		if h.capacity > 0 {
			p.Capacity = h.capacity
		}
		switch {
		case id == r.self:
			p.Seen, p.Level = cluster.Alive, level.Newest
		case !known:
			p.Seen = cluster.Suspect
		}
		p.Reserve = max(h.reserve, p.Capacity/100)
		peers = append(peers, p)
	}
	return cluster.NewView(r.self, r.index, peers)
}

// replicas returns how many replicas of all members wait for repair, and how many of them have no good replica
// anywhere.
func (r *roster) replicas() (bad, damaged uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id := range r.members {
		bad, damaged = bad+r.hints[id].bad, damaged+r.hints[id].damaged
	}
	return bad, damaged
}

// ids returns the members' ids.
func (r *roster) ids() []cluster.PeerID {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := make([]cluster.PeerID, 0, len(r.members))
	for id := range r.members {
		out = append(out, id)
	}
	return out
}

// everyone returns all peers to connect to: the members, and newcomers that the log has not named yet.
func (r *roster) everyone() []cluster.PeerID {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.AppendSeq(slices.Collect(maps.Keys(r.members)), maps.Keys(r.newcomers))
}
