//go:build linux

package home

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"dfs/cmd/dfsd/node"
	"dfs/fs/meta"
)

// Another machine holds many delegations, of which no recall ends a second one: the files are open.
func TestDurableRecallsAllDelegationsAtOnce(t *testing.T) {
	runFarCase(t, 2, func(c *farCase) {
		var hold func(d Mount, files int) error
		hold = func(d Mount, files int) error {
			if files > 0 {
				return d.Create(fmt.Sprint("/scans/", files), func(File) error { return hold(d, files-1) })
			}
			time.Sleep(time.Second) // the names reach both logs
			durable(c.a, "/scans")
			if time.Sleep(time.Second); !durable(c.a, "/scans") {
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
func TestDurableLeavesIdleDelegations(t *testing.T) {
	runFarCase(t, 2, func(c *farCase) {
		logged := func(name string) meta.Inode {
			return ask(c.a, func(_ context.Context, n *node.Node) (meta.Inode, error) {
				v := n.Inspector.Store.Image(0)
				defer v.Close()
				dir, err := v.Lookup(meta.Root, name)
				if err != nil {
					return dir, err
				}
				return v.Lookup(dir.Ino, "f")
			})
		}
		c.Must(c.members[1].Use(func(d Mount) error {
			return cmp.Or(d.Mkdir("/open"), d.Mkdir("/closed"), d.Create("/open/f", func(f File) error {
				c.Must(f.WriteAt([]byte("open"), 0))
				c.Must(d.Create("/closed/f", func(f File) error { return f.WriteAt([]byte("closed"), 0) }))
				durable(c.a, "/")
				if open, closed := logged("open"), logged("closed"); open.Size != 4 || closed.Size != 6 {
					c.Failf("after one question, the log has %d and %d bytes", open.Size, closed.Size)
				}
				c.Await("the drive is durable", func() error { return unless(durable(c.a, "/")) })
				if logged("closed").DelegatedTo == 0 {
					c.Failf("the closed file was recalled")
				}
				return nil
			}))
		}))
	})
}

// slowWalk delays each step of a walk, as a large tree on a hard disk does.
type slowWalk struct{ context.Context }

func (s slowWalk) Err() error {
	time.Sleep(200 * time.Millisecond)
	return s.Context.Err()
}

// A file is flushed during the walk, whose view still shows it as empty. The other machine cannot have its bytes.
func TestDurableSeesAFlushDuringItsWalk(t *testing.T) {
	runFarCase(t, 2, func(c *farCase) {
		var question sync.WaitGroup
		var claimed bool
		var asked error
		c.Must(c.a.Use(func(d Mount) error {
			return cmp.Or(d.Mkdir("/new"), d.Create("/new/f", func(f File) error {
				time.Sleep(time.Second) // the name reaches both logs
				c.Must(f.WriteAt([]byte("only here"), 0))
				question.Go(func() {
					asked = c.a.Ctl(func(ctx context.Context, n *node.Node) (err error) {
						claimed, err = n.Durable(slowWalk{ctx}, "/")
						return err
					})
				})
				time.Sleep(300 * time.Millisecond) // the walk has passed the root
				c.members[1].Move(1)
				return nil
			}))
		}))
		if question.Wait(); claimed || asked != nil {
			c.Failf("durable: %v (%v)", claimed, asked)
		}
		c.members[1].Move(0)
	})
}
