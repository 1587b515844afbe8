package cache

import (
	"path/filepath"
	"testing"

	"dfs/blockstore/disk/disktest"
)

func TestSoundPiecesOutlastAPowerCut(t *testing.T) {
	r := newRig(t, three)
	s := span(1, 0, 7)
	m := disktest.Attach(t, filepath.Dir(r.opts.Dir))
	r.Hold(s.Extent)
	r.add(span(1, 0, 3))
	must(t, r.keep(s))
	must(t, r.Sync(t.Context()))
	m.CutPower(func() {})
	r.restart(three)
	if !r.has(s) {
		t.Error("the blocks are lost")
	}
}
