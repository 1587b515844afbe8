package node

import (
	"errors"
	"path/filepath"
	"testing"
	"time"

	"dfs/cluster/absence"
	"dfs/cluster/admin"
	"dfs/cluster/stage"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// withShortGrace makes a peer restore copies after a second of absence.
func withShortGrace(c *Config) {
	c.Grace = absence.GraceTimes{Vanished: time.Second, Planned: time.Second}
	c.SurplusAfter = time.Second
}

func (peer *testPeer) underReplicatedBytes() int64 { return peer.store.UnderReplicatedBytes() }

// stateOf returns a member's state in the log, as this peer knows it.
func (peer *testPeer) stateOf(other *testPeer) cluster.State {
	member, _ := peer.roster.Member(other.id.ID())
	return member.State
}

func TestCopiesOfAbsentPeerAreRestoredElsewhere(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		a := startPeer(t, filepath.Join(dir, "a"), withShortGrace)
		b := startPeer(t, filepath.Join(dir, "b"), a.withNewToken(), withShortGrace)
		c := startPeer(t, filepath.Join(dir, "c"), a.withNewToken(), withShortGrace)
		a.waitUntil("all is well", a.isHealthy)
		names := []string{"f", "g", "h", "i", "j", "k"}
		for _, name := range names {
			c.writeFile(name, testBlocks(7))
		}

		c.stop()
		a.waitUntil("it is declared dead", func() bool { return a.stateOf(c) == cluster.Dead })
		if a.voterCount() != 3 {
			t.Errorf("%d vote", a.voterCount())
		}

		for _, peer := range []*testPeer{a, b} {
			for _, name := range names {
				peer.waitUntil("it has "+name, func() bool { return peer.storesFile("/"+name, testBlocks(7)) })
			}
		}

		a.waitUntil("nothing is below its copies", func() bool { return a.underReplicatedBytes() == 0 })
		if a.isHealthy() {
			t.Error("healthy without a member")
		}

		c = startPeer(t, c.dataDir, withShortGrace)
		a.waitUntil("it counts again", func() bool { return a.stateOf(c) == cluster.Alive && a.isHealthy() })

		a.waitUntil("surplus copies are gone", func() bool {
			copies := 0
			for _, peer := range []*testPeer{a, b, c} {
				for _, name := range names {
					if peer.storesFile("/"+name, testBlocks(7)) {
						copies++
					}
				}
			}
			return copies == 2*len(names)
		})

		status, err := a.Status(t.Context())
		must(t, err)
		for _, p := range status.Peers {
			if p.AwaySince != nil {
				t.Errorf("%s is away since %v", p.Name, p.AwaySince)
			}
		}
	})
}

func TestMaintenancePostponesRepair(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		a := startPeer(t, filepath.Join(dir, "a"), withShortGrace)
		b := startPeer(t, filepath.Join(dir, "b"), a.withNewToken(), withShortGrace)
		a.waitUntil("both are there", a.isHealthy)

		if _, err := a.MaintainPeer(t.Context(), admin.Maintenance{Peer: "nobody", For: time.Hour}); !errors.Is(err,
			fault.NotExist) {
			t.Errorf("nobody: %v", err)
		}

		result, err := a.MaintainPeer(t.Context(), admin.Maintenance{Peer: "b", For: time.Hour})
		if err != nil || result.Until == nil {
			t.Fatalf("%+v, %v", result, err)
		}

		b.stop()
		repairTime := func() *time.Time {
			status, err := a.Status(t.Context())
			must(t, err)
			for _, p := range status.Peers {
				if p.Name == "b" && p.AwaySince != nil {
					return p.RepairAt
				}
			}
			return nil
		}
		a.waitUntil("it is known to be away", func() bool { return repairTime() != nil })
		if remaining := time.Until(*repairTime()); remaining < 50*time.Minute {
			t.Errorf("it is repaired around in %v", remaining)
		}

		if _, err := a.MaintainPeer(t.Context(), admin.Maintenance{Peer: "b"}); err != nil {
			t.Fatal(err)
		}
		a.waitUntil("it is declared dead", func() bool { return a.stateOf(b) == cluster.Dead })

		result, err = a.MaintainPeer(t.Context(), admin.Maintenance{Peer: "b", For: time.Hour})
		if err != nil || !result.Late || repairTime().After(time.Now()) {
			t.Errorf("announced after the grace time: %+v, %v; repaired at %v", result, err, repairTime())
		}
	})
}

// A machine that is about to be suspended announces a planned absence. It withdraws that only when it is awake.
func TestSuspendIsRecordedAsPlannedAbsence(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		a := startPeer(t, filepath.Join(t.TempDir(), "a"))
		a.waitUntil("it is there", a.isHealthy)

		isPlanned := func() bool {
			recorded, err := a.absences.Recorded()
			must(t, err)
			return recorded[a.id.ID()].Planned
		}

		a.absences.Sleep(t.Context())
		if !isPlanned() {
			t.Fatal("nothing is known of the suspension")
		}
		clock.Sleep(t.Context(), 3*stage.CheckInterval) // it would have been taken back by now
		if !isPlanned() {
			t.Fatal("the peer reports itself back before it has slept")
		}

		a.absences.Wake()
		a.waitUntil("it is back", func() bool { return !isPlanned() })
	})
}
