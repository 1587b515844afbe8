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

// Another machine holds many delegations, of which no recall ends a second one: the files are open.
func TestDurableRecallsAllDelegationsAtOnce(t *testing.T) {
	runWithServers(t, 2, func(c *homeFixture) {
		var hold func(d Mount, files int) error
		hold = func(d Mount, files int) error {
			if files > 0 {
				return d.Create(fmt.Sprint("/scans/", files), func(File) error { return hold(d, files-1) })
			}
			time.Sleep(time.Second) // the names reach both logs
			isDurable(c.first, "/scans")
			time.Sleep(time.Second)
			if !isDurable(c.first, "/scans") {
				c.Failf("one question has not ended all delegations")
			}
			return nil
		}

		c.Must(c.members[1].Use(func(d Mount) error {
			c.Must(d.Mkdir("/scans"))
			return hold(d, 40)
		}))
	})
}

// The other machine has a closed file and an open one in a delegated directory, and the log has the bytes of neither.
func TestDurableDoesNotRecallIdleDelegations(t *testing.T) {
	runWithServers(t, 2, func(c *homeFixture) {
		logged := func(dir string) meta.Inode { return inodeInLog(c.first, dir, "f") }
		c.Must(c.members[1].Use(func(d Mount) error {
			return cmp.Or(d.Mkdir("/open"), d.Mkdir("/closed"), d.Create("/open/f", func(f File) error {
				c.Must(f.WriteAt([]byte("open"), 0))
				c.Must(d.Create("/closed/f", func(f File) error { return f.WriteAt([]byte("closed"), 0) }))
				isDurable(c.first, "/")
				if open, closed := logged("open"), logged("closed"); open.Size != 4 || closed.Size != 6 {
					c.Failf("after one question, the log has %d and %d bytes", open.Size, closed.Size)
				}
				c.Await("the drive is durable", func() error { return errUnless(isDurable(c.first, "/")) })
				if logged("closed").DelegatedTo == 0 {
					c.Failf("the closed file was recalled")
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
			runWithServers(t, 2, func(c *homeFixture) {
				const files = 30
				b := c.members[1]
				asker := c.first
				c.Must(b.Use(func(d Mount) error {
					c.Must(cmp.Or(d.Mkdir("/new"), d.SaveFile("/new/first", nil), d.SyncDir("/new")))
					time.Sleep(time.Second) // the mount gets numbers for further files
					b.Move(1)
					for i := range files {
						data := c.rng.bytes(4 * kiB)
						c.Must(d.Create(fmt.Sprint("/new/", i), func(f File) error { return f.WriteAt(data, 0) }))
					}
					return nil
				}))

				if name != "cut" {
					b.Crash()
				}
				time.Sleep(10 * time.Second)
				if name == "cut" { // an error would end a wait
					c.Must(errUnless(!mustCtl(b, func(ctx context.Context, n *node.Node) (bool, error) {
						return n.Durable(ctx, "/new")
					})))
				}

				b.Move(0)
				if name == "crash, no mount" {
					c.requireUnsafeWithoutMount(b)
				}
				if name != "cut" {
					b.Start()
				}
				if name == "crash, asked there" {
					asker = b
				}

				for end := time.Now().Add(time.Minute); !isDurable(asker, "/new"); time.Sleep(5 * time.Millisecond) {
					if time.Now().After(end) {
						c.Failf("the files never become durable")
					}
				}
				for i := range files {
					if size := inodeInLog(c.first, "new", fmt.Sprint(i)).Size; size != 4*kiB {
						c.Failf("durable, but the log has %d bytes of file %d", size, i)
					}
				}
			})
		})
	}
}

// requireUnsafeWithoutMount runs a machine with unsent files for a while, without its mount.
func (c *homeFixture) requireUnsafeWithoutMount(m *Machine) {
	usual := m.Configure
	m.Configure = func(cfg *node.Config) { cfg.Mount = "" }
	m.Start()
	time.Sleep(10 * time.Second)
	defer m.daemon.Store(m.daemon.Swap(m.newest.Load())) // usually its mount lets requests in

	if why := mustStatus(m).Cluster.Reason; !strings.Contains(why, "--mount") ||
		isDurable(c.first, "/") || isDurable(m, "/") {
		c.Failf("the journal is overlooked: %q", why)
	}
	m.Stop()
	m.Configure = usual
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
	runWithServers(t, 2, func(c *homeFixture) {
		var question sync.WaitGroup
		var claimed bool
		var asked error

		c.Must(c.first.Use(func(d Mount) error {
			return cmp.Or(d.Mkdir("/new"), d.Create("/new/f", func(f File) error {
				time.Sleep(time.Second) // the name reaches both logs
				c.Must(f.WriteAt([]byte("only here"), 0))
				question.Go(func() {
					asked = c.first.Ctl(func(ctx context.Context, n *node.Node) (err error) {
						claimed, err = n.Durable(slowWalk{ctx}, "/")
						return err
					})
				})
				time.Sleep(300 * time.Millisecond) // the walk has passed the root
				c.members[1].Move(1)
				return nil
			}))
		}))

		question.Wait()
		if claimed || asked != nil {
			c.Failf("durable: %v (%v)", claimed, asked)
		}
		c.members[1].Move(0)
	})
}
