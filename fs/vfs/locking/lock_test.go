package locking_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/fs/vfs/vfstest"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// A program that gets a lock sees what the last holder has written on another mount, without a close.
func TestLockShowsWritesOfTheLastHolder(t *testing.T) {
	mounts := vfstest.NewMountPair(t)
	ino, a, b := mounts.OpenOnBoth(t, "f")
	must(t, mounts.A.Locks().Lock(bg, a, exclusiveLock(1), true, nil))
	requireKind(t, mounts.B.Locks().Lock(bg, b, sharedLock(1), false, nil), fault.Locked)
	granted := startAsync(func() error { return mounts.B.Locks().Lock(bg, b, sharedLock(1), true, nil) })
	mounts.AwaitQueue(t, ino, 1)

	writeString(t, mounts.A, a, 0, "written under the lock")
	must(t, mounts.A.Locks().Unlock(bg, a, exclusiveLock(1)))
	must(t, <-granted)
	if s := readHandle(t, mounts.B, b); s != "written under the lock" {
		t.Fatalf("%q", s)
	}

	// The same by an exclusive lock that becomes a shared one.
	must(t, mounts.B.Locks().Lock(bg, b, exclusiveLock(1), false, nil))
	writeString(t, mounts.B, b, 0, "WRITTEN")
	must(t, mounts.B.Locks().Lock(bg, b, sharedLock(1), false, nil))
	must(t, mounts.A.Locks().Lock(bg, a, sharedLock(5), false, nil))
	if s := readHandle(t, mounts.A, a); s != "WRITTEN under the lock" {
		t.Fatalf("%q", s)
	}
}

// A recall would not help the next holder if this mount is disconnected by then.
func TestUnlockFlushesADelegatedFile(t *testing.T) {
	mounts := vfstest.NewMountPair(t)
	_, h := createFile(t, mounts.B, "f")
	must(t, mounts.B.Locks().Lock(bg, h, exclusiveLock(1), false, nil))
	writeString(t, mounts.B, h, 0, "bytes")

	must(t, mounts.B.Locks().Unlock(bg, h, exclusiveLock(1)))

	if got := mounts.B.DirtyBytes(); got != 0 {
		t.Errorf("%d bytes are unflushed, want 0", got)
	}
}

// An interrupt ends one wait and nothing else.
func TestInterruptCancelsOnlyTheWait(t *testing.T) {
	mounts := vfstest.NewMountPair(t)
	ino, a, b := mounts.OpenOnBoth(t, "f")
	must(t, mounts.A.Locks().Lock(bg, a, exclusiveLock(1), false, nil))
	stop := make(chan struct{})
	granted := startAsync(func() error { return mounts.B.Locks().Lock(bg, b, exclusiveLock(1), true, stop) })
	mounts.AwaitQueue(t, ino, 1)

	close(stop)
	requireKind(t, <-granted, fault.Canceled)
	if table := mounts.LockTable(t, ino); len(table.Waits) != 0 {
		t.Fatalf("%+v", table)
	}
	must(t, mounts.A.Locks().Unlock(bg, a, exclusiveLock(1)))
	must(t, mounts.B.Locks().Lock(bg, b, exclusiveLock(1), true, stop)) // it is free: there is nothing to interrupt
}

// If a lock was granted before the interrupt, the waiter has it.
func TestLockGrantedBeforeAnInterruptIsKept(t *testing.T) {
	mounts := vfstest.NewMountPair(t)
	ino, a, b := mounts.OpenOnBoth(t, "f")
	must(t, mounts.A.Locks().Lock(bg, a, exclusiveLock(1), false, nil))
	stop := make(chan struct{})
	granted := startAsync(func() error { return mounts.B.Locks().Lock(bg, b, exclusiveLock(1), true, stop) })
	mounts.AwaitQueue(t, ino, 1)

	must(t, mounts.A.Locks().Unlock(bg, a, exclusiveLock(1)))
	close(stop)
	must(t, <-granted)
	waiter := lock.Owner{Session: vfstest.SessionOfB, ID: 1}
	if table := mounts.LockTable(t, ino); len(table.Held) != 1 || table.Held[0].Owner != waiter {
		t.Fatalf("%+v", table)
	}
}

// If a program is killed while its close flushes, its lock lasts until the flush has ended.
func TestLocksOutlastTheirProgramsFlush(t *testing.T) {
	mounts := vfstest.NewMountPair(t)
	runInBackground(t, mounts.A)
	otherIno, other := createFile(t, mounts.A, "other")
	for writeString(t, mounts.A, other, 0, "x"); mounts.A.DirtyBytes() > 0; {
		runtime.Gosched() // until Run runs
	}

	ino, a, b := mounts.OpenOnBoth(t, "f")
	must(t, mounts.A.Locks().Lock(bg, a, exclusiveLock(1), false, nil))
	writeString(t, mounts.A, a, 0, "last words")
	must(t, mounts.A.Locks().Lock(bg, other, exclusiveLock(1), false, nil)) // it does not protect those bytes

	placing, placed := make(chan struct{}), make(chan struct{})
	finishPlacing := sync.OnceFunc(func() { close(placed) })
	t.Cleanup(finishPlacing)
	mounts.Blocks.OnWrite = func([]byte) error {
		close(placing)
		<-placed
		return nil
	}

	ctx, cancel := context.WithCancel(bg)
	closed := startAsync(func() error { return mounts.A.Locks().UnlockOnClose(ctx, a, 1) })
	<-placing
	cancel()
	requireKind(t, <-closed, fault.Canceled)

	must(t, mounts.A.Locks().UnlockOnClose(ctx, other, 1))
	for !hasNoLocks(mounts, t, otherIno) {
		runtime.Gosched() // until the queued unlocks were sent
	}
	requireKind(t, mounts.B.Locks().Lock(bg, b, exclusiveLock(1), false, nil), fault.Locked)

	granted := startAsync(func() error { return mounts.B.Locks().Lock(bg, b, exclusiveLock(1), true, nil) })
	mounts.AwaitQueue(t, ino, 1)
	finishPlacing()
	must(t, <-granted)
	if s := readHandle(t, mounts.B, b); s != "last words" {
		t.Fatalf("%q", s)
	}
}

func TestDeadlockAcrossMountsIsDetected(t *testing.T) {
	mounts := vfstest.NewMountPair(t)
	_, a1, b1 := mounts.OpenOnBoth(t, "f")
	secondIno, a2, b2 := mounts.OpenOnBoth(t, "g")
	must(t, mounts.A.Locks().Lock(bg, a1, exclusiveLock(1), false, nil))
	must(t, mounts.B.Locks().Lock(bg, b2, exclusiveLock(1), false, nil))

	granted := startAsync(func() error { return mounts.A.Locks().Lock(bg, a2, exclusiveLock(1), true, nil) })
	mounts.AwaitQueue(t, secondIno, 1)
	requireKind(t, mounts.B.Locks().Lock(bg, b1, exclusiveLock(1), true, nil), fault.Deadlock)
	must(t, mounts.B.Locks().Unlock(bg, b2, exclusiveLock(1)))
	must(t, <-granted)
}

// Closing any descriptor of a file ends its owner's range locks. The end of an open ends the locks that were taken
// through it.
func TestClosesEndLocks(t *testing.T) {
	mounts := vfstest.NewMountPair(t)
	ino, a, _ := mounts.OpenOnBoth(t, "f")
	other, err := mounts.A.Open(bg, ino, readWrite)
	must(t, err)

	part := exclusiveLock(2)
	part.From = 10
	part.End = 20
	low := exclusiveLock(1)
	low.End = 10
	must(t, mounts.A.Locks().Lock(bg, a, low, false, nil))
	must(t, mounts.A.Locks().Lock(bg, a, part, false, nil))
	must(t, mounts.A.Locks().Lock(bg, a, exclusiveFlock(3), false, nil))

	must(t, mounts.A.Locks().UnlockOnClose(bg, other.Handle, 1))
	if table := mounts.LockTable(t, ino); len(table.Held) != 2 ||
		slices.ContainsFunc(table.Held, func(l lock.Lock) bool { return l.Owner.ID == 1 }) {
		t.Fatalf("%+v", table)
	}

	mounts.A.Release(other.Handle)
	if table := mounts.LockTable(t, ino); len(table.Held) != 2 {
		t.Fatalf("%+v", table)
	}

	mounts.A.Release(a)
	if table := mounts.LockTable(t, ino); !table.Empty() {
		t.Fatalf("%+v", table)
	}
}

// The kernel need not report closes of files that are open only for reading, until somebody locks ranges. Earlier opens
// of such files are remembered.
func TestReadOnlyOpensSkipFlushUntilARangeIsLocked(t *testing.T) {
	mounts := vfstest.NewMountPair(t)
	ino, a, _ := mounts.OpenOnBoth(t, "f")
	open := func(pid uint32) vfs.OpenResult {
		opened, err := mounts.A.Open(bg, ino, vfs.OpenMode{Read: true, PID: pid})
		must(t, err)
		return opened
	}

	earlierOpen, otherProcessOpen := open(1001), open(4242)
	must(t, mounts.A.Locks().Lock(bg, a, exclusiveFlock(9), false, nil))
	if !earlierOpen.NoFlush || !open(1).NoFlush {
		t.Fatal("closes are told though nobody locked a range")
	}

	must(t, mounts.A.Locks().Lock(bg, a, exclusiveLock(1), false, nil))
	if open(1).NoFlush {
		t.Fatal("quiet after a range was locked")
	}

	mounts.A.Release(otherProcessOpen.Handle)
	if table := mounts.LockTable(t, ino); len(table.Held) != 2 {
		t.Fatalf("another process's close ended a lock: %+v", table)
	}
	mounts.A.Release(earlierOpen.Handle)
	if table := mounts.LockTable(t, ino); len(table.Held) != 2 {
		t.Fatalf("the lock was taken after that close, for all that is known: %+v", table)
	}
}

// An open may end long after its last close, because of a memory map or a child process. That does not end locks that
// the program has taken through another open since.
func TestLateReleaseKeepsLocksOfAnotherOpen(t *testing.T) {
	mounts := vfstest.NewMountPair(t)
	ino, a, b := mounts.OpenOnBoth(t, "f")
	old, err := mounts.A.Open(bg, ino, vfs.OpenMode{Read: true, PID: 1001})
	must(t, err)
	// The program then closes this handle, but the kernel does not report that.
	must(t, mounts.A.Locks().Lock(bg, old.Handle, sharedLock(1), false, nil))

	must(t, mounts.A.Locks().Lock(bg, a, exclusiveLock(1), false, nil))
	mounts.A.Release(old.Handle)
	requireKind(t, mounts.B.Locks().Lock(bg, b, exclusiveLock(1), false, nil), fault.Locked)
	mounts.A.Release(a)
	must(t, mounts.B.Locks().Lock(bg, b, exclusiveLock(1), false, nil))
}

// No program waits for the end of an open, and the kernel may soon reuse the owner's number. Locks that the new owner
// takes meanwhile stay.
func TestLockTakenDuringAReleaseIsKept(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		mounts := vfstest.NewMountPair(t)
		ino, _, b := mounts.OpenOnBoth(t, "f")
		next, err := mounts.B.Open(bg, ino, readWrite)
		must(t, err)
		must(t, mounts.B.Locks().Lock(bg, b, exclusiveFlock(1), false, nil))

		unlockGate := make(chan struct{})
		mounts.BeforeOp = func(op meta.Op) {
			if _, ok := op.(meta.Unlock); ok {
				<-unlockGate
			}
		}

		released := startAsync(func() error { mounts.B.Release(b); return nil })
		synctest.Wait()
		granted := startAsync(func() error {
			return mounts.B.Locks().Lock(bg, next.Handle, exclusiveFlock(1), false, nil)
		})
		synctest.Wait()
		close(unlockGate)
		must(t, errors.Join(<-released, <-granted))

		if table := mounts.LockTable(t, ino); len(table.Held) != 1 {
			t.Fatalf("%+v", table)
		}
	})
}

// An unlock with an unknown outcome is repeated as soon as possible. It does not end locks that its program has taken
// since.
func TestRetriedUnlockKeepsLaterLocks(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		mounts := vfstest.NewMountPair(t)
		ino, _, b := mounts.OpenOnBoth(t, "f")
		must(t, mounts.B.Locks().Lock(bg, b, exclusiveLock(1), false, nil))

		mounts.AnswerWith.Store(new(func() error { return fault.Timeout }))
		must(t, mounts.B.Locks().Unlock(bg, b, exclusiveLock(1)))
		requireKind(t, mounts.B.Locks().Lock(bg, b, exclusiveLock(1), false, nil), fault.Timeout)
		mounts.AnswerWith.Store(nil)

		must(t, mounts.B.Locks().Lock(bg, b, exclusiveLock(1), false, nil))
		runInBackground(t, mounts.B)
		time.Sleep(time.Minute) // all pending unlocks have been repeated by now
		if table := mounts.LockTable(t, ino); len(table.Held) != 1 {
			t.Fatalf("%+v", table)
		}
	})
}

// A flock that cannot be made exclusive at once is lost, as on Linux. So if two programs hold one and keep trying, one
// succeeds.
func TestFailedFlockUpgradeDropsTheLock(t *testing.T) {
	mounts := vfstest.NewMountPair(t)
	_, a, b := mounts.OpenOnBoth(t, "f")
	shared := exclusiveFlock(1)
	shared.Write = false
	must(t, mounts.A.Locks().Lock(bg, a, shared, false, nil))
	must(t, mounts.B.Locks().Lock(bg, b, shared, false, nil))
	requireKind(t, mounts.A.Locks().Lock(bg, a, exclusiveFlock(1), false, nil), fault.Locked)
	must(t, mounts.B.Locks().Lock(bg, b, exclusiveFlock(1), false, nil))
}

func TestLockQueryReportsTheConflictingHolder(t *testing.T) {
	mounts := vfstest.NewMountPair(t)
	_, a, b := mounts.OpenOnBoth(t, "f")
	l := sharedLock(4)
	l.From = 100
	l.End = 200
	must(t, mounts.A.Locks().Lock(bg, a, l, false, nil))

	query := func(fs *vfs.FS, h vfs.Handle, q lock.Lock) (lock.Lock, bool) {
		held, locked, err := fs.Locks().TestLock(bg, h, q)
		must(t, err)
		return held, locked
	}

	if held, locked := query(mounts.B, b, exclusiveLock(4)); !locked || held.From != 100 || held.End != 200 ||
		held.Write || held.PID != 0 {
		t.Fatalf("%+v, %v", held, locked)
	}
	if held, locked := query(mounts.A, a, exclusiveLock(5)); !locked || held.PID != 1004 {
		t.Fatalf("%+v, %v", held, locked)
	}
	for _, q := range []lock.Lock{sharedLock(5), exclusiveLock(4), exclusiveFlock(5)} {
		if held, locked := query(mounts.A, a, q); locked {
			t.Fatalf("%+v is in the way of %+v", held, q)
		}
	}
}

// Requests for the same bytes are granted in their order, on whichever mount they wait.
func TestWaitersAreGrantedInOrder(t *testing.T) {
	mounts := vfstest.NewMountPair(t)
	ino, a, b := mounts.OpenOnBoth(t, "f")
	must(t, mounts.A.Locks().Lock(bg, a, exclusiveLock(100), false, nil))

	var order []uint64
	var results []<-chan error
	for i := range uint64(10) {
		fs := mounts.A
		h := a
		if i%2 == 0 {
			fs = mounts.B
			h = b
		}
		results = append(results, startAsync(func() error {
			return fs.Locks().Lock(bg, h, exclusiveLock(i), true, nil)
		}))
		mounts.AwaitQueue(t, ino, int(i)+1)
	}

	must(t, mounts.A.Locks().Unlock(bg, a, exclusiveLock(100)))
	for i := range uint64(10) {
		must(t, <-results[i])
		held := mounts.LockTable(t, ino).Held
		order = append(order, held[0].Owner.ID)
		fs := mounts.A
		h := a
		if i%2 == 0 {
			fs = mounts.B
			h = b
		}
		must(t, fs.Locks().Unlock(bg, h, exclusiveLock(i)))
	}

	if !slices.IsSorted(order) {
		t.Fatalf("order %v", order)
	}
}

// Programs on two mounts lock, wait, are interrupted and close at random. Conflicting locks are never held at the same
// time. When all files are closed, neither the metadata nor the mounts have any locks left.
func TestRandomLocksNeverConflictOrLeak(t *testing.T) {
	mounts := vfstest.NewMountPair(t)
	runInBackground(t, mounts.A)
	runInBackground(t, mounts.B)
	ino, a, b := mounts.OpenOnBoth(t, "f")
	mounts.A.Release(a)
	mounts.B.Release(b)

	const slots = 6
	var writers, readers [slots]atomic.Int32
	seed := testenv.Seed(t)
	runProgram := func(fs *vfs.FS, id uint64) error {
		rng := rand.New(rand.NewPCG(seed, id))
		opened, err := fs.Open(bg, ino, readWrite)
		if err != nil {
			return err
		}
		defer fs.Release(opened.Handle)

		for range 150 {
			l := lock.Lock{Owner: lock.Owner{ID: id}, Write: rng.IntN(2) == 0, From: rng.Uint64N(slots)}
			l.End = l.From + 1 + rng.Uint64N(slots-l.From)
			stop := make(chan struct{})
			wait := rng.IntN(3) > 0
			timer := time.AfterFunc(time.Duration(rng.IntN(3000))*time.Microsecond, func() { close(stop) })
			err := fs.Locks().Lock(bg, opened.Handle, l, wait, stop)
			timer.Stop()
			switch fault.KindOf(err) {
			case fault.Locked, fault.Canceled, fault.Deadlock:
				continue
			}
			if err != nil {
				return err
			}

			for i := l.From; i < l.End; i++ {
				if (l.Write && writers[i].Add(1) > 1) || (l.Write && readers[i].Load() > 0) || (!l.Write &&
					writers[i].Load() > 0) {
					return fmt.Errorf("byte %d is held twice", i)
				} else if !l.Write {
					readers[i].Add(1)
				}
			}
			runtime.Gosched()

			for i := l.From; i < l.End; i++ {
				if l.Write {
					writers[i].Add(-1)
				} else {
					readers[i].Add(-1)
				}
			}

			if rng.IntN(4) == 0 {
				err = fs.Locks().UnlockOnClose(bg, opened.Handle, id)
			} else {
				err = fs.Locks().Unlock(bg, opened.Handle, l)
			}
			if err != nil {
				return err
			}
		}

		// This lock is left for Release to give up.
		l := lock.Lock{Owner: lock.Owner{ID: id}, From: 100 + id, End: 101 + id}
		return fs.Locks().Lock(bg, opened.Handle, l, false, nil)
	}

	var results []<-chan error
	for id := range uint64(8) {
		fs := mounts.A
		if id%2 == 0 {
			fs = mounts.B
		}
		results = append(results, startAsync(func() error { return runProgram(fs, id+1) }))
	}
	for _, result := range results {
		if err := <-result; err != nil {
			t.Error(err)
		}
	}

	if table := mounts.LockTable(t, ino); !table.Empty() {
		t.Errorf("%+v", table)
	}
}
