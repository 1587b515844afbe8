// Package roster is what a peer knows of the members now: the facts from the log, joined with the hints from gossip.
// From these it derives each member's addresses and rights, and the format level that all support.
package roster

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"dfs/cluster/gossip"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/net/addr"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// GossipedPeerStatus is a peer's last report, and whether the peer seems alive.
type GossipedPeerStatus struct {
	Seen      cluster.State
	Stored    int64
	Capacity  int64
	Reserve   int64 // the part of its capacity that can hold no blocks
	Allowance int64 // the part of Reserve that saves may borrow
	Load      float64
	Bad       uint64 // bad replicas that wait for repair
	Damaged   uint64 // those of them without a good replica anywhere
	Free      int64  // free bytes on the disk of its log and state; 0: unknown
	Trouble   string
	Stalled   bool   // its disk does not answer, while others do
	NoLeader  bool   // it cannot reach the leader
	Misses    uint64 // number of members that others hear and it cannot reach
	Work      gossip.TaskCapacity
	Level     uint32 // highest format level it supports; 0: not heard
	Version   string // of its program; "": not heard
	Secrecy   cluster.Secrecy

	Surveying  bool  // its store may lack replicas that it has not missed yet
	Unverified bool  // its scrub has yet to read the copies on a returned disk
	Unreadable int64 // its share of the bytes in bad replicas that no peer can supply

	DiskTrouble string // names a disk that is missing or has failed, while the peer goes on with its others

	Waits     cluster.Waits
	ScrubLeft cluster.ScrubMinutesLeft // while it is Unverified
	Volumes   cluster.Volumes
	Laggard   uint64 // see gossip.PeerSelfReport
}

// Roster lists the members with the newest hints about each. The transport looks up addresses in it, and every
// cluster.View is made from it. It is safe for concurrent use.
type Roster struct {
	Self cluster.PeerID
	// Linked reports whether this peer has a live link to a member. Set it before the first use. nil: it has none.
	Linked  func(cluster.PeerID) bool
	ownRole atomic.Uint32 // this peer's role

	mu            sync.Mutex
	index         uint64 // index of the newest facts
	members       map[cluster.PeerID]cluster.Member
	absences      map[cluster.PeerID]state.MemberDowntime // a fact, too
	voters        map[cluster.PeerID]bool
	reportedAddrs map[cluster.PeerID][]string // addresses from members' reports, newer than the facts
	// see RecordSighting; they may be newer than a member's last report
	sightings map[cluster.PeerID][]string

	hints            map[cluster.PeerID]GossipedPeerStatus
	removedTicksLeft map[cluster.PeerID]int // removed members, with the ticks until their links are cut
	// Members that only others know, see Introduce, with the ticks until they are forgotten.
	newcomerTicksLeft map[cluster.PeerID]int
	peersFileMembers  []cluster.Member // see Remember
}

const (
	leavingTicks = 8 // links to a removed peer stay for this number of ticks, so that it learns of its removal
	// A newcomer is remembered for this time after it was last named. By then the log or a snapshot has arrived.
	newcomerTicks = 5 * 60 * 4
)

// New returns the roster of the peer self, with the members that are known before the state is read.
func New(self cluster.PeerID, known []cluster.Member) *Roster {
	r := &Roster{
		Self:          self,
		voters:        map[cluster.PeerID]bool{},
		reportedAddrs: map[cluster.PeerID][]string{},
		hints:         map[cluster.PeerID]GossipedPeerStatus{},

		sightings: map[cluster.PeerID][]string{},

		removedTicksLeft:  map[cluster.PeerID]int{},
		newcomerTicksLeft: map[cluster.PeerID]int{},
	}
	r.SetMembers(0, known)
	return r
}

// SetMembers replaces the facts.
func (r *Roster) SetMembers(index uint64, members []cluster.Member) {
	r.mu.Lock()
	defer r.mu.Unlock()

	// All members count as leaving at first. The next loop takes out those that stay.
	for id := range r.members {
		r.removedTicksLeft[id] = leavingTicks
	}

	r.index = index
	r.members = make(map[cluster.PeerID]cluster.Member, len(members))
	for _, m := range members {
		r.members[m.ID] = m
		delete(r.removedTicksLeft, m.ID)
		delete(r.newcomerTicksLeft, m.ID)
	}
	if m, ok := r.members[r.Self]; ok { // a removed peer gains no rights
		r.ownRole.Store(uint32(m.Role))
	}
}

// SetAbsences replaces the absences that the log records.
func (r *Roster) SetAbsences(absences map[cluster.PeerID]state.MemberDowntime) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.absences = absences
}

// Introduce adds members that another member has seen join since the newest facts. This peer opens links to them,
// because one of them may be the leader, which sends the log. In all other respects only the facts decide who is a
// member.
func (r *Roster) Introduce(newcomers []Newcomer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range newcomers {
		if _, ok := r.members[p.ID]; !ok && p.ID != r.Self {
			r.newcomerTicksLeft[p.ID] = newcomerTicks
			r.reportedAddrs[p.ID] = addr.Merge([]string{p.Addr}, r.reportedAddrs[p.ID])
		}
	}
}

// Remember applies the peers file after the log. The peers file has newer addresses, and newcomers if a person has
// added them.
func (r *Roster) Remember(peers []cluster.Member) {
	for _, m := range peers {
		if m.ID != r.Self {
			r.Introduce([]Newcomer{{ID: m.ID, Addr: m.Addr}})
			r.SetReportedAddrs(m.ID, m.Addrs()...)
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.peersFileMembers = peers
}

// CaughtUp says that the facts are newer than the peers file. A peer that only the file names was removed, and the next
// Tick forgets it.
func (r *Roster) CaughtUp() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range r.peersFileMembers {
		if r.newcomerTicksLeft[m.ID] > 0 {
			r.newcomerTicksLeft[m.ID] = 1
		}
	}
}

// JoinedSince returns the members that the log admitted after index.
func (r *Roster) JoinedSince(index uint64) (joined []Newcomer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, m := range r.members {
		if m.Joined > index && len(joined) < NewcomersMax {
			joined = append(joined, Newcomer{ID: id, Addr: firstPortable(r.addrsLocked(id))})
		}
	}
	return joined
}

// Tick counts time, and reports whether links must be cut.
func (r *Roster) Tick() (mustCutLinks bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, countdowns := range []map[cluster.PeerID]int{r.removedTicksLeft, r.newcomerTicksLeft} {
		for id, left := range countdowns {
			left--
			if left <= 0 {
				delete(countdowns, id)
				mustCutLinks = true
			} else {
				countdowns[id] = left
			}
		}
	}
	return mustCutLinks
}

// AnyLacksAES reports whether the processor of some member, present or not, has no instructions for AES.
func (r *Roster) AnyLacksAES() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id := range r.members {
		if r.members[id].NoAES {
			return true
		}
	}
	return false
}

// SetVoters replaces the set of voters.
func (r *Roster) SetVoters(ids []cluster.PeerID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	clear(r.voters)
	for _, id := range ids {
		r.voters[id] = true
	}
}

// SetReportedAddrs records the addresses that a peer reports, or at which it was reached.
func (r *Roster) SetReportedAddrs(id cluster.PeerID, addrs ...string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if m := r.members[id]; slices.Equal(m.Addrs(), addrs) {
		delete(r.reportedAddrs, id)
	} else {
		r.reportedAddrs[id] = addrs
	}
}

// SetHints replaces the hints about all members. The caller must not change the map afterwards.
func (r *Roster) SetHints(hints map[cluster.PeerID]GossipedPeerStatus) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.hints = hints
}

// AllHints returns the hints about each member. The caller must not change the map.
func (r *Roster) AllHints() map[cluster.PeerID]GossipedPeerStatus {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.hints
}

// Stalled reports whether a member says that its disk does not answer, while others do.
func (r *Roster) Stalled(id cluster.PeerID) bool { return r.AllHints()[id].Stalled }

// IsDoubtful reports whether gossip does not see a member alive, or the member reports trouble with its links.
func (r *Roster) IsDoubtful(id cluster.PeerID) bool {
	h, known := r.AllHints()[id]
	return !known || h.Seen != cluster.Alive || h.NoLeader || h.Misses > 0
}

// AddrsOf is the transport's address book. It returns the addresses that a peer reported last, then those in the log:
// either may be the older ones.
func (r *Roster) AddrsOf(id cluster.PeerID) []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.addrsLocked(id)
}

func (r *Roster) addrsLocked(id cluster.PeerID) []string { // with mu held
	m := r.members[id]
	return addr.Merge(r.sightings[id], r.reportedAddrs[id], m.Addrs())
}

// IsMember reports whether a peer is a member as far as this one knows, or was one a moment ago. A peer that has just
// joined knows no members yet, and accepts every valid certificate.
func (r *Roster) IsMember(id cluster.PeerID) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, ok := r.members[id]
	return ok || len(r.members) == 0 || r.removedTicksLeft[id] > 0 || r.newcomerTicksLeft[id] > 0
}

// Member returns the facts about a member.
func (r *Roster) Member(id cluster.PeerID) (cluster.Member, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	m, ok := r.members[id]
	return m, ok
}

// View returns the present view of the members.
func (r *Roster) View() cluster.View {
	r.mu.Lock()
	defer r.mu.Unlock()

	peers := make([]cluster.Peer, 0, len(r.members))
	for id, m := range r.members {
		h, known := r.hints[id]
		p := cluster.Peer{
			Member:    m,
			Voter:     r.voters[id],
			Seen:      h.Seen,
			Stored:    h.Stored,
			Load:      h.Load,
			Trouble:   h.Trouble,
			Level:     h.Level,
			Secrecy:   h.Secrecy,
			Stalled:   h.Stalled,
			DiskAway:  h.DiskTrouble != "",
			Surveying: h.Surveying,
			StateFree: h.Free,
			Waits:     h.Waits,
			Volumes:   h.Volumes,
		}

		if until := r.absences[id].Until; until != 0 {
			p.InMaintenance = until > time.Now().UnixNano()
		}
		if h.Capacity > 0 {
			p.Capacity = h.Capacity
		}

		switch {
		case id == r.Self:
			p.Seen = cluster.Alive
			p.Level = level.Newest
		case !known:
			p.Seen = cluster.Suspect
		}

		p.Reserve = max(h.Reserve, p.Capacity/100)
		p.Allowance = h.Allowance
		if m.NoStore {
			p.Capacity = 0
			p.Reserve = 0
			p.Allowance = 0
		}
		peers = append(peers, p)
	}
	return cluster.NewView(r.Self, r.index, peers)
}

// BadReplicas returns how many replicas of all members wait for repair, and how many of them have no good replica
// anywhere.
func (r *Roster) BadReplicas() (bad, damaged uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, m := range r.members {
		if h := r.hints[id]; !m.NoStore || h.Seen != cluster.Dead {
			bad += h.Bad
			damaged += h.Damaged
		}
	}
	return bad, damaged
}

// IDs returns the members' ids.
func (r *Roster) IDs() []cluster.PeerID {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Keys(r.members))
}

// PeersToDial returns all peers to connect to: the members, and newcomers that the log has not named yet.
func (r *Roster) PeersToDial() []cluster.PeerID {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.AppendSeq(slices.Collect(maps.Keys(r.members)), maps.Keys(r.newcomerTicksLeft))
}

// NameOf returns what people call a peer.
func (r *Roster) NameOf(id cluster.PeerID) string {
	m, _ := r.Member(id)
	return cmp.Or(m.Name, id.Short())
}

// sightingsMax is the number of addresses that a roster remembers from beacons of one peer.
const sightingsMax = 4

// RecordSighting notes addresses at which a member has proved its identity, by a beacon or a handshake.
func (r *Roster) RecordSighting(id cluster.PeerID, addrs []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, ok := r.members[id]; ok || r.newcomerTicksLeft[id] > 0 {
		r.sightings[id] = addrs[:min(len(addrs), sightingsMax)]
	}
}

const idPrefixMin = 4 // minimal number of characters of an id, because fewer might be meant as a name

// Find looks a member up by its name, its id or the beginning of an id. It returns fault.NotExist or fault.Invalid.
func (r *Roster) Find(op, name string) (cluster.Peer, error) {
	var found []cluster.Peer
	for _, p := range r.View().Peers {
		if p.Name == name {
			return p, nil
		}
		if len(name) >= idPrefixMin && strings.HasPrefix(p.ID.String(), name) {
			found = append(found, p)
		}
	}
	switch len(found) {
	case 1:
		return found[0], nil
	case 0:
		return cluster.Peer{}, fault.Advise(fault.New(op, fault.NotExist, "no member is called %q", name),
			"dfsctl peer list")
	}
	return cluster.Peer{}, fault.Advise(fault.New(op, fault.Invalid, "%q begins %d ids; say more of it", name,
		len(found)), "dfsctl peer list")
}

// Role returns this peer's own role.
func (r *Roster) Role() cluster.Role { return cluster.Role(r.ownRole.Load()) }
