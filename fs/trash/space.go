package trash

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"dfs/blockstore/placement"
	"dfs/cluster/job"
	"dfs/cluster/level"
	"dfs/fs/meta"
	"dfs/net/cluster"
)

// Size knows how much space the trash really takes. The state counts each file in full, also if it shares its blocks
// with other files or with snapshots. So each peer counts the blocks in the background, and estimates the changes
// since. The zero value is ready, and it is safe for concurrent use.
type Size struct{ last atomic.Pointer[count] }

// count is the result of reading the whole trash.
type count struct {
	of    totals
	freed map[cluster.PeerID]int64 // if the whole trash gives way
	again int64                    // bytes that several of its files have, without the first one

	began time.Time
	took  time.Duration
}

// totals change when a count is outdated. Data that has moved is noticed only after recountAfter.
type totals struct {
	entries, trash, all, snapshots uint64
	below                          meta.Amount
}

const recountAfter = 10 * time.Minute

// Job returns the counting for the runner.
func (s *Size) Job(view func() (*meta.Image, error), safety func() meta.Safety) job.Job {
	var index uint64
	return job.Job{Name: "size of the trash", Level: level.Safety, Every: time.Second, EveryPeer: true,
		Failure: "the size of the trash is not known", Step: func(ctx context.Context) (job.Result, error) {
			if last := s.last.Load(); last != nil && time.Since(last.began) < 2*restShare*last.took {
				return job.Done, nil
			}
			v, err := view()
			if err != nil {
				return job.Done, nil // the state is being fetched
			}
			defer v.Close()
			if v.Index() != index {
				index, err = v.Index(), s.recount(ctx, v, safety().Below)
			}
			return job.Done, err
		}}
}

func (s *Size) recount(ctx context.Context, v *meta.Image, below meta.Amount) error {
	t, err := v.Trash()
	if err != nil || t.Blocks == 0 {
		s.last.Store(nil)
		return err
	}
	u, err := v.Usage()
	snapshots, snapshotsErr := v.Snapshots()
	f, freeingErr := v.Freeing(nil)
	if err = errors.Join(err, snapshotsErr, freeingErr); err != nil {
		return err
	}
	c := &count{of: totals{t.Entries, t.Blocks, u.Blocks, uint64(len(snapshots)), below}, began: time.Now()}
	if last := s.last.Load(); last != nil && last.of == c.of && time.Since(last.began) < recountAfter {
		return nil
	}
	linked, shared := map[meta.Ino]bool{}, meta.SharedBlocks{}
	err = oldestFirst(ctx, v, 0, func(e meta.Trashed) (bool, error) {
		st, kept, err := statKept(v, e.Ino)
		if err != nil || !kept || linked[e.Ino] {
			return true, err
		}
		if st.TrashEntries() > 1 {
			linked[e.Ino] = true
		}
		again, err := shared.Add(v, st)
		c.again += again
		return true, errors.Join(err, f.File(st))
	})
	if c.freed, c.took = f.Bytes, time.Since(c.began); job.Count(ctx, err) == nil {
		s.last.Store(c)
	}
	return err
}

// counted returns the last count, and the part of it that is left in t.
func (s *Size) counted(t meta.Trash) (c *count, part float64) {
	if c = s.last.Load(); c == nil {
		return &count{}, 0
	}
	return c, min(1, float64(t.Blocks)/float64(c.of.trash))
}

// Bytes returns the size of the files in the trash. Blocks that they share count once.
func (s *Size) Bytes(t meta.Trash) int64 {
	c, part := s.counted(t)
	return max(0, t.Bytes()-int64(part*float64(c.again)))
}

// RoomOn returns the room that the whole trash could give on a peer at the last count, after all missing copies.
func (s *Size) RoomOn(id cluster.PeerID) int64 {
	c := s.last.Load()
	if c == nil {
		return 0
	}
	return max(0, c.freed[id]-c.of.below.Bytes())
}

// AsFree returns the members as if the trash had given way. Files that are not counted yet are assumed to be spread
// like all data.
func (s *Size) AsFree(members cluster.View, v *meta.Image) cluster.View {
	t, err := v.Trash()
	u, uerr := v.Usage()
	if err != nil || uerr != nil || t.Blocks == 0 {
		return members
	}
	c, part := s.counted(t)
	uncounted := float64(t.Blocks-min(t.Blocks, c.of.trash)) / float64(u.Blocks)
	members.Peers = slices.Clone(members.Peers)
	for i := range members.Peers {
		if p := &members.Peers[i]; !p.DiskAway {
			p.Stored -= min(p.Stored, int64(part*float64(c.freed[p.ID])+uncounted*float64(p.Stored)))
		}
	}
	return members
}

// Limit returns the most bytes that removals can put into the trash: the size of the drive under the root's
// layout. It returns 1 if files have filled the drive, and 0 while a member or a disk is away.
func (s *Size) Limit(members cluster.View, v *meta.Image, root placement.Layout) int64 {
	members = placement.Near(s.AsFree(members, v))
	members.Peers = slices.Clone(members.Peers)
	for i := range members.Peers {
		p := &members.Peers[i]
		if p.Counts() && !placement.Known(p) {
			return 0
		}
		p.Errors, p.InFlight = 0, 0
	}
	if space := placement.SpaceOf(members, root); space.Free > 0 {
		return space.Total
	}
	return 1
}
