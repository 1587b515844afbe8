package locking_test

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/fs/vfs/vfstest"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// fakeDelegations are the delegations of a mount that has every file until it is recalled.
type fakeDelegations struct {
	m     *vfstest.MountPair
	mu    sync.Mutex
	ended map[meta.Ino]bool
}

func (d *fakeDelegations) Delegated(ino meta.Ino) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return !d.ended[ino]
}

func (d *fakeDelegations) InNewDir(ino meta.Ino) bool       { return d.Delegated(ino) }
func (d *fakeDelegations) InOldDir(meta.Ino) bool           { return false }
func (d *fakeDelegations) ReserveSlot(meta.Ino) uint64      { return 0 }
func (d *fakeDelegations) FreeSlot(meta.Ino, uint64)        {}
func (d *fakeDelegations) WaitLogged(context.Context) error { return nil }
func (d *fakeDelegations) BeginFsync() func()               { return func() {} }

func (d *fakeDelegations) MarkEnding(ino meta.Ino) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.ended[ino] = true
}

func (d *fakeDelegations) GiveUp(ctx context.Context, ino meta.Ino) error {
	_, err := d.m.MetaB.Apply(ctx, meta.EndDelegation{Session: vfstest.SessionOfB, Inos: []meta.Ino{ino}})
	return err
}

// newDelegatingPair returns two mounts. Each file that B creates is delegated to it until A looks at the file.
func newDelegatingPair(t *testing.T) (*vfstest.MountPair, *fakeDelegations) {
	t.Helper()
	var l *fakeDelegations
	m := vfstest.NewMountPairWith(t, func(m *vfstest.MountPair) vfs.Delegations {
		l = &fakeDelegations{m: m, ended: map[meta.Ino]bool{}}
		return l
	})
	return m, l
}

func exclusiveRange(owner, from, end uint64) lock.Lock {
	l := exclusiveLock(owner)
	l.From = from
	l.End = end
	return l
}

// Only the first lock on a delegated file costs an op. The other locks are listed all the same, and are in the log
// before another mount sees the file.
func TestLocksOnDelegatedFilesAreGrantedLocally(t *testing.T) {
	m, _ := newDelegatingPair(t)
	ino, h := createFile(t, m.B, "f")
	for range 10 {
		must(t, m.B.Locks().Lock(bg, h, exclusiveLock(1), false, nil))
		must(t, m.B.Locks().Lock(bg, h, exclusiveFlock(7), true, nil))
		requireKind(t, m.B.Locks().Lock(bg, h, exclusiveRange(2, 5, 6), false, nil), fault.Locked)
		if held, locked, err := m.B.Locks().TestLock(bg, h, sharedLock(2)); err != nil || !locked || held.PID != 1001 {
			t.Fatalf("%+v, %v, %v", held, locked, err)
		}
		must(t, m.B.Locks().Unlock(bg, h, exclusiveLock(1)))
		must(t, m.B.Locks().Unlock(bg, h, exclusiveFlock(7)))
	}

	must(t, m.B.Locks().Lock(bg, h, exclusiveRange(1, 0, 10), false, nil))
	some := exclusiveRange(2, 20, 30)
	some.Write = false
	must(t, m.B.Locks().Lock(bg, h, some, false, nil))
	if n := m.Ops.Load(); n != 2 {
		t.Errorf("%d ops for two kinds of locks", n)
	}

	here, err := m.B.Locks().Table(ino)
	must(t, err)
	o, err := m.A.Open(bg, ino, readWrite)
	must(t, err)
	if tab := m.LockTable(t, ino); len(tab.Held) != 2 || !slices.Equal(tab.Held, here.Held) {
		t.Fatalf("in the log are %+v, and there were %+v", tab.Held, here.Held)
	}

	requireKind(t, m.A.Locks().Lock(bg, o.Handle, exclusiveRange(1, 9, 12), false, nil), fault.Locked)
	must(t, m.A.Locks().Lock(bg, o.Handle, exclusiveRange(1, 10, 20), false, nil))
	must(t, m.B.Locks().Unlock(bg, h, exclusiveLock(1)))
	must(t, m.A.Locks().Lock(bg, o.Handle, exclusiveRange(1, 0, 12), false, nil))
}

// Programs on one machine that have to wait for each other find their deadlocks, too.
func TestDeadlockAmongLocalLocksIsDetected(t *testing.T) {
	m, _ := newDelegatingPair(t)
	_, f := createFile(t, m.B, "f")
	two, g := createFile(t, m.B, "g")
	must(t, m.B.Locks().Lock(bg, f, exclusiveLock(1), false, nil))
	must(t, m.B.Locks().Lock(bg, g, exclusiveLock(2), false, nil))

	got := startAsync(func() error { return m.B.Locks().Lock(bg, g, exclusiveLock(1), true, nil) })
	m.AwaitQueue(t, two, 1)
	requireKind(t, m.B.Locks().Lock(bg, f, exclusiveLock(2), true, nil), fault.Deadlock)
	must(t, m.B.Locks().Unlock(bg, g, exclusiveLock(2)))
	must(t, <-got)
}

// A mount that was cut off has lost its delegations, and not its locks.
func TestLocalLocksOutlastTheDelegation(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		m, l := newDelegatingPair(t)
		ino, h := createFile(t, m.B, "f")
		must(t, m.B.Locks().Lock(bg, h, exclusiveRange(1, 0, 10), false, nil))

		l.MarkEnding(ino)
		must(t, l.GiveUp(bg, ino)) // as the leader does when the lease is over
		o, err := m.A.Open(bg, ino, readWrite)
		must(t, err)
		requireKind(t, m.A.Locks().Lock(bg, o.Handle, exclusiveLock(1), false, nil), fault.Locked)

		runInBackground(t, m.B)
		time.Sleep(2 * time.Second)
		must(t, m.A.Locks().Lock(bg, o.Handle, exclusiveRange(1, 10, 20), false, nil))
		requireKind(t, m.A.Locks().Lock(bg, o.Handle, exclusiveRange(1, 9, 10), false, nil), fault.Locked)
		must(t, m.B.Locks().Unlock(bg, h, exclusiveLock(1)))
		must(t, m.A.Locks().Lock(bg, o.Handle, exclusiveLock(1), false, nil))
	})
}

// When the session has ended, others have the locks, and the handles fail.
func TestLocalLocksEndWithTheSession(t *testing.T) {
	m, _ := newDelegatingPair(t)
	ino, h := createFile(t, m.B, "f")
	must(t, m.B.Locks().Lock(bg, h, exclusiveLock(1), false, nil))
	m.B.Locks().RevokeAll()
	_, err := m.B.Write(bg, h, 0, []byte("late"), false)
	requireKind(t, err, fault.Ended)
	if tab, err := m.B.Locks().Table(ino); err != nil ||
		slices.ContainsFunc(tab.Held, func(l lock.Lock) bool { return l.Owner.ID == 1 }) {
		t.Fatalf("%+v, %v", tab, err)
	}
}

// Nothing stays in the log for a file that nobody locks any more.
func TestReservationEndsAfterTheLastUnlock(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		m, _ := newDelegatingPair(t)
		runInBackground(t, m.B)
		ino, h := createFile(t, m.B, "f")
		must(t, m.B.Locks().Lock(bg, h, exclusiveLock(1), false, nil))

		time.Sleep(time.Minute)
		if tab := m.LockTable(t, ino); len(tab.Held) != 1 {
			t.Fatalf("a lock is held: %+v", tab)
		}

		must(t, m.B.Locks().Unlock(bg, h, exclusiveLock(1)))
		time.Sleep(2 * time.Second)
		if tab := m.LockTable(t, ino); !tab.Empty() {
			t.Fatalf("%+v", tab)
		}
	})
}

// Whether locks are granted here or in the log makes no difference, and neither does the moment at which another mount
// looks.
func TestLocalLocksMatchLoggedLocks(t *testing.T) {
	seed := testenv.Seed(t)
	r := rand.New(rand.NewPCG(seed, 1))
	for range 50 {
		m, l := newDelegatingPair(t)
		delegated, x := createFile(t, m.B, "alone")
		shared, y := createFile(t, m.B, "shared")
		l.MarkEnding(shared)
		look := r.IntN(60)

		for n := range 60 {
			if n == look {
				readContent(t, m.A, delegated)
			}

			q := exclusiveRange(1+r.Uint64N(4), r.Uint64N(20), 0)
			q.End = q.From + 1 + r.Uint64N(20)
			q.Write = r.IntN(2) == 0
			q.Whole = r.IntN(4) == 0
			if q.Whole {
				q.From = 0
				q.End = lock.EndOfAll
			}

			do := func(h vfs.Handle) error { return m.B.Locks().Unlock(bg, h, q) }
			if r.IntN(3) > 0 {
				do = func(h vfs.Handle) error { return m.B.Locks().Lock(bg, h, q, false, nil) }
			}
			if here, there := do(x), do(y); fault.KindOf(here) != fault.KindOf(there) ||
				(here == nil) != (there == nil) {
				t.Fatalf("step %d, %+v: %v here, %v in the log", n, q, here, there)
			}

			a, err := m.B.Locks().Table(delegated)
			must(t, err)
			if b := m.LockTable(t, shared); !slices.Equal(a.Held, b.Held) {
				t.Fatalf("step %d, %+v: %+v here, %+v in the log", n, q, a.Held, b.Held)
			}
		}
	}
}
