//go:build linux

package home

import (
	"context"
	"strings"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/net/testenv"
)

var officeHardware = Hardware{
	Capacity:  farHardware.Capacity,
	Zone:      "office",
	CopyLater: 8 * miB,
	Link:      serverHardware.Link,
}

func TestCorruptFarStateIsNotReportedComplete(t *testing.T) {
	testenv.NeedAll(t, "it plays minutes of a home")
	runWithServers(t, 1, func(h *homeFixture) {
		far := h.join(farHardware)
		h.save(h.first, "/thesis", 200*kiB)
		h.awaitHealth()

		oldExtent := extentsOf(h.first, "/thesis")[0].ID
		h.discardFile("/thesis")
		h.waitUntil("the old bytes have left the home", func() bool { return h.bytesStoredAtHome() == 0 })
		h.Must(errUnless(far.CorruptExtent(oldExtent)))
		mustCtl(far, func(ctx context.Context, n *node.Node) (admin.Scrub, error) {
			return n.Scrub(ctx, admin.ScrubStart)
		})

		h.waitUntil("the rot is known", func() bool { s, _ := h.first.Status(); return s.Repair.DamagedReplicas > 0 })

		if s := peerStatus(h.first, far).Far; s.State != nil {
			h.Failf("the status claims a whole state: %+v", s)
		}
		h.waitUntil("the next state has arrived", func() bool { return isDurable(h.first, "/") })
		h.waitUntil("it is called whole", func() bool { return peerStatus(h.first, far).Far.StateCurrent })
	})
}

// Nobody waits for "durable" here, which would ask for the next state.
func TestDamagedFarStateIsReplacedEarly(t *testing.T) {
	testenv.NeedAll(t, "it plays minutes of a home")
	runWithServers(t, 1, func(h *homeFixture) {
		far := h.join(farHardware)
		h.save(h.first, "/thesis", 200*kiB)
		h.awaitHealth()

		id := extentsOf(h.first, "/thesis")[0].ID
		h.Must(errUnless(h.first.CorruptExtent(id) && far.CorruptExtent(id) && len(h.fsck().Damaged) == 1))
		h.waitUntil("the rot is known", func() bool { s, _ := h.first.Status(); return s.Repair.DamagedReplicas == 2 })
		h.discardFile("/thesis")

		h.waitUntil("the next state is whole", func() bool { return peerStatus(h.first, far).Far.StateCurrent })
		h.Await("the drive is healthy", h.first.Healthy)
	})
}

func TestDeletedFileDoesNotBlockRemovalOfDeadFarDisk(t *testing.T) {
	testenv.NeedAll(t, "it plays minutes of a home")
	runWithServers(t, 1, func(h *homeFixture) {
		withDisk := farHardware
		withDisk.Capacity = 3 * miB / 2 // the film must not land on the first disk
		withDisk.Disk = 2 << 30
		far := h.join(withDisk)

		h.save(h.first, "/thesis", 200*kiB)
		h.save(h.first, "/film", 2*miB)
		h.awaitHealth()

		h.discardFile("/film")
		h.waitUntil("the old bytes have left the home", func() bool { return h.bytesStoredAtHome() < miB })
		far.UnplugDisk()
		h.waitUntil("the disk is missed", func() bool { return peerStatus(h.first, far).DiskTrouble != "" })
		far.RemoveDisk()

		h.waitUntil("the next state is whole", func() bool { return peerStatus(h.first, far).Far.StateCurrent })
		h.Await("the drive is healthy", h.first.Healthy)
		h.loseHomeAndCheck(h.saved)
	})
}

// The new peer cannot get the present state, because its old bytes have left the home.
func TestDurableAsksForStateOfNewFarPeer(t *testing.T) {
	testenv.NeedAll(t, "it plays minutes of a home")
	runWithServers(t, 1, func(h *homeFixture) {
		h.join(farHardware)
		h.save(h.first, "/note", 100)
		h.save(h.first, "/film", miB)
		h.awaitHealth()

		h.discardFile("/film")
		h.waitUntil("the room is free", func() bool { return h.bytesStoredAtHome() == 0 })
		h.join(officeHardware)
		h.waitUntil("the note is durable", func() bool { return isDurable(h.first, "/note") })
	})
}

// One far peer has a state with a film, for which the other has no room.
func TestDeletionUnblocksTheFullOneOfTwoFarPeers(t *testing.T) {
	testenv.NeedAll(t, "it plays minutes of a home")
	runWithServers(t, 1, func(h *homeFixture) {
		smallHardware := farHardware
		smallHardware.Capacity = miB
		h.join(smallHardware)
		large := h.join(officeHardware)
		h.awaitHealth()

		h.save(h.first, "/film", 2*miB)
		h.save(h.first, "/note", 100)
		h.waitUntil("the large peer has the state", func() bool {
			return !isDurable(h.first, "/note") && peerStatus(h.first, large).Far.StateCurrent
		})

		h.discardFile("/film")
		h.waitUntil("both have the next state", func() bool { return isDurable(h.first, "/") })
	})
}

func TestLostFileBlocksNextFarState(t *testing.T) {
	testenv.NeedAll(t, "it plays minutes of a home")
	runWithServers(t, 1, func(h *homeFixture) {
		h.join(farHardware)
		h.awaitHealth()
		h.save(h.first, "/too late", 100*kiB)
		time.Sleep(2 * time.Second)

		h.loseHomeAndCheck(nil)
		newPeer := h.join(officeHardware)
		if reason := peerStatus(h.first, newPeer).Far.NoState; !strings.Contains(reason, "lost") {
			h.Failf("the status says %q", reason)
		}

		h.discardFile("/too late")
		h.awaitHealth()
	})
}

// The far peer never gets the entry of the log after which the status names the state.
func TestFarStateIsRecoverableOnceStatusShowsIt(t *testing.T) {
	testenv.NeedAll(t, "it plays minutes of a home")
	runWithServers(t, 1, func(h *homeFixture) {
		far := h.join(farHardware)
		h.awaitHealth()

		h.save(h.first, "/note", 100)
		isDurable(h.first, "/note") // asks for a state
		for start := time.Now(); !peerStatus(h.first, far).Far.StateCurrent; time.Sleep(farHardware.Link.Delay / 4) {
			h.Must(errUnless(time.Since(start) < time.Minute))
		}

		far.SetSide(1)
		far.Crash()
		far.Start()
		statePath := peerStatus(h.first, far).Far.State.Format("/.snapshots/far-2006-01-02T15-04-05Z")

		h.loseHomeSite()
		h.Await(statePath+" is offered", func() error {
			return far.Use(func(d Mount) error { _, err := d.ReadFile(statePath + "/note"); return err })
		})
	})
}
