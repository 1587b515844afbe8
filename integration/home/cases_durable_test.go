//go:build linux

package home

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"dfs/cmd/dfsd/node"
	"dfs/fs/meta"
	"dfs/net/testenv"
)

// Another machine holds many delegations. Their files are open, so each needs a recall of its own.
func TestDurableRecallsAllDelegationsAtOnce(t *testing.T) {
	runWithServers(t, 2, func(h *homeFixture) {
		var holdFilesOpen func(d Mount, files int) error
		holdFilesOpen = func(d Mount, files int) error {
			if files > 0 {
				return d.Create(fmt.Sprint("/scans/", files), func(File) error { return holdFilesOpen(d, files-1) })
			}
			time.Sleep(time.Second) // the names reach both logs
			isDurable(h.first, "/scans")
			time.Sleep(time.Second)
			if !isDurable(h.first, "/scans") {
				h.Failf("one question has not ended all delegations")
			}
			return nil
		}

		h.Must(h.members[1].Use(func(d Mount) error {
			h.Must(d.Mkdir("/scans"))
			return holdFilesOpen(d, 40)
		}))
	})
}

// The other machine has a closed file and an open one in a delegated directory, and the log has the bytes of neither.
func TestDurableDoesNotRecallIdleDelegations(t *testing.T) {
	runWithServers(t, 2, func(h *homeFixture) {
		loggedInode := func(dir string) meta.Inode { return inodeInLog(h.first, dir, "f") }
		h.Must(h.members[1].Use(func(d Mount) error {
			return cmp.Or(d.Mkdir("/open"), d.Mkdir("/closed"), d.Create("/open/f", func(f File) error {
				h.Must(f.WriteAt([]byte("open"), 0))
				h.Must(d.Create("/closed/f", func(f File) error { return f.WriteAt([]byte("closed"), 0) }))
				isDurable(h.first, "/")
				if open, closed := loggedInode("open"), loggedInode("closed"); open.Size != 4 || closed.Size != 6 {
					h.Failf("after one question, the log has %d and %d bytes", open.Size, closed.Size)
				}
				h.Await("the drive is durable", func() error { return errUnless(isDurable(h.first, "/")) })
				if loggedInode("closed").DelegatedTo == 0 {
					h.Failf("the closed file was recalled")
				}
				return nil
			}))
		}))
	})
}

// The writer has lost its delegations, and only its journal has the files. Its log catches up before it sends them.
func TestDurableAwaitsTheJournalOfAReturnedWriter(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	for _, name := range []string{"crash", "crash, asked there", "crash, no mount", "cut"} {
		t.Run(name, func(t *testing.T) {
			runWithServers(t, 2, func(h *homeFixture) {
				const files = 30
				writer := h.members[1]
				asker := h.first
				h.Must(writer.Use(func(d Mount) error {
					h.Must(cmp.Or(d.Mkdir("/new"), d.SaveFile("/new/first", nil), d.SyncDir("/new")))
					time.Sleep(time.Second) // the mount gets numbers for further files
					writer.SetSide(1)
					for i := range files {
						data := h.rng.bytes(4 * kiB)
						h.Must(d.Create(fmt.Sprint("/new/", i), func(f File) error { return f.WriteAt(data, 0) }))
					}
					return nil
				}))

				if name != "cut" {
					writer.Crash()
				}
				time.Sleep(10 * time.Second)
				if name == "cut" { // an error would end a wait
					h.Must(errUnless(!mustCtl(writer, func(ctx context.Context, n *node.Node) (bool, error) {
						return n.Durable(ctx, "/new")
					})))
				}

				writer.SetSide(0)
				if name == "crash, no mount" {
					h.requireUnsafeWithoutMount(writer)
				}
				if name != "cut" {
					writer.Start()
				}
				if name == "crash, asked there" {
					asker = writer
				}

				for end := time.Now().Add(time.Minute); !isDurable(asker, "/new"); time.Sleep(5 * time.Millisecond) {
					if time.Now().After(end) {
						h.Failf("the files never become durable")
					}
				}
				for i := range files {
					if size := inodeInLog(h.first, "new", fmt.Sprint(i)).Size; size != 4*kiB {
						h.Failf("durable, but the log has %d bytes of file %d", size, i)
					}
				}
			})
		})
	}
}

// requireUnsafeWithoutMount runs a machine with unsent files for a while, without its mount.
func (h *homeFixture) requireUnsafeWithoutMount(m *Machine) {
	oldConfigure := m.Configure
	m.Configure = func(cfg *node.Config) { cfg.Mount = "" }
	m.Start()
	time.Sleep(10 * time.Second)
	defer m.daemon.Store(m.daemon.Swap(m.newestDaemon.Load())) // usually its mount lets requests in

	if reason := mustStatus(m).Cluster.Reason; !strings.Contains(reason, "--mount") ||
		isDurable(h.first, "/") || isDurable(m, "/") {
		h.Failf("the journal is overlooked: %q", reason)
	}
	m.Stop()
	m.Configure = oldConfigure
}

// inodeInLog returns a file as m's state has it, without a recall.
func inodeInLog(m *Machine, dir, name string) meta.Inode {
	return mustCtl(m, func(_ context.Context, n *node.Node) (meta.Inode, error) {
		v := n.FileAdminService.Store.FullView(0)
		defer v.Close()
		d, err := v.Lookup(meta.Root, dir)
		if err != nil {
			return d, err
		}
		return v.Lookup(d.Ino, name)
	})
}

// slowWalk delays each step of a walk, as a large tree on a hard disk does.
type slowWalk struct{ context.Context }

func (s slowWalk) Err() error {
	time.Sleep(200 * time.Millisecond)
	return s.Context.Err()
}

// A file is flushed during the walk, whose view still shows it as empty. The other machine cannot have its bytes.
func TestDurableNoticesFlushDuringItsWalk(t *testing.T) {
	runWithServers(t, 2, func(h *homeFixture) {
		var query sync.WaitGroup
		var durable bool
		var queryErr error

		h.Must(h.first.Use(func(d Mount) error {
			return cmp.Or(d.Mkdir("/new"), d.Create("/new/f", func(f File) error {
				time.Sleep(time.Second) // the name reaches both logs
				h.Must(f.WriteAt([]byte("only here"), 0))
				query.Go(func() {
					queryErr = h.first.Ctl(func(ctx context.Context, n *node.Node) (err error) {
						durable, err = n.Durable(slowWalk{ctx}, "/")
						return err
					})
				})
				time.Sleep(300 * time.Millisecond) // the walk has passed the root
				h.members[1].SetSide(1)
				return nil
			}))
		}))

		query.Wait()
		if durable || queryErr != nil {
			h.Failf("durable: %v (%v)", durable, queryErr)
		}
		h.members[1].SetSide(0)
	})
}
