package trash

import (
	"context"
	"slices"
	"time"

	"dfs/blockstore/placement"
	"dfs/cluster"
	"dfs/cluster/clock"
	"dfs/fs/meta"
)

// Freeing takes seconds, so the trash gives way while a peer still has a margin of room: one part in marginShare of its
// capacity, within these bounds.
const (
	marginShare = 20
	marginMin   = 8 << 20
	marginMax   = 4 << 30
)

// limitShare is the part of the drive that the trash may take: a tenth.
const limitShare = 10

// Limit returns how many bytes the trash may have under the root's layout. The size of the drive is unknown while a
// member is away or in trouble.
func Limit(v cluster.View, root placement.Layout) (bytes int64, known bool) {
	v.Peers = slices.Clone(v.Peers)
	for i := range v.Peers {
		p := &v.Peers[i]
		if p.Counts() && (!p.Available() || p.Trouble != "" || p.Capacity <= 0) {
			return 0, false
		}
		p.Errors, p.InFlight = 0, 0
	}
	total := placement.SpaceOf(v, root).Total
	return total / limitShare, total > 0
}

// Shortage returns how many bytes of files must go so that the peers have their margins for the copies of w.
func Shortage(v cluster.View, w placement.Layout) int64 {
	var lacking int64
	if !placement.Full(&v, w, func(p *cluster.Peer) bool {
		margin := min(max(p.Capacity/marginShare, marginMin), marginMax)
		short := p.Capacity > 0 && placement.Lacks(p, margin) // 0 is unknown
		if short {
			lacking = max(lacking, margin-max(0, p.Capacity-p.Reserve-p.Stored))
		}
		return short
	}) {
		return 0
	}
	members := placement.JudgeOf(v).Members()
	return lacking * int64(members) / int64(max(1, min(placement.Target(w, members), members)))
}

// AsFree returns the members as if the trash took no space. It assumes that the trash is spread like all data.
func AsFree(members cluster.View, v *meta.Image) cluster.View {
	t, err := v.Trash()
	u, uerr := v.Usage()
	if err != nil || uerr != nil || t.Blocks == 0 {
		return members
	}
	share := min(1, float64(t.Blocks)/float64(u.Blocks))
	members.Peers = slices.Clone(members.Peers)
	for i := range members.Peers {
		members.Peers[i].Stored -= int64(share * float64(members.Peers[i].Stored))
	}
	return members
}

const (
	awaitPoll = 250 * time.Millisecond
	awaitIdle = 15 * time.Second // a write fails if the trash has not shrunk for this time
	awaitMax  = 45 * time.Second // and in any case then, which is before the time limit of a flush
	wantEvery = 2 * time.Second  // pause between two WantRoom ops
)

// Waiter lets a write that has found the drive full wait for the space of the trash.
type Waiter struct {
	State   func() meta.Trash
	Propose Propose
	Layout  placement.Layout

	began, moved, asked time.Time
	last                meta.Trash
}

// Await waits a moment, and reports whether the write should be tried again. That is so while the trash has blocks, or
// has just dropped some.
func (w *Waiter) Await(ctx context.Context) bool {
	now, t := time.Now(), w.State()
	at := meta.Time(now.UnixNano())
	switch age := time.Duration(at - t.DroppedAt); {
	case !w.began.IsZero():
		if t.DroppedAt != w.last.DroppedAt {
			w.moved = now
		}
	case t.Blocks > 0:
		w.began, w.moved = now, now
	case age.Abs() < awaitIdle:
		w.began, w.moved = now, now.Add(-max(age, 0))
	default:
		return false
	}
	w.last = t
	if now.Sub(w.moved) > awaitIdle || now.Sub(w.began) > awaitMax {
		return false
	}
	asked := t.Wanted == w.Layout && time.Duration(at-t.WantedAt).Abs() < wantEvery // by another write
	if t.Blocks > 0 && !asked && now.Sub(w.asked) >= wantEvery {
		w.asked = now
		if _, err := w.Propose(ctx, meta.WantRoom{Layout: w.Layout, Time: at}); err != nil {
			return false
		}
	}
	return clock.Sleep(ctx, awaitPoll)
}
