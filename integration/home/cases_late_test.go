//go:build linux

package home

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"path"
	"strings"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/fs/drive"
	"dfs/fs/meta"
	"dfs/net/testenv"
)

// rescuedFiles returns the files that m's events name as kept, and the texts of these events.
func rescuedFiles(m *Machine) map[string]string {
	texts := map[string]string{}
	m.home.Must(m.Ctl(func(ctx context.Context, n *node.Node) error {
		eventLog, err := n.Events(ctx, 0)
		for _, e := range eventLog.Events {
			if e.Kind == "file rescued" && e.With["file"] != "" {
				texts[e.With["file"]] = e.Text
			}
		}
		return err
	}))
	return texts
}

// A laptop leaves just after some closes, and the server removes what it sees of these files. Their bytes end in a
// directory of their owner, however far they had come.
func TestClosedBytesOfRemovedFilesReachLostAndFound(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	runWithServers(t, 1, func(h *homeFixture) {
		laptop := h.join(Hardware{Link: serverHardware.Link})
		rescueDir := fmt.Sprint("/lost+found-", currentUser.UID)
		h.Must(h.first.Use(func(d Mount) error { return d.Mkdir(rescueDir) })) // others can read this one
		rescueDir += "-2"

		for i := range 8 {
			crashes, queued, trashed := i&1 > 0, i&2 > 0, i&4 > 0
			dir := fmt.Sprintf("/crashes %v, queued %v, trashed %v", crashes, queued, trashed)
			pathOf := func(name string) string { return fmt.Sprint(dir, "/", name, i) }
			want := map[string][]byte{}
			write := func(name string, off, size int) func(File) error {
				data := h.rng.bytes(size)
				data[size-1] = 1
				want[path.Base(pathOf(name))] = append(make([]byte, off), data...)
				return func(f File) error { return f.WriteAt(data, off) }
			}

			h.awaitHealth()
			h.Must(laptop.Use(func(d Mount) error {
				h.Must(cmp.Or(d.Mkdir(dir), d.SaveFile(pathOf("known"), nil), d.SaveFile(pathOf("scrap"), nil),
					d.SaveFile(pathOf("partial"), make([]byte, kiB)), d.SyncDir(dir)))
				laptop.SetSide(1)
				writeScrap := func(f File) error { return f.WriteAt([]byte("scrap"), 0) }
				return cmp.Or(
					d.Edit(pathOf("known"), write("known", 0, 100)),
					d.Edit(pathOf("partial"), write("partial", kiB, 3*kiB)),
					d.Edit(pathOf("scrap"), writeScrap), d.Unlink(pathOf("scrap")),
					d.Create(pathOf("draft"), write("new", 0, 3*kiB)), d.Rename(pathOf("draft"), pathOf("new"), 0))
			}))

			if queued {
				time.Sleep(300 * time.Millisecond)
			}
			bringBack := laptop.Start
			if crashes {
				laptop.Crash()
			} else {
				bringBack = laptop.Sleep(false, 0)
			}
			h.Must(h.first.Use(func(d Mount) error { return cmp.Or(removeBelow(d, dir), d.Rmdir(dir)) }))
			if !trashed {
				emptyTrash(h.first, "/")
			}

			time.Sleep(time.Minute)
			laptop.SetSide(0)
			bringBack()
			h.awaitHealth()
			time.Sleep(10 * time.Second)

			events := rescuedFiles(laptop)
			h.Must(h.first.Use(func(d Mount) error {
				if st, err := d.Stat(rescueDir); err != nil || st.Mode != 0o700 || st.UID != currentUser.UID {
					h.Failf("%s: %s has the mode %o and the owner %d (%v)", dir, rescueDir, st.Mode, st.UID, err)
				}
				return forEachEntry(d, rescueDir, func(p string, _ meta.Inode) error {
					got, err := d.ReadFile(p)
					if data, ok := want[path.Base(p)]; !ok || !bytes.Equal(got, data) {
						h.Failf("%s: %s has %v, want %v", dir, p, fileModel{data: got}, fileModel{data: data})
					}
					text, reported := events[p]
					if !reported || strings.Contains(text, "partial") != strings.Contains(p, "partial") {
						h.Failf("%s: the event for %s is %q", dir, p, text)
					}
					delete(want, path.Base(p))
					return cmp.Or(err, d.Unlink(p))
				})
			}))

			for name := range want {
				h.Failf("%s: the bytes of %s have no name", dir, name)
			}
		}
	})
}

// A laptop sleeps with unflushed bytes in a file, which leaves the tree and the trash meanwhile.
func TestUnflushedBytesOfDeletedFileAreRescued(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	runWithServers(t, 1, func(h *homeFixture) {
		laptop := h.join(Hardware{Link: serverHardware.Link})
		for _, name := range []string{"/temporary", "/deleted", "/still read"} {
			h.Must(h.first.Use(func(d Mount) error { return d.SaveFile(name, []byte("old")) }))
			err := laptop.Use(func(d Mount) error {
				return d.Edit(name, func(f File) error {
					if name == "/temporary" {
						h.Must(d.Unlink(name))
					}
					h.Must(f.WriteAt([]byte("unflushed"), 0))
					wake := laptop.Sleep(false, 0)
					return h.first.Use(func(other Mount) error {
						deleteAndWake := func(File) error {
							if name != "/temporary" {
								h.Must(other.Unlink(name))
							}

							emptyTrash(h.first, "/")
							time.Sleep(drive.SessionExpiry + time.Minute)
							wake()
							h.awaitHealth()
							if f.Sync() == nil {
								h.Failf("the fsync of %s has succeeded", name)
							}
							return nil
						}
						if name == "/still read" {
							return other.Open(name, deleteAndWake)
						}
						return deleteAndWake(File{})
					})
				})
			})

			if err == nil {
				h.Failf("the close of %s has succeeded", name)
			}

			rescuedPath := fmt.Sprint("/lost+found-", currentUser.UID, name)
			h.Must(h.first.Use(func(d Mount) error {
				got, err := d.ReadFile(rescuedPath)
				_, reported := rescuedFiles(laptop)[rescuedPath]
				if want := name != "/temporary"; reported != want || (string(got) == "unflushed") != want {
					h.Failf("%s has %q (%v); an event names it: %v", rescuedPath, got, err, reported)
				}
				return nil
			}))
		}
	})
}

func TestSleepingPeerWithoutWritersReportsNoWriter(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	runWithServers(t, 1, func(h *homeFixture) {
		laptop := h.join(Hardware{Link: serverHardware.Link})
		h.Must(h.first.Use(func(d Mount) error { return d.SaveFile("/f", nil) }))

		sleepAndExpect := func(announced bool, length time.Duration, want string) func(File) error {
			return func(File) error {
				defer laptop.Sleep(announced, time.Second)()
				defer time.Sleep(length)
				return h.first.Ctl(func(ctx context.Context, n *node.Node) error {
					got, err := n.Writers(ctx, []string{"/f"})
					if err == nil && got[0].State != want {
						h.Failf("the writer is %v, want %s", got[0], want)
					}
					return err
				})
			}
		}

		h.Must(laptop.Use(func(d Mount) error {
			return cmp.Or(
				d.Edit("/f", sleepAndExpect(true, time.Second, admin.WriterUnknown)),
				d.Open("/f", sleepAndExpect(true, time.Second, admin.WriterNone)),
				d.Edit("/f", sleepAndExpect(false, time.Second, admin.WriterUnknown)),
				d.Open("/f", sleepAndExpect(true, time.Second, admin.WriterNone)),
				d.Create("/new", sleepAndExpect(false, time.Second, admin.WriterUnknown)),
				d.Open("/f", sleepAndExpect(true, drive.SessionExpiry+time.Minute, admin.WriterNone)),
				d.Edit("/f", sleepAndExpect(false, time.Second, admin.WriterUnknown)))
		}))
	})
}
