//go:build linux

package home

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/blockstore/disk"
	"dfs/cmd/dfsd/node"
	"dfs/fs/drive"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/fault"
	"dfs/net/memnet"
	"dfs/net/testenv"
)

var slowLaptop = Hardware{Link: memnet.Link{Rate: 10 * mbit, Delay: 5 * time.Millisecond}}

// writeWithoutSync writes a new file without an fsync.
func (c *homeFixture) writeWithoutSync(d Mount, path string, size int) {
	c.saved[path] = c.rng.bytes(size)
	c.Must(d.Create(path, func(f File) error { return f.WriteAt(c.saved[path], 0) }))
}

func TestClosedFilesCrossSlowLinkInAboutASecond(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	for _, size := range []int{20_000, 200_000} {
		runWithServers(t, 1, func(c *homeFixture) {
			laptop := c.join(slowLaptop)
			c.awaitHealth()

			c.Must(laptop.Use(func(d Mount) error {
				c.Must(d.Mkdir("/new"))
				for i := range 5_000_000 / size {
					c.writeWithoutSync(d, fmt.Sprint("/new/", i), size)
				}
				return nil
			}))

			time.Sleep(1500 * time.Millisecond)
			c.CutPower(laptop)
			c.checkSaved(c.first)
		})
	}
}

// The machine goes down while its daemon still waits for the network.
func TestStopSealsJournalWithoutNetwork(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	runWithServers(t, 1, func(c *homeFixture) {
		laptop := c.join(slowLaptop)
		c.awaitHealth()

		var files *vfs.FS
		c.Must(laptop.Use(func(d Mount) error {
			c.Must(cmp.Or(d.Mkdir("/new"), d.SaveFile("/new/first", nil)))
			files = d.enterKernel().fs
			_, open, err := files.Create(d.ctx, currentUser, meta.Root, "open", 0o600, vfs.OpenMode{Write: true}, nil)
			c.Must(err)
			laptop.Move(1)
			for i := range 10 {
				c.writeWithoutSync(d, fmt.Sprint("/new/", i), 20_000)
			}
			_, err = files.Write(d.ctx, open.Handle, 0, make([]byte, kiB), false)
			return err
		}))

		laptop.stop()
		time.Sleep(3 * time.Second)
		if r := laptop.newest.Load().node.UnsentAtStop(); !r.Sealed || r.Bytes < 200_000 || r.Lost != 1 {
			c.Failf("the stop leaves %+v", r)
		}
		if err := files.Writable(); !errors.Is(err, fault.ReadOnly) {
			c.Failf("a change during the stop: %v", err)
		}

		c.CutPower(laptop)
		time.Sleep(drive.SessionExpiry + time.Minute)
		laptop.Move(0)
		laptop.Start()
		c.awaitHealth()

		c.checkSaved(c.first)
	})
}

var lostFound = fmt.Sprint("/lost+found-", currentUser.UID)

// losePowerWithUnsentFiles closes files on a laptop without a network, which then sleeps until its battery is empty.
// c.saved has the bytes that must be rescued.
func (c *homeFixture) losePowerWithUnsentFiles(laptop *Machine) {
	c.awaitHealth()
	c.Must(laptop.Use(func(d Mount) error {
		write := func(name string, size int) func(File) error {
			data := c.rng.bytes(size)
			c.saved[lostFound+name] = data
			return func(f File) error { return f.WriteAt(data, 0) }
		}

		c.Must(d.Mkdir("/new"))
		c.writeWithoutSync(d, "/new/sent", 3*kiB)
		c.Must(cmp.Or(d.SaveFile("/new/known", nil), d.SyncDir("/new")))
		c.saved["/new/known"] = nil

		c.Must(d.Create("/new/large", func(f File) error { // its bytes are stored, and its commit is queued
			c.Must(write("/large", 600*kiB)(f))
			ctx, cancel := context.WithCancel(d.ctx)
			cancel()
			_ = d.enterKernel().fs.LogAll(ctx)
			for d.enterKernel().fs.Unflushed(f.ino) {
				time.Sleep(100 * time.Microsecond)
			}
			laptop.Move(1)
			return nil
		}))

		return cmp.Or(d.Edit("/new/known", write("/known", 100*kiB)), d.Create("/new/tiny", write("/tiny", 9)),
			d.Create("/new/scrap", func(f File) error { return f.WriteAt([]byte("scrap"), 0) }), d.Unlink("/new/scrap"),
			d.Create("/new/draft", write("/letter", 3*kiB)), d.Rename("/new/draft", "/new/letter", 0))
	}))

	laptop.Sleep(true, 0)
	c.CutPower(laptop)
	time.Sleep(drive.SessionExpiry + time.Minute)
	laptop.Move(0)
}

func (c *homeFixture) checkRescued(laptop *Machine, want ...string) {
	c.Await("the laptop serves", laptop.Ready)
	c.waitUntil("the rescue has ended", func() bool {
		left, err := filepath.Glob(filepath.Join(laptop.dir, "data", "journal", "unsealed.*"))
		return err == nil && len(left) == 0
	})

	c.checkSaved(c.first)
	c.Must(c.first.Use(func(d Mount) error {
		names, err := d.List(lostFound)
		slices.Sort(names)
		if !slices.Equal(names, want) {
			c.Failf("%s has %v, want %v", lostFound, names, want)
		}
		return err
	}))
}

// The power fails again after the second copy has got its name. The owner has removed the first one by the next start.
func TestPowerCutOnlyDelaysRescueOfUnsealedBytes(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	runWithServers(t, 1, func(c *homeFixture) {
		laptop := c.join(Hardware{Link: serverHardware.Link})
		c.losePowerWithUnsentFiles(laptop)

		marks := map[string]bool{}
		disarm := laptop.CutPowerAt(func(call disk.Syscall) bool {
			if strings.Contains(call.Path, ".rescued.") {
				marks[call.Path] = true
			}
			return len(marks) == 2
		}, time.Minute)

		laptop.Start()
		c.Await("the first copy is removed", func() error {
			return c.first.Use(func(d Mount) error { return d.Unlink(lostFound + "/known") })
		})
		delete(c.saved, lostFound+"/known")

		time.Sleep(2 * time.Minute)
		c.checkRescued(laptop, "large", "letter", "tiny")
		text := rescuedFiles(laptop)[lostFound+"/letter"]
		if !disarm() || text == "" || strings.Contains(text, "partial") {
			c.Failf("the event is %q, after %d marks", text, len(marks))
		}
	})
}

func (c *homeFixture) fillWithFilms() {
	a := c.first
	a.Stop()
	a.Capacity = 8 * miB // only now, because closes are not delayed on a small drive
	a.Start()
	c.Await("the server serves", a.Ready)
	c.Must(a.Use(func(d Mount) error {
		c.Must(d.Mkdir("/films"))
		for i := 0; d.SaveFile(fmt.Sprint("/films/", i), c.rng.bytes(100*kiB)) == nil; i++ {
		}
		return nil
	}))
}

func TestRescueOfUnsealedBytesWaitsForFreeSpace(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	runWithServers(t, 1, func(c *homeFixture) {
		a := c.first
		laptop := c.join(Hardware{Link: serverHardware.Link})
		c.losePowerWithUnsentFiles(laptop)
		c.fillWithFilms()

		laptop.Start()
		c.Await("the laptop serves", laptop.Ready)
		time.Sleep(time.Minute)

		err := laptop.Ctl(func(ctx context.Context, n *node.Node) error { return n.Leave(ctx) })
		if !errors.Is(err, fault.Refused) || !strings.Contains(err.Error(), "only on this machine") {
			c.Failf("leave: %v", err)
		}

		err = a.Ctl(func(ctx context.Context, n *node.Node) error {
			failed, err := n.FileAdminService.Flushes.FlushJournals(ctx)
			return cmp.Or(err, n.FileAdminService.Flushes.CheckAbsent(failed))
		})
		if !errors.Is(err, fault.Busy) || !strings.Contains(err.Error(), "before a power cut") {
			c.Failf("wait durable on the server: %v", err)
		}

		laptop.Stop()
		c.Must(a.Use(func(d Mount) error { return removeBelow(d, "/films") }))
		emptyTrash(a, "/")
		laptop.Start()
		c.checkRescued(laptop, "known", "large", "letter", "tiny")
	})
}

// The start cannot send the sealed bytes, and moves them into its own journal. Then the power fails.
func TestPowerCutKeepsUnsentSealedBytes(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runWithServers(t, 1, func(c *homeFixture) {
		laptop := c.join(Hardware{Link: serverHardware.Link})
		letter := c.stopWithUnsentFile(laptop)
		c.fillWithFilms()

		laptop.Move(0)
		laptop.Start()
		c.Await("the laptop serves", laptop.Ready)
		c.CutPower(laptop)

		c.Must(c.first.Use(func(d Mount) error { return removeBelow(d, "/films") }))
		emptyTrash(c.first, "/")
		laptop.Start()
		c.saved[lostFound+"/letter"] = letter
		c.checkRescued(laptop, "letter")
	})
}

// Each flush waits for several round trips and syncs, so the time of a stop does not suffice for one after the other.
func TestStopSendsManyOpenFiles(t *testing.T) {
	runWithServers(t, 1, func(c *homeFixture) {
		laptop := c.join(Hardware{Link: memnet.Link{Rate: 100 * mbit, Delay: 25 * time.Millisecond}})
		c.awaitHealth()
		for i := range 80 {
			c.save(c.first, fmt.Sprint("/", i), 0)
		}

		c.Must(laptop.Use(func(d Mount) error {
			files := d.enterKernel().fs
			open := map[string]vfs.Handle{}
			for path := range c.saved {
				_, o, err := files.Create(d.ctx, currentUser, meta.Root, path[1:], 0o600,
					vfs.OpenMode{Write: true}, nil)
				c.Must(err)
				open[path] = o.Handle
			}
			for path, h := range open {
				c.saved[path] = c.rng.bytes(40 * kiB)
				_, err := files.Write(d.ctx, h, 0, c.saved[path], false)
				c.Must(err)
			}
			return nil
		}))

		laptop.stop()
		time.Sleep(3 * time.Second)
		c.CutPower(laptop)
		c.checkSaved(c.first)
	})
}
