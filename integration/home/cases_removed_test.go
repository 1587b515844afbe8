//go:build linux

package home

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// recoverWithout cuts a survivor off, recovers the drive there, and removes the others, which still run.
func (c *homeFixture) recoverWithout(survivor *Machine, others ...*Machine) {
	survivor.Move(1)
	c.members = []*Machine{survivor}
	c.recoverFrom(c.members)
	for _, m := range others {
		c.removePeerFrom(survivor, m)
	}
}

func (c *homeFixture) removePeerFrom(by, m *Machine) {
	c.Await(by.Name+" removes "+m.Name, func() error {
		return by.Ctl(func(ctx context.Context, n *node.Node) error {
			_, err := n.RemovePeer(ctx, admin.RemoveAsk{Peer: m.Name})
			return err
		})
	})
}

func (c *homeFixture) awaitReason(m *Machine, text string) {
	c.Await(m.Name+" says "+text, func() error {
		s, err := m.Status()
		if err == nil && !strings.Contains(s.Cluster.Reason, text) {
			return errors.New(s.Cluster.Reason)
		}
		return err
	})
}

func (c *homeFixture) checkUnsentFiles(m *Machine, want ...string) {
	c.Must(m.Ctl(func(ctx context.Context, n *node.Node) error {
		u, err := n.UnsentFiles(ctx)
		slices.Sort(u.Paths)
		if err == nil && !slices.Equal(u.Paths, want) {
			c.Failf("the unsent files are %+v, want %q", u, want)
		}
		return err
	}))
}

func TestRemovedServerBecomesReadOnly(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runWithServers(t, 2, func(c *homeFixture) {
		old := c.first
		desktop := c.members[1]
		c.save(old, "/before", 10*kiB)

		c.recoverWithout(desktop, old)
		c.save(old, "/apart", 10*kiB)
		desktop.Move(0)
		c.awaitReason(old, "has removed this peer")

		check := func() {
			c.Must(old.Use(func(d Mount) error {
				for _, err := range []error{d.Mkdir("/new"), d.SaveFile("/new", nil), d.SaveFile("/apart", nil)} {
					if !errors.Is(err, fault.ReadOnly) {
						c.Failf("a change on the removed server: %v", err)
					}
				}
				return nil
			}))
			if s, _ := old.Status(); s.Self.Ready || !s.Self.Removed || !strings.Contains(s.Self.Next, ": dfsd ") {
				c.Failf("its status is %+v", s.Self)
			}
			c.checkSaved(old)
			c.checkUnsentFiles(old, "/apart")
		}

		check()

		desktop.Move(1)
		c.CutPower(old)
		old.Start()
		time.Sleep(20 * time.Second)
		check()

		c.removePeerFrom(old, desktop) // its owner wants two drives
		c.Await("it serves again", old.Ready)
		c.save(old, "/own", kiB)
	})
}

func TestRemovedVotersServeOnlyWhileTheyHaveQuorum(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	runWithServers(t, 3, func(c *homeFixture) {
		second, third := c.members[1], c.members[2]
		c.recoverWithout(third, c.first, second)
		third.Move(0)
		c.awaitReason(c.first, "has removed this peer")
		time.Sleep(20 * time.Second)
		c.save(c.first, "/a", kiB)
		c.save(second, "/b", kiB)

		second.Move(2)
		c.awaitReason(c.first, "takes no more changes")

		second.Move(0)
		c.Await("it serves again", c.first.Ready)
		c.save(c.first, "/c", kiB)
	})
}

func TestUnsentFilesAreListedWhileCutOff(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runWithServers(t, 1, func(c *homeFixture) {
		laptop := c.join(slowLaptop)
		c.awaitHealth()

		c.Must(laptop.Use(func(d Mount) error {
			c.Must(cmp.Or(d.Mkdir("/new"), d.SaveFile("/new/sent", []byte("sent"))))
			c.checkUnsentFiles(laptop)
			laptop.Move(1)
			c.Must(d.Mkdir("/new/deep"))
			c.writeWithoutSync(d, "/new/deep/letter", 20_000)
			c.writeWithoutSync(d, "/new/note", 10)
			return nil
		}))

		time.Sleep(20 * time.Second)
		c.checkUnsentFiles(laptop, "/new/deep/letter", "/new/note")

		laptop.Stop()
		laptop.Start()
		time.Sleep(20 * time.Second)
		c.checkUnsentFiles(laptop, "/new/deep/letter", "/new/note")
	})
}
