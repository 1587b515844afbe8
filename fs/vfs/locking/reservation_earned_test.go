package locking_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blockstore/kv/mem"
	"dfs/fs/coherence/coherencetest"
	"dfs/fs/fstest"
	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/fs/vfs"
	"dfs/fs/vfs/locking"
	"dfs/fs/vfs/vfstest"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// earnReservation takes and frees l often enough for a reservation.
func earnReservation(t *testing.T, fs *vfs.FS, h vfs.Handle, l lock.Lock) {
	t.Helper()
	for range 6 {
		must(t, cmp.Or(fs.Locks().Lock(bg, h, l, false, nil), fs.Locks().Unlock(bg, h, l)))
	}
}

func TestEarnedReservationsMatchModelTable(t *testing.T) {
	rng := rand.New(rand.NewPCG(testenv.Seed(t), 3))
	runWithTies(t, func(t *testing.T, mounts *vfstest.MountPair) {
		idleReservations := 0
		for file := range testenv.ByTier(30, 200, 5000) {
			ino, a, b := mounts.OpenOnBoth(t, fmt.Sprint("f", file))
			var model lock.Table
			side := 0
			writes := rng.IntN(4)
			for step := range 100 {
				if rng.IntN(20) == 0 {
					side = 1 - side
					writes = rng.IntN(4)
				} else if rng.IntN(30) == 0 {
					time.Sleep([]time.Duration{700, 1500, 11000}[rng.IntN(3)] * time.Millisecond)
				}

				fs, h := []*vfs.FS{mounts.A, mounts.B}[side], []vfs.Handle{a, b}[side]
				l := exclusiveRange(1+rng.Uint64N(2), rng.Uint64N(10), 0)
				l.End = l.From + 1 + rng.Uint64N(6)
				l.Write = rng.IntN(6) < writes
				l.Owner.Session = uint64(side)
				l.Whole = file%3 == 0
				action := rng.IntN(7)
				if l.Whole || (action < 3 && rng.IntN(4) > 0) {
					l.From = 0
					l.End = lock.EndOfAll
				}

				switch action {
				case 0, 1, 2:
					model.Release(l.Owner, l.Whole, l.From, l.End)
					must(t, fs.Locks().Unlock(bg, h, l))
				case 3:
					l.Write = rng.IntN(2) == 0
					_, locked, err := fs.Locks().TestLock(bg, h, l)
					if err != nil || locked != (len(model.Blockers(l)) > 0) {
						t.Fatalf("step %d: %+v is locked: %v, %v; the model has %+v", step, l, locked, err, model)
					}
				default:
					free, _ := model.TryLock(l)
					if !free && l.Whole {
						model.Release(l.Owner, true, 0, lock.EndOfAll)
					}
					err := fs.Locks().Lock(bg, h, l, false, nil)
					if (free && err != nil) || (!free && !errors.Is(err, fault.Locked)) {
						t.Fatalf("step %d: %+v: %v; the model has %+v", step, l, err, model)
					}
				}
				if model.Empty() && isReserved(t, mounts, ino) {
					idleReservations++
				}
			}

			time.Sleep(1500 * time.Millisecond)
			if table := mounts.LockTable(t, ino); isReserved(t, mounts, ino) || table.Len() != model.Len() {
				t.Fatalf("the log has %+v, and the model %+v", table, model)
			}
		}
		if idleReservations == 0 {
			t.Error("no reservation was earned")
		}
	})
}

// Reservations are earned, made exclusive and recalled while other requests are on their way.
func TestEarnedReservationsKeepMutualExclusion(t *testing.T) {
	runWithTies(t, func(t *testing.T, mounts *vfstest.MountPair) {
		mounts.BeforeOp = func(meta.Op) { runtime.Gosched() }
		const writer = 100
		var holders atomic.Int32
		work := func(fs *vfs.FS, h vfs.Handle, l lock.Lock, readsFirst int, wait bool) {
			for i := range 10 {
				weight := int32(1)
				l.Write = i >= readsFirst && i%2 == 0
				if l.Write {
					weight = writer
				}
				if err := fs.Locks().Lock(bg, h, l, wait, nil); err == nil {
					if holders.Add(weight) > writer {
						t.Error("two programs have the lock")
					}
					runtime.Gosched()
					holders.Add(-weight)
				} else if wait || !errors.Is(err, fault.Locked) {
					t.Error(err)
				}
				if err := fs.Locks().Unlock(bg, h, l); err != nil {
					t.Error(err)
				}
			}
		}

		for round := range testenv.ByTier(40, 300, 3000) {
			ino, a, b := mounts.OpenOnBoth(t, fmt.Sprint("f", round))
			lockOf := []func(uint64) lock.Lock{exclusiveLock, exclusiveFlock}[round%2]
			var wg sync.WaitGroup
			for owner := range uint64(1 + round%3) {
				wg.Go(func() { work(mounts.B, b, lockOf(1+owner), round%11, round%5 < 2) })
			}
			for range round % 40 {
				runtime.Gosched()
			}
			work(mounts.A, a, lockOf(9), round%7, round%4 < 2)
			wg.Wait()
			time.Sleep(1500 * time.Millisecond)
			if !hasNoLocks(mounts, t, ino) {
				t.Fatalf("round %d has left %+v", round, mounts.LockTable(t, ino))
			}
		}
	})
}

// Recalls must not run one after another, because together they would exceed their time limit.
func TestLockRecallsManySharedReservationsInTime(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		const readers, recallDelay = 30, 80 * time.Millisecond
		first, err := metatest.NewLocal(mem.New(), metatest.LocalOptions{Peers: readers + 1})
		must(t, err)

		mounts := map[uint64]*vfs.FS{}
		recall := func(ctx context.Context, session uint64, ino meta.Ino) error {
			time.Sleep(recallDelay)
			return mounts[session].AnswerRecall(ctx, ino)
		}
		always := func() bool { return true }
		mount := func(store *metatest.Local) *vfs.FS {
			opts := vfs.Options{
				Session: store.Session(),
				Recall:  recall,
				Locks:   locking.Options{MayReserve: always},
			}
			coherence := coherencetest.SingleMount{Store: store}
			fs := fstest.NewFS(store.Machine(), store, fstest.NewBlocks(), coherence, opts)
			mounts[store.Session()] = fs
			return fs
		}

		writer := mount(first)
		ino, h := createFile(t, writer, "f")
		must(t, writer.Flush(bg, h))

		// These mounts do not run Tick, so their reservations last, like those of readers that go on.
		for peer := 1; peer <= readers; peer++ {
			store, err := first.Join(uint64(100+peer), peer)
			must(t, err)
			reader := mount(store)
			opened, err := reader.Open(bg, ino, readWrite)
			must(t, err)
			earnReservation(t, reader, opened.Handle, sharedLock(1))
		}
		if table, err := writer.Locks().Table(ino); err != nil || table.Len() != readers {
			t.Fatalf("not all readers have a reservation: %+v, %v", table, err)
		}

		must(t, writer.Locks().Lock(bg, h, exclusiveLock(2), false, nil))
	})
}

func TestUnlockUnderAnEarnedReservationFlushes(t *testing.T) {
	runWithTies(t, func(t *testing.T, mounts *vfstest.MountPair) {
		ino, _, b := mounts.OpenOnBoth(t, "f")
		other, _, otherOnB := mounts.OpenOnBoth(t, "other")
		earnReservation(t, mounts.B, b, exclusiveFlock(1))
		must(t, mounts.B.Locks().Lock(bg, b, exclusiveFlock(1), false, nil))
		writeString(t, mounts.B, b, 0, "new")

		writeString(t, mounts.B, otherOnB, 0, "new")
		must(t, mounts.B.Locks().Unlock(bg, b, exclusiveFlock(1)))
		if !isReserved(t, mounts, ino) || mounts.B.Unflushed(ino) || mounts.B.Unflushed(other) {
			t.Fatalf("%+v; unflushed: %v", mounts.LockTable(t, ino), mounts.B.AllUnflushed())
		}
	})
}

func TestEarnedReservationGrantsNothingWithoutALease(t *testing.T) {
	runWithTies(t, func(t *testing.T, mounts *vfstest.MountPair) {
		_, _, b := mounts.OpenOnBoth(t, "f")
		earnReservation(t, mounts.B, b, exclusiveFlock(1))
		mounts.Leaseless.Store(true)
		requireKind(t, mounts.B.Locks().Lock(bg, b, exclusiveFlock(1), false, nil), fault.CutOff)
	})
}

func TestDeadlockThroughEarnedReservationIsDetected(t *testing.T) {
	runWithTies(t, func(t *testing.T, mounts *vfstest.MountPair) {
		_, fOnA, fOnB := mounts.OpenOnBoth(t, "f")
		_, gOnA, gOnB := mounts.OpenOnBoth(t, "g")
		earnReservation(t, mounts.B, fOnB, exclusiveLock(1))
		earnReservation(t, mounts.A, gOnA, exclusiveLock(2))
		must(t, cmp.Or(mounts.B.Locks().Lock(bg, fOnB, exclusiveLock(1), false, nil),
			mounts.A.Locks().Lock(bg, gOnA, exclusiveLock(2), false, nil)))

		granted := startAsync(func() error { return mounts.B.Locks().Lock(bg, gOnB, exclusiveLock(1), true, nil) })
		synctest.Wait()
		requireKind(t, mounts.A.Locks().Lock(bg, fOnA, exclusiveLock(2), true, nil), fault.Deadlock)
		must(t, cmp.Or(mounts.A.Locks().Unlock(bg, gOnA, exclusiveLock(2)), <-granted,
			mounts.B.Locks().Unlock(bg, fOnB, exclusiveLock(1))))
	})
}

// The owner keeps exactly the lock that it had, whether the op made the reservation or made it exclusive.
func TestUnknownOutcomeOfEarningKeepsTheOldLock(t *testing.T) {
	for _, streak := range []int{4, 6} {
		runWithTies(t, func(t *testing.T, mounts *vfstest.MountPair) {
			ino, _, b := mounts.OpenOnBoth(t, "f")
			for range streak {
				must(t, mounts.B.Locks().Lock(bg, b, sharedLock(1), false, nil))
			}

			mounts.AnswerWith.Store(new(func() error { return fault.Timeout }))
			requireKind(t, mounts.B.Locks().Lock(bg, b, exclusiveLock(1), false, nil), fault.Timeout)
			mounts.AnswerWith.Store(nil)
			time.Sleep(time.Second)
			if held := mounts.LockTable(t, ino).Held; len(held) != 1 || held[0].Write || isReserved(t, mounts, ino) {
				t.Fatalf("%+v", held)
			}
		})
	}
}

// The kernel reports a last close late, so the next flock of a loop may come first.
func TestLateCloseDoesNotEndAnEarnedReservation(t *testing.T) {
	runWithTies(t, func(t *testing.T, mounts *vfstest.MountPair) {
		ino, _, b := mounts.OpenOnBoth(t, "f")
		earnReservation(t, mounts.B, b, exclusiveFlock(1))
		must(t, mounts.B.Locks().Lock(bg, b, exclusiveFlock(1), true, nil))

		mounts.B.Locks().SetCloseDrain(func(context.Context, meta.Ino) { mounts.B.Release(b) })
		next, err := mounts.B.Open(bg, ino, readWrite)
		must(t, err)

		before := mounts.Ops.Load()
		must(t, mounts.B.Locks().Lock(bg, next.Handle, exclusiveFlock(2), true, nil))
		if ops := mounts.Ops.Load() - before; ops > 0 {
			t.Fatalf("%d ops", ops)
		}
	})
}

func TestPresenceLockEndsAnEarnedReservation(t *testing.T) {
	runWithTies(t, func(t *testing.T, mounts *vfstest.MountPair) {
		ino, _, b := mounts.OpenOnBoth(t, "f")
		earnReservation(t, mounts.B, b, sharedLock(1))
		must(t, mounts.B.Rename(bg, meta.Root, "f", meta.Root, "f-shm", 0))
		must(t, mounts.B.Locks().Lock(bg, b, rangeLock(1, 128, 129, false), false, nil))
		if isReserved(t, mounts, ino) {
			t.Fatalf("%+v", mounts.LockTable(t, ino))
		}
	})
}

// A reload puts the locks into the log. After a crash, the next daemon does so.
func TestLocksUnderAnEarnedReservationOutliveTheirDaemon(t *testing.T) {
	for _, l := range []lock.Lock{exclusiveFlock(1), exclusiveLock(1), sharedLock(1)} {
		for _, reload := range []bool{false, true} {
			drive := vfstest.NewCrashableDrive(t)
			ino, h := createFile(t, drive.FS, "f")
			must(t, drive.FS.Flush(bg, h))
			earnReservation(t, drive.FS, h, l)
			must(t, drive.FS.Locks().Lock(bg, h, l, false, nil))
			if held := drive.LoggedLocks(t)[ino]; len(held) != 1 || held[0].Owner.ID != lock.Reservation {
				t.Fatalf("not reserved: %+v", held)
			}

			if reload {
				must(t, drive.FS.PrepareHandover(bg))
			}
			if drive.Crash(t) {
				t.Fatalf("%+v is lost", l)
			}
			requireKind(t, drive.FS.Locks().Lock(bg, h, lock.Lock{
				Owner: lock.Owner{ID: 2},
				Whole: l.Whole,
				Write: true,
				End:   lock.EndOfAll,
			}, false, nil), fault.Locked)
			if held := drive.LoggedLocks(t)[ino]; len(held) != 1 || held[0].Owner.ID != 1 || held[0].Write != l.Write {
				t.Fatalf("the log has %+v instead of %+v", held, l)
			}
		}
	}
}
