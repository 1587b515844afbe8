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
	runWithServers(t, 1, func(c *homeFixture) {
		far := c.join(farHardware)
		c.save(c.first, "/thesis", 200*kiB)
		c.awaitHealth()

		old := extentsOf(c.first, "/thesis")[0].ID
		c.discardFile("/thesis")
		c.waitUntil("the old bytes have left the home", func() bool { return c.storedAtHome() == 0 })
		c.Must(errUnless(far.Rot(old)))
		mustCtl(far, func(ctx context.Context, n *node.Node) (admin.Scrub, error) {
			return n.Scrub(ctx, admin.ScrubStart)
		})

		c.waitUntil("the rot is known", func() bool { s, _ := c.first.Status(); return s.Repair.DamagedReplicas > 0 })

		if s := peerStatus(c.first, far).Far; s.State != nil {
			c.Failf("the status claims a whole state: %+v", s)
		}
		c.waitUntil("the next state has arrived", func() bool { return isDurable(c.first, "/") })
		c.waitUntil("it is called whole", func() bool { return peerStatus(c.first, far).Far.StateCurrent })
	})
}

// Nobody waits for "durable" here, which would ask for the next state.
func TestDamagedFarStateIsReplacedEarly(t *testing.T) {
	testenv.NeedAll(t, "it plays minutes of a home")
	runWithServers(t, 1, func(c *homeFixture) {
		far := c.join(farHardware)
		c.save(c.first, "/thesis", 200*kiB)
		c.awaitHealth()

		id := extentsOf(c.first, "/thesis")[0].ID
		c.Must(errUnless(c.first.Rot(id) && far.Rot(id) && len(c.fsck().Damaged) == 1))
		c.waitUntil("the rot is known", func() bool { s, _ := c.first.Status(); return s.Repair.DamagedReplicas == 2 })
		c.discardFile("/thesis")

		c.waitUntil("the next state is whole", func() bool { return peerStatus(c.first, far).Far.StateCurrent })
		c.Await("the drive is healthy", c.first.Healthy)
	})
}

func TestDeletedFileDoesNotBlockRemovalOfDeadFarDisk(t *testing.T) {
	testenv.NeedAll(t, "it plays minutes of a home")
	runWithServers(t, 1, func(c *homeFixture) {
		withDisk := farHardware
		withDisk.Capacity = 3 * miB / 2 // the film must not land on the first disk
		withDisk.Disk = 2 << 30
		far := c.join(withDisk)

		c.save(c.first, "/thesis", 200*kiB)
		c.save(c.first, "/film", 2*miB)
		c.awaitHealth()

		c.discardFile("/film")
		c.waitUntil("the old bytes have left the home", func() bool { return c.storedAtHome() < miB })
		far.UnplugDisk()
		c.waitUntil("the disk is missed", func() bool { return peerStatus(c.first, far).DiskTrouble != "" })
		far.RemoveDisk()

		c.waitUntil("the next state is whole", func() bool { return peerStatus(c.first, far).Far.StateCurrent })
		c.Await("the drive is healthy", c.first.Healthy)
		c.loseHomeAndCheck(c.saved)
	})
}

// The new peer cannot get the present state, because its old bytes have left the home.
func TestDurableAsksForStateOfNewFarPeer(t *testing.T) {
	testenv.NeedAll(t, "it plays minutes of a home")
	runWithServers(t, 1, func(c *homeFixture) {
		c.join(farHardware)
		c.save(c.first, "/note", 100)
		c.save(c.first, "/film", miB)
		c.awaitHealth()

		c.discardFile("/film")
		c.waitUntil("the room is free", func() bool { return c.storedAtHome() == 0 })
		c.join(officeHardware)
		c.waitUntil("the note is durable", func() bool { return isDurable(c.first, "/note") })
	})
}

// One far peer has a state with a film, for which the other has no room.
func TestDeletionUnblocksTheFullOneOfTwoFarPeers(t *testing.T) {
	testenv.NeedAll(t, "it plays minutes of a home")
	runWithServers(t, 1, func(c *homeFixture) {
		small := farHardware
		small.Capacity = miB
		c.join(small)
		large := c.join(officeHardware)
		c.awaitHealth()

		c.save(c.first, "/film", 2*miB)
		c.save(c.first, "/note", 100)
		c.waitUntil("the large peer has the state", func() bool {
			return !isDurable(c.first, "/note") && peerStatus(c.first, large).Far.StateCurrent
		})

		c.discardFile("/film")
		c.waitUntil("both have the next state", func() bool { return isDurable(c.first, "/") })
	})
}

func TestLostFileBlocksNextFarState(t *testing.T) {
	testenv.NeedAll(t, "it plays minutes of a home")
	runWithServers(t, 1, func(c *homeFixture) {
		c.join(farHardware)
		c.awaitHealth()
		c.save(c.first, "/too late", 100*kiB)
		time.Sleep(2 * time.Second)

		c.loseHomeAndCheck(nil)
		next := c.join(officeHardware)
		if why := peerStatus(c.first, next).Far.NoState; !strings.Contains(why, "lost") {
			c.Failf("the status says %q", why)
		}

		c.discardFile("/too late")
		c.awaitHealth()
	})
}

// The far peer never gets the entry of the log after which the status names the state.
func TestFarStateIsRecoverableOnceStatusShowsIt(t *testing.T) {
	testenv.NeedAll(t, "it plays minutes of a home")
	runWithServers(t, 1, func(c *homeFixture) {
		far := c.join(farHardware)
		c.awaitHealth()

		c.save(c.first, "/note", 100)
		isDurable(c.first, "/note") // asks for a state
		for began := time.Now(); !peerStatus(c.first, far).Far.StateCurrent; time.Sleep(farHardware.Link.Delay / 4) {
			c.Must(errUnless(time.Since(began) < time.Minute))
		}

		far.Move(1)
		far.Crash()
		far.Start()
		named := peerStatus(c.first, far).Far.State.Format("/.snapshots/far-2006-01-02T15-04-05Z")

		c.loseHomeSite()
		c.Await(named+" is offered", func() error {
			return far.Use(func(d Mount) error { _, err := d.ReadFile(named + "/note"); return err })
		})
	})
}
