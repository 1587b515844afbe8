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
		doc, err := n.Events(ctx, 0)
		for _, e := range doc.Events {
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
	runWithServers(t, 1, func(c *homeFixture) {
		laptop := c.join(Hardware{Link: serverHardware.Link})
		lost := fmt.Sprint("/lost+found-", currentUser.UID)
		c.Must(c.first.Use(func(d Mount) error { return d.Mkdir(lost) })) // others can read this one
		lost += "-2"

		for i := range 8 {
			crashes, queued, trashed := i&1 > 0, i&2 > 0, i&4 > 0
			dir := fmt.Sprintf("/crashes %v, queued %v, trashed %v", crashes, queued, trashed)
			at := func(name string) string { return fmt.Sprint(dir, "/", name, i) }
			want := map[string][]byte{}
			write := func(name string, off, size int) func(File) error {
				data := c.rng.bytes(size)
				data[size-1] = 1
				want[path.Base(at(name))] = append(make([]byte, off), data...)
				return func(f File) error { return f.WriteAt(data, off) }
			}

			c.awaitHealth()
			c.Must(laptop.Use(func(d Mount) error {
				c.Must(cmp.Or(d.Mkdir(dir), d.SaveFile(at("known"), nil), d.SaveFile(at("scrap"), nil),
					d.SaveFile(at("partial"), make([]byte, kiB)), d.SyncDir(dir)))
				laptop.Move(1)
				scrap := func(f File) error { return f.WriteAt([]byte("scrap"), 0) }
				return cmp.Or(
					d.Edit(at("known"), write("known", 0, 100)),
					d.Edit(at("partial"), write("partial", kiB, 3*kiB)),
					d.Edit(at("scrap"), scrap), d.Unlink(at("scrap")),
					d.Create(at("draft"), write("new", 0, 3*kiB)), d.Rename(at("draft"), at("new"), 0))
			}))

			if queued {
				time.Sleep(300 * time.Millisecond)
			}
			back := laptop.Start
			if crashes {
				laptop.Crash()
			} else {
				back = laptop.Sleep(false, 0)
			}
			c.Must(c.first.Use(func(d Mount) error { return cmp.Or(removeBelow(d, dir), d.Rmdir(dir)) }))
			if !trashed {
				emptyTrash(c.first, "/")
			}

			time.Sleep(time.Minute)
			laptop.Move(0)
			back()
			c.awaitHealth()
			time.Sleep(10 * time.Second)

			events := rescuedFiles(laptop)
			c.Must(c.first.Use(func(d Mount) error {
				if st, err := d.Stat(lost); err != nil || st.Mode != 0o700 || st.UID != currentUser.UID {
					c.Failf("%s: %s has the mode %o and the owner %d (%v)", dir, lost, st.Mode, st.UID, err)
				}
				return forEachEntry(d, lost, func(p string, _ meta.Inode) error {
					got, err := d.ReadFile(p)
					if data, ok := want[path.Base(p)]; !ok || !bytes.Equal(got, data) {
						c.Failf("%s: %s has %v, want %v", dir, p, fileModel{data: got}, fileModel{data: data})
					}
					text, told := events[p]
					if !told || strings.Contains(text, "partial") != strings.Contains(p, "partial") {
						c.Failf("%s: the event for %s is %q", dir, p, text)
					}
					delete(want, path.Base(p))
					return cmp.Or(err, d.Unlink(p))
				})
			}))

			for name := range want {
				c.Failf("%s: the bytes of %s have no name", dir, name)
			}
		}
	})
}

// A laptop sleeps with unflushed bytes in a file, which leaves the tree and the trash meanwhile.
func TestUnflushedBytesOfDeletedFileAreRescued(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	runWithServers(t, 1, func(c *homeFixture) {
		laptop := c.join(Hardware{Link: serverHardware.Link})
		for _, name := range []string{"/temporary", "/deleted", "/still read"} {
			c.Must(c.first.Use(func(d Mount) error { return d.SaveFile(name, []byte("old")) }))
			err := laptop.Use(func(d Mount) error {
				return d.Edit(name, func(f File) error {
					if name == "/temporary" {
						c.Must(d.Unlink(name))
					}
					c.Must(f.WriteAt([]byte("unflushed"), 0))
					wake := laptop.Sleep(false, 0)
					return c.first.Use(func(other Mount) error {
						deleteAndWake := func(File) error {
							if name != "/temporary" {
								c.Must(other.Unlink(name))
							}

							emptyTrash(c.first, "/")
							time.Sleep(drive.SessionExpiry + time.Minute)
							wake()
							c.awaitHealth()
							if f.Sync() == nil {
								c.Failf("the fsync of %s has succeeded", name)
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
				c.Failf("the close of %s has succeeded", name)
			}

			kept := fmt.Sprint("/lost+found-", currentUser.UID, name)
			c.Must(c.first.Use(func(d Mount) error {
				got, err := d.ReadFile(kept)
				_, told := rescuedFiles(laptop)[kept]
				if want := name != "/temporary"; told != want || (string(got) == "unflushed") != want {
					c.Failf("%s has %q (%v); an event names it: %v", kept, got, err, told)
				}
				return nil
			}))
		}
	})
}

func TestSleepingPeerWithoutWritersReportsNoWriter(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	runWithServers(t, 1, func(c *homeFixture) {
		laptop := c.join(Hardware{Link: serverHardware.Link})
		c.Must(c.first.Use(func(d Mount) error { return d.SaveFile("/f", nil) }))

		sleep := func(announced bool, length time.Duration, want string) func(File) error {
			return func(File) error {
				defer laptop.Sleep(announced, time.Second)()
				defer time.Sleep(length)
				return c.first.Ctl(func(ctx context.Context, n *node.Node) error {
					got, err := n.Writers(ctx, []string{"/f"})
					if err == nil && got[0].State != want {
						c.Failf("the writer is %v, want %s", got[0], want)
					}
					return err
				})
			}
		}

		c.Must(laptop.Use(func(d Mount) error {
			return cmp.Or(
				d.Edit("/f", sleep(true, time.Second, admin.WriterUnknown)),
				d.Open("/f", sleep(true, time.Second, admin.WriterNone)),
				d.Edit("/f", sleep(false, time.Second, admin.WriterUnknown)),
				d.Open("/f", sleep(true, time.Second, admin.WriterNone)),
				d.Create("/new", sleep(false, time.Second, admin.WriterUnknown)),
				d.Open("/f", sleep(true, drive.SessionExpiry+time.Minute, admin.WriterNone)),
				d.Edit("/f", sleep(false, time.Second, admin.WriterUnknown)))
		}))
	})
}
