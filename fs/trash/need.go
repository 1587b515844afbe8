package trash

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/cluster/datadir"
	"dfs/fs/meta"
	"dfs/net/clock"
	"dfs/net/cluster"
)

const (
	wantedFor = 10 * time.Second // a WantRoom counts for this time
	// crampedSlack is freed beyond the room that new names need. A disk gets that room only by a compaction, so
	// nothing more goes for it during crampedRest.
	crampedSlack = 8 << 20
	crampedRest  = 5 * time.Minute
)

// outcome is the drive after some deletions.
type outcome struct {
	freed   map[cluster.PeerID]int64
	missing []placement.Missing
}

// repaired returns the members once repair has used the freed room, and the data for which it had none.
func (o outcome) repaired(members cluster.View) (cluster.View, []placement.Missing) {
	members.Peers = slices.Clone(members.Peers)
	for i := range members.Peers {
		members.Peers[i].Stored -= o.freed[members.Peers[i].ID]
	}
	return placement.Repaired(members, o.missing)
}

// goal reports whether an outcome is good enough.
type goal func(outcome) bool

// need is a reason to delete early. The first goal that can be reached is pursued. If there is none, nothing goes.
type need struct {
	goals    []goal
	ample    goal // if set, it comes first, but is not worth a snapshot
	metadata bool
}

// needs returns the present reasons, the most urgent first.
func (k *Keeper) needs(members cluster.View, root placement.Layout) (list []need) {
	if k.cramped() {
		list = append(list, need{metadata: true, goals: []goal{func(o outcome) bool {
			return lackOfState(members, o.freed) <= 0
		}}})
	}
	smallFirst := func(a, b placement.Layout) int { return cmp.Compare(a.Unit(), b.Unit()) }
	for _, w := range slices.SortedFunc(maps.Keys(k.wanted), smallFirst) {
		if full(members, w, margin) {
			list = append(list, needOfWrite(members, w))
		}
	}
	if !settled(members) { // the shortage may end by itself, and nothing waits yet
		return list
	}
	if full(members, root, margin) {
		list = append(list, need{goals: []goal{roomFor(members, root, margin)}})
	}
	if k.Stuck() {
		list = append(list, needOfRepair(members))
	}
	return list
}

// settled reports whether all near members that store are there, with all their disks, and have checked them.
func settled(members cluster.View) bool {
	return !slices.ContainsFunc(placement.Near(members).Peers, func(p cluster.Peer) bool {
		return p.Counts() && (!placement.Known(&p) || p.Surveying)
	})
}

// full reports whether too few peers have some room for the copies of w.
func full(members cluster.View, w placement.Layout, room func(*cluster.Peer) int64) bool {
	return placement.Full(&members, w, func(p *cluster.Peer) bool {
		return placement.Known(p) && placement.Room(p) < room(p)
	})
}

// roomFor is the goal that the drive is not full. Room that repair would take at once does not count.
func roomFor(members cluster.View, w placement.Layout, room func(*cluster.Peer) int64) goal {
	return func(o outcome) bool {
		then, _ := o.repaired(members)
		return !full(then, w, room)
	}
}

// needOfWrite is that of a waiting write with the size of w's unit. More writes usually follow, so it asks for the
// margin, and then for ever less.
func needOfWrite(members cluster.View, w placement.Layout) need {
	bytes := int64(w.Unit()) * blockstore.Size
	n := need{ample: roomFor(members, w, func(p *cluster.Peer) int64 { return 2 * margin(p) })}
	for most := int64(marginMax); 2*most > bytes; most /= 2 {
		room := func(p *cluster.Peer) int64 { return max(bytes, min(margin(p), most)) }
		n.goals = append(n.goals, roomFor(members, w, room))
	}
	return n
}

// needOfRepair is that of a repair or a drain. All copies must fit, or at least all that are missing.
func needOfRepair(members cluster.View) (n need) {
	for _, all := range []bool{true, false} {
		n.goals = append(n.goals, func(o outcome) bool {
			_, left := o.repaired(members)
			return !slices.ContainsFunc(left, func(m placement.Missing) bool { return all || !m.Crowded })
		})
	}
	return n
}

func (k *Keeper) cramped() bool { return k.Cramped() && k.running >= k.crampedUntil }

// lackOfState returns how many bytes a majority of the voters lacks on the disks of their metadata, after they have
// freed some blocks.
func lackOfState(members cluster.View, freed map[cluster.PeerID]int64) int64 {
	var lacks []int64
	for _, p := range members.Peers {
		lack := datadir.GrowReserve + crampedSlack - p.StateFree
		if p.StateFree == 0 {
			lack = 0
		} else if placement.Known(&p) && placement.Room(&p) <= 0 { // otherwise it has its blocks on further disks
			lack -= freed[p.ID]
		}
		if p.Voter {
			lacks = append(lacks, lack)
		}
	}
	slices.Sort(lacks)
	return append(lacks, 0)[len(lacks)/2]
}

// noteWants follows the WantRoom ops.
func (k *Keeper) noteWants(t meta.Trash, now time.Time) {
	// A new leader cannot tell a recent op from an old one, except by the proposer's clock.
	recent := k.wanted != nil || now.Sub(time.Unix(0, int64(t.WantedAt))).Abs() < clock.SkewMax
	if k.wanted == nil {
		k.wanted = map[placement.Layout]time.Duration{}
	}
	if t.WantedAt != k.wantedAt && recent {
		k.wanted[t.Wanted] = k.running
	}
	k.wantedAt = t.WantedAt
	maps.DeleteFunc(k.wanted, func(_ placement.Layout, at time.Duration) bool { return k.running-at >= wantedFor })
}
