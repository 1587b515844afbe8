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

	"dfs/cluster/level"
	"dfs/cluster/state"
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
		m := vfstest.NewMountPair(t)
		_, err := m.MetaA.Propose(state.Encode(state.RaiseFormatLevel{Level: level.Programs}))
		must(t, err)
		m.MayReserve.Store(true)
		runInBackground(t, m.A)
		runInBackground(t, m.B)
		synctest.Wait() // until Run has begun, callers do the background work themselves
		test(t, m)
	})
}

func isReserved(t *testing.T, m *vfstest.MountPair, ino meta.Ino) bool {
	return slices.ContainsFunc(m.LockTable(t, ino).Held, func(l lock.Lock) bool {
		return l.Owner.ID == lock.Reservation
	})
}

// openReservedFile returns a file that B has reserved. Its owner 1 has locked the bytes 0 and 1.
func openReservedFile(t *testing.T, m *vfstest.MountPair, name string) (ino meta.Ino, a, b vfs.Handle) {
	t.Helper()
	ino, a, b = m.OpenOnBoth(t, name)
	must(t, m.B.Locks().Lock(bg, b, exclusiveRange(1, 0, 1), false, nil))
	must(t, m.B.Locks().Lock(bg, b, exclusiveRange(1, 1, 2), false, nil))
	if !isReserved(t, m, ino) {
		t.Fatalf("not reserved: %+v", m.LockTable(t, ino))
	}
	return ino, a, b
}

// Two mounts answer as one table does, and the log is empty whenever that table is.
func TestTiedReservationsMatchModelTable(t *testing.T) {
	r := rand.New(rand.NewPCG(testenv.Seed(t), 2))
	runWithTies(t, func(t *testing.T, m *vfstest.MountPair) {
		ino, a, b := m.OpenOnBoth(t, "f")
		var model lock.Table
		side := 0
		reserved := 0
		for step := range testenv.ByTier(1000, 5000, 100000) {
			if r.IntN(10) == 0 {
				side = 1 - side
			} else if r.IntN(10) == 0 {
				time.Sleep(11 * time.Second)
			}
			m.MayReserve.Store(r.IntN(30) > 0)

			fs, h := []*vfs.FS{m.A, m.B}[side], []vfs.Handle{a, b}[side]
			l := exclusiveRange(1+r.Uint64N(2), r.Uint64N(20), 0)
			l.End = l.From + 1 + r.Uint64N(6)
			l.Write = r.IntN(3) > 0
			l.Owner.Session = uint64(side)

			switch r.IntN(6) {
			case 0, 1:
				if r.IntN(4) > 0 {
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

			if model.Empty() != hasNoLocks(m, t, ino) {
				t.Fatalf("step %d: the log has %+v, and the model %+v", step, m.LockTable(t, ino), model)
			}
			if isReserved(t, m, ino) {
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
	runWithTies(t, func(t *testing.T, m *vfstest.MountPair) {
		ino, a, b := m.OpenOnBoth(t, "f")
		m.BeforeOp = func(meta.Op) { runtime.Gosched() }
		var inside atomic.Int32

		work := func(fs *vfs.FS, h vfs.Handle, owner uint64, wait bool) {
			for range 4 {
				own := fs.Locks().Lock(bg, h, exclusiveRange(owner, owner, owner+1), false, nil)
				if fs.Locks().Lock(bg, h, exclusiveRange(owner, 0, 1), wait, nil) == nil {
					if inside.Add(1) > 1 {
						t.Error("two programs have the lock")
					}
					runtime.Gosched()
					inside.Add(-1)
				}
				if err := cmp.Or(own, fs.Locks().Unlock(bg, h, exclusiveLock(owner))); err != nil {
					t.Error(err)
				}
			}
		}

		for round := range testenv.ByTier(40, 300, 3000) {
			var all sync.WaitGroup
			for owner := range uint64(3) {
				all.Go(func() { work(m.B, b, 1+owner, round%3 == 0) })
			}
			for range round % 40 {
				runtime.Gosched()
			}
			work(m.A, a, 9, round%2 == 0)
			all.Wait()
			if !hasNoLocks(m, t, ino) {
				t.Fatalf("round %d has left %+v", round, m.LockTable(t, ino))
			}
			time.Sleep(11 * time.Second)
		}
	})
}

func TestUnusedTiedReservationEnds(t *testing.T) {
	runWithTies(t, func(t *testing.T, m *vfstest.MountPair) {
		ino, _, _ := openReservedFile(t, m, "f")
		time.Sleep(2 * time.Second)
		if held := m.LockTable(t, ino).Held; len(held) != 1 || held[0].End != 2 {
			t.Fatalf("%+v", held)
		}
	})
}

func TestFileThatOthersLockIsNotReserved(t *testing.T) {
	runWithTies(t, func(t *testing.T, m *vfstest.MountPair) {
		ino, a, b := m.OpenOnBoth(t, "f")
		must(t, cmp.Or(m.A.Locks().Lock(bg, a, exclusiveLock(1), false, nil),
			m.A.Locks().Unlock(bg, a, exclusiveLock(1))))
		must(t, cmp.Or(m.B.Locks().Lock(bg, b, sharedLock(1), false, nil),
			m.B.Locks().Lock(bg, b, exclusiveLock(1), false, nil)))
		if isReserved(t, m, ino) || m.Ops.Load() != 2 {
			t.Fatalf("%d ops: %+v", m.Ops.Load(), m.LockTable(t, ino))
		}
	})
}

func TestDeadlockThroughTiedReservationIsDetected(t *testing.T) {
	runWithTies(t, func(t *testing.T, m *vfstest.MountPair) {
		_, fOnA, fOnB := openReservedFile(t, m, "f")
		_, gOnA, gOnB := m.OpenOnBoth(t, "g")
		must(t, m.A.Locks().Lock(bg, gOnA, exclusiveLock(2), false, nil))
		got := startAsync(func() error { return m.B.Locks().Lock(bg, gOnB, exclusiveLock(1), true, nil) })
		synctest.Wait()
		requireKind(t, m.A.Locks().Lock(bg, fOnA, exclusiveLock(2), true, nil), fault.Deadlock)
		must(t, cmp.Or(m.A.Locks().Unlock(bg, gOnA, exclusiveLock(2)), <-got,
			m.B.Locks().Unlock(bg, fOnB, exclusiveLock(1))))
	})
}

// The owner keeps exactly the locks that it had.
func TestUnknownOutcomeOfTyingKeepsTheOldLock(t *testing.T) {
	runWithTies(t, func(t *testing.T, m *vfstest.MountPair) {
		ino, _, b := m.OpenOnBoth(t, "f")
		must(t, m.B.Locks().Lock(bg, b, exclusiveRange(1, 0, 1), false, nil))

		m.AnswerWith.Store(new(func() error { return fault.Timeout }))
		requireKind(t, m.B.Locks().Lock(bg, b, exclusiveLock(1), false, nil), fault.Timeout)
		m.AnswerWith.Store(nil)
		time.Sleep(time.Second)
		if held := m.LockTable(t, ino).Held; len(held) != 1 || held[0].End != 1 {
			t.Fatalf("%+v", held)
		}
	})
}
