package node

import (
	"errors"
	"path/filepath"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/testenv"
)

func TestDrainMovesAllExtentsOffPeer(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		a, b, c := startThreePeers(t)
		names := []string{"f", "g", "h", "i", "j", "k"}
		for _, name := range names {
			c.writeFile(name, testBlocks(7))
		}

		drain, err := a.DrainPeer(t.Context(), admin.Drain{Peer: "c"})
		if err != nil || drain.State != "draining" || drain.HeldExtents == 0 {
			t.Fatalf("%+v, %v", drain, err)
		}

		b.waitUntil("c is empty", func() bool {
			drain, err := b.DrainPeer(t.Context(), admin.Drain{Peer: "c", Look: true})
			return err == nil && drain.HeldExtents == 0
		})

		for _, name := range names {
			c.waitUntil("its disk has nothing of "+name, func() bool { return !c.storesFile("/"+name, testBlocks(7)) })
			for _, peer := range []*testPeer{a, b} {
				peer.waitUntil("it has "+name, func() bool { return peer.storesFile("/"+name, testBlocks(7)) })
			}
		}

		a.waitUntil("all is well, and three vote", func() bool { return a.isHealthy() && a.voterCount() == 3 })
		c.writeFile("new", testBlocks(7))
		if c.storesFile("/new", testBlocks(7)) {
			t.Error("a peer that is drained gets new data")
		}

		if drain, err = a.DrainPeer(t.Context(), admin.Drain{Peer: "c", Undo: true}); err != nil ||
			drain.State != "alive" {
			t.Errorf("%+v, %v", drain, err)
		}
		if _, err = a.DrainPeer(t.Context(), admin.Drain{Peer: "nobody"}); !errors.Is(err, fault.NotExist) {
			t.Errorf("nobody: %v", err)
		}
	})
}

// A dead member does not hold up a drain.
func TestDrainCompletesWhileAnotherPeerIsDead(t *testing.T) {
	testenv.NeedAll(t, "its peers take about a second or more")
	runOnFakeClock(t, func(t *testing.T) {
		a, _, c := startThreePeers(t)
		d := startPeer(t, filepath.Join(t.TempDir(), "d"), a.withNewToken())
		a.waitUntil("all is well", func() bool { return a.isHealthy() && a.seesInState(d, cluster.Alive)() })

		d.stop()
		must(t, a.Membership.ProposeState(t.Context(), d.id.ID(), cluster.Dead))
		c.waitUntil("it knows", func() bool { return c.stateOf(d) == cluster.Dead })

		for _, name := range []string{"f", "g", "h"} {
			c.writeFile(name, testBlocks(7))
		}

		if d, err := a.DrainPeer(t.Context(), admin.Drain{Peer: "c"}); err != nil || d.HeldExtents == 0 {
			t.Fatalf("%+v, %v", d, err)
		}
		a.waitUntil("c is empty", func() bool {
			d, err := a.DrainPeer(t.Context(), admin.Drain{Peer: "c", Look: true})
			return err == nil && d.HeldExtents == 0
		})
	})
}

// Only the state Draining keeps tasks away from a peer.
func TestDrainMarksPeerThatStoresNothing(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		server := startPeer(t, filepath.Join(dir, "server"))
		worker := startPeer(t, filepath.Join(dir, "worker"), server.withNewToken(),
			func(c *Config) { c.NoStore = true })

		_, err := server.DrainPeer(t.Context(), admin.Drain{Peer: "worker"})
		must(t, err)
		worker.waitUntil("it is drained", func() bool { return worker.stateOf(worker) == cluster.Draining })

		_, err = server.DrainPeer(t.Context(), admin.Drain{Peer: "worker", Undo: true})
		must(t, err)
		worker.waitUntil("it is in use again", func() bool { return worker.stateOf(worker) == cluster.Alive })
	})
}

func TestDrainOfOnlyPeerIsRefused(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		a := startPeer(t, filepath.Join(t.TempDir(), "a"))
		if _, err := a.DrainPeer(t.Context(), admin.Drain{Peer: "a"}); !errors.Is(err, fault.Refused) ||
			fault.NextStep(err) == "" {
			t.Errorf("%v", err)
		}
	})
}

// A dead peer does not delay one that leaves, although it could take copies if it were present.
func TestLeaveCompletesWhileAnotherPeerIsDead(t *testing.T) {
	testenv.NeedAll(t, "its peers take about a second or more")
	runOnFakeClock(t, func(t *testing.T) {
		a, b, c := startThreePeers(t)
		for _, name := range []string{"f", "g", "h", "i", "j", "k"} {
			c.writeFile(name, testBlocks(7))
		}

		b.stop()
		a.waitUntil("it is seen as dead", a.seesInState(b, cluster.Dead))
		start := time.Now()
		if err := c.Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(start); took > 25*time.Second {
			t.Errorf("it took %v", took)
		}

		for _, name := range []string{"/f", "/g", "/h", "/i", "/j", "/k"} {
			if !a.storesFile(name, testBlocks(7)) {
				t.Errorf("%s is not on the peer that stays", name)
			}
		}
	})
}

func TestNoReplicaIsMissingAfterLeave(t *testing.T) {
	testenv.NeedAll(t, "its peers take about a second or more")
	runOnFakeClock(t, func(t *testing.T) {
		a, _, c := startThreePeers(t)
		c.writeFile("f", testBlocks(7))
		must(t, c.Leave(t.Context()))
		a.waitUntil("c is gone", func() bool { return len(a.roster.View().Peers) == 2 })

		where, err := a.Where(t.Context(), "/f")
		must(t, err)
		if len(where.Extents[0].Replicas) != 2 {
			t.Errorf("where lists %+v", where.Extents[0].Replicas)
		}
		if fsck, err := a.Fsck(t.Context(), "/", false); err != nil || fsck.Bad > 0 {
			t.Errorf("fsck finds %+v, %v", fsck, err)
		}
	})
}
