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
func (peer *testPeer) stateOf(p *testPeer) cluster.State {
	m, _ := peer.roster.Member(p.id.ID())
	return m.State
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

		for _, x := range []*testPeer{a, b} {
			for _, name := range names {
				x.waitUntil("it has "+name, func() bool { return x.storesFile("/"+name, testBlocks(7)) })
			}
		}

		a.waitUntil("nothing is below its copies", func() bool { return a.underReplicatedBytes() == 0 })
		if a.isHealthy() {
			t.Error("healthy without a member")
		}

		c = startPeer(t, c.dataDir, withShortGrace)
		a.waitUntil("it counts again", func() bool { return a.stateOf(c) == cluster.Alive && a.isHealthy() })

		a.waitUntil("surplus copies are gone", func() bool {
			held := 0
			for _, x := range []*testPeer{a, b, c} {
				for _, name := range names {
					if x.storesFile("/"+name, testBlocks(7)) {
						held++
					}
				}
			}
			return held == 2*len(names)
		})

		s, err := a.Status(t.Context())
		must(t, err)
		for _, p := range s.Peers {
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

		m, err := a.MaintainPeer(t.Context(), admin.Maintenance{Peer: "b", For: time.Hour})
		if err != nil || m.Until == nil {
			t.Fatalf("%+v, %v", m, err)
		}

		b.stop()
		due := func() *time.Time {
			s, err := a.Status(t.Context())
			must(t, err)
			for _, p := range s.Peers {
				if p.Name == "b" && p.AwaySince != nil {
					return p.RepairAt
				}
			}
			return nil
		}
		a.waitUntil("it is known to be away", func() bool { return due() != nil })
		if left := time.Until(*due()); left < 50*time.Minute {
			t.Errorf("it is repaired around in %v", left)
		}

		if _, err := a.MaintainPeer(t.Context(), admin.Maintenance{Peer: "b"}); err != nil {
			t.Fatal(err)
		}
		a.waitUntil("it is declared dead", func() bool { return a.stateOf(b) == cluster.Dead })

		m, err = a.MaintainPeer(t.Context(), admin.Maintenance{Peer: "b", For: time.Hour})
		if err != nil || !m.Late || due().After(time.Now()) {
			t.Errorf("announced after the grace time: %+v, %v; repaired at %v", m, err, due())
		}
	})
}

// A machine that is about to be suspended says so. It takes that back when it is awake, and not before.
func TestSuspendIsRecordedAsPlannedAbsence(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		a := startPeer(t, filepath.Join(t.TempDir(), "a"))
		a.waitUntil("it is there", a.isHealthy)

		planned := func() bool {
			known, err := a.absences.Recorded()
			must(t, err)
			return known[a.id.ID()].Planned
		}

		a.absences.Sleep(t.Context())
		if !planned() {
			t.Fatal("nothing is known of the suspension")
		}
		clock.Sleep(t.Context(), 3*stage.CheckInterval) // it would have been taken back by now
		if !planned() {
			t.Fatal("the peer reports itself back before it has slept")
		}

		a.absences.Wake()
		a.waitUntil("it is back", func() bool { return !planned() })
	})
}
