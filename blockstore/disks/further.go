package disks

import (
	"context"
	"time"

	"dfs/net/fault"
)

// Further is a further disk from one opening to its loss, for a caller that keeps a file beside its segments. The
// removal of the disk deletes that file. Values are comparable.
type Further struct {
	s *Store
	d *opened
}

// Further returns the further disks that take new data. It uses none of them.
func (s *Store) Further() (all []Further) {
	for _, d := range s.now.Load().usable {
		if d.member != s.first && s.removalOf(d) == nil {
			all = append(all, Further{s, d})
		}
	}
	return all
}

// Dir returns the folder of the segments.
func (f Further) Dir() string { return f.d.dir }

// Mark returns a number that changes whenever blocks are put or deleted. It does not use the disk.
func (f Further) Mark() uint64 { return f.d.Mark() }

// Room returns how many bytes a file may take without stopping compaction. Blocks leave some of them free.
func (f Further) Room() (int64, error) {
	left, err := f.d.Left()
	return left + ownReserve/2, err
}

// Use calls fn if the disk is in its place, and delays its removal meanwhile. A dead disk may never answer. So Use
// returns without fn once the disk is lost, or soon after ctx has ended.
func (f Further) Use(ctx context.Context, fn func() error) error {
	done := make(chan error, 1)
	go func() {
		var err error // it may come from another disk, so this one is not blamed for it
		if lost := f.s.write(f.d, func() error {
			if err = f.d.inPlace(); err == nil {
				err = fn()
			}
			return nil
		}); lost != nil {
			err = lost
		}
		done <- err
	}()

	ended := ctx.Done()
	late := (<-chan time.Time)(nil)
	for {
		select {
		case err := <-done:
			return err
		case <-f.d.lost:
			return errLost
		case <-ended:
			ended = nil
			late = time.After(hungAfter)
		case <-late:
			return fault.Because("disks", fault.EndOf(ctx), ctx.Err())
		}
	}
}
