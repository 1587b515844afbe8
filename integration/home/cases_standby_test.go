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

func runStandbyFixture(t *testing.T, restAfter time.Duration, play func(*standbyFixture)) {
	testenv.NeedAll(t, "its machines idle for minutes")
	runWithServers(t, 2, func(f *homeFixture) {
		f.Configure = func(c *node.Config) {
			c.RestAfter = restAfter
			c.Cache = 64 * miB
		}
		c := &standbyFixture{f, f.members[1], f.join(Hardware{Link: serverHardware.Link})}
		c.awaitHealth()
		c.saveText("/file", "old")
		play(c)
	})
}

func (c *standbyFixture) saveText(path, text string) {
	c.Must(c.first.Use(func(d Mount) error { return d.SaveFile(path, []byte(text)) }))
}

// laptopInfo returns what the leader knows of the laptop.
func (c *standbyFixture) laptopInfo() admin.PeerInfo {
	return mustCtl(c.first, func(ctx context.Context, n *node.Node) (admin.PeerInfo, error) {
		return n.PeerInfo(ctx, c.laptop.Name)
	})
}

func (c *standbyFixture) awaitStandby() {
	c.requireWithin(coherence.IdleAfter+time.Minute, "the laptop is on standby", func() bool {
		return c.laptopInfo().Batched
	})
	time.Sleep(2 * time.Second)
}

func (c *standbyFixture) requireWithin(limit time.Duration, what string, done func() bool) {
	for began := time.Now(); !done(); time.Sleep(min(limit/50, time.Second)) {
		if time.Since(began) > limit {
			c.Failf("not within %v: %s", limit, what)
		}
	}
}

// livenessOf returns what m thinks of another machine. Unlike a command, it disturbs neither.
func livenessOf(m, other *Machine) cluster.State {
	p, err := m.daemon.Load().node.ClusterStatusReporter.Roster.Find("test", other.Name)
	m.home.Must(err)
	return p.Seen
}

// requireAllAliveFor lets the time pass, and fails if any machine misses another meanwhile.
func (c *standbyFixture) requireAllAliveFor(last time.Duration) {
	for began := time.Now(); time.Since(began) < last; time.Sleep(50 * time.Millisecond) {
		for _, m := range c.members {
			for _, other := range c.members {
				if state := livenessOf(m, other); state != cluster.Alive {
					c.Failf("%s sees %s as %v", m, other, state)
				}
			}
		}
	}
}

func (c *standbyFixture) requireText(f File, want string) {
	if got, err := f.ReadAll(); err != nil || string(got) != want {
		c.Failf("the laptop reads %q instead of %q: %v", got, want, err)
	}
}

func (c *standbyFixture) withFile(use func(File)) {
	c.Must(c.laptop.Use(func(d Mount) error { return d.Edit("/file", func(f File) error { use(f); return nil }) }))
}

func (c *standbyFixture) requireLittleTraffic(last time.Duration) {
	const headers = 2 * 52 // of a TCP packet and of its acknowledgement
	before := c.laptop.host.Traffic(headers)
	c.requireAllAliveFor(last)
	if mb := (c.laptop.host.Traffic(headers) - before) * int(24*time.Hour/last) / 1e6; mb > 35 {
		c.Failf("%d MB a day", mb)
	}
}

// In the smallest home, the laptop has the only other log, and only it can tell of the server's death.
func TestStandbyBesideOneServerKeepsLogCurrent(t *testing.T) {
	testenv.NeedAll(t, "its machines idle for minutes")
	runWithServers(t, 1, func(f *homeFixture) {
		f.Configure = func(c *node.Config) { c.RestAfter = shortRestDelay }
		c := &standbyFixture{homeFixture: f, laptop: f.join(Hardware{Link: serverHardware.Link})}
		logged := func(m *Machine) uint64 {
			return m.daemon.Load().node.ClusterStatusReporter.Store.Group.Status().Last
		}

		c.saveText("/file", "old")
		time.Sleep(time.Minute)

		for i := range 4 { // at several moments between two reports
			c.saveText(fmt.Sprint("/new", i), "text")
			last := logged(c.first)
			c.requireWithin(10*time.Millisecond, "the laptop has the entry", func() bool {
				return logged(c.laptop) >= last
			})
			c.requireAllAliveFor(7 * time.Second)
		}
		c.requireAllAliveFor(20 * time.Second)
		c.requireLittleTraffic(time.Minute) // although the server's mount is in use

		c.first.Move(1)
		c.requireWithin(20*time.Second, "the server is missed", func() bool {
			return livenessOf(c.laptop, c.first) == cluster.Dead
		})
		c.first.Move(0)
		c.withFile(func(f File) { c.requireText(f, "old") })
	})
}

func TestIdleLaptopCausesLittleTrafficAndFewSyncs(t *testing.T) {
	runStandbyFixture(t, 0, func(c *standbyFixture) {
		c.saveText("/trashed", "the trash needs no reports")
		c.withFile(func(f File) {
			c.requireText(f, "old")
			c.awaitStandby()
			c.requireLittleTraffic(time.Minute)

			var syncs atomic.Int64
			stop := c.laptop.BeforeCalls(func(call disk.Syscall) {
				if isSync(call) {
					syncs.Add(1)
				}
			})
			c.Must(c.first.Use(func(d Mount) error { return d.Unlink("/trashed") }))
			text := "old"
			for range 60 {
				time.Sleep(time.Second)
				c.Must(c.first.Use(func(d Mount) error {
					return d.Edit("/file", func(f File) error { return f.WriteAt([]byte("a line\n"), len(text)) })
				}))
				text += "a line\n"
			}
			stop()

			if syncs.Load() > 4 { // on ext4, each costs three flushes
				c.Failf("%d syncs in a minute", syncs.Load())
			}

			began := time.Now()
			c.requireText(f, text)
			if time.Since(began) > 100*time.Millisecond {
				c.Failf("the first call has waited %v for a timer", time.Since(began))
			}
		})
	})
}

// No machine seems to fail because of a standby, even if that ends at once or another machine restarts.
func TestStandbyIsNotMistakenForFailure(t *testing.T) {
	runStandbyFixture(t, shortRestDelay, func(c *standbyFixture) {
		for _, last := range []time.Duration{0, 100 * time.Millisecond, time.Second, 40 * time.Second} {
			for began := time.Now(); !c.laptopInfo().Batched; c.requireAllAliveFor(time.Millisecond) {
				if time.Since(began) > time.Minute {
					c.Failf("the laptop does not go on standby")
				}
			}
			c.requireAllAliveFor(last)
			c.Must(c.laptop.Healthy())
			c.requireAllAliveFor(time.Second)
		}

		c.awaitStandby()
		c.laptop.Crash()
		c.laptop.Start()
		c.awaitHealth()

		c.join(Hardware{Link: serverHardware.Link})
		c.awaitStandby()
		c.requireAllAliveFor(30 * time.Second)

		c.members[3].Stop()
		c.members[3].Start()
		time.Sleep(3 * time.Second)
		c.requireAllAliveFor(20 * time.Second)
	})
}

func TestDeathsAreNoticedDespiteStandby(t *testing.T) {
	const usual = 3 * time.Second
	runStandbyFixture(t, shortRestDelay, func(c *standbyFixture) {
		unplug := func(m *Machine) {
			m.Move(1)
			c.requireWithin(usual, "all miss "+m.Name, func() bool {
				others := c.membersExcept(m)
				return livenessOf(others[0], m) == cluster.Dead && livenessOf(others[1], m) == cluster.Dead
			})
		}

		for _, m := range []*Machine{c.first, c.second} {
			c.awaitStandby()
			unplug(m)
			if m == c.second && c.laptopInfo().Batched {
				c.Failf("the only other copy of the log gets batches")
			}
			m.Move(0)
			c.awaitHealth()
		}

		c.awaitStandby()
		c.laptop.Move(1)
		if _, err := c.second.Status(); err != nil || livenessOf(c.second, c.laptop) != cluster.Dead {
			c.Failf("status shows an absent laptop as %v: %v", livenessOf(c.second, c.laptop), err)
		}
		c.requireWithin(30*time.Second, "it is missed unasked", func() bool {
			return livenessOf(c.first, c.laptop) == cluster.Dead
		})
		c.laptop.Move(0)
		c.awaitHealth()

		c.awaitStandby()
		c.laptop.Move(1)
		called := make(chan error, 1)
		go func() { called <- c.laptop.Use(func(d Mount) error { _, err := d.Stat("/file"); return err }) }()
		c.requireWithin(usual, "its first call probes", func() bool {
			return livenessOf(c.laptop, c.second) != cluster.Alive
		})
		c.laptop.Move(0)
		c.Must(<-called)

		c.withFile(func(f File) {
			c.awaitStandby()
			c.Must(f.Lock())
			time.Sleep(100 * time.Millisecond)
			unplug(c.laptop)
			c.laptop.Move(0)
			c.awaitHealth()
		})
	})
}

func TestLockedAndUnlinkedOpenFilesPreventStandby(t *testing.T) {
	runStandbyFixture(t, shortRestDelay, func(c *standbyFixture) {
		staysAwake := func(why string) {
			for range 20 {
				time.Sleep(time.Second)
				if !c.laptopInfo().Lease {
					c.Failf("the laptop rests with %s", why)
				}
			}
		}

		c.Must(c.laptop.Use(func(d Mount) error {
			return cmp.Or(d.Mkdir("/new"), d.Create("/new/locked", func(f File) error {
				c.Must(f.Lock())
				staysAwake("a reserved lock")
				return nil
			}), d.Create("/new/open", func(f File) error {
				c.Must(f.WriteAt([]byte("one"), 0))
				c.awaitStandby()
				c.Must(f.WriteAt([]byte("two"), 3))
				if !c.laptopInfo().Lease {
					return errors.New("a write was answered without a lease")
				}
				c.requireText(f, "onetwo")
				return nil
			}))
		}))

		c.withFile(func(f File) {
			c.Must(f.LockShared())
			staysAwake("a lock")
		})

		text := string(c.rng.bytes(100 * kiB))
		c.Must(c.first.Use(func(d Mount) error { return d.Unlink("/file") }))
		c.saveText("/file", text)
		c.withFile(func(f File) {
			c.awaitStandby()
			c.Must(c.first.Use(func(d Mount) error { return d.Unlink("/file") }))
			emptyTrash(c.first, "/")
			c.requireWithin(5*time.Second, "the laptop wakes", func() bool { return c.laptopInfo().Lease })
			staysAwake("a file without a name")
			c.requireText(f, text)
		})
	})
}

// These calls depend on the file's map, and the kernel need not ask for attributes before them.
func TestFirstCallAfterStandbySeesRemoteWrites(t *testing.T) {
	runStandbyFixture(t, shortRestDelay, func(c *standbyFixture) {
		c.withFile(func(f File) {
			writeElsewhere := func(data []byte) {
				c.awaitStandby()
				c.Must(c.first.Use(func(d Mount) error {
					return d.Edit("/file", func(f File) error { return f.WriteAt(data, len("old")) })
				}))
			}

			writeElsewhere([]byte(" and new"))
			c.Must(f.m.enterKernel().fs.Fallocate(f.m.ctx, f.handle, vfs.Punch, 4, 3, true, false))
			c.requireText(f, "old \x00\x00\x00 new")

			writeElsewhere(c.rng.bytes(miB))
			applied := func(m *Machine) uint64 {
				return m.daemon.Load().node.ClusterStatusReporter.Store.Machine.Applied()
			}
			written := applied(c.first)
			c.Must(f.Sync())
			if applied(c.laptop) < written {
				c.Failf("fsync has succeeded without knowing the bytes of another mount")
			}
		})
	})
}

func TestOpenFileOutlastsShortAbsenceOnStandby(t *testing.T) {
	runStandbyFixture(t, shortRestDelay, func(c *standbyFixture) {
		c.withFile(func(f File) {
			c.awaitStandby()
			time.Sleep(12 * time.Second) // its last report grows old
			c.laptop.Move(1)
			back := time.After(28 * time.Second)

			c.Must(c.first.Use(func(d Mount) error { return d.Unlink("/file") }))
			emptyTrash(c.first, "/")
			<-back

			c.laptop.Move(0)
			c.awaitHealth()
			c.requireText(f, "old")
		})
	})
}

func TestFileDeletionDoesNotWaitForStandbyPeer(t *testing.T) {
	runStandbyFixture(t, shortRestDelay, func(c *standbyFixture) {
		c.awaitStandby()
		for range 4 { // at several moments between two reports
			c.save(c.first, "/large", miB)
			var st meta.Inode
			c.Must(c.first.Use(func(d Mount) (err error) {
				st, err = d.Stat("/large")
				return cmp.Or(err, d.Unlink("/large"))
			}))
			emptyTrash(c.first, "/")
			c.requireWithin(4*time.Second, "the file is deleted", func() bool {
				v := c.first.daemon.Load().node.ClusterStatusReporter.Store.FullView(0)
				defer v.Close()
				_, err := v.Stat(st.Ino)
				return err != nil
			})
		}
	})
}

func TestPinnedFilesAreFetchedOnStandby(t *testing.T) {
	runStandbyFixture(t, shortRestDelay, func(c *standbyFixture) {
		mustCtl(c.laptop, func(ctx context.Context, n *node.Node) (admin.Pins, error) {
			return n.Pin(ctx, admin.PinAsk{Do: admin.PinAdd, Path: "/"})
		})
		for i := range 3 {
			c.awaitStandby()
			before := c.laptop.host.Traffic(0)
			c.save(c.first, fmt.Sprint("/pinned", i), 100*kiB)
			c.requireWithin(1200*time.Millisecond, "the file is fetched", func() bool {
				return c.laptop.host.Traffic(0)-before > 100*kiB
			})
		}
	})
}

// Each command changes the pace of a resting leader's ticks twice. Its heartbeats must go on.
func TestRepeatedCommandsKeepIdleLeaderHeartbeating(t *testing.T) {
	runStandbyFixture(t, shortRestDelay, func(c *standbyFixture) {
		time.Sleep(coherence.IdleAfter) // the servers rest, too
		c.awaitStandby()
		for i := range 400 {
			c.Must(c.first.Ctl(func(context.Context, *node.Node) error {
				time.Sleep(time.Millisecond)
				return nil
			}))
			time.Sleep(20 * time.Millisecond)
			if i%50 == 0 && !c.laptopInfo().Batched {
				c.Failf("after %d commands, the leader has lost touch with the others", i)
			}
		}
	})
}
