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

		d, err := a.DrainPeer(t.Context(), admin.Drain{Peer: "c"})
		if err != nil || d.State != "draining" || d.HeldExtents == 0 {
			t.Fatalf("%+v, %v", d, err)
		}

		b.waitUntil("c is empty", func() bool {
			d, err := b.DrainPeer(t.Context(), admin.Drain{Peer: "c", Look: true})
			return err == nil && d.HeldExtents == 0
		})

		for _, name := range names {
			c.waitUntil("its disk has nothing of "+name, func() bool { return !c.storesFile("/"+name, testBlocks(7)) })
			for _, x := range []*testPeer{a, b} {
				x.waitUntil("it has "+name, func() bool { return x.storesFile("/"+name, testBlocks(7)) })
			}
		}

		a.waitUntil("all is well, and three vote", func() bool { return a.isHealthy() && a.voterCount() == 3 })
		c.writeFile("new", testBlocks(7))
		if c.storesFile("/new", testBlocks(7)) {
			t.Error("a peer that is drained gets new data")
		}

		if d, err = a.DrainPeer(t.Context(), admin.Drain{Peer: "c", Undo: true}); err != nil || d.State != "alive" {
			t.Errorf("%+v, %v", d, err)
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
		began := time.Now()
		if err := c.Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took > 25*time.Second {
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

		w, err := a.Where(t.Context(), "/f")
		must(t, err)
		if len(w.Extents[0].Replicas) != 2 {
			t.Errorf("where lists %+v", w.Extents[0].Replicas)
		}
		if f, err := a.Fsck(t.Context(), "/", false); err != nil || f.Bad > 0 {
			t.Errorf("fsck finds %+v, %v", f, err)
		}
	})
}
