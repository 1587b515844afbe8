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
	m := vfstest.NewMountPair(t)
	ino, a, b := m.OpenOnBoth(t, "f")
	must(t, m.A.Locks().Lock(bg, a, exclusiveLock(1), true, nil))
	requireKind(t, m.B.Locks().Lock(bg, b, sharedLock(1), false, nil), fault.Locked)
	got := startAsync(func() error { return m.B.Locks().Lock(bg, b, sharedLock(1), true, nil) })
	m.AwaitQueue(t, ino, 1)

	writeString(t, m.A, a, 0, "written under the lock")
	must(t, m.A.Locks().Unlock(bg, a, exclusiveLock(1)))
	must(t, <-got)
	if s := readHandle(t, m.B, b); s != "written under the lock" {
		t.Fatalf("%q", s)
	}

	// The same by an exclusive lock that becomes a shared one.
	must(t, m.B.Locks().Lock(bg, b, exclusiveLock(1), false, nil))
	writeString(t, m.B, b, 0, "WRITTEN")
	must(t, m.B.Locks().Lock(bg, b, sharedLock(1), false, nil))
	must(t, m.A.Locks().Lock(bg, a, sharedLock(5), false, nil))
	if s := readHandle(t, m.A, a); s != "WRITTEN under the lock" {
		t.Fatalf("%q", s)
	}
}

// An unlock does not flush a delegated file, because other mounts recall it before they look.
func TestUnlockOfADelegatedFileCostsOneOp(t *testing.T) {
	m := vfstest.NewMountPair(t)
	ino, h := createFile(t, m.B, "f")
	must(t, m.B.Locks().Lock(bg, h, exclusiveLock(1), false, nil))
	writeString(t, m.B, h, 0, "bytes")
	must(t, m.B.Locks().Unlock(bg, h, exclusiveLock(1)))
	if m.B.DirtyBytes() == 0 {
		t.Fatal("flushed")
	}
	if n := m.Ops.Load(); n != 2 {
		t.Fatalf("%d ops", n)
	}
	if s := readContent(t, m.A, ino); s != "bytes" {
		t.Fatalf("%q", s)
	}
}

// An interrupt ends one wait and nothing else.
func TestInterruptCancelsOnlyTheWait(t *testing.T) {
	m := vfstest.NewMountPair(t)
	ino, a, b := m.OpenOnBoth(t, "f")
	must(t, m.A.Locks().Lock(bg, a, exclusiveLock(1), false, nil))
	stop := make(chan struct{})
	got := startAsync(func() error { return m.B.Locks().Lock(bg, b, exclusiveLock(1), true, stop) })
	m.AwaitQueue(t, ino, 1)

	close(stop)
	requireKind(t, <-got, fault.Canceled)
	if tab := m.LockTable(t, ino); len(tab.Waits) != 0 {
		t.Fatalf("%+v", tab)
	}
	must(t, m.A.Locks().Unlock(bg, a, exclusiveLock(1)))
	must(t, m.B.Locks().Lock(bg, b, exclusiveLock(1), true, stop)) // it is free: there is nothing to interrupt
}

// If a lock was granted before the interrupt, the waiter has it.
func TestLockGrantedBeforeAnInterruptIsKept(t *testing.T) {
	m := vfstest.NewMountPair(t)
	ino, a, b := m.OpenOnBoth(t, "f")
	must(t, m.A.Locks().Lock(bg, a, exclusiveLock(1), false, nil))
	stop := make(chan struct{})
	got := startAsync(func() error { return m.B.Locks().Lock(bg, b, exclusiveLock(1), true, stop) })
	m.AwaitQueue(t, ino, 1)

	must(t, m.A.Locks().Unlock(bg, a, exclusiveLock(1)))
	close(stop)
	must(t, <-got)
	waiter := lock.Owner{Session: vfstest.SessionOfB, ID: 1}
	if tab := m.LockTable(t, ino); len(tab.Held) != 1 || tab.Held[0].Owner != waiter {
		t.Fatalf("%+v", tab)
	}
}

// If a program is killed while its close flushes, its lock lasts until the flush has ended.
func TestLocksOutlastTheirProgramsFlush(t *testing.T) {
	m := vfstest.NewMountPair(t)
	runInBackground(t, m.A)
	quiet, other := createFile(t, m.A, "other")
	for writeString(t, m.A, other, 0, "x"); m.A.DirtyBytes() > 0; {
		runtime.Gosched() // until Run runs
	}

	ino, a, b := m.OpenOnBoth(t, "f")
	must(t, m.A.Locks().Lock(bg, a, exclusiveLock(1), false, nil))
	writeString(t, m.A, a, 0, "last words")
	must(t, m.A.Locks().Lock(bg, other, exclusiveLock(1), false, nil)) // it does not protect those bytes

	placing, placed := make(chan struct{}), make(chan struct{})
	place := sync.OnceFunc(func() { close(placed) })
	t.Cleanup(place)
	m.Blocks.OnWrite = func([]byte) error {
		close(placing)
		<-placed
		return nil
	}

	dying, die := context.WithCancel(bg)
	closed := startAsync(func() error { return m.A.Locks().UnlockOnClose(dying, a, 1) })
	<-placing
	die()
	requireKind(t, <-closed, fault.Canceled)

	must(t, m.A.Locks().UnlockOnClose(dying, other, 1))
	for !hasNoLocks(m, t, quiet) {
		runtime.Gosched() // until the queued unlocks were sent
	}
	requireKind(t, m.B.Locks().Lock(bg, b, exclusiveLock(1), false, nil), fault.Locked)

	got := startAsync(func() error { return m.B.Locks().Lock(bg, b, exclusiveLock(1), true, nil) })
	m.AwaitQueue(t, ino, 1)
	place()
	must(t, <-got)
	if s := readHandle(t, m.B, b); s != "last words" {
		t.Fatalf("%q", s)
	}
}

func TestDeadlockAcrossMountsIsDetected(t *testing.T) {
	m := vfstest.NewMountPair(t)
	_, a1, b1 := m.OpenOnBoth(t, "f")
	two, a2, b2 := m.OpenOnBoth(t, "g")
	must(t, m.A.Locks().Lock(bg, a1, exclusiveLock(1), false, nil))
	must(t, m.B.Locks().Lock(bg, b2, exclusiveLock(1), false, nil))

	got := startAsync(func() error { return m.A.Locks().Lock(bg, a2, exclusiveLock(1), true, nil) })
	m.AwaitQueue(t, two, 1)
	requireKind(t, m.B.Locks().Lock(bg, b1, exclusiveLock(1), true, nil), fault.Deadlock)
	must(t, m.B.Locks().Unlock(bg, b2, exclusiveLock(1)))
	must(t, <-got)
}

// Closing any descriptor of a file ends its owner's range locks. The end of an open ends the locks that were taken
// through it.
func TestClosesEndLocks(t *testing.T) {
	m := vfstest.NewMountPair(t)
	ino, a, _ := m.OpenOnBoth(t, "f")
	other, err := m.A.Open(bg, ino, readWrite)
	must(t, err)

	part := exclusiveLock(2)
	part.From = 10
	part.End = 20
	low := exclusiveLock(1)
	low.End = 10
	must(t, m.A.Locks().Lock(bg, a, low, false, nil))
	must(t, m.A.Locks().Lock(bg, a, part, false, nil))
	must(t, m.A.Locks().Lock(bg, a, exclusiveFlock(3), false, nil))

	must(t, m.A.Locks().UnlockOnClose(bg, other.Handle, 1))
	if tab := m.LockTable(t, ino); len(tab.Held) != 2 ||
		slices.ContainsFunc(tab.Held, func(l lock.Lock) bool { return l.Owner.ID == 1 }) {
		t.Fatalf("%+v", tab)
	}

	m.A.Release(other.Handle)
	if tab := m.LockTable(t, ino); len(tab.Held) != 2 {
		t.Fatalf("%+v", tab)
	}

	m.A.Release(a)
	if tab := m.LockTable(t, ino); !tab.Empty() {
		t.Fatalf("%+v", tab)
	}
}

// The kernel need not report closes of files that are open only for reading, until somebody locks ranges. Earlier opens
// of such files are remembered.
func TestReadOnlyOpensSkipFlushUntilARangeIsLocked(t *testing.T) {
	m := vfstest.NewMountPair(t)
	ino, a, _ := m.OpenOnBoth(t, "f")
	open := func(pid uint32) vfs.OpenResult {
		o, err := m.A.Open(bg, ino, vfs.OpenMode{Read: true, PID: pid})
		must(t, err)
		return o
	}

	before, others := open(1001), open(4242)
	must(t, m.A.Locks().Lock(bg, a, exclusiveFlock(9), false, nil))
	if !before.NoFlush || !open(1).NoFlush {
		t.Fatal("closes are told though nobody locked a range")
	}

	must(t, m.A.Locks().Lock(bg, a, exclusiveLock(1), false, nil))
	if open(1).NoFlush {
		t.Fatal("quiet after a range was locked")
	}

	m.A.Release(others.Handle)
	if tab := m.LockTable(t, ino); len(tab.Held) != 2 {
		t.Fatalf("another process's close ended a lock: %+v", tab)
	}
	m.A.Release(before.Handle)
	if tab := m.LockTable(t, ino); len(tab.Held) != 2 {
		t.Fatalf("the lock was taken after that close, for all that is known: %+v", tab)
	}
}

// An open may end long after its last close, because of a memory map or a child process. That does not end locks that
// the program has taken through another open since.
func TestLateReleaseKeepsLocksOfAnotherOpen(t *testing.T) {
	m := vfstest.NewMountPair(t)
	ino, a, b := m.OpenOnBoth(t, "f")
	old, err := m.A.Open(bg, ino, vfs.OpenMode{Read: true, PID: 1001})
	must(t, err)
	must(t, m.A.Locks().Lock(bg, old.Handle, sharedLock(1), false, nil)) // and closed, which is not told

	must(t, m.A.Locks().Lock(bg, a, exclusiveLock(1), false, nil))
	m.A.Release(old.Handle)
	requireKind(t, m.B.Locks().Lock(bg, b, exclusiveLock(1), false, nil), fault.Locked)
	m.A.Release(a)
	must(t, m.B.Locks().Lock(bg, b, exclusiveLock(1), false, nil))
}

// No program waits for the end of an open, and the kernel may soon reuse the owner's number. Locks that the new owner
// takes meanwhile stay.
func TestLockTakenDuringAReleaseIsKept(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		m := vfstest.NewMountPair(t)
		ino, _, b := m.OpenOnBoth(t, "f")
		next, err := m.B.Open(bg, ino, readWrite)
		must(t, err)
		must(t, m.B.Locks().Lock(bg, b, exclusiveFlock(1), false, nil))

		end := make(chan struct{})
		m.BeforeOp = func(op meta.Op) {
			if _, ok := op.(meta.Unlock); ok {
				<-end
			}
		}

		released := startAsync(func() error { m.B.Release(b); return nil })
		synctest.Wait()
		got := startAsync(func() error { return m.B.Locks().Lock(bg, next.Handle, exclusiveFlock(1), false, nil) })
		synctest.Wait()
		close(end)
		must(t, errors.Join(<-released, <-got))

		if tab := m.LockTable(t, ino); len(tab.Held) != 1 {
			t.Fatalf("%+v", tab)
		}
	})
}

// An unlock with an unknown outcome is repeated as soon as possible. It does not end locks that its program has taken
// since.
func TestRetriedUnlockKeepsLaterLocks(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		m := vfstest.NewMountPair(t)
		ino, _, b := m.OpenOnBoth(t, "f")
		must(t, m.B.Locks().Lock(bg, b, exclusiveLock(1), false, nil))

		m.AnswerWith.Store(new(func() error { return fault.Timeout }))
		must(t, m.B.Locks().Unlock(bg, b, exclusiveLock(1)))
		requireKind(t, m.B.Locks().Lock(bg, b, exclusiveLock(1), false, nil), fault.Timeout)
		m.AnswerWith.Store(nil)

		must(t, m.B.Locks().Lock(bg, b, exclusiveLock(1), false, nil))
		runInBackground(t, m.B)
		time.Sleep(time.Minute) // all pending unlocks have been repeated by now
		if tab := m.LockTable(t, ino); len(tab.Held) != 1 {
			t.Fatalf("%+v", tab)
		}
	})
}

// A flock that cannot be made exclusive at once is lost, as on Linux. So if two programs hold one and keep trying, one
// succeeds.
func TestFailedFlockUpgradeDropsTheLock(t *testing.T) {
	m := vfstest.NewMountPair(t)
	_, a, b := m.OpenOnBoth(t, "f")
	shared := exclusiveFlock(1)
	shared.Write = false
	must(t, m.A.Locks().Lock(bg, a, shared, false, nil))
	must(t, m.B.Locks().Lock(bg, b, shared, false, nil))
	requireKind(t, m.A.Locks().Lock(bg, a, exclusiveFlock(1), false, nil), fault.Locked)
	must(t, m.B.Locks().Lock(bg, b, exclusiveFlock(1), false, nil))
}

func TestLockQueryReportsTheConflictingHolder(t *testing.T) {
	m := vfstest.NewMountPair(t)
	_, a, b := m.OpenOnBoth(t, "f")
	l := sharedLock(4)
	l.From = 100
	l.End = 200
	must(t, m.A.Locks().Lock(bg, a, l, false, nil))

	ask := func(fs *vfs.FS, h vfs.Handle, q lock.Lock) (lock.Lock, bool) {
		held, locked, err := fs.Locks().TestLock(bg, h, q)
		must(t, err)
		return held, locked
	}

	if held, locked := ask(m.B, b, exclusiveLock(4)); !locked || held.From != 100 || held.End != 200 ||
		held.Write || held.PID != 0 {
		t.Fatalf("%+v, %v", held, locked)
	}
	if held, locked := ask(m.A, a, exclusiveLock(5)); !locked || held.PID != 1004 {
		t.Fatalf("%+v, %v", held, locked)
	}
	for _, q := range []lock.Lock{sharedLock(5), exclusiveLock(4), exclusiveFlock(5)} {
		if held, locked := ask(m.A, a, q); locked {
			t.Fatalf("%+v is in the way of %+v", held, q)
		}
	}
}

// Requests for the same bytes are granted in their order, on whichever mount they wait.
func TestWaitersAreGrantedInOrder(t *testing.T) {
	m := vfstest.NewMountPair(t)
	ino, a, b := m.OpenOnBoth(t, "f")
	must(t, m.A.Locks().Lock(bg, a, exclusiveLock(100), false, nil))

	var order []uint64
	var all []<-chan error
	for i := range uint64(10) {
		fs := m.A
		h := a
		if i%2 == 0 {
			fs = m.B
			h = b
		}
		all = append(all, startAsync(func() error { return fs.Locks().Lock(bg, h, exclusiveLock(i), true, nil) }))
		m.AwaitQueue(t, ino, int(i)+1)
	}

	must(t, m.A.Locks().Unlock(bg, a, exclusiveLock(100)))
	for i := range uint64(10) {
		must(t, <-all[i])
		held := m.LockTable(t, ino).Held
		order = append(order, held[0].Owner.ID)
		fs := m.A
		h := a
		if i%2 == 0 {
			fs = m.B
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
	m := vfstest.NewMountPair(t)
	runInBackground(t, m.A)
	runInBackground(t, m.B)
	ino, a, b := m.OpenOnBoth(t, "f")
	m.A.Release(a)
	m.B.Release(b)

	const slots = 6
	var writers, readers [slots]atomic.Int32
	seed := testenv.Seed(t)
	program := func(fs *vfs.FS, id uint64) error {
		r := rand.New(rand.NewPCG(seed, id))
		o, err := fs.Open(bg, ino, readWrite)
		if err != nil {
			return err
		}
		defer fs.Release(o.Handle)

		for range 150 {
			l := lock.Lock{Owner: lock.Owner{ID: id}, Write: r.IntN(2) == 0, From: r.Uint64N(slots)}
			l.End = l.From + 1 + r.Uint64N(slots-l.From)
			stop := make(chan struct{})
			wait := r.IntN(3) > 0
			patience := time.AfterFunc(time.Duration(r.IntN(3000))*time.Microsecond, func() { close(stop) })
			err := fs.Locks().Lock(bg, o.Handle, l, wait, stop)
			patience.Stop()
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

			if r.IntN(4) == 0 {
				err = fs.Locks().UnlockOnClose(bg, o.Handle, id)
			} else {
				err = fs.Locks().Unlock(bg, o.Handle, l)
			}
			if err != nil {
				return err
			}
		}

		// for Release to give up
		l := lock.Lock{Owner: lock.Owner{ID: id}, From: 100 + id, End: 101 + id}
		return fs.Locks().Lock(bg, o.Handle, l, false, nil)
	}

	var all []<-chan error
	for id := range uint64(8) {
		fs := m.A
		if id%2 == 0 {
			fs = m.B
		}
		all = append(all, startAsync(func() error { return program(fs, id+1) }))
	}
	for _, end := range all {
		if err := <-end; err != nil {
			t.Error(err)
		}
	}

	if tab := m.LockTable(t, ino); !tab.Empty() {
		t.Errorf("%+v", tab)
	}
}
