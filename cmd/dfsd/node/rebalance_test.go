package node

import (
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// A peer that joins gets its share by itself, unless rebalancing was stopped. All files stay readable.
func TestRebalanceFillsNewPeerUnlessStopped(t *testing.T) {
	testenv.NeedAll(t, "its peers take about a second or more")
	runOnFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		withSmallStore := func(c *Config) {
			c.Capacity = 16 << 20
			c.BalanceAfter = time.Second
		}
		a := startPeer(t, filepath.Join(dir, "a"), withSmallStore)
		b := startPeer(t, filepath.Join(dir, "b"), a.withNewToken(), withSmallStore)
		a.waitUntil("all is well", a.isHealthy)

		var names []string
		for i := range 40 {
			names = append(names, fmt.Sprint("f", i))
			a.writeFile(names[i], testBlocks(256))
		}

		if report, err := b.Rebalance(t.Context(), admin.RebalanceStop); err != nil ||
			report.State != admin.BalancingStopped {
			t.Fatalf("%+v, %v", report, err)
		}

		c := startPeer(t, filepath.Join(dir, "c"), a.withNewToken(), withSmallStore)
		a.waitUntil("all is well", a.isHealthy)
		var plan admin.Rebalance
		c.waitUntil("it is to get data", func() bool {
			report, err := c.Rebalance(t.Context(), admin.RebalancePlan)
			must(t, err)
			plan = report
			stored := int64(0)
			for _, p := range report.Peers {
				stored += p.StoredBytes
			}
			return len(report.Peers) == 3 && stored == 2*40*128<<10
		})

		for _, p := range plan.Peers {
			if p.ThenPercent < 19 || p.ThenPercent > 23 {
				t.Errorf("%s would be %v %% full", p.Name, p.ThenPercent)
			}
		}
		if plan.State != admin.BalancingStopped || plan.ApartPercent < 30 || plan.LeftBytes < 3<<20 {
			t.Errorf("%+v", plan)
		}

		report, err := c.Rebalance(t.Context(), admin.RebalanceStart)
		if err != nil || report.State != admin.BalancingRuns {
			t.Fatalf("%+v, %v", report, err)
		}
		b.waitUntil("it has ended", func() bool {
			status, err := b.Status(t.Context())
			must(t, err)
			return status.Rebalance.Ended != nil && status.Rebalance.State == admin.BalancingIdle
		})

		b.waitUntil("the copies that were moved are freed", func() bool {
			report, err = b.Rebalance(t.Context(), admin.RebalanceStatus)
			return err == nil && report.ApartPercent <= 4
		})
		if report.MovedBytes < 3<<20 {
			t.Errorf("%+v", report)
		}

		for _, name := range names {
			b.waitUntil(name+" has two copies", func() bool { // the last ones that were moved may not be freed yet
				copies := 0
				for _, peer := range []*testPeer{a, b, c} {
					if peer.storesFile("/"+name, testBlocks(256)) {
						copies++
					}
				}
				if copies < 2 {
					t.Fatalf("%s has %d copies", name, copies)
				}
				return copies == 2
			})
		}

		if _, err := a.Rebalance(t.Context(), "begin"); !errors.Is(err, fault.Invalid) {
			t.Errorf("an unknown verb: %v", err)
		}

		d := startPeer(t, filepath.Join(dir, "d"), a.withNewToken(), withSmallStore)
		d.waitUntil("it is not empty, and nobody has started anything", func() bool {
			report, err := d.Rebalance(t.Context(), admin.RebalanceStatus)
			return err == nil && report.Ended != nil && report.ApartPercent < 4
		})
	})
}
