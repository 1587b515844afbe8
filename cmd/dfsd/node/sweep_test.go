package node

import (
	"path/filepath"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/net/clock"
	"dfs/net/testenv"
)

// The hour between two passes of the sweep also runs while the peer is off, and a restart does not shorten it.
func TestSweepIntervalSpansRestarts(t *testing.T) {
	testenv.NeedAll(t, "its peers take about a second or more")
	runOnFakeClock(t, func(t *testing.T) {
		a := startPeer(t, filepath.Join(t.TempDir(), "a"))
		a.writeFile("kept", testBlocks(3))
		orphans, _ := a.placeFile("never committed", placement.Layout{})

		for run, want := range []bool{true, true, false} {
			a.stop()
			time.Sleep(40 * time.Minute)
			a = startPeer(t, a.dataDir)
			time.Sleep(70 * time.Second)
			live, _ := a.upkeep.Blocks.Live(t.Context(), orphans[0].Span.Extent)
			if stored := len(live) > 0; stored != want {
				t.Fatalf("after run %d the orphaned extent is stored: %v", run, stored)
			}
		}

		if !a.storesFile("/kept", testBlocks(3)) {
			t.Error("a file was swept")
		}
	})
}

func TestOnlyFullPeerSweepsOutsideUpkeepHours(t *testing.T) {
	testenv.NeedAll(t, "its peers take about a second or more")
	for name, capacity := range map[string]int64{"full": 8 << 20, "roomy": 1 << 30} {
		t.Run(name, func(t *testing.T) {
			runOnFakeClock(t, func(t *testing.T) {
				a := startPeer(t, filepath.Join(t.TempDir(), "a"), func(c *Config) {
					c.Capacity = capacity
					c.SweepEvery = 10 * time.Second
					c.UpkeepHours = clock.DailyWindow{From: 10 * time.Minute, Length: time.Second}
				})

				note := blockstore.ExtentOwner{Ino: uint64(a.writeFile("kept", testBlocks(3))), Session: 1 << 40}
				_, err := a.pool.Write(t.Context(), testBlocks(12<<10), note, placement.Layout{UnitBlocks: 512})
				must(t, err)

				time.Sleep(time.Minute)
				if usage := a.upkeep.Blocks.Usage(); (usage.Disk < 1<<20) != (name == "full") {
					t.Errorf("%+v", usage)
				}
			})
		})
	}
}
