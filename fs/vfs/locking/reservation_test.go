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
	mounts *vfstest.MountPair
	mu     sync.Mutex
	ended  map[meta.Ino]bool
}

func (d *fakeDelegations) Delegated(ino meta.Ino) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return !d.ended[ino]
}

func (d *fakeDelegations) HasWriteBack(ino meta.Ino) bool                   { return d.Delegated(ino) }
func (d *fakeDelegations) HasWriteBackByRule(meta.Ino) bool                 { return false }
func (d *fakeDelegations) InOldDir(meta.Ino) bool                           { return false }
func (d *fakeDelegations) InWriteBackTree(meta.Ino) bool                    { return false }
func (d *fakeDelegations) IsCreationQueued(meta.Ino) bool                   { return false }
func (d *fakeDelegations) SlotPrecedesNames(meta.Ino) bool                  { return false }
func (d *fakeDelegations) ReserveSlot(meta.Ino) uint64                      { return 0 }
func (d *fakeDelegations) FreeSlot(meta.Ino, uint64)                        {}
func (d *fakeDelegations) WaitLogged(context.Context) error                 { return nil }
func (d *fakeDelegations) WaitLoggedFor(context.Context, ...meta.Ino) error { return nil }
func (d *fakeDelegations) HasQueuedOps(meta.Ino) bool                       { return false }
func (d *fakeDelegations) BeginFsync() func()                               { return func() {} }

func (d *fakeDelegations) MarkEnding(ino meta.Ino) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.ended[ino] = true
}

func (d *fakeDelegations) GiveUp(ctx context.Context, ino meta.Ino) error {
	_, err := d.mounts.MetaB.Apply(ctx, meta.EndDelegation{Session: vfstest.SessionOfB, Inos: []meta.Ino{ino}})
	return err
}

// newDelegatingPair returns two mounts. Each file that B creates is delegated to it until A looks at the file.
func newDelegatingPair(t *testing.T) (*vfstest.MountPair, *fakeDelegations) {
	t.Helper()
	var delegations *fakeDelegations
	mounts := vfstest.NewMountPairWith(t, func(mounts *vfstest.MountPair) vfs.Delegations {
		delegations = &fakeDelegations{mounts: mounts, ended: map[meta.Ino]bool{}}
		return delegations
	})
	return mounts, delegations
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
	mounts, _ := newDelegatingPair(t)
	ino, h := createFile(t, mounts.B, "f")
	for range 10 {
		must(t, mounts.B.Locks().Lock(bg, h, exclusiveLock(1), false, nil))
		must(t, mounts.B.Locks().Lock(bg, h, exclusiveFlock(7), true, nil))
		requireKind(t, mounts.B.Locks().Lock(bg, h, exclusiveRange(2, 5, 6), false, nil), fault.Locked)
		if held, locked, err := mounts.B.Locks().TestLock(bg, h, sharedLock(2)); err != nil || !locked ||
			held.PID != 1001 {
			t.Fatalf("%+v, %v, %v", held, locked, err)
		}
		must(t, mounts.B.Locks().Unlock(bg, h, exclusiveLock(1)))
		must(t, mounts.B.Locks().Unlock(bg, h, exclusiveFlock(7)))
	}

	must(t, mounts.B.Locks().Lock(bg, h, exclusiveRange(1, 0, 10), false, nil))
	sharedRange := exclusiveRange(2, 20, 30)
	sharedRange.Write = false
	must(t, mounts.B.Locks().Lock(bg, h, sharedRange, false, nil))
	if n := mounts.Ops.Load(); n != 2 {
		t.Errorf("%d ops for two kinds of locks", n)
	}

	localTable, err := mounts.B.Locks().Table(ino)
	must(t, err)
	opened, err := mounts.A.Open(bg, ino, readWrite)
	must(t, err)
	if table := mounts.LockTable(t, ino); len(table.Held) != 2 || !slices.Equal(table.Held, localTable.Held) {
		t.Fatalf("in the log are %+v, and there were %+v", table.Held, localTable.Held)
	}

	requireKind(t, mounts.A.Locks().Lock(bg, opened.Handle, exclusiveRange(1, 9, 12), false, nil), fault.Locked)
	must(t, mounts.A.Locks().Lock(bg, opened.Handle, exclusiveRange(1, 10, 20), false, nil))
	must(t, mounts.B.Locks().Unlock(bg, h, exclusiveLock(1)))
	must(t, mounts.A.Locks().Lock(bg, opened.Handle, exclusiveRange(1, 0, 12), false, nil))
}

// Programs on one machine that have to wait for each other find their deadlocks, too.
func TestDeadlockAmongLocalLocksIsDetected(t *testing.T) {
	mounts, _ := newDelegatingPair(t)
	_, f := createFile(t, mounts.B, "f")
	secondIno, g := createFile(t, mounts.B, "g")
	must(t, mounts.B.Locks().Lock(bg, f, exclusiveLock(1), false, nil))
	must(t, mounts.B.Locks().Lock(bg, g, exclusiveLock(2), false, nil))

	granted := startAsync(func() error { return mounts.B.Locks().Lock(bg, g, exclusiveLock(1), true, nil) })
	mounts.AwaitQueue(t, secondIno, 1)
	requireKind(t, mounts.B.Locks().Lock(bg, f, exclusiveLock(2), true, nil), fault.Deadlock)
	must(t, mounts.B.Locks().Unlock(bg, g, exclusiveLock(2)))
	must(t, <-granted)
}

// A mount that was cut off has lost its delegations, and not its locks.
func TestLocalLocksOutlastTheDelegation(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		mounts, delegations := newDelegatingPair(t)
		ino, h := createFile(t, mounts.B, "f")
		must(t, mounts.B.Locks().Lock(bg, h, exclusiveRange(1, 0, 10), false, nil))

		delegations.MarkEnding(ino)
		must(t, delegations.GiveUp(bg, ino)) // as the leader does when the lease is over
		opened, err := mounts.A.Open(bg, ino, readWrite)
		must(t, err)
		requireKind(t, mounts.A.Locks().Lock(bg, opened.Handle, exclusiveLock(1), false, nil), fault.Locked)

		runInBackground(t, mounts.B)
		time.Sleep(2 * time.Second)
		must(t, mounts.A.Locks().Lock(bg, opened.Handle, exclusiveRange(1, 10, 20), false, nil))
		requireKind(t, mounts.A.Locks().Lock(bg, opened.Handle, exclusiveRange(1, 9, 10), false, nil), fault.Locked)
		must(t, mounts.B.Locks().Unlock(bg, h, exclusiveLock(1)))
		must(t, mounts.A.Locks().Lock(bg, opened.Handle, exclusiveLock(1), false, nil))
	})
}

// When the session has ended, others have the locks, and the handles fail.
func TestLocalLocksEndWithTheSession(t *testing.T) {
	mounts, _ := newDelegatingPair(t)
	ino, h := createFile(t, mounts.B, "f")
	must(t, mounts.B.Locks().Lock(bg, h, exclusiveLock(1), false, nil))
	mounts.B.Locks().RevokeAll()
	_, err := mounts.B.Write(bg, h, 0, []byte("late"), false)
	requireKind(t, err, fault.Ended)
	if table, err := mounts.B.Locks().Table(ino); err != nil ||
		slices.ContainsFunc(table.Held, func(l lock.Lock) bool { return l.Owner.ID == 1 }) {
		t.Fatalf("%+v, %v", table, err)
	}
}

// Nothing stays in the log for a file that nobody locks any more.
func TestReservationEndsAfterTheLastUnlock(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		mounts, _ := newDelegatingPair(t)
		runInBackground(t, mounts.B)
		ino, h := createFile(t, mounts.B, "f")
		must(t, mounts.B.Locks().Lock(bg, h, exclusiveLock(1), false, nil))

		time.Sleep(time.Minute)
		if table := mounts.LockTable(t, ino); len(table.Held) != 1 {
			t.Fatalf("a lock is held: %+v", table)
		}

		must(t, mounts.B.Locks().Unlock(bg, h, exclusiveLock(1)))
		time.Sleep(2 * time.Second)
		if table := mounts.LockTable(t, ino); !table.Empty() {
			t.Fatalf("%+v", table)
		}
	})
}

// Whether locks are granted here or in the log makes no difference, and neither does the moment at which another mount
// looks.
func TestLocalLocksMatchLoggedLocks(t *testing.T) {
	seed := testenv.Seed(t)
	rng := rand.New(rand.NewPCG(seed, 1))
	for range 50 {
		mounts, delegations := newDelegatingPair(t)
		delegated, delegatedHandle := createFile(t, mounts.B, "alone")
		shared, sharedHandle := createFile(t, mounts.B, "shared")
		delegations.MarkEnding(shared)
		recallStep := rng.IntN(60)

		for step := range 60 {
			if step == recallStep {
				readContent(t, mounts.A, delegated)
			}

			request := exclusiveRange(1+rng.Uint64N(4), rng.Uint64N(20), 0)
			request.End = request.From + 1 + rng.Uint64N(20)
			request.Write = rng.IntN(2) == 0
			request.Whole = rng.IntN(4) == 0
			if request.Whole {
				request.From = 0
				request.End = lock.EndOfAll
			}

			apply := func(h vfs.Handle) error { return mounts.B.Locks().Unlock(bg, h, request) }
			if rng.IntN(3) > 0 {
				apply = func(h vfs.Handle) error { return mounts.B.Locks().Lock(bg, h, request, false, nil) }
			}
			if localErr, loggedErr := apply(delegatedHandle), apply(sharedHandle); fault.KindOf(localErr) !=
				fault.KindOf(loggedErr) || (localErr == nil) != (loggedErr == nil) {
				t.Fatalf("step %d, %+v: %v here, %v in the log", step, request, localErr, loggedErr)
			}

			localTable, err := mounts.B.Locks().Table(delegated)
			must(t, err)
			if loggedTable := mounts.LockTable(t, shared); !slices.Equal(localTable.Held, loggedTable.Held) {
				t.Fatalf("step %d, %+v: %+v here, %+v in the log", step, request, localTable.Held, loggedTable.Held)
			}
		}
	}
}
