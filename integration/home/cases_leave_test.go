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
func (h *homeFixture) writeWithoutSync(d Mount, path string, size int) {
	h.saved[path] = h.rng.bytes(size)
	h.Must(d.Create(path, func(f File) error { return f.WriteAt(h.saved[path], 0) }))
}

func TestClosedFilesCrossSlowLinkInAboutASecond(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	for _, size := range []int{20_000, 200_000} {
		runWithServers(t, 1, func(h *homeFixture) {
			laptop := h.join(slowLaptop)
			h.awaitHealth()

			h.Must(laptop.Use(func(d Mount) error {
				h.Must(d.Mkdir("/new"))
				for i := range 5_000_000 / size {
					h.writeWithoutSync(d, fmt.Sprint("/new/", i), size)
				}
				return nil
			}))

			time.Sleep(1500 * time.Millisecond)
			h.CutPower(laptop)
			h.checkSaved(h.first)
		})
	}
}

// The machine goes down while its daemon still waits for the network.
func TestStopSealsJournalWithoutNetwork(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	runWithServers(t, 1, func(h *homeFixture) {
		laptop := h.join(slowLaptop)
		h.awaitHealth()

		var fsys *vfs.FS
		h.Must(laptop.Use(func(d Mount) error {
			h.Must(cmp.Or(d.Mkdir("/new"), d.SaveFile("/new/first", nil)))
			fsys = d.enterKernel().fs
			_, opened, err := fsys.Create(d.ctx, currentUser, meta.Root, "open", 0o600, vfs.OpenMode{Write: true}, nil)
			h.Must(err)
			laptop.SetSide(1)
			for i := range 10 {
				h.writeWithoutSync(d, fmt.Sprint("/new/", i), 20_000)
			}
			_, err = fsys.Write(d.ctx, opened.Handle, 0, make([]byte, kiB), false)
			return err
		}))

		laptop.stop()
		time.Sleep(3 * time.Second)
		if unsent := laptop.newestDaemon.Load().node.UnsentAtStop(); !unsent.Sealed ||
			unsent.Bytes < 200_000 || unsent.Lost != 1 {
			h.Failf("the stop leaves %+v", unsent)
		}
		if err := fsys.Writable(); !errors.Is(err, fault.ReadOnly) {
			h.Failf("a change during the stop: %v", err)
		}

		h.CutPower(laptop)
		time.Sleep(drive.SessionExpiry + time.Minute)
		laptop.SetSide(0)
		laptop.Start()
		h.awaitHealth()

		h.checkSaved(h.first)
	})
}

var lostFound = fmt.Sprint("/lost+found-", currentUser.UID)

// losePowerWithUnsentFiles closes files on a laptop without a network, which then sleeps until its battery is empty.
// The fixture's saved files then have the bytes that must be rescued.
func (h *homeFixture) losePowerWithUnsentFiles(laptop *Machine) {
	h.awaitHealth()
	h.Must(laptop.Use(func(d Mount) error {
		write := func(name string, size int) func(File) error {
			data := h.rng.bytes(size)
			h.saved[lostFound+name] = data
			return func(f File) error { return f.WriteAt(data, 0) }
		}

		h.Must(d.Mkdir("/new"))
		h.writeWithoutSync(d, "/new/sent", 3*kiB)
		h.Must(cmp.Or(d.SaveFile("/new/known", nil), d.SyncDir("/new")))
		h.saved["/new/known"] = nil

		h.Must(d.Create("/new/large", func(f File) error { // its bytes are stored, and its commit is queued
			h.Must(write("/large", 600*kiB)(f))
			ctx, cancel := context.WithCancel(d.ctx)
			cancel()
			_ = d.enterKernel().fs.LogAll(ctx)
			for d.enterKernel().fs.Unflushed(f.ino) {
				time.Sleep(100 * time.Microsecond)
			}
			laptop.SetSide(1)
			return nil
		}))

		return cmp.Or(d.Edit("/new/known", write("/known", 100*kiB)), d.Create("/new/tiny", write("/tiny", 9)),
			d.Create("/new/scrap", func(f File) error { return f.WriteAt([]byte("scrap"), 0) }), d.Unlink("/new/scrap"),
			d.Create("/new/draft", write("/letter", 3*kiB)), d.Rename("/new/draft", "/new/letter", 0))
	}))

	laptop.Sleep(true, 0)
	h.CutPower(laptop)
	time.Sleep(drive.SessionExpiry + time.Minute)
	laptop.SetSide(0)
}

func (h *homeFixture) checkRescued(laptop *Machine, want ...string) {
	h.Await("the laptop serves", laptop.Ready)
	h.waitUntil("the rescue has ended", func() bool {
		unsealed, err := filepath.Glob(filepath.Join(laptop.dir, "data", "journal", "unsealed.*"))
		return err == nil && len(unsealed) == 0
	})

	h.checkSaved(h.first)
	h.Must(h.first.Use(func(d Mount) error {
		names, err := d.List(lostFound)
		slices.Sort(names)
		if !slices.Equal(names, want) {
			h.Failf("%s has %v, want %v", lostFound, names, want)
		}
		return err
	}))
}

// The power fails again after the second copy has got its name. The owner has removed the first one by the next start.
func TestPowerCutOnlyDelaysRescueOfUnsealedBytes(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	runWithServers(t, 1, func(h *homeFixture) {
		laptop := h.join(Hardware{Link: serverHardware.Link})
		h.losePowerWithUnsentFiles(laptop)

		marks := map[string]bool{}
		disarm := laptop.CutPowerAt(func(call disk.Syscall) bool {
			if strings.Contains(call.Path, ".rescued.") {
				marks[call.Path] = true
			}
			return len(marks) == 2
		}, time.Minute)

		laptop.Start()
		h.Await("the first copy is removed", func() error {
			return h.first.Use(func(d Mount) error { return d.Unlink(lostFound + "/known") })
		})
		delete(h.saved, lostFound+"/known")

		time.Sleep(2 * time.Minute)
		h.checkRescued(laptop, "large", "letter", "tiny")
		text := rescuedFiles(laptop)[lostFound+"/letter"]
		if !disarm() || text == "" || strings.Contains(text, "partial") {
			h.Failf("the event is %q, after %d marks", text, len(marks))
		}
	})
}

func (h *homeFixture) fillWithFilms() {
	server := h.first
	server.Stop()
	server.Capacity = 8 * miB // only now, because closes are not delayed on a small drive
	server.Start()
	h.Await("the server serves", server.Ready)
	h.Must(server.Use(func(d Mount) error {
		h.Must(d.Mkdir("/films"))
		for i := 0; d.SaveFile(fmt.Sprint("/films/", i), h.rng.bytes(100*kiB)) == nil; i++ {
		}
		return nil
	}))
}

func TestRescueOfUnsealedBytesWaitsForFreeSpace(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	runWithServers(t, 1, func(h *homeFixture) {
		server := h.first
		laptop := h.join(Hardware{Link: serverHardware.Link})
		h.losePowerWithUnsentFiles(laptop)
		h.fillWithFilms()

		laptop.Start()
		h.Await("the laptop serves", laptop.Ready)
		time.Sleep(time.Minute)

		err := laptop.Ctl(func(ctx context.Context, n *node.Node) error { return n.Leave(ctx) })
		if !errors.Is(err, fault.Refused) || !strings.Contains(err.Error(), "only on this machine") {
			h.Failf("leave: %v", err)
		}

		err = server.Ctl(func(ctx context.Context, n *node.Node) error {
			failed, err := n.FileAdminService.Flushes.FlushJournals(ctx)
			return cmp.Or(err, n.FileAdminService.Flushes.CheckAbsent(failed))
		})
		if !errors.Is(err, fault.Busy) || !strings.Contains(err.Error(), "before a power cut") {
			h.Failf("wait durable on the server: %v", err)
		}

		laptop.Stop()
		h.Must(server.Use(func(d Mount) error { return removeBelow(d, "/films") }))
		emptyTrash(server, "/")
		laptop.Start()
		h.checkRescued(laptop, "known", "large", "letter", "tiny")
	})
}

// The start cannot send the sealed bytes, and moves them into its own journal. Then the power fails.
func TestPowerCutKeepsUnsentSealedBytes(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runWithServers(t, 1, func(h *homeFixture) {
		laptop := h.join(Hardware{Link: serverHardware.Link})
		letter := h.stopWithUnsentFile(laptop)
		h.fillWithFilms()

		laptop.SetSide(0)
		laptop.Start()
		h.Await("the laptop serves", laptop.Ready)
		h.CutPower(laptop)

		h.Must(h.first.Use(func(d Mount) error { return removeBelow(d, "/films") }))
		emptyTrash(h.first, "/")
		laptop.Start()
		h.saved[lostFound+"/letter"] = letter
		h.checkRescued(laptop, "letter")
	})
}

// Each flush waits for several round trips and syncs, so the time of a stop does not suffice for one after the other.
func TestStopSendsManyOpenFiles(t *testing.T) {
	runWithServers(t, 1, func(fx *homeFixture) {
		laptop := fx.join(Hardware{Link: memnet.Link{Rate: 100 * mbit, Delay: 25 * time.Millisecond}})
		fx.awaitHealth()
		for i := range 80 {
			fx.save(fx.first, fmt.Sprint("/", i), 0)
		}

		fx.Must(laptop.Use(func(d Mount) error {
			fsys := d.enterKernel().fs
			handles := map[string]vfs.Handle{}
			for path := range fx.saved {
				_, o, err := fsys.Create(d.ctx, currentUser, meta.Root, path[1:], 0o600,
					vfs.OpenMode{Write: true}, nil)
				fx.Must(err)
				handles[path] = o.Handle
			}
			for path, handle := range handles {
				fx.saved[path] = fx.rng.bytes(40 * kiB)
				_, err := fsys.Write(d.ctx, handle, 0, fx.saved[path], false)
				fx.Must(err)
			}
			return nil
		}))

		laptop.stop()
		time.Sleep(3 * time.Second)
		fx.CutPower(laptop)
		fx.checkSaved(fx.first)
	})
}
