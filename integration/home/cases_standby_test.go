//go:build linux

package home

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"dfs/blockstore/disk"
	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/fs/coherence"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/cluster"
	"dfs/net/testenv"
)

// standbyFixture is the guide's home: two servers with one vote, and a laptop that stores nothing.
type standbyFixture struct {
	*homeFixture
	second, laptop *Machine
}

// shortRestDelay replaces the five minutes before a rest in the cases that need many rests.
const shortRestDelay = 5 * time.Second

func runStandbyFixture(t *testing.T, restAfter time.Duration, test func(*standbyFixture)) {
	testenv.NeedAll(t, "its machines idle for minutes")
	runWithServers(t, 2, func(f *homeFixture) {
		f.Configure = func(c *node.Config) {
			c.RestAfter = restAfter
			c.Cache = 64 * miB
		}
		c := &standbyFixture{f, f.members[1], f.join(Hardware{Link: serverHardware.Link})}
		c.awaitHealth()
		c.saveText("/file", "old")
		test(c)
	})
}

func (h *standbyFixture) saveText(path, text string) {
	h.Must(h.first.Use(func(d Mount) error { return d.SaveFile(path, []byte(text)) }))
}

// laptopInfo returns the leader's view of the laptop.
func (h *standbyFixture) laptopInfo() admin.PeerInfo {
	return mustCtl(h.first, func(ctx context.Context, n *node.Node) (admin.PeerInfo, error) {
		return n.PeerInfo(ctx, h.laptop.Name)
	})
}

func (h *standbyFixture) awaitStandby() {
	h.requireWithin(coherence.IdleAfter+time.Minute, "the laptop is on standby", func() bool {
		return h.laptopInfo().Batched
	})
	time.Sleep(2 * time.Second)
}

func (h *standbyFixture) requireWithin(limit time.Duration, what string, done func() bool) {
	for start := time.Now(); !done(); time.Sleep(min(limit/50, time.Second)) {
		if time.Since(start) > limit {
			h.Failf("not within %v: %s", limit, what)
		}
	}
}

// livenessOf returns the state of another machine as m sees it. Unlike a command, it disturbs neither.
func livenessOf(m, other *Machine) cluster.State {
	p, err := m.daemon.Load().node.ClusterStatusReporter.Roster.Find("test", other.Name)
	m.home.Must(err)
	return p.Seen
}

// requireAllAliveFor lets the time pass, and fails if any machine misses another meanwhile.
func (h *standbyFixture) requireAllAliveFor(duration time.Duration) {
	for start := time.Now(); time.Since(start) < duration; time.Sleep(50 * time.Millisecond) {
		for _, m := range h.members {
			for _, other := range h.members {
				if state := livenessOf(m, other); state != cluster.Alive {
					h.Failf("%s sees %s as %v", m, other, state)
				}
			}
		}
	}
}

func (h *standbyFixture) requireText(f File, want string) {
	if got, err := f.ReadAll(); err != nil || string(got) != want {
		h.Failf("the laptop reads %q instead of %q: %v", got, want, err)
	}
}

func (h *standbyFixture) withFile(use func(File)) {
	h.Must(h.laptop.Use(func(d Mount) error { return d.Edit("/file", func(f File) error { use(f); return nil }) }))
}

func (h *standbyFixture) requireLittleTraffic(duration time.Duration) {
	const headers = 2 * 52 // of a TCP packet and of its acknowledgement
	before := h.laptop.host.Traffic(headers)
	h.requireAllAliveFor(duration)
	if mb := (h.laptop.host.Traffic(headers) - before) * int(24*time.Hour/duration) / 1e6; mb > 35 {
		h.Failf("%d MB a day", mb)
	}
}

// In the smallest home, the laptop has the only other log, and only it can tell of the server's death.
func TestStandbyBesideOneServerKeepsLogCurrent(t *testing.T) {
	testenv.NeedAll(t, "its machines idle for minutes")
	runWithServers(t, 1, func(f *homeFixture) {
		f.Configure = func(c *node.Config) { c.RestAfter = shortRestDelay }
		c := &standbyFixture{homeFixture: f, laptop: f.join(Hardware{Link: serverHardware.Link})}
		lastIndexOf := func(m *Machine) uint64 {
			return m.daemon.Load().node.ClusterStatusReporter.Store.Group.Status().Last
		}

		c.saveText("/file", "old")
		time.Sleep(time.Minute)

		for i := range 4 { // at several moments between two reports
			c.saveText(fmt.Sprint("/new", i), "text")
			last := lastIndexOf(c.first)
			c.requireWithin(10*time.Millisecond, "the laptop has the entry", func() bool {
				return lastIndexOf(c.laptop) >= last
			})
			c.requireAllAliveFor(7 * time.Second)
		}
		c.requireAllAliveFor(20 * time.Second)
		c.requireLittleTraffic(time.Minute) // although the server's mount is in use

		c.first.SetSide(1)
		c.requireWithin(20*time.Second, "the server is missed", func() bool {
			return livenessOf(c.laptop, c.first) == cluster.Dead
		})
		c.first.SetSide(0)
		c.withFile(func(f File) { c.requireText(f, "old") })
	})
}

func TestIdleLaptopCausesLittleTrafficAndFewSyncs(t *testing.T) {
	runStandbyFixture(t, 0, func(h *standbyFixture) {
		h.saveText("/trashed", "the trash needs no reports")
		h.withFile(func(f File) {
			h.requireText(f, "old")
			h.awaitStandby()
			h.requireLittleTraffic(time.Minute)

			var syncs atomic.Int64
			stop := h.laptop.BeforeCalls(func(call disk.Syscall) {
				if isSync(call) {
					syncs.Add(1)
				}
			})
			h.Must(h.first.Use(func(d Mount) error { return d.Unlink("/trashed") }))
			text := "old"
			for range 60 {
				time.Sleep(time.Second)
				h.Must(h.first.Use(func(d Mount) error {
					return d.Edit("/file", func(f File) error { return f.WriteAt([]byte("a line\n"), len(text)) })
				}))
				text += "a line\n"
			}
			stop()

			if syncs.Load() > 4 { // on ext4, each costs three flushes
				h.Failf("%d syncs in a minute", syncs.Load())
			}

			start := time.Now()
			h.requireText(f, text)
			if time.Since(start) > 100*time.Millisecond {
				h.Failf("the first call has waited %v for a timer", time.Since(start))
			}
		})
	})
}

// No machine seems to fail because of a standby, even if that ends at once or another machine restarts.
func TestStandbyIsNotMistakenForFailure(t *testing.T) {
	runStandbyFixture(t, shortRestDelay, func(h *standbyFixture) {
		for _, duration := range []time.Duration{0, 100 * time.Millisecond, time.Second, 40 * time.Second} {
			for start := time.Now(); !h.laptopInfo().Batched; h.requireAllAliveFor(time.Millisecond) {
				if time.Since(start) > time.Minute {
					h.Failf("the laptop does not go on standby")
				}
			}
			h.requireAllAliveFor(duration)
			h.Must(h.laptop.Healthy())
			h.requireAllAliveFor(time.Second)
		}

		h.awaitStandby()
		h.laptop.Crash()
		h.laptop.Start()
		h.awaitHealth()

		h.join(Hardware{Link: serverHardware.Link})
		h.awaitStandby()
		h.requireAllAliveFor(30 * time.Second)

		h.members[3].Stop()
		h.members[3].Start()
		time.Sleep(3 * time.Second)
		h.requireAllAliveFor(20 * time.Second)
	})
}

func TestDeathsAreNoticedDespiteStandby(t *testing.T) {
	const noticeLimit = 3 * time.Second
	runStandbyFixture(t, shortRestDelay, func(h *standbyFixture) {
		unplug := func(m *Machine) {
			m.SetSide(1)
			h.requireWithin(noticeLimit, "all miss "+m.Name, func() bool {
				others := h.membersExcept(m)
				return livenessOf(others[0], m) == cluster.Dead && livenessOf(others[1], m) == cluster.Dead
			})
		}

		for _, m := range []*Machine{h.first, h.second} {
			h.awaitStandby()
			unplug(m)
			if m == h.second && h.laptopInfo().Batched {
				h.Failf("the only other copy of the log gets batches")
			}
			m.SetSide(0)
			h.awaitHealth()
		}

		h.awaitStandby()
		h.laptop.SetSide(1)
		if _, err := h.second.Status(); err != nil || livenessOf(h.second, h.laptop) != cluster.Dead {
			h.Failf("status shows an absent laptop as %v: %v", livenessOf(h.second, h.laptop), err)
		}
		h.requireWithin(30*time.Second, "it is missed unasked", func() bool {
			return livenessOf(h.first, h.laptop) == cluster.Dead
		})
		h.laptop.SetSide(0)
		h.awaitHealth()

		h.awaitStandby()
		h.laptop.SetSide(1)
		statResult := make(chan error, 1)
		go func() { statResult <- h.laptop.Use(func(d Mount) error { _, err := d.Stat("/file"); return err }) }()
		h.requireWithin(noticeLimit, "its first call probes", func() bool {
			return livenessOf(h.laptop, h.second) != cluster.Alive
		})
		h.laptop.SetSide(0)
		h.Must(<-statResult)

		h.withFile(func(f File) {
			h.awaitStandby()
			h.Must(f.Lock())
			time.Sleep(100 * time.Millisecond)
			unplug(h.laptop)
			h.laptop.SetSide(0)
			h.awaitHealth()
		})
	})
}

func TestLockedAndUnlinkedOpenFilesPreventStandby(t *testing.T) {
	runStandbyFixture(t, shortRestDelay, func(h *standbyFixture) {
		requireAwake := func(reason string) {
			for range 20 {
				time.Sleep(time.Second)
				if !h.laptopInfo().Lease {
					h.Failf("the laptop rests with %s", reason)
				}
			}
		}

		h.Must(h.laptop.Use(func(d Mount) error {
			return cmp.Or(d.Mkdir("/new"), d.Create("/new/locked", func(f File) error {
				h.Must(f.Lock())
				requireAwake("a reserved lock")
				return nil
			}), d.Create("/new/open", func(f File) error {
				h.Must(f.WriteAt([]byte("one"), 0))
				h.awaitStandby()
				h.Must(f.WriteAt([]byte("two"), 3))
				if !h.laptopInfo().Lease {
					return errors.New("a write was answered without a lease")
				}
				h.requireText(f, "onetwo")
				return nil
			}))
		}))

		h.withFile(func(f File) {
			h.Must(f.LockShared())
			requireAwake("a lock")
		})

		text := string(h.rng.bytes(100 * kiB))
		h.Must(h.first.Use(func(d Mount) error { return d.Unlink("/file") }))
		h.saveText("/file", text)
		h.withFile(func(f File) {
			h.awaitStandby()
			h.Must(h.first.Use(func(d Mount) error { return d.Unlink("/file") }))
			emptyTrash(h.first, "/")
			h.requireWithin(5*time.Second, "the laptop wakes", func() bool { return h.laptopInfo().Lease })
			requireAwake("a file without a name")
			h.requireText(f, text)
		})
	})
}

// These calls depend on the file's map, and the kernel need not ask for attributes before them.
func TestFirstCallAfterStandbySeesRemoteWrites(t *testing.T) {
	runStandbyFixture(t, shortRestDelay, func(h *standbyFixture) {
		h.withFile(func(f File) {
			writeElsewhere := func(data []byte) {
				h.awaitStandby()
				h.Must(h.first.Use(func(d Mount) error {
					return d.Edit("/file", func(f File) error { return f.WriteAt(data, len("old")) })
				}))
			}

			writeElsewhere([]byte(" and new"))
			h.Must(f.mount.enterKernel().fs.Fallocate(f.mount.ctx, f.handle, vfs.Punch, 4, 3, true, false))
			h.requireText(f, "old \x00\x00\x00 new")

			writeElsewhere(h.rng.bytes(miB))
			appliedIndex := func(m *Machine) uint64 {
				return m.daemon.Load().node.ClusterStatusReporter.Store.Machine.Applied()
			}
			writeIndex := appliedIndex(h.first)
			h.Must(f.Sync())
			if appliedIndex(h.laptop) < writeIndex {
				h.Failf("fsync has succeeded without knowing the bytes of another mount")
			}
		})
	})
}

func TestOpenFileOutlastsShortAbsenceOnStandby(t *testing.T) {
	runStandbyFixture(t, shortRestDelay, func(h *standbyFixture) {
		h.withFile(func(f File) {
			h.awaitStandby()
			time.Sleep(12 * time.Second) // its last report grows old
			h.laptop.SetSide(1)
			absenceEnd := time.After(28 * time.Second)

			h.Must(h.first.Use(func(d Mount) error { return d.Unlink("/file") }))
			emptyTrash(h.first, "/")
			<-absenceEnd

			h.laptop.SetSide(0)
			h.awaitHealth()
			h.requireText(f, "old")
		})
	})
}

func TestFileDeletionDoesNotWaitForStandbyPeer(t *testing.T) {
	runStandbyFixture(t, shortRestDelay, func(h *standbyFixture) {
		h.awaitStandby()
		for range 4 { // at several moments between two reports
			h.save(h.first, "/large", miB)
			var st meta.Inode
			h.Must(h.first.Use(func(d Mount) (err error) {
				st, err = d.Stat("/large")
				return cmp.Or(err, d.Unlink("/large"))
			}))
			emptyTrash(h.first, "/")
			h.requireWithin(4*time.Second, "the file is deleted", func() bool {
				v := h.first.daemon.Load().node.ClusterStatusReporter.Store.FullView(0)
				defer v.Close()
				_, err := v.Stat(st.Ino)
				return err != nil
			})
		}
	})
}

func TestPinnedFilesAreFetchedOnStandby(t *testing.T) {
	runStandbyFixture(t, shortRestDelay, func(h *standbyFixture) {
		mustCtl(h.laptop, func(ctx context.Context, n *node.Node) (admin.Pins, error) {
			return n.Pin(ctx, admin.PinAsk{Do: admin.PinAdd, Path: "/"})
		})
		for i := range 3 {
			h.awaitStandby()
			before := h.laptop.host.Traffic(0)
			h.save(h.first, fmt.Sprint("/pinned", i), 100*kiB)
			h.requireWithin(1200*time.Millisecond, "the file is fetched", func() bool {
				return h.laptop.host.Traffic(0)-before > 100*kiB
			})
		}
	})
}

// Each command changes the pace of a resting leader's ticks twice. Its heartbeats must go on.
func TestRepeatedCommandsKeepIdleLeaderHeartbeating(t *testing.T) {
	runStandbyFixture(t, shortRestDelay, func(h *standbyFixture) {
		time.Sleep(coherence.IdleAfter) // the servers rest, too
		h.awaitStandby()
		for i := range 400 {
			h.Must(h.first.Ctl(func(context.Context, *node.Node) error {
				time.Sleep(time.Millisecond)
				return nil
			}))
			time.Sleep(20 * time.Millisecond)
			if i%50 == 0 && !h.laptopInfo().Batched {
				h.Failf("after %d commands, the leader has lost touch with the others", i)
			}
		}
	})
}
