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
	one, two *Machine
}

const lockRoundTrip = 20 * time.Millisecond

func runLockFixture(t *testing.T, play func(*lockFixture)) {
	testenv.NeedAll(t, "its story takes a second or more")
	runWithServers(t, 1, func(c *homeFixture) {
		laptop := Hardware{Link: memnet.Link{Delay: lockRoundTrip / 2}}
		play(&lockFixture{c, c.join(laptop), c.join(laptop)})
	})
}

// newUndelegatedFile returns a file that no machine has a delegation of.
func (c *lockFixture) newUndelegatedFile(suffix string) string {
	path := c.newName("/file") + suffix
	c.save(c.first, path, 10)
	c.Must(c.one.Use(func(d Mount) error { return errorOf(d.ReadFile(path)) }))
	c.Must(c.two.Use(func(d Mount) error { return errorOf(d.ReadFile(path)) }))
	time.Sleep(3 * time.Second)
	return path
}

func (c *lockFixture) repeat(times int, m *Machine, step lockStep, path string) {
	for range times {
		c.Must(m.Use(func(d Mount) error { return step(d, path) }))
	}
}

// measure returns the entries of the log, and the time on the fake clock, which passes only in round trips.
func (c *lockFixture) measure(work func()) (entries uint64, took time.Duration) {
	index := func() uint64 {
		status, err := c.first.Status()
		c.Must(err)
		return status.Cluster.Index
	}
	first := index()
	began := time.Now()
	work()
	return index() - first, time.Since(began)
}

func (c *lockFixture) listLocks(path string) (held []admin.Lock) {
	doc := mustCtl(c.first, func(ctx context.Context, n *node.Node) (admin.Locks, error) { return n.Locks(ctx, path) })
	for _, f := range doc.Files {
		held = append(held, f.Held...)
	}
	return held
}

func TestReservedLocksNeedNoLogEntry(t *testing.T) {
	runLockFixture(t, func(c *lockFixture) {
		for _, tc := range []struct {
			name     string
			step     lockStep
			machines []*Machine
		}{
			{"a query", queryDatabase, []*Machine{c.one}},
			{"queries of two machines", queryDatabase, []*Machine{c.one, c.two}},
			{"a commit", lockForCommit, []*Machine{c.one}},
			{"flock", flockStep(true, true), []*Machine{c.one}},
			{"shared flocks of two machines", flockStep(false, false), []*Machine{c.one, c.two}},
		} {
			path := c.newUndelegatedFile("")

			rounds := func(times int) {
				for range times {
					for _, m := range tc.machines {
						c.repeat(1, m, tc.step, path)
					}
				}
			}

			rounds(5)
			if entries, took := c.measure(func() { rounds(100) }); entries > 0 || took > 0 {
				c.Failf("%s: %d entries, and %v", tc.name, entries, took)
			}

			c.requireLockCount(tc.name, uint64(len(tc.machines)))
			time.Sleep(1300 * time.Millisecond)
			c.requireLockCount(tc.name+", after an idle second", 0)

			rounds(5)
			if held := c.listLocks(""); len(held) > 0 {
				c.Failf("%s: idle reservations are listed: %+v", tc.name, held)
			}
		}

		path := c.newUndelegatedFile("-shm")
		c.repeat(20, c.one, queryDatabase, path)
		c.requireLockCount("a map file", 0)
	})
}

// The holder would also notice a waiting request in the log, but only at its next tick.
func TestIdleReservationIsHandedOverQuickly(t *testing.T) {
	runLockFixture(t, func(c *lockFixture) {
		steps := []lockStep{flockStep(true, false), flockStep(true, true), flockStep(false, true), lockForCommit}
		earners := []lockStep{flockStep(true, true), flockStep(false, true), flockStep(true, true), queryDatabase}
		for i := range 5 * len(steps) {
			path := c.newUndelegatedFile("")
			time.Sleep(c.rng.upTo(time.Second))
			c.repeat(10, c.one, earners[i%len(steps)], path)
			c.requireLockCount("reserved", 1)

			_, first := c.measure(func() { c.repeat(1, c.two, steps[i%len(steps)], path) })
			_, usual := c.measure(func() { c.repeat(1, c.one, steps[i%len(steps)], path) })
			if first > usual+8*lockRoundTrip {
				c.Failf("step %d takes %v instead of %v", i, first, usual)
			}
		}
	})
}

// Without reservations, each flock and each close would cost an entry and a round trip.
func TestReservationsAddNoCostToAlternatingLocks(t *testing.T) {
	runLockFixture(t, func(c *lockFixture) {
		step := flockStep(true, false)
		for _, pause := range []time.Duration{0, 11 * time.Second} {
			for _, turn := range []int{1, 5, 7, 13, 30} {
				path := c.newUndelegatedFile("")
				var entries uint64
				var took time.Duration
				const learning, rounds = 3, 3
				for round := range learning + rounds {
					if round == learning {
						entries = 0
						took = 0
					}
					time.Sleep(pause)
					roundEntries, roundTook := c.measure(func() {
						c.repeat(turn, c.one, step, path)
						c.repeat(turn, c.two, step, path)
					})
					entries += roundEntries
					took += roundTook
				}

				plain := uint64(4 * turn * rounds)
				trips := uint64(took / lockRoundTrip)
				if entries > plain || trips > plain+plain/50 { // the server's own link adds a little
					c.t.Errorf("turns of %d with pauses of %v: %d entries and %d round trips, instead of %d",
						turn, pause, entries, trips, plain)
				}
			}
		}
	})
}

// The other peers cannot tell which locks a silent machine has granted.
func TestUnannouncedSleepKeepsReservationUntilExpiry(t *testing.T) {
	runLockFixture(t, func(c *lockFixture) {
		try := func(write bool, path string) error {
			return c.two.Use(func(d Mount) error { return flockStep(write, false)(d, path) })
		}

		path := c.newUndelegatedFile("")
		c.repeat(10, c.one, flockStep(true, true), path)
		wake := c.one.Sleep(true, 0)
		c.Must(try(true, path))
		wake()
		c.awaitHealth()

		path = c.newUndelegatedFile("")
		sleepBesideWaiter := func(early File) error {
			c.repeat(10, c.one, flockStep(true, true), path)
			for range 20 { // afterwards its last exclusive lock is more than a second old
				time.Sleep(100 * time.Millisecond)
				c.repeat(1, c.one, flockStep(false, true), path)
			}

			wake = c.one.Sleep(false, time.Second)
			c.Must(try(false, path))
			if err := try(true, path); !errors.Is(err, fault.Locked) {
				c.Failf("an exclusive lock beside a silent reservation: %v", err)
			}

			return c.two.Use(func(d Mount) error {
				return d.Edit(path, func(f File) error {
					if _, took := c.measure(func() { c.Must(f.SetLock(f.flock(true), true)) }); took > 6*time.Second {
						c.Failf("a waiting flock takes %v", took)
					}
					wake()
					if err := early.SetLock(early.flock(false), false); !errors.Is(err, fault.Locked) {
						c.Failf("the former holder of the reservation gets: %v", err)
					}
					return nil
				})
			})
		}
		c.Must(c.one.Use(func(d Mount) error { return d.Edit(path, sleepBesideWaiter) }))
	})
}

// A lock under a reservation returns after an absence like any other.
func TestReservedReadLockSurvivesOutageUnlessContested(t *testing.T) {
	runLockFixture(t, func(c *lockFixture) {
		laptop := c.joinWithPins()
		for _, meanwhile := range []lockStep{nil, lockForCommit} {
			path := c.newUndelegatedFile("")
			c.repeat(10, laptop, queryDatabase, path)

			err := laptop.Use(func(d Mount) error {
				return d.Open(path, func(f File) error {
					c.Must(beginQuery(f))
					c.requireLockCount("reserved", 1)
					laptop.Move(memnet.Unplugged)
					time.Sleep(noticedWithin)
					c.Must(d.Open(path, beginQuery))
					if meanwhile != nil {
						c.repeat(10, c.two, meanwhile, path)
					}
					laptop.Move(0)
					time.Sleep(30 * time.Second)
					return errorOf(f.ReadAll())
				})
			})

			if (meanwhile == nil && err != nil) || (meanwhile != nil && !errors.Is(err, fault.Ended)) {
				c.Failf("the reader ends with %v", err)
			}
			c.requireLockCount("closed", 0)
		}
	})
}
