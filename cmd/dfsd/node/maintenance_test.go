package node

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"dfs/blockstore/placement"
	"dfs/cluster/admin"
	"dfs/cluster/striping"
	"dfs/net/fault"
)

func TestPeerInMaintenanceGetsNoNewExtents(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		a := startPeer(t, filepath.Join(dir, "a"))
		b := startPeer(t, filepath.Join(dir, "b"), a.withNewToken())
		c := startPeer(t, filepath.Join(dir, "c"), a.withNewToken())
		a.waitUntil("all are there", a.isHealthy)
		c.waitUntil("all are there", c.isHealthy)
		setMaintenance := func(duration time.Duration) {
			_, err := c.MaintainPeer(t.Context(), admin.Maintenance{Peer: "c", For: duration})
			must(t, err)
		}

		setMaintenance(time.Hour)
		for i := range 10 { // the writer would otherwise keep a copy of each
			c.writeFile(fmt.Sprint("during", i), testBlocks(8))
		}
		if live := c.upkeep.Blocks.Usage().Live; live > 0 {
			t.Errorf("it has got %d bytes", live)
		}
		b.waitUntil("it has a file", func() bool { return b.storesFile("/during9", testBlocks(8)) })

		stripe := placement.Layout{Data: 2, Parity: 1}
		_, err := striping.PickPeers(c.pool.Policy(stripe, nil), c.pool.View(), stripe, 1)
		if !errors.Is(err, fault.Unreachable) {
			t.Errorf("a stripe that needs it does not wait: %v", err)
		}

		setMaintenance(0)
		if picked, _, err := c.pool.Plan(placement.Layout{Policy: placement.LocalFirst}, 8); err != nil ||
			!slices.Contains(picked, c.id.ID()) {
			t.Errorf("after the maintenance: %v, %v", picked, err)
		}
	})
}
