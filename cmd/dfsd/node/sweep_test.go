package node

import (
	"path/filepath"
	"testing"
	"time"

	"dfs/blockstore/placement"
)

// The hour between two passes of the sweep goes on while the peer is off, and a restart does not shorten it.
func TestAPeerThatNeverRunsAnHourSweeps(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		a := up(t, filepath.Join(t.TempDir(), "a"))
		a.write("kept", content(3))
		orphans, _ := a.place("never committed", placement.Layout{})
		for run, want := range []bool{true, true, false} {
			a.stop()
			time.Sleep(40 * time.Minute)
			a = up(t, a.data)
			time.Sleep(70 * time.Second)
			live, _ := a.upkeep.Blocks.Live(t.Context(), orphans[0].Span.Extent)
			if stored := len(live) > 0; stored != want {
				t.Fatalf("after run %d the orphaned extent is stored: %v", run, stored)
			}
		}
		if !a.holds("/kept", content(3)) {
			t.Error("a file was swept")
		}
	})
}
