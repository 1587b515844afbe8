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

var office = Hardware{Capacity: farAway.Capacity, Zone: "office", CopyLater: 8 * miB, Link: server.Link}

func TestRottenFarStateIsNotCalledWhole(t *testing.T) {
	testenv.NeedAll(t, "it plays minutes of a home")
	runFarCase(t, 1, func(c *farCase) {
		far := c.join(farAway)
		c.save(c.a, "/thesis", 200*kiB)
		c.awaitHealth()

		old := extentsOf(c.a, "/thesis")[0].ID
		c.discard("/thesis")
		c.until("the old bytes have left the home", func() bool { return c.storedAtHome() == 0 })
		c.Must(unless(far.Rot(old)))
		ask(far, func(ctx context.Context, n *node.Node) (admin.Scrub, error) { return n.Scrub(ctx, admin.ScrubStart) })
		c.until("the rot is known", func() bool { s, _ := c.a.Status(); return s.Repair.DamagedReplicas > 0 })

		if s := peerStatus(c.a, far).Far; s.State != nil {
			c.Failf("the status claims a whole state: %+v", s)
		}
		c.until("the next state has arrived", func() bool { return durable(c.a, "/") })
		c.until("it is called whole", func() bool { return peerStatus(c.a, far).Far.StateCurrent })
	})
}

// Nobody waits for "durable" here, which would ask for the next state.
func TestDamagedFarStateIsReplacedEarly(t *testing.T) {
	testenv.NeedAll(t, "it plays minutes of a home")
	runFarCase(t, 1, func(c *farCase) {
		far := c.join(farAway)
		c.save(c.a, "/thesis", 200*kiB)
		c.awaitHealth()

		id := extentsOf(c.a, "/thesis")[0].ID
		c.Must(unless(c.a.Rot(id) && far.Rot(id) && len(c.fsck().Damaged) == 1))
		c.until("the rot is known", func() bool { s, _ := c.a.Status(); return s.Repair.DamagedReplicas == 2 })
		c.discard("/thesis")

		c.until("the next state is whole", func() bool { return peerStatus(c.a, far).Far.StateCurrent })
		c.Await("the drive is healthy", c.a.Healthy)
	})
}

func TestDeletedFileDoesNotKeepDeadFarDisk(t *testing.T) {
	testenv.NeedAll(t, "it plays minutes of a home")
	runFarCase(t, 1, func(c *farCase) {
		withDisk := farAway
		withDisk.Capacity = 3 * miB / 2 // the film must not land on the first disk
		withDisk.Disk = 2 << 30
		far := c.join(withDisk)

		c.save(c.a, "/thesis", 200*kiB)
		c.save(c.a, "/film", 2*miB)
		c.awaitHealth()

		c.discard("/film")
		c.until("the old bytes have left the home", func() bool { return c.storedAtHome() < miB })
		far.UnplugDisk()
		c.until("the disk is missed", func() bool { return peerStatus(c.a, far).DiskTrouble != "" })
		far.RemoveDisk()

		c.until("the next state is whole", func() bool { return peerStatus(c.a, far).Far.StateCurrent })
		c.Await("the drive is healthy", c.a.Healthy)
		c.loseHome(c.saved)
	})
}

// The new peer cannot get the present state, because its old bytes have left the home.
func TestDurableAsksForStateOfNewFarPeer(t *testing.T) {
	testenv.NeedAll(t, "it plays minutes of a home")
	runFarCase(t, 1, func(c *farCase) {
		c.join(farAway)
		c.save(c.a, "/note", 100)
		c.save(c.a, "/film", miB)
		c.awaitHealth()
		c.discard("/film")
		c.until("the room is free", func() bool { return c.storedAtHome() == 0 })
		c.join(office)
		c.until("the note is durable", func() bool { return durable(c.a, "/note") })
	})
}

// One far peer has a state with a film, for which the other has no room.
func TestDeletionHelpsOneOfTwoFarPeers(t *testing.T) {
	testenv.NeedAll(t, "it plays minutes of a home")
	runFarCase(t, 1, func(c *farCase) {
		small := farAway
		small.Capacity = miB
		c.join(small)
		large := c.join(office)
		c.awaitHealth()

		c.save(c.a, "/film", 2*miB)
		c.save(c.a, "/note", 100)
		c.until("the large peer has the state", func() bool {
			return !durable(c.a, "/note") && peerStatus(c.a, large).Far.StateCurrent
		})

		c.discard("/film")
		c.until("both have the next state", func() bool { return durable(c.a, "/") })
	})
}

func TestLostFileHoldsNextFarStateUp(t *testing.T) {
	testenv.NeedAll(t, "it plays minutes of a home")
	runFarCase(t, 1, func(c *farCase) {
		c.join(farAway)
		c.awaitHealth()
		c.save(c.a, "/too late", 100*kiB)
		time.Sleep(2 * time.Second)
		c.loseHome(nil)
		next := c.join(office)
		if why := peerStatus(c.a, next).Far.NoState; !strings.Contains(why, "lost") {
			c.Failf("the status says %q", why)
		}
		c.discard("/too late")
		c.awaitHealth()
	})
}

// The far peer never gets the entry of the log after which the status names the state.
func TestFarStateIsOfferedAsSoonAsItIsNamed(t *testing.T) {
	testenv.NeedAll(t, "it plays minutes of a home")
	runFarCase(t, 1, func(c *farCase) {
		far := c.join(farAway)
		c.awaitHealth()

		c.save(c.a, "/note", 100)
		durable(c.a, "/note") // asks for a state
		for began := time.Now(); !peerStatus(c.a, far).Far.StateCurrent; time.Sleep(farAway.Link.Delay / 4) {
			c.Must(unless(time.Since(began) < time.Minute))
		}

		far.Move(1)
		far.Crash()
		far.Start()
		named := peerStatus(c.a, far).Far.State.Format("/.snapshots/far-2006-01-02T15-04-05Z")

		c.burn()
		c.Await(named+" is offered", func() error {
			return far.Use(func(d Mount) error { _, err := d.ReadFile(named + "/note"); return err })
		})
	})
}
