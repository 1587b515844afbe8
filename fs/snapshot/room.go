package snapshot

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sort"
	"time"

	"dfs/blockstore/placement"
	"dfs/cluster"
	"dfs/fs/meta"
	"dfs/fs/trash"
)

const (
	// Freed space shows in the peers' reports only after a while. Snapshots go when nothing has been freed for
	// reportedAfter. A busy drive always frees something, so they also go when it has been short for freedWithin, but
	// only for the bytes that are not about to be freed.
	reportedAfter = 3 * time.Second
	freedWithin   = time.Minute
	spansMax      = 1 << 16 // unconfirmed deletions of one peer that are counted
	// Snapshots go only if they free at least worthMin bytes, and one part in worthShare of the lacking ones.
	worthMin   = 1 << 20
	worthShare = 20
)

// room is what a Scheduler knows about a shortage of space.
type room struct {
	short   time.Time // since when the drive has been short, with an empty trash and without a drop; zero: it is not
	freeing time.Time // when space was last seen being freed
}

// makeRoom drops old scheduled snapshots while the drive is nearly full.
func (s *Scheduler) makeRoom(ctx context.Context) error {
	var list []meta.Snapshot
	var bytes int64
	err := s.Taker.read(func(v *meta.Image) (err error) {
		list, bytes, err = s.room.giveWay(v, s.Members(), s.Now())
		return err
	})
	if err != nil || len(list) == 0 {
		return err
	}
	s.Event("snapshots dropped", fmt.Sprintf("the drive is nearly full, so scheduled snapshots go early: "+
		"%d up to %s, which hold %s", len(list), time.Unix(0, int64(list[len(list)-1].Time)).UTC().Format(NameFormat),
		cluster.Bytes(bytes)))
	return s.drop(ctx, list)
}

// giveWay returns the snapshots that must go now, and the bytes that they hold.
func (r *room) giveWay(v *meta.Image, members cluster.View, now time.Time) (_ []meta.Snapshot, bytes int64, err error) {
	scheduled, lacking, err := shortage(v, members)
	if err != nil || lacking == 0 {
		*r = room{}
		return nil, 0, err
	}
	unneeded, err := Unneeded(v)
	if err != nil {
		return nil, 0, err
	}
	busy, err := freeing(v, members)
	if r.short.IsZero() {
		*r = room{now, now}
	} else if busy || unneeded > 0 {
		r.freeing = now
	}
	if err != nil || lacking <= unneeded || now.Sub(r.freeing) < reportedAfter && now.Sub(r.short) < freedWithin {
		return nil, 0, err
	}
	*r = room{now, now}
	lacking -= unneeded
	soon, err := aboutToBeFreed(v, members, lacking)
	if err != nil || lacking <= soon {
		return nil, 0, err
	}
	return choose(v, scheduled, lacking-soon, unneeded)
}

// choose returns the oldest of the candidates that free the lacking bytes, and the bytes that they free. It spares the
// directories whose snapshots would help little. unneeded is the result of Unneeded.
func choose(
	v *meta.Image, candidates []meta.Snapshot, lacking, unneeded int64,
) (_ []meta.Snapshot, _ int64, err error) {
	frees := func(list []meta.Snapshot) int64 {
		bytes, heldErr := v.Held(list)
		err = cmp.Or(err, heldErr)
		return max(0, bytes-unneeded)
	}
	all := frees(candidates)
	if err != nil || all < max(worthMin, lacking/worthShare) {
		return nil, 0, err
	}
	spared := map[meta.Ino]bool{}
	for _, s := range candidates {
		spared[s.Dir] = false
	}
	// Many directories may each hold little, so the average is enough. Nested directories hold the same bytes, so the
	// share of one is what the others cannot free without it.
	share := max(worthMin, min(lacking/worthShare, all/int64(len(spared))))
	for dir := range spared {
		others := slices.DeleteFunc(slices.Clone(candidates), func(s meta.Snapshot) bool { return s.Dir == dir })
		spared[dir] = all-frees(others) < share
	}
	list := slices.DeleteFunc(candidates, func(s meta.Snapshot) bool { return spared[s.Dir] })
	if all = frees(list); err != nil || all < worthMin {
		return nil, 0, err
	}
	list = list[:1+sort.Search(len(list)-1, func(i int) bool { return frees(list[:i+1]) >= min(lacking, all) })]
	bytes := frees(list)
	return list, bytes, err
}

// shortage returns the scheduled snapshots except the newest of each directory, and how many bytes they should free.
// The trash has the same measure for a nearly full drive, and goes first.
func shortage(v *meta.Image, members cluster.View) (scheduled []meta.Snapshot, bytes int64, err error) {
	root, err := v.Stat(meta.Root)
	if bytes = trash.Shortage(members, root.Layout); err != nil || bytes == 0 {
		return nil, 0, err
	}
	if t, err := v.Trash(); err != nil || t.Blocks > 0 {
		return nil, 0, err
	}
	all, err := v.Snapshots()
	newest := map[meta.Ino]uint64{}
	for _, s := range all {
		if s.Scheduled {
			newest[s.Dir] = s.Number
		}
	}
	scheduled = slices.DeleteFunc(all, func(s meta.Snapshot) bool { return !s.Scheduled || s.Number == newest[s.Dir] })
	if len(scheduled) == 0 {
		bytes = 0
	}
	return scheduled, bytes, err
}

// freeing reports whether removed files wait for their deletion, or a present peer has yet to delete blocks.
func freeing(v *meta.Image, members cluster.View) (bool, error) {
	if orphans, err := v.Orphans(0, 1); err != nil || len(orphans) > 0 {
		return true, err
	}
	for _, p := range members.Peers {
		if freed, err := v.FreedFor(p.ID, 0, 1); err != nil || len(freed) > 0 && p.Seen != cluster.Dead {
			return true, err
		}
	}
	return false, nil
}

// aboutToBeFreed returns the bytes that freeing waits for, without copies. Orphans may wait long for an absent mount.
// It may stop counting when it has enough.
func aboutToBeFreed(v *meta.Image, members cluster.View, enough int64) (int64, error) {
	root, err := v.Stat(meta.Root)
	if err != nil {
		return 0, err
	}
	var stored int64
	for _, p := range members.Peers {
		if p.Seen == cluster.Dead {
			continue
		}
		freed, err := v.FreedFor(p.ID, 0, spansMax)
		if err != nil {
			return 0, err
		}
		for _, f := range freed {
			for _, s := range f.Spans {
				stored += s.Bytes()
			}
		}
	}
	n := placement.JudgeOf(members).Members()
	copies := max(1, min(placement.Target(root.Layout, n), n))
	orphans, err := trash.Unreaped(v, enough, true)
	return orphans + stored/int64(copies), err
}
