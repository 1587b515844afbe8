package locking_test

import (
	"cmp"
	"errors"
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

// runWithTies runs a test on a fake clock, with two mounts that may tie reservations.
func runWithTies(t *testing.T, test func(*testing.T, *vfstest.MountPair)) {
	clocktest.Run(t, func(t *testing.T) {
		mounts := vfstest.NewMountPair(t)
		mounts.MayReserve.Store(true)
		runInBackground(t, mounts.A)
		runInBackground(t, mounts.B)
		synctest.Wait() // until Run has begun, callers do the background work themselves
		test(t, mounts)
	})
}

func isReserved(t *testing.T, mounts *vfstest.MountPair, ino meta.Ino) bool {
	return slices.ContainsFunc(mounts.LockTable(t, ino).Held, func(l lock.Lock) bool {
		return l.Owner.ID == lock.Reservation
	})
}

// endEarned ends the reservations that a streak of locks has earned, because they outlast the last lock. A tied one
// stays as it is.
func endEarned(t *testing.T, mounts *vfstest.MountPair) {
	t.Helper()
	must(t, mounts.A.Locks().EndEarned(bg))
	must(t, mounts.B.Locks().EndEarned(bg))
}

// openReservedFile returns a file that B has reserved. Its owner 1 has locked the bytes 0 and 1.
func openReservedFile(t *testing.T, mounts *vfstest.MountPair, name string) (ino meta.Ino, a, b vfs.Handle) {
	t.Helper()
	ino, a, b = mounts.OpenOnBoth(t, name)
	must(t, mounts.B.Locks().Lock(bg, b, exclusiveRange(1, 0, 1), false, nil))
	must(t, mounts.B.Locks().Lock(bg, b, exclusiveRange(1, 1, 2), false, nil))
	if !isReserved(t, mounts, ino) {
		t.Fatalf("not reserved: %+v", mounts.LockTable(t, ino))
	}
	return ino, a, b
}

// Two mounts answer as one table does, and the log is empty whenever that table is.
func TestTiedReservationsMatchModelTable(t *testing.T) {
	rng := rand.New(rand.NewPCG(testenv.Seed(t), 2))
	runWithTies(t, func(t *testing.T, mounts *vfstest.MountPair) {
		ino, a, b := mounts.OpenOnBoth(t, "f")
		var model lock.Table
		side := 0
		reserved := 0
		for step := range testenv.ByTier(1000, 5000, 100000) {
			if rng.IntN(10) == 0 {
				side = 1 - side
			} else if rng.IntN(10) == 0 {
				time.Sleep(11 * time.Second)
			}
			mounts.MayReserve.Store(rng.IntN(30) > 0)

			fs, h := []*vfs.FS{mounts.A, mounts.B}[side], []vfs.Handle{a, b}[side]
			l := exclusiveRange(1+rng.Uint64N(2), rng.Uint64N(20), 0)
			l.End = l.From + 1 + rng.Uint64N(6)
			l.Write = rng.IntN(3) > 0
			l.Owner.Session = uint64(side)

			switch rng.IntN(6) {
			case 0, 1:
				if rng.IntN(4) > 0 {
					l.From = 0
					l.End = lock.EndOfAll
				}
				model.Release(l.Owner, false, l.From, l.End)
				must(t, fs.Locks().Unlock(bg, h, l))
			case 2:
				_, locked, err := fs.Locks().TestLock(bg, h, l)
				if err != nil || locked != (len(model.Blockers(l)) > 0) {
					t.Fatalf("step %d: %+v is locked: %v, %v; the model has %+v", step, l, locked, err, model)
				}
			default:
				free, _ := model.TryLock(l)
				err := fs.Locks().Lock(bg, h, l, false, nil)
				if (free && err != nil) || (!free && !errors.Is(err, fault.Locked)) {
					t.Fatalf("step %d: %+v: %v; the model has %+v", step, l, err, model)
				}
			}

			if model.Empty() {
				endEarned(t, mounts)
			}
			if model.Empty() != hasNoLocks(mounts, t, ino) {
				t.Fatalf("step %d: the log has %+v, and the model %+v", step, mounts.LockTable(t, ino), model)
			}
			if isReserved(t, mounts, ino) {
				reserved++
			}
		}

		if reserved == 0 {
			t.Error("the file was never reserved")
		}
	})
}

// Reservations begin and end while other requests are on their way to the log.
func TestTiedReservationsKeepMutualExclusion(t *testing.T) {
	runWithTies(t, func(t *testing.T, mounts *vfstest.MountPair) {
		ino, a, b := mounts.OpenOnBoth(t, "f")
		mounts.BeforeOp = func(meta.Op) { runtime.Gosched() }
		var holders atomic.Int32

		work := func(fs *vfs.FS, h vfs.Handle, owner uint64, wait bool) {
			for range 4 {
				ownErr := fs.Locks().Lock(bg, h, exclusiveRange(owner, owner, owner+1), false, nil)
				if fs.Locks().Lock(bg, h, exclusiveRange(owner, 0, 1), wait, nil) == nil {
					if holders.Add(1) > 1 {
						t.Error("two programs have the lock")
					}
					runtime.Gosched()
					holders.Add(-1)
				}
				if err := cmp.Or(ownErr, fs.Locks().Unlock(bg, h, exclusiveLock(owner))); err != nil {
					t.Error(err)
				}
			}
		}

		for round := range testenv.ByTier(40, 300, 3000) {
			var wg sync.WaitGroup
			for owner := range uint64(3) {
				wg.Go(func() { work(mounts.B, b, 1+owner, round%3 == 0) })
			}
			for range round % 40 {
				runtime.Gosched()
			}
			work(mounts.A, a, 9, round%2 == 0)
			wg.Wait()
			endEarned(t, mounts)
			if !hasNoLocks(mounts, t, ino) {
				t.Fatalf("round %d has left %+v", round, mounts.LockTable(t, ino))
			}
			time.Sleep(11 * time.Second)
		}
	})
}

func TestUnusedTiedReservationEnds(t *testing.T) {
	runWithTies(t, func(t *testing.T, mounts *vfstest.MountPair) {
		ino, _, _ := openReservedFile(t, mounts, "f")
		time.Sleep(2 * time.Second)
		if held := mounts.LockTable(t, ino).Held; len(held) != 1 || held[0].End != 2 {
			t.Fatalf("%+v", held)
		}
	})
}

func TestFileThatOthersLockIsNotReserved(t *testing.T) {
	runWithTies(t, func(t *testing.T, mounts *vfstest.MountPair) {
		ino, a, b := mounts.OpenOnBoth(t, "f")
		must(t, cmp.Or(mounts.A.Locks().Lock(bg, a, exclusiveLock(1), false, nil),
			mounts.A.Locks().Unlock(bg, a, exclusiveLock(1))))
		must(t, cmp.Or(mounts.B.Locks().Lock(bg, b, sharedLock(1), false, nil),
			mounts.B.Locks().Lock(bg, b, exclusiveLock(1), false, nil)))
		if isReserved(t, mounts, ino) || mounts.Ops.Load() != 2 {
			t.Fatalf("%d ops: %+v", mounts.Ops.Load(), mounts.LockTable(t, ino))
		}
	})
}

func TestDeadlockThroughTiedReservationIsDetected(t *testing.T) {
	runWithTies(t, func(t *testing.T, mounts *vfstest.MountPair) {
		_, fOnA, fOnB := openReservedFile(t, mounts, "f")
		_, gOnA, gOnB := mounts.OpenOnBoth(t, "g")
		must(t, mounts.A.Locks().Lock(bg, gOnA, exclusiveLock(2), false, nil))
		granted := startAsync(func() error { return mounts.B.Locks().Lock(bg, gOnB, exclusiveLock(1), true, nil) })
		synctest.Wait()
		requireKind(t, mounts.A.Locks().Lock(bg, fOnA, exclusiveLock(2), true, nil), fault.Deadlock)
		must(t, cmp.Or(mounts.A.Locks().Unlock(bg, gOnA, exclusiveLock(2)), <-granted,
			mounts.B.Locks().Unlock(bg, fOnB, exclusiveLock(1))))
	})
}

// The owner keeps exactly the locks that it had.
func TestUnknownOutcomeOfTyingKeepsTheOldLock(t *testing.T) {
	runWithTies(t, func(t *testing.T, mounts *vfstest.MountPair) {
		ino, _, b := mounts.OpenOnBoth(t, "f")
		must(t, mounts.B.Locks().Lock(bg, b, exclusiveRange(1, 0, 1), false, nil))

		mounts.AnswerWith.Store(new(func() error { return fault.Timeout }))
		requireKind(t, mounts.B.Locks().Lock(bg, b, exclusiveLock(1), false, nil), fault.Timeout)
		mounts.AnswerWith.Store(nil)
		time.Sleep(time.Second)
		if held := mounts.LockTable(t, ino).Held; len(held) != 1 || held[0].End != 1 {
			t.Fatalf("%+v", held)
		}
	})
}
