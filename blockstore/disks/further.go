package disks

import (
	"context"
	"time"

	"dfs/net/fault"
)

// ExtraDiskHandle is a further disk from one opening to its loss, for a caller that keeps a file beside its segments.
// The removal of the disk deletes that file. Values are comparable.
type ExtraDiskHandle struct {
	store *Store
	disk  *diskWithOpenStore
}

// ExtraDisks returns the further disks that take new data. It uses none of them.
func (s *Store) ExtraDisks() (extra []ExtraDiskHandle) {
	for _, d := range s.layout.Load().usable {
		if d.memberDisk != s.first && s.removalOf(d) == nil {
			extra = append(extra, ExtraDiskHandle{s, d})
		}
	}
	return extra
}

// Dir returns the folder of the segments.
func (d ExtraDiskHandle) Dir() string { return d.disk.dir }

// ChangeMark returns a number that changes whenever blocks are put or deleted. It does not use the disk.
func (d ExtraDiskHandle) ChangeMark() uint64 { return d.disk.Mark() }

// FreeBytes returns how many bytes a file may take without stopping compaction. Blocks leave some of them free.
func (d ExtraDiskHandle) FreeBytes() (int64, error) {
	left, err := d.disk.DiskLeft()
	return left + compactionReserve/2, err
}

// Use calls fn if the disk is in its place, and delays its removal meanwhile. A dead disk may never answer. So Use
// returns without fn once the disk is lost, or soon after ctx has ended.
func (d ExtraDiskHandle) Use(ctx context.Context, fn func() error) error {
	done := make(chan error, 1)
	go func() {
		var err error // it may come from another disk, so this one is not blamed for it
		if lost := d.store.writeToDisk(d.disk, func() error {
			if err = d.disk.checkInPlace(); err == nil {
				err = fn()
			}
			return nil
		}); lost != nil {
			err = lost
		}
		done <- err
	}()

	ctxDone := ctx.Done()
	timeout := (<-chan time.Time)(nil)
	for {
		select {
		case err := <-done:
			return err
		case <-d.disk.lostSignal:
			return errLost
		case <-ctxDone:
			ctxDone = nil
			timeout = time.After(hungTimeout)
		case <-timeout:
			return fault.WrapKind("disks", fault.KindOfContext(ctx), ctx.Err())
		}
	}
}
