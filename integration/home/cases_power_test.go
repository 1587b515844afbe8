//go:build linux

package home

import (
	"bytes"
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/cluster/absence"
	"dfs/cmd/dfsd/node"
	"dfs/fs/drive"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/testenv"
)

// These scenarios cut the power of both servers, just after a close.

func oldBytes(n int) []byte { return bytes.Repeat([]byte("o"), n) }
func newBytes(n int) []byte { return bytes.Repeat([]byte("n"), n) }

// writeNewBytes returns a program that writes new bytes, and does not sync them.
func writeNewBytes(off, n int) func(File) error {
	return func(f File) error { return f.WriteAt(newBytes(n), off) }
}

// startTwoServers returns the voter and the other server of a healthy drive. Their link takes no time, so
// no background sync falls between a close and the cut.
func startTwoServers(h *Home) (a, b *Machine) {
	a = h.Add(Hardware{Capacity: 1 << 30}, nil)
	b = h.Add(a.Hardware, a)
	h.Await("the drive is healthy", b.Healthy)
	return a, b
}

func startAndAwaitReady(h *Home, machines ...*Machine) {
	for _, m := range machines {
		m.Start()
	}
	for _, m := range machines {
		h.Await(m.Name+" serves", m.Ready)
	}
}

func (m *Machine) contentOf(path string) (data []byte, err error) {
	err = m.Use(func(d Mount) (err error) { data, err = d.ReadFile(path); return err })
	return data, err
}

func (m *Machine) mustHave(path string, want []byte) {
	if got, err := m.contentOf(path); err != nil || !bytes.Equal(got, want) {
		m.home.Failf("%s reads %d bytes of %s, %d of them new, and not the expected %d: %v", m, len(got), path,
			bytes.Count(got, newBytes(1)), len(want), err)
	}
}

func (m *Machine) mustFailToRead(path string) {
	if got, err := m.contentOf(path); err == nil {
		m.home.Failf("%s reads %d bytes of %s, and should get an error", m, len(got), path)
	}
}

func TestPowerCutLeavesOldOrNewBytes(t *testing.T) {
	const n, file = 64 * kiB, "/file"
	for name, c := range map[string]struct {
		old    int
		change func(Mount) error
		want   []byte
	}{
		"overwrite": {2 * n, func(d Mount) error { return d.Edit(file, writeNewBytes(n, n)) },
			slices.Concat(oldBytes(n), newBytes(n))},
		"append": {n, func(d Mount) error { return d.Edit(file, writeNewBytes(n, n)) },
			slices.Concat(oldBytes(n), newBytes(n))},
		"append of 0.5.0": {n, func(d Mount) error { return d.appendUnsynced(file, n) }, oldBytes(n)},
		"append to a partial block": {1000, func(d Mount) error { return d.Edit(file, writeNewBytes(1000, 9)) },
			slices.Concat(oldBytes(1000), newBytes(9))},
		"logged append behind a lost one": {n, func(d Mount) error {
			return cmp.Or(d.appendUnsynced(file, 1000), d.Edit(file, writeNewBytes(n+1000, 9)))
		}, oldBytes(n)},
		"hole": {0, func(d Mount) error { return cmp.Or(d.Truncate(file, 2*n), d.Edit(file, writeNewBytes(0, n))) },
			slices.Concat(newBytes(n), make([]byte, n))},
		"rename": {n, func(d Mount) error {
			return cmp.Or(d.Create("/new", writeNewBytes(0, n)), d.Rename("/new", file, 0))
		}, newBytes(n)},
		"clone": {16 * n, func(d Mount) error {
			return cmp.Or(d.Create("/new", writeNewBytes(0, 16*n)), d.Open("/new", func(from File) error {
				return d.Edit(file, func(to File) error { return to.CopyFrom(from) })
			}))
		}, newBytes(16 * n)},
		"new file of a new directory": {0, func(d Mount) error {
			return cmp.Or(d.Unlink(file), d.Mkdir("/dir"), d.Create("/dir/new", writeNewBytes(0, n)), d.SyncDir("/dir"),
				d.Link("/dir/new", file))
		}, newBytes(n)},
		"new file that ends with a window": {0, func(d Mount) error {
			return cmp.Or(d.Unlink(file), d.Create(file, writeNewBytes(0, 64*n)))
		}, newBytes(64 * n)},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "overwrite" && name != "append" {
				testenv.NeedAll(t, "starts four daemons")
			}
			Run(t, func(h *Home) {
				a, b := startTwoServers(h)
				h.Must(b.Use(func(d Mount) error { return d.SaveFile(file, oldBytes(c.old)) }))
				h.Must(b.Use(c.change))

				h.CutPower(a, b)
				startAndAwaitReady(h, a, b)
				a.mustHave(file, c.want)
				b.mustHave(file, c.want)
				h.Await("the drive is healthy", a.Healthy)
			})
		})
	}
}

// appendUnsynced commits n new bytes as a mount of 0.5.0 does. The file must end with a whole block.
func (m Mount) appendUnsynced(path string, n int) error {
	st, err := m.Stat(path)
	if err != nil {
		return err
	}
	defer m.daemon.attrs.drop(st.Ino)
	service := m.daemon.node.FileAdminService
	m.daemon.fs.FlushAll(m.ctx)

	owner := blockstore.ExtentOwner{Ino: uint64(st.Ino), Off: st.Size, Session: service.Session.ID.Load()}
	data := make([]byte, extent.Ceil(int64(n)))
	copy(data, newBytes(n))
	stored, err := drive.BlockPoolAdapter{Pool: service.Upkeep.Pool, Store: service.Store}.Write(
		m.ctx, data, owner, st.Layout, false)
	if err != nil {
		return err
	}

	stored[0].Off = st.Size
	_, err = service.Delegations.Apply(m.ctx, meta.Commit{
		Ino:      st.Ino,
		TruncGen: st.TruncGen,
		Extents:  stored,
		End:      st.Size + int64(n),
		Grows:    true,
		Time:     st.Mtime + 1,
		Mtime:    st.Mtime + 1,
	})
	return err
}

// appendAndLosePower lets a writer of 0.5.0 extend a synced file of 64 KiB, and then cuts the power of the servers.
func appendAndLosePower(writer *Machine, servers ...*Machine) {
	h := writer.home
	h.Must(writer.Use(func(d Mount) error { return d.SaveFile("/file", oldBytes(64*kiB)) }))
	h.Must(writer.Use(func(d Mount) error { return d.appendUnsynced("/file", 64*kiB) }))
	h.CutPower(servers...)
}

func TestUnsyncedTailFailsUntilAbsentHolderReturns(t *testing.T) {
	testenv.NeedAll(t, "waits beyond the grace time")
	for name, kept := range map[string]int{"it lacks the bytes": 0, "it has them": 64 * kiB} {
		t.Run(name, func(t *testing.T) {
			Run(t, func(h *Home) {
				a, b := startTwoServers(h)
				if kept == 0 {
					appendAndLosePower(a, a, b)
				} else {
					appendAndLosePower(a, a)
					b.Crash()
				}

				a.Configure = func(c *node.Config) { c.Grace = absence.GraceTimes{Vanished: time.Minute} }
				startAndAwaitReady(h, a)
				time.Sleep(3 * time.Minute)
				a.mustFailToRead("/file")
				if a.Use(func(d Mount) error { return d.Edit("/file", File.Sync) }) == nil {
					h.Failf("an fsync succeeds for bytes that may be lost")
				}

				startAndAwaitReady(h, b)
				b.mustHave("/file", slices.Concat(oldBytes(64*kiB), newBytes(kept)))
			})
		})
	}
}

// The disks lose bytes whose fsync has returned, before the leader has learned of their sync.
func TestMissingSyncedBytesStayAnError(t *testing.T) {
	testenv.NeedAll(t, "starts four daemons")
	Run(t, func(h *Home) {
		a, b := startTwoServers(h)
		h.Must(a.Use(func(d Mount) error {
			return cmp.Or(d.SaveFile("/file", nil), d.appendUnsynced("/file", 64*kiB), d.Edit("/file", File.Sync))
		}))

		h.CutPower(a, b)
		for _, m := range []*Machine{a, b} {
			segments, _ := filepath.Glob(filepath.Join(m.dir, "data", "blocks", "*.seg"))
			for _, s := range segments {
				h.Must(os.Truncate(s, 32*kiB))
			}
		}

		startAndAwaitReady(h, a, b)
		h.Await("the status names the damage", func() error {
			s, err := a.Status()
			if err == nil && s.Repair.DamagedReplicas == 0 {
				err = os.ErrNotExist
			}
			return err
		})
		a.mustFailToRead("/file")
	})
}

// A laptop runs on its battery. Its programs have seen the append succeed.
func TestWriterThatOutlivesAPowerCutGetsErrors(t *testing.T) {
	testenv.NeedAll(t, "starts six daemons")
	Run(t, func(h *Home) {
		a, b := startTwoServers(h)
		laptop := h.Add(Hardware{}, a)
		appendAndLosePower(laptop, a, b)
		startAndAwaitReady(h, a, b)

		h.Await("the laptop is back", laptop.Ready)
		b.mustFailToRead("/file")
		laptop.mustFailToRead("/file")
		h.Must(a.Use(func(d Mount) error { return d.SaveFile("/old", oldBytes(kiB)) }))
		if a.Use(func(d Mount) error { return d.Rename("/file", "/old", 0) }) == nil {
			h.Failf("a file with a lost end replaces a whole one")
		}

		laptop.Stop()
		startAndAwaitReady(h, laptop)
		laptop.mustHave("/file", oldBytes(64*kiB))
		h.Await("the drive is healthy", a.Healthy)
	})
}

// The server is in use for a long time before the desktop returns, and shows that the appended bytes are lost.
func TestLostTailOfFileInUseBecomesAHole(t *testing.T) {
	testenv.NeedAll(t, "waits beyond the grace time")
	const n, file = 64 * kiB, "/file"
	old := oldBytes(n)
	hole := make([]byte, n)
	appendBytes := func(d Mount) error { return d.Edit(file, writeNewBytes(2*n, n)) }

	for name, c := range map[string]struct {
		program func(Mount) error
		absence time.Duration
		want    []byte
	}{
		"snapshot alone":      {func(Mount) error { return nil }, 0, old},
		"append":              {appendBytes, 3 * time.Minute, slices.Concat(old, hole, newBytes(n))},
		"append, a short gap": {appendBytes, 0, slices.Concat(old, hole, newBytes(n))},
		"overwrite": {func(d Mount) error { return d.Edit(file, writeNewBytes(n+n/4, n/4)) }, 0,
			slices.Concat(old, hole[:n/4], newBytes(n/4), hole[:n/2])},
		"overwrite and fsync": {func(d Mount) error {
			return cmp.Or(d.Edit(file, writeNewBytes(n, n)), d.Edit(file, File.Sync))
		}, 0, slices.Concat(old, newBytes(n))},
		"replace": {func(d Mount) error {
			return cmp.Or(d.SaveFile("/new", newBytes(n)), d.Rename("/new", file, 0))
		}, 3 * time.Minute, newBytes(n)},
	} {
		t.Run(name, func(t *testing.T) {
			Run(t, func(h *Home) {
				a, b := startTwoServers(h)
				appendAndLosePower(a, a, b)
				a.Configure = func(c *node.Config) { c.Grace = absence.GraceTimes{Vanished: time.Minute} }
				startAndAwaitReady(h, a)

				mustCtl(a, func(ctx context.Context, n *node.Node) (any, error) {
					return n.CreateSnapshot(ctx, "/", "hourly", false)
				})
				h.Must(a.Use(c.program))
				time.Sleep(c.absence)
				a.mustFailToRead("/.snapshots/hourly/file")

				startAndAwaitReady(h, b)
				for _, m := range []*Machine{b, a} {
					m.mustHave(file, c.want)
					m.mustHave("/.snapshots/hourly/file", slices.Concat(old, hole))
				}
				h.Must(a.Use(func(d Mount) error { return d.Edit(file, File.Sync) }))
				h.Await("the drive is healthy", a.Healthy)
			})
		})
	}
}

// A logger's next line belongs into a block that only the absent desktop may have. The file is shortened after
// the failed flush, so the line goes into a conflict copy.
func TestAppendBehindLostTailGoesToConflictCopy(t *testing.T) {
	testenv.NeedAll(t, "starts four daemons")
	Run(t, func(h *Home) {
		a, b := startTwoServers(h)
		h.Must(a.Use(func(d Mount) error { return cmp.Or(d.SaveFile("/log", nil), d.appendUnsynced("/log", 1000)) }))
		h.CutPower(a, b)
		startAndAwaitReady(h, a)

		if a.Use(func(d Mount) error { return d.Edit("/log", writeNewBytes(1000, 9)) }) == nil {
			h.Failf("the program has got no error")
		}

		startAndAwaitReady(h, b)
		h.Await("the line is rescued", func() error {
			if got, err := b.contentOf("/log.conflict-1"); err != nil || !bytes.HasSuffix(got, newBytes(9)) {
				return cmp.Or(err, os.ErrNotExist)
			}
			return nil
		})
		a.mustHave("/log", nil)
		a.mustHave("/log.conflict-1", slices.Concat(make([]byte, 1000), newBytes(9)))
	})
}
