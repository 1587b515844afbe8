package snapshot

import (
	"context"
	"fmt"
	"slices"
	"sort"
	"time"

	"dfs/cluster"
	"dfs/fs/meta"
	"dfs/fs/trash"
)

const (
	// Freed space shows in the peers' reports only after a while. Snapshots go when nothing has been freed for
	// reportedAfter. A busy drive always frees something, so they also go when it has been short for freedWithin.
	reportedAfter = 3 * time.Second
	freedWithin   = time.Minute
	// worthMin is the least that all scheduled snapshots must hold. Otherwise their loss would help nobody.
	worthMin = 1 << 20
)

// room is what a Scheduler knows about a shortage of space.
type room struct {
	short   time.Time // since when the drive has been short, with an empty trash and without a drop; zero: it is not
	freeing time.Time // when space was last seen being freed
}

// makeRoom drops the oldest scheduled snapshots while the drive is nearly full.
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
	held := func(n int) int64 {
		bytes, heldErr := v.Held(scheduled[:n])
		if heldErr != nil {
			err = heldErr
		}
		return bytes
	}
	all := held(len(scheduled))
	if err != nil || all-unneeded < worthMin {
		return nil, 0, err
	}
	n := 1 + sort.Search(len(scheduled)-1, func(i int) bool { return held(i+1) >= min(lacking, all) })
	return scheduled[:n], held(n) - unneeded, err
}

// shortage returns the scheduled snapshots, and how many bytes they should free. The trash has the same measure for a
// nearly full drive, and goes first.
func shortage(v *meta.Image, members cluster.View) (scheduled []meta.Snapshot, bytes int64, err error) {
	root, err := v.Stat(meta.Root)
	if bytes = trash.Shortage(members, root.Layout); err != nil || bytes == 0 {
		return nil, 0, err
	}
	if t, err := v.Trash(); err != nil || t.Blocks > 0 {
		return nil, 0, err
	}
	all, err := v.Snapshots()
	if scheduled = slices.DeleteFunc(all, func(s meta.Snapshot) bool { return !s.Scheduled }); len(scheduled) == 0 {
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
