package checkpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/blockstore/disk"
	"dfs/net/clock"
	"dfs/net/fault"
)

const (
	copyIntervalInUse = time.Hour        // between two copies on a disk whose blocks have changed
	copyRetryMax      = 24 * time.Hour   // the longest pause after failures
	copyRetryMin      = 10 * time.Minute // after a first failure; the pause doubles up to the usual one
)

// CopyTargetDisk is a further disk that gets a copy of the checkpoint. disks.ExtraDiskHandle describes the methods. A
// disk that has come back is another value.
type CopyTargetDisk interface {
	Dir() string
	ChangeMark() uint64
	FreeBytes() (int64, error)
	Use(ctx context.Context, fn func() error) error
}

// extraDiskCopyTracker is the part of a Saver that serves further disks.
type extraDiskCopyTracker struct {
	mu     clock.Mutex // held for a round over the disks; taken before Saver.mu
	byDisk map[CopyTargetDisk]*extraDiskCopyStatus
	// the directories that are being written, perhaps by a call that CopyTargetDisk.Use has abandoned
	busyDirs      sync.Map
	problem       atomic.Pointer[error]
	source        atomic.Pointer[Reader] // the checkpoint, while it is being copied
	rollbackDir   atomic.Pointer[string] // see RollbackDir
	firstCopyTime int64                  // the earliest Header.Taken of this run's copies; 0: there is none yet
}

// copyUrgency says which copies a round writes.
type copyUrgency int

const (
	copyWhenDue copyUrgency = iota
	copyAtStop              // those that lack entries
	copyAlways
)

// extraDiskCopyStatus describes the copy on one disk.
type extraDiskCopyStatus struct {
	searched         bool          // the disk was searched for the copy of an earlier run
	index            uint64        // 0: there is none
	lastAttempt      time.Time     // when it was taken, or when the last attempt failed
	usedSinceAttempt bool          // the disk was opened or changed since then
	changeMark       uint64        // at the last check
	markChangedAt    time.Time     // when the mark last changed, or the disk was opened
	burstStart       time.Time     // the beginning of the latest burst at the last attempt
	err              error         // of the last attempt
	retryDelay       time.Duration // the pause after err
	rollbackDir      string        // see RollbackDir
}

// isDue reports whether the disk needs a copy of the state at an index. mayWake says that it may be woken for that.
func (c *extraDiskCopyStatus) isDue(now time.Time, index uint64, mayWake bool) bool {
	age := now.Sub(c.lastAttempt).Abs() // the clock may have been set back
	if c.err != nil && c.retryDelay < copyRetryMax && age >= c.retryDelay {
		return true
	}
	return (c.index != index || c.err != nil) && (mayWake || (c.usedSinceAttempt && age >= copyIntervalInUse))
}

// CopyProblem returns why a further disk lacks a recent copy of the checkpoint, or nil.
func (sv *Saver) CopyProblem() error {
	if err := sv.copies.problem.Load(); err != nil {
		return *err
	}
	return nil
}

// RenewCopies replaces the copies on all further disks now, and so wakes them. CopyProblem tells of failures.
func (sv *Saver) RenewCopies(ctx context.Context) { sv.renewCopies(ctx, time.Now().UTC(), copyAlways) }

// FinishCopies brings the copies up to date at a clean stop. A copy that is not complete when ctx ends stays as it was.
func (sv *Saver) FinishCopies(ctx context.Context) { sv.renewCopies(ctx, time.Now().UTC(), copyAtStop) }

// runCopies keeps the copies recent until ctx ends.
func (sv *Saver) runCopies(ctx context.Context) {
	for range clock.Ticks(ctx, pollInterval) {
		sv.renewCopies(ctx, time.Now().UTC(), copyWhenDue)
	}
}

// renewCopies writes the copies that mode selects. now has no monotonic reading, so that a suspension counts.
func (sv *Saver) renewCopies(ctx context.Context, now time.Time, mode copyUrgency) {
	if sv.opts.Disks == nil || (!sv.opts.Serves() && mode != copyAtStop) || sv.Applied() == 0 {
		return
	}

	sv.copies.mu.Lock()
	defer sv.copies.mu.Unlock()
	disks := sv.opts.Disks()
	maps.DeleteFunc(sv.copies.byDisk, func(d CopyTargetDisk, _ *extraDiskCopyStatus) bool {
		return !slices.Contains(disks, d)
	})
	// All disks of a round share one new checkpoint, which is written only if one of them needs it.
	renew := sync.OnceValue(func() error { return sv.renew(ctx, false) })
	burstStart, burstOpen := sv.opts.Burst()
	for _, d := range disks {
		diskState := sv.copies.byDisk[d]
		if diskState == nil {
			diskState = &extraDiskCopyStatus{usedSinceAttempt: true, markChangedAt: now, burstStart: burstStart}
			sv.copies.byDisk[d] = diskState
		}
		if mark := d.ChangeMark(); mark != diskState.changeMark {
			diskState.usedSinceAttempt = true
			diskState.changeMark = mark
			diskState.markChangedAt = now
		} else if diskState.index == sv.Applied() && now.Sub(diskState.markChangedAt) >= copyIntervalInUse {
			diskState.usedSinceAttempt = false // the copy knows all its blocks, and it may be asleep by now
		}
	}
	// A stop has little time, so the disks that may have to wake up come last.
	slices.SortStableFunc(disks, func(a, b CopyTargetDisk) int {
		return sv.copies.byDisk[b].markChangedAt.Compare(sv.copies.byDisk[a].markChangedAt)
	})

	var problem error
	var rollbackDir string
	for _, target := range disks {
		diskState := sv.copies.byDisk[target]
		mayWake := mode == copyAtStop || (burstOpen && !diskState.burstStart.Equal(burstStart))
		isDue := func() bool { return mode == copyAlways || diskState.isDue(now, sv.Applied(), mayWake) }
		if isDue() {
			diskState.burstStart = burstStart
		}
		if err := sv.renewCopy(ctx, target, diskState, now, isDue, renew); ctx.Err() != nil {
			return
		} else if err != nil {
			diskState.err = fmt.Errorf("%s has no recent copy of the metadata: %s", target.Dir(), fault.Text(err))
			if diskState.retryDelay == 0 {
				sv.opts.Log.Warn("cannot copy the checkpoint to a disk", "dir", target.Dir(), "err", err)
				sv.opts.OnProblem(diskState.err)
			}
			diskState.lastAttempt = now
			diskState.usedSinceAttempt = false
			diskState.retryDelay = min(max(2*diskState.retryDelay, copyRetryMin), copyRetryMax)
		}
		problem = cmp.Or(problem, diskState.err)
		rollbackDir = cmp.Or(rollbackDir, diskState.rollbackDir)
	}

	sv.copies.rollbackDir.Store(&rollbackDir)
	sv.copies.problem.Store(&problem)
}

// renewCopy does the work of renewCopies for one disk. renew brings the checkpoint itself up to date.
func (sv *Saver) renewCopy(
	ctx context.Context, d CopyTargetDisk, diskState *extraDiskCopyStatus, now time.Time, isDue func() bool,
	renew func() error,
) error {
	if !diskState.searched && isDue() {
		head, err := sv.findCopy(ctx, d)
		if err == nil {
			err = sv.findRollbackDir(ctx, d, diskState)
		}
		if err != nil {
			return err
		}
		diskState.searched = true
		diskState.index = head.Index
		diskState.lastAttempt = time.Unix(0, head.Taken)
		diskState.err = nil
	} else if diskState.rollbackDir != "" {
		_ = sv.findRollbackDir(ctx, d, diskState) // after an error the finding stands
	}

	if !isDue() {
		return nil
	}
	if err := renew(); err != nil {
		return err
	}

	index, err := sv.writeCopy(ctx, d, now)
	if err == nil {
		*diskState = extraDiskCopyStatus{
			searched:    true,
			index:       index,
			lastAttempt: now,
			changeMark:  diskState.changeMark,
			burstStart:  diskState.burstStart,
			rollbackDir: diskState.rollbackDir,
		}
	}
	return err
}

// findCopy returns the head of the copy on a disk, or zero if it has none that can be used. A copy that is newer than
// the state moves aside: the data directory was restored from a backup, and no other peer has the later changes.
func (sv *Saver) findCopy(ctx context.Context, d CopyTargetDisk) (Header, error) {
	var head Header
	hasLostEntries := sv.lostEntriesPredicate()
	onlyMember := sv.opts.Alone()

	err := d.Use(ctx, func() error {
		r, err := Open(Path(d.Dir()), sv.opts.Cipher)
		if errors.Is(err, fault.NotExist) || errors.Is(err, fault.Corrupt) {
			return nil
		} else if err != nil {
			return err
		}
		r.Close()
		switch {
		case hasLostEntries(r.Header) && onlyMember:
			to, err := disk.QuarantineForGood(d.Dir(), fileName)
			sv.opts.Log.Warn("the checkpoint on a disk is newer than the state, and is put aside", "to", to, "err", err)
			return err
		case !hasLostEntries(r.Header) && r.Owner == sv.opts.Owner:
			head = r.Header
		}
		return nil
	})

	if err != nil {
		return Header{}, err
	}
	return head, nil
}

// writeCopy copies the checkpoint to a disk, and returns its index. The copy is encrypted even if the cluster is not.
func (sv *Saver) writeCopy(ctx context.Context, d CopyTargetDisk, now time.Time) (uint64, error) {
	sv.mu.Lock()
	r, err := Open(Path(sv.opts.Dir), sv.opts.Cipher)
	sv.copies.source.Store(r)
	sv.mu.Unlock() // the disk may hang; a newer checkpoint is another file
	defer sv.copies.source.Store(nil)
	if err != nil {
		return 0, err
	}
	defer r.Close() // that also ends an abandoned copy

	head := Header{Owner: r.Owner, Index: r.Index, Encrypted: true, Taken: now.UnixNano()}
	sv.copies.firstCopyTime = min(cmp.Or(sv.copies.firstCopyTime, head.Taken), head.Taken)
	checkRoom := func(extraBytes int64) error {
		freeBytes, err := d.FreeBytes()
		if err == nil && freeBytes < extraBytes {
			return fault.New("checkpoint", fault.NoSpace, "the disk is full")
		}
		return errors.Join(err, ctx.Err())
	}

	return head.Index, d.Use(ctx, func() error {
		if _, busy := sv.copies.busyDirs.LoadOrStore(d.Dir(), true); busy {
			return fault.New("checkpoint", fault.Busy, "an earlier write to the disk has not returned")
		}
		defer sv.copies.busyDirs.Delete(d.Dir())
		if err := writeTempIn(d.Dir(), head, sv.opts.Cipher, r.Next, checkRoom); err != nil {
			return err
		}
		return commitTemp(d.Dir())
	})
}
