package repair_test

import (
	"context"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/clock/clocktest"
)

func TestScrubCountsNoExtentThatIsFreedMeanwhile(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r := newRig(t, 1)
		ino := r.createFile("f", placement.Layout{Copies: 1, UnitBlocks: 16})
		r.mustWrite(ino, 0, testBlocks(48, 1))
		old := r.extents(ino)

		scrub := newScrubFixture(r, repair.ScrubState{})
		scrub.Latest = func(context.Context) (*meta.StateView, error) {
			v, err := r.newestView()
			r.mustWrite(ino, 0, testBlocks(24, 2)) // the first extent, and half of the second
			half := blockstore.Span{Extent: old[1].Span.Extent, Count: 8}
			if err := r.stores[0].Delete(ctx, old[0].Span, half, old[2].Span); err != nil {
				t.Error(err)
			}
			return v, err
		}

		scrub.runDuring(func() { time.Sleep(time.Hour) })
		if st := scrub.lastSavedState(); st.Passes != 1 || st.Found != 1 || st.Ever != 1 {
			t.Errorf("only the third extent is missing: %+v", st)
		}
	})
}
