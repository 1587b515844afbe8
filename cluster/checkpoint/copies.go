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
	copyInUse = time.Hour        // between two copies on a disk whose blocks have changed
	copyIdle  = 24 * time.Hour   // the longest pause after failures
	copyRetry = 10 * time.Minute // after a first failure; the pause doubles up to the usual one
)

// Disk is a further disk that gets a copy of the checkpoint. disks.Further describes the methods. A disk that has come
// back is another value.
type Disk interface {
	Dir() string
	Mark() uint64
	Room() (int64, error)
	Use(ctx context.Context, fn func() error) error
}

// copies is the part of a Keeper that serves further disks.
type copies struct {
	mu      clock.Mutex // held for a round over the disks; taken before Keeper.mu
	on      map[Disk]*diskCopy
	busy    sync.Map // the directories that are being written, perhaps by a call that Disk.Use has abandoned
	problem atomic.Pointer[error]
	source  atomic.Pointer[Reader] // the checkpoint, while it is being copied
	kept    atomic.Pointer[string] // see RolledBack
	first   int64                  // the earliest Head.Taken of this run's copies; 0: there is none yet
}

// occasion says which copies a round writes.
type occasion int

const (
	whenDue occasion = iota
	atStop           // those that lack entries
	always
)

// diskCopy describes the copy on one disk.
type diskCopy struct {
	read  bool          // the disk was searched for the copy of an earlier run
	index uint64        // 0: there is none
	tried time.Time     // when it was taken, or when the last attempt failed
	used  bool          // the disk was opened or changed since then
	mark  uint64        // at the last look
	moved time.Time     // when the mark last changed, or the disk was opened
	burst time.Time     // the beginning of the latest burst at the last attempt
	err   error         // of the last attempt
	retry time.Duration // the pause after err
	kept  string        // see RolledBack
}

// due reports whether the disk needs a copy of the state at an index. daily says that it may be woken for that.
func (c *diskCopy) due(now time.Time, index uint64, daily bool) bool {
	since := now.Sub(c.tried).Abs() // the clock may have been set back
	if c.err != nil && c.retry < copyIdle && since >= c.retry {
		return true
	}
	return (c.index != index || c.err != nil) && (daily || c.used && since >= copyInUse)
}

// CopyProblem returns why a further disk lacks a recent copy of the checkpoint, or nil.
func (k *Keeper) CopyProblem() error {
	if err := k.copies.problem.Load(); err != nil {
		return *err
	}
	return nil
}

// RenewCopies replaces the copies on all further disks now, and so wakes them. CopyProblem tells of failures.
func (k *Keeper) RenewCopies(ctx context.Context) { k.renewCopies(ctx, time.Now().UTC(), always) }

// FinishCopies brings the copies up to date at a clean stop. A copy that is not complete when ctx ends stays as it was.
func (k *Keeper) FinishCopies(ctx context.Context) { k.renewCopies(ctx, time.Now().UTC(), atStop) }

// runCopies keeps the copies recent until ctx ends.
func (k *Keeper) runCopies(ctx context.Context) {
	for range clock.Ticks(ctx, lookEvery) {
		k.renewCopies(ctx, time.Now().UTC(), whenDue)
	}
}

// renewCopies writes the copies of an occasion. now has no monotonic reading, so that a suspension counts.
func (k *Keeper) renewCopies(ctx context.Context, now time.Time, on occasion) {
	if k.o.Disks == nil || !k.o.Serves() && on != atStop || k.Applied() == 0 {
		return
	}
	k.copies.mu.Lock()
	defer k.copies.mu.Unlock()
	disks := k.o.Disks()
	maps.DeleteFunc(k.copies.on, func(d Disk, _ *diskCopy) bool { return !slices.Contains(disks, d) })
	renew := sync.OnceValue(func() error { return k.renew(ctx, false) })
	burst, open := k.o.Burst()
	for _, d := range disks {
		c := k.copies.on[d]
		if c == nil {
			c = &diskCopy{used: true, moved: now, burst: burst}
			k.copies.on[d] = c
		}
		if mark := d.Mark(); mark != c.mark {
			c.used, c.mark, c.moved = true, mark, now
		} else if c.index == k.Applied() && now.Sub(c.moved) >= copyInUse {
			c.used = false // the copy knows all its blocks, and it may be asleep by now
		}
	}
	// A stop has little time, so the disks that may have to wake up come last.
	slices.SortStableFunc(disks, func(a, b Disk) int { return k.copies.on[b].moved.Compare(k.copies.on[a].moved) })
	var problem error
	var kept string
	for _, d := range disks {
		c := k.copies.on[d]
		daily := on == atStop || open && !c.burst.Equal(burst)
		due := func() bool { return on == always || c.due(now, k.Applied(), daily) }
		if due() {
			c.burst = burst
		}
		if err := k.renewCopy(ctx, d, c, now, due, renew); ctx.Err() != nil {
			return
		} else if err != nil {
			c.err = fmt.Errorf("%s has no recent copy of the metadata: %s", d.Dir(), fault.Text(err))
			if c.retry == 0 {
				k.o.Log.Warn("cannot copy the checkpoint to a disk", "dir", d.Dir(), "err", err)
				k.o.OnProblem(c.err)
			}
			c.tried, c.used, c.retry = now, false, min(max(2*c.retry, copyRetry), copyIdle)
		}
		problem, kept = cmp.Or(problem, c.err), cmp.Or(kept, c.kept)
	}
	k.copies.kept.Store(&kept)
	k.copies.problem.Store(&problem)
}

// renewCopy does the work of renewCopies for one disk. renew brings the checkpoint itself up to date.
func (k *Keeper) renewCopy(
	ctx context.Context, d Disk, c *diskCopy, now time.Time, due func() bool, renew func() error,
) error {
	if !c.read && due() {
		head, err := k.findCopy(ctx, d)
		if err == nil {
			err = k.findKept(ctx, d, c)
		}
		if err != nil {
			return err
		}
		c.read, c.index, c.tried, c.err = true, head.Index, time.Unix(0, head.Taken), nil
	} else if c.kept != "" {
		_ = k.findKept(ctx, d, c) // after an error the finding stands
	}
	if !due() {
		return nil
	}
	if err := renew(); err != nil {
		return err
	}
	index, err := k.writeCopy(ctx, d, now)
	if err == nil {
		*c = diskCopy{read: true, index: index, tried: now, mark: c.mark, burst: c.burst, kept: c.kept}
	}
	return err
}

// findCopy returns the head of the copy on a disk, or zero if it has none that can be used. A copy that is newer than
// the state moves aside: the data directory was restored from a backup, and no other peer has the later changes.
func (k *Keeper) findCopy(ctx context.Context, d Disk) (Head, error) {
	var head Head
	lost, alone := k.lostEntries(), k.o.Alone()
	err := d.Use(ctx, func() error {
		r, err := Open(Path(d.Dir()), k.o.Cipher)
		if errors.Is(err, fault.NotExist) || errors.Is(err, fault.Corrupt) {
			return nil
		} else if err != nil {
			return err
		}
		switch r.Close(); {
		case lost(r.Head) && alone:
			to, err := disk.KeepAside(d.Dir(), fileName)
			k.o.Log.Warn("the checkpoint on a disk is newer than the state, and is put aside", "to", to, "err", err)
			return err
		case !lost(r.Head) && r.Owner == k.o.Owner:
			head = r.Head
		}
		return nil
	})
	if err != nil {
		return Head{}, err
	}
	return head, nil
}

// writeCopy copies the checkpoint to a disk, and returns its index. The copy is encrypted even if the cluster is not.
func (k *Keeper) writeCopy(ctx context.Context, d Disk, now time.Time) (uint64, error) {
	k.mu.Lock()
	r, err := Open(Path(k.o.Dir), k.o.Cipher)
	k.copies.source.Store(r)
	k.mu.Unlock() // the disk may hang; a newer checkpoint is another file
	defer k.copies.source.Store(nil)
	if err != nil {
		return 0, err
	}
	defer r.Close() // that also ends an abandoned copy
	head := Head{Owner: r.Owner, Index: r.Index, Encrypted: true, Taken: now.UnixNano()}
	k.copies.first = min(cmp.Or(k.copies.first, head.Taken), head.Taken)
	room := func(more int64) error {
		left, err := d.Room()
		if err == nil && left < more {
			return fault.New("checkpoint", fault.NoSpace, "the disk is full")
		}
		return errors.Join(err, ctx.Err())
	}
	return head.Index, d.Use(ctx, func() error {
		if _, busy := k.copies.busy.LoadOrStore(d.Dir(), true); busy {
			return fault.New("checkpoint", fault.Busy, "an earlier write to the disk has not returned")
		}
		defer k.copies.busy.Delete(d.Dir())
		if err := writeFreshIn(d.Dir(), head, k.o.Cipher, r.Next, room); err != nil {
			return err
		}
		return promote(d.Dir())
	})
}
