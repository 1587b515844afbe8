package cache

import (
	"path/filepath"
	"testing"

	"dfs/blockstore/disk/disktest"
)

func TestSyncedPiecesSurvivePowerCut(t *testing.T) {
	f := newFixture(t, threePages)
	s := span(1, 0, 7)
	machine := disktest.Attach(t, filepath.Dir(f.opts.Dir))
	f.Hold(s.Extent)
	f.addSpans(span(1, 0, 3))
	must(t, f.ensureCached(s))
	must(t, f.Sync(t.Context()))

	machine.CutPower(func() {})
	f.restart(threePages)

	if !f.readIsHit(s) {
		t.Error("the blocks are lost")
	}
}
