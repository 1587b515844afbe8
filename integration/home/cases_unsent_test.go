//go:build linux

package home

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"dfs/cmd/dfsd/node"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// stopWithUnsentFile closes /new/letter on a laptop without a network, and stops that laptop.
func (h *homeFixture) stopWithUnsentFile(laptop *Machine) (letter []byte) {
	h.awaitHealth()
	letter = h.rng.bytes(200 * kiB)
	h.Must(laptop.Use(func(d Mount) error {
		h.Must(cmp.Or(d.Mkdir("/new"), d.SaveFile("/new/letter", nil)))
		laptop.SetSide(1)
		return d.Edit("/new/letter", func(f File) error { return f.WriteAt(letter, 0) })
	}))
	laptop.Stop()
	return letter
}

// The laptop stores the bytes itself, so its journal has only their commit.
func TestStopCountsBytesOfQueuedCommits(t *testing.T) {
	runWithServers(t, 1, func(h *homeFixture) {
		laptop := h.join(serverHardware)
		letter := h.stopWithUnsentFile(laptop)
		for stop := range 2 {
			if r := laptop.newestDaemon.Load().node.UnsentAtStop(); !r.Sealed || r.Bytes != int64(len(letter)) {
				h.Failf("stop %d leaves %+v", stop, r)
			}
			laptop.Start()
			time.Sleep(time.Second)
			laptop.Stop()
		}
	})
}

// The bytes of a small fsync travel in their commit, so no store has them when the log refuses it.
func TestRefusedInlineCommitBecomesConflictCopy(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runWithOneVoter(t, func(h *oneVoterFixture) {
		h.Must(h.laptop.Use(func(d Mount) error {
			h.Must(cmp.Or(d.Mkdir("/new"), d.SaveFile("/new/letter", nil), d.SyncDir("/new")))
			h.laptop.SetSide(1)
			h.Must(d.Mkdir("/new/sub")) // the commit must queue behind it
			return errUnless(d.Edit("/new/letter", func(f File) error { return writeAndSync(f, 3*kiB) }) != nil)
		}))

		h.laptop.Stop()
		h.Must(h.voter.Use(func(d Mount) error {
			return d.Edit("/new/letter", func(f File) error { return f.WriteAt([]byte("newer"), 0) })
		}))

		h.laptop.SetSide(0)
		h.laptop.Start()
		h.awaitHealth()

		h.Must(h.voter.Use(func(d Mount) error {
			got, err := d.ReadFile("/new/letter.conflict-1")
			return cmp.Or(err, errUnless(bytes.Equal(got, newRandomSource(1).bytes(3*kiB))))
		}))
	})
}

func TestConflictCopyWithoutRoomKeepsPeerFromLeaving(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runWithServers(t, 1, func(h *homeFixture) {
		laptop := h.join(Hardware{Link: serverHardware.Link})
		h.saved["/new/letter.conflict-1"] = h.stopWithUnsentFile(laptop)
		h.Must(h.first.Use(func(d Mount) error {
			return d.Edit("/new/letter", func(f File) error { return f.WriteAt([]byte("newer"), 0) })
		}))

		h.fillWithFilms()
		laptop.SetSide(0)
		laptop.Start()
		h.Await("the laptop serves", laptop.Ready)

		leave := func(ctx context.Context, n *node.Node) error { return n.Leave(ctx) }
		err := laptop.Ctl(leave)
		s, _ := laptop.Status()
		if !errors.Is(err, fault.Refused) || !strings.Contains(s.Cluster.Reason, "only on this machine") {
			h.Failf("leave: %v; status: %s %s", err, s.Cluster.Health, s.Cluster.Reason)
		}

		h.Must(laptop.Ctl(func(ctx context.Context, n *node.Node) error {
			ok, err := n.Durable(ctx, "/new")
			return errUnless(!ok && errors.Is(err, fault.Busy) && strings.Contains(err.Error(), "have space"))
		}))

		h.Must(h.first.Use(func(d Mount) error { return removeBelow(d, "/films") }))
		emptyTrash(h.first, "/")
		h.awaitHealth()
		h.Must(laptop.Ctl(leave))
		h.checkSaved(h.first)
	})
}
