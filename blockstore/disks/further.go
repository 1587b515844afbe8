package disks

import (
	"context"
	"time"

	"dfs/net/fault"
)

// ExtraDisk is a further disk from one opening to its loss, for a caller that keeps a file beside its segments. The
// removal of the disk deletes that file. Values are comparable.
type ExtraDisk struct {
	s *Store
	d *openDisk
}

// ExtraDisks returns the further disks that take new data. It uses none of them.
func (s *Store) ExtraDisks() (all []ExtraDisk) {
	for _, d := range s.layout.Load().usable {
		if d.memberDisk != s.first && s.removalOf(d) == nil {
			all = append(all, ExtraDisk{s, d})
		}
	}
	return all
}

// Dir returns the folder of the segments.
func (d ExtraDisk) Dir() string { return d.d.dir }

// Mark returns a number that changes whenever blocks are put or deleted. It does not use the disk.
func (d ExtraDisk) Mark() uint64 { return d.d.Mark() }

// Room returns how many bytes a file may take without stopping compaction. Blocks leave some of them free.
func (d ExtraDisk) Room() (int64, error) {
	left, err := d.d.DiskLeft()
	return left + ownReserve/2, err
}

// Use calls fn if the disk is in its place, and delays its removal meanwhile. A dead disk may never answer. So Use
// returns without fn once the disk is lost, or soon after ctx has ended.
func (d ExtraDisk) Use(ctx context.Context, fn func() error) error {
	done := make(chan error, 1)
	go func() {
		var err error // it may come from another disk, so this one is not blamed for it
		if lost := d.s.writeToDisk(d.d, func() error {
			if err = d.d.checkInPlace(); err == nil {
				err = fn()
			}
			return nil
		}); lost != nil {
			err = lost
		}
		done <- err
	}()

	ended := ctx.Done()
	timeout := (<-chan time.Time)(nil)
	for {
		select {
		case err := <-done:
			return err
		case <-d.d.lost:
			return errLost
		case <-ended:
			ended = nil
			timeout = time.After(hungTimeout)
		case <-timeout:
			return fault.WrapKind("disks", fault.KindOfContext(ctx), ctx.Err())
		}
	}
}
