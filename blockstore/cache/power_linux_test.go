package cache

import (
	"path/filepath"
	"testing"

	"dfs/blockstore/disk/disktest"
)

func TestSyncedPiecesSurvivePowerCut(t *testing.T) {
	r := newFixture(t, threePages)
	s := span(1, 0, 7)
	m := disktest.Attach(t, filepath.Dir(r.opts.Dir))
	r.Hold(s.Extent)
	r.addSpans(span(1, 0, 3))
	must(t, r.ensureCached(s))
	must(t, r.Sync(t.Context()))

	m.CutPower(func() {})
	r.restart(threePages)

	if !r.readHits(s) {
		t.Error("the blocks are lost")
	}
}
