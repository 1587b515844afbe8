//go:build linux

package home

import (
	"cmp"
	"context"
	"errors"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/net/fault"
	"dfs/net/memnet"
	"dfs/net/testenv"
)

// The bytes of a database that SQLite locks with its default journal.
const pendingByte, reservedByte, sharedFirst, sharedEnd = 1 << 30, 1<<30 + 1, 1<<30 + 2, 1<<30 + 512

// lockStep is a short use of a file's locks.
type lockStep func(d Mount, path string) error

func beginQuery(f File) error {
	return cmp.Or(f.TryLockAt(pendingByte, false), f.SetLock(f.rangeLock(sharedFirst, sharedEnd, false), false),
		f.UnlockAt(pendingByte))
}

func queryDatabase(d Mount, path string) error { return d.Edit(path, beginQuery) }

// lockForCommit takes the locks of a transaction, and writes nothing.
func lockForCommit(d Mount, path string) error {
	return d.Edit(path, func(f File) error {
		return cmp.Or(beginQuery(f), f.TryLockAt(reservedByte, true), f.TryLockAt(pendingByte, true),
			f.SetLock(f.rangeLock(sharedFirst, sharedEnd, true), false),
			f.SetLock(f.rangeLock(sharedFirst, sharedEnd, false), false))
	})
}

func flockStep(write, wait bool) lockStep {
	return func(d Mount, path string) error {
		return d.Edit(path, func(f File) error { return f.SetLock(f.flock(write), wait) })
	}
}

// lockFixture is a server, and two laptops at the same distance from it.
type lockFixture struct {
	*homeFixture
	laptopA, laptopB *Machine
}

const lockRoundTrip = 20 * time.Millisecond

func runLockFixture(t *testing.T, test func(*lockFixture)) {
	testenv.NeedAll(t, "its story takes a second or more")
	runWithServers(t, 1, func(h *homeFixture) {
		laptop := Hardware{Link: memnet.Link{Delay: lockRoundTrip/2 - serverHardware.Link.Delay}}
		test(&lockFixture{h, h.join(laptop), h.join(laptop)})
	})
}

// newUndelegatedFile returns a file that no machine has a delegation of.
func (h *lockFixture) newUndelegatedFile(suffix string) string {
	path := h.newName("/file") + suffix
	h.save(h.first, path, 10)
	h.Must(h.laptopA.Use(func(d Mount) error { return errorOf(d.ReadFile(path)) }))
	h.Must(h.laptopB.Use(func(d Mount) error { return errorOf(d.ReadFile(path)) }))
	time.Sleep(3 * time.Second)
	return path
}

func (h *lockFixture) repeatStep(times int, m *Machine, step lockStep, path string) {
	for range times {
		h.Must(m.Use(func(d Mount) error { return step(d, path) }))
	}
}

// measure returns the entries of the log, and the time on the fake clock, which passes only in round trips.
func (h *lockFixture) measure(work func()) (entries uint64, took time.Duration) {
	logIndex := func() uint64 {
		status, err := h.first.Status()
		h.Must(err)
		return status.Cluster.Index
	}
	firstIndex := logIndex()
	start := time.Now()
	work()
	return logIndex() - firstIndex, time.Since(start)
}

func (h *lockFixture) listLocks(path string) (held []admin.Lock) {
	locks := mustCtl(h.first, func(ctx context.Context, n *node.Node) (admin.Locks, error) {
		return n.Locks(ctx, path)
	})
	for _, f := range locks.Files {
		held = append(held, f.Held...)
	}
	return held
}

func TestReservedLocksNeedNoLogEntry(t *testing.T) {
	runLockFixture(t, func(h *lockFixture) {
		for _, tc := range []struct {
			name     string
			step     lockStep
			machines []*Machine
		}{
			{"a query", queryDatabase, []*Machine{h.laptopA}},
			{"queries of two machines", queryDatabase, []*Machine{h.laptopA, h.laptopB}},
			{"a commit", lockForCommit, []*Machine{h.laptopA}},
			{"flock", flockStep(true, true), []*Machine{h.laptopA}},
			{"shared flocks of two machines", flockStep(false, false), []*Machine{h.laptopA, h.laptopB}},
		} {
			path := h.newUndelegatedFile("")

			runRounds := func(times int) {
				for range times {
					for _, m := range tc.machines {
						h.repeatStep(1, m, tc.step, path)
					}
				}
			}

			runRounds(5)
			if entries, took := h.measure(func() { runRounds(100) }); entries > 0 || took > 0 {
				h.Failf("%s: %d entries, and %v", tc.name, entries, took)
			}

			h.requireLockCount(tc.name, uint64(len(tc.machines)))
			time.Sleep(1300 * time.Millisecond)
			h.requireLockCount(tc.name+", after an idle second", 0)

			runRounds(5)
			if held := h.listLocks(""); len(held) > 0 {
				h.Failf("%s: idle reservations are listed: %+v", tc.name, held)
			}
		}

		path := h.newUndelegatedFile("-shm")
		h.repeatStep(20, h.laptopA, queryDatabase, path)
		h.requireLockCount("a map file", 0)
	})
}

// The holder would also notice a waiting request in the log, but only at its next tick.
func TestIdleReservationIsHandedOverQuickly(t *testing.T) {
	runLockFixture(t, func(h *lockFixture) {
		steps := []lockStep{flockStep(true, false), flockStep(true, true), flockStep(false, true), lockForCommit}
		reservingSteps := []lockStep{
			flockStep(true, true), flockStep(false, true), flockStep(true, true), queryDatabase,
		}
		for i := range 5 * len(steps) {
			path := h.newUndelegatedFile("")
			time.Sleep(h.rng.upTo(time.Second))
			h.repeatStep(10, h.laptopA, reservingSteps[i%len(steps)], path)
			h.requireLockCount("reserved", 1)

			_, handOverTime := h.measure(func() { h.repeatStep(1, h.laptopB, steps[i%len(steps)], path) })
			_, usualTime := h.measure(func() { h.repeatStep(1, h.laptopA, steps[i%len(steps)], path) })
			if handOverTime > usualTime+8*lockRoundTrip {
				h.Failf("step %d takes %v instead of %v", i, handOverTime, usualTime)
			}
		}
	})
}

// Without reservations, each flock and each close would cost an entry and a round trip.
func TestReservationsAddNoCostToAlternatingLocks(t *testing.T) {
	runLockFixture(t, func(h *lockFixture) {
		step := flockStep(true, false)
		for _, pause := range []time.Duration{0, 11 * time.Second} {
			for _, turn := range []int{1, 5, 7, 13, 30} {
				path := h.newUndelegatedFile("")
				var entries uint64
				var took time.Duration
				const warmUp, rounds = 3, 3
				for round := range warmUp + rounds {
					if round == warmUp {
						entries = 0
						took = 0
					}
					time.Sleep(pause)
					roundEntries, roundTook := h.measure(func() {
						h.repeatStep(turn, h.laptopA, step, path)
						h.repeatStep(turn, h.laptopB, step, path)
					})
					entries += roundEntries
					took += roundTook
				}

				baseline := uint64(4 * turn * rounds)
				trips := uint64(took / lockRoundTrip)
				if entries > baseline || trips > baseline+baseline/50 { // the rate of the link adds a little
					h.t.Errorf("turns of %d with pauses of %v: %d entries and %d round trips, instead of %d",
						turn, pause, entries, trips, baseline)
				}
			}
		}
	})
}

// The other peers cannot tell which locks a silent machine has granted.
func TestUnannouncedSleepKeepsReservationUntilExpiry(t *testing.T) {
	runLockFixture(t, func(h *lockFixture) {
		tryFlock := func(write bool, path string) error {
			return h.laptopB.Use(func(d Mount) error { return flockStep(write, false)(d, path) })
		}

		path := h.newUndelegatedFile("")
		h.repeatStep(10, h.laptopA, flockStep(true, true), path)
		wake := h.laptopA.Sleep(true, 0)
		h.Must(tryFlock(true, path))
		wake()
		h.awaitHealth()

		path = h.newUndelegatedFile("")
		sleepBesideWaiter := func(holderFile File) error {
			h.repeatStep(10, h.laptopA, flockStep(true, true), path)
			for range 20 { // afterwards its last exclusive lock is more than a second old
				time.Sleep(100 * time.Millisecond)
				h.repeatStep(1, h.laptopA, flockStep(false, true), path)
			}

			wake = h.laptopA.Sleep(false, time.Second)
			h.Must(tryFlock(false, path))
			if err := tryFlock(true, path); !errors.Is(err, fault.Locked) {
				h.Failf("an exclusive lock beside a silent reservation: %v", err)
			}

			return h.laptopB.Use(func(d Mount) error {
				return d.Edit(path, func(f File) error {
					if _, took := h.measure(func() { h.Must(f.SetLock(f.flock(true), true)) }); took > 6*time.Second {
						h.Failf("a waiting flock takes %v", took)
					}
					wake()
					if err := holderFile.SetLock(holderFile.flock(false), false); !errors.Is(err, fault.Locked) {
						h.Failf("the former holder of the reservation gets: %v", err)
					}
					return nil
				})
			})
		}
		h.Must(h.laptopA.Use(func(d Mount) error { return d.Edit(path, sleepBesideWaiter) }))
	})
}

// A lock under a reservation returns after an absence like any other.
func TestReservedReadLockSurvivesOutageUnlessContested(t *testing.T) {
	runLockFixture(t, func(h *lockFixture) {
		laptop := h.joinWithPins()
		for _, remoteStep := range []lockStep{nil, lockForCommit} {
			path := h.newUndelegatedFile("")
			h.repeatStep(10, laptop, queryDatabase, path)

			err := laptop.Use(func(d Mount) error {
				return d.Open(path, func(f File) error {
					h.Must(beginQuery(f))
					h.requireLockCount("reserved", 1)
					laptop.SetSide(memnet.Unplugged)
					time.Sleep(noticedWithin)
					h.Must(d.Open(path, beginQuery))
					if remoteStep != nil {
						h.repeatStep(10, h.laptopB, remoteStep, path)
					}
					laptop.SetSide(0)
					time.Sleep(30 * time.Second)
					return errorOf(f.ReadAll())
				})
			})

			if (remoteStep == nil && err != nil) || (remoteStep != nil && !errors.Is(err, fault.Ended)) {
				h.Failf("the reader ends with %v", err)
			}
			h.requireLockCount("closed", 0)
		}
	})
}
