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
func (h *homeFixture) recoverWithout(survivor *Machine, others ...*Machine) {
	survivor.SetSide(1)
	h.members = []*Machine{survivor}
	h.recoverFrom(h.members)
	for _, m := range others {
		h.removePeerFrom(survivor, m)
	}
}

func (h *homeFixture) removePeerFrom(remover, m *Machine) {
	h.Await(remover.Name+" removes "+m.Name, func() error {
		return remover.Ctl(func(ctx context.Context, n *node.Node) error {
			_, err := n.RemovePeer(ctx, admin.RemoveAsk{Peer: m.Name})
			return err
		})
	})
}

func (h *homeFixture) awaitReason(m *Machine, text string) {
	h.Await(m.Name+" says "+text, func() error {
		s, err := m.Status()
		if err == nil && !strings.Contains(s.Cluster.Reason, text) {
			return errors.New(s.Cluster.Reason)
		}
		return err
	})
}

func (h *homeFixture) checkUnsentFiles(m *Machine, want ...string) {
	h.Must(m.Ctl(func(ctx context.Context, n *node.Node) error {
		unsent, err := n.UnsentFiles(ctx)
		slices.Sort(unsent.Paths)
		if err == nil && !slices.Equal(unsent.Paths, want) {
			h.Failf("the unsent files are %+v, want %q", unsent, want)
		}
		return err
	}))
}

func TestRemovedServerBecomesReadOnly(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runWithServers(t, 2, func(h *homeFixture) {
		removed := h.first
		desktop := h.members[1]
		h.save(removed, "/before", 10*kiB)

		h.recoverWithout(desktop, removed)
		h.save(removed, "/apart", 10*kiB)
		desktop.SetSide(0)
		h.awaitReason(removed, "has removed this peer")

		checkReadOnly := func() {
			h.Must(removed.Use(func(d Mount) error {
				for _, err := range []error{d.Mkdir("/new"), d.SaveFile("/new", nil), d.SaveFile("/apart", nil)} {
					if !errors.Is(err, fault.ReadOnly) {
						h.Failf("a change on the removed server: %v", err)
					}
				}
				return nil
			}))
			if s, _ := removed.Status(); s.Self.Ready || !s.Self.Removed || !strings.Contains(s.Self.Next, ": dfsd ") {
				h.Failf("its status is %+v", s.Self)
			}
			h.checkSaved(removed)
			h.checkUnsentFiles(removed, "/apart")
		}

		checkReadOnly()

		desktop.SetSide(1)
		h.CutPower(removed)
		removed.Start()
		time.Sleep(20 * time.Second)
		checkReadOnly()

		h.removePeerFrom(removed, desktop) // its owner wants two drives
		h.Await("it serves again", removed.Ready)
		h.save(removed, "/own", kiB)
	})
}

func TestRemovedVotersServeOnlyWhileTheyHaveQuorum(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	runWithServers(t, 3, func(h *homeFixture) {
		second, third := h.members[1], h.members[2]
		h.recoverWithout(third, h.first, second)
		third.SetSide(0)
		h.awaitReason(h.first, "has removed this peer")
		time.Sleep(20 * time.Second)
		h.save(h.first, "/a", kiB)
		h.save(second, "/b", kiB)

		second.SetSide(2)
		h.awaitReason(h.first, "takes no more changes")

		second.SetSide(0)
		h.Await("it serves again", h.first.Ready)
		h.save(h.first, "/c", kiB)
	})
}

func TestUnsentFilesAreListedWhileCutOff(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runWithServers(t, 1, func(h *homeFixture) {
		laptop := h.join(slowLaptop)
		h.awaitHealth()

		h.Must(laptop.Use(func(d Mount) error {
			h.Must(cmp.Or(d.Mkdir("/new"), d.SaveFile("/new/sent", []byte("sent"))))
			h.checkUnsentFiles(laptop)
			laptop.SetSide(1)
			h.Must(d.Mkdir("/new/deep"))
			h.writeWithoutSync(d, "/new/deep/letter", 20_000)
			h.writeWithoutSync(d, "/new/note", 10)
			return nil
		}))

		time.Sleep(20 * time.Second)
		h.checkUnsentFiles(laptop, "/new/deep/letter", "/new/note")

		laptop.Stop()
		laptop.Start()
		time.Sleep(20 * time.Second)
		h.checkUnsentFiles(laptop, "/new/deep/letter", "/new/note")
	})
}
