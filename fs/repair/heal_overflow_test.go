package repair_test

import (
	"testing"
	"time"

	"dfs/blockstore/placement"
	"dfs/fs/meta"
	"dfs/net/caps"
)

const manyExtents = 50

// wardWithFilm returns a healer with tiny caps, and a file with many extents on both peers.
func wardWithFilm(t *testing.T) (*ward, meta.Ino) {
	caps.Shrink(t)
	r := newRig(t, 2)
	ino := r.file("film", placement.Layout{Copies: 2, UnitBlocks: 8})
	r.mustWrite(ino, 0, blocks(8*manyExtents, 1))
	return newWard(r, 0), ino
}

func (w *ward) wantDamaged(extents int) {
	w.rig.t.Helper()
	for range 10 {
		w.rest(time.Hour)
	}
	share := int64(extents) * 8 * 512 / 2
	if h := w.Stats(); h.Waiting != extents || h.Damaged != extents || h.UnreadableBytes != share || w.Pending() > 0 {
		w.rig.t.Fatalf("%+v, %d pending; want %d damaged", h, w.Pending(), extents)
	}
}

func TestNoReportOfRotIsForgotten(t *testing.T) {
	w, film := wardWithFilm(t)
	for _, e := range w.rig.extents(film) {
		w.rig.stores[0].Rot(e.Span.Extent, 0)
		w.Suspect(e.Span.Extent, 0)
	}
	w.wantDamaged(0)
	w.good(film)
	if w.Stats().Healed != manyExtents || w.Stats().Rotten != manyExtents {
		t.Fatalf("%+v", w.Stats())
	}
}

// Each lost extent counts once, however often it is reported, and until its bytes are overwritten.
func TestLargeLossIsCountedExactly(t *testing.T) {
	w, film := wardWithFilm(t)
	for i, e := range w.rig.extents(film) {
		w.rig.stores[1].Lose(e.Span.Extent)
		if i%2 == 0 {
			w.rig.stores[0].Lose(e.Span.Extent)
			w.SuspectMissing(meta.InodeExtentPair{Ino: film, Extent: e})
			continue
		}
		for b := range e.Span.Count {
			w.rig.stores[0].Rot(e.Span.Extent, b)
		}
	}

	if h := w.Stats(); h.Waiting != manyExtents/2 || h.UnreadableBytes < (manyExtents/2-2)*8*512/2 {
		t.Fatalf("before any check: %+v", h)
	}

	for _, pause := range []bool{false, true, false} {
		for _, e := range w.rig.extents(film) {
			w.Suspect(e.Span.Extent, 0)
			if pause {
				w.rest(0)
			}
		}
		w.wantDamaged(manyExtents)
	}
	if h := w.Stats(); h.Rotten != manyExtents/2 || h.Missing != manyExtents/2 {
		t.Fatalf("%+v", h)
	}

	w.rig.mustWrite(film, 0, blocks(8*(manyExtents-7), 2))
	w.wantDamaged(7)
	w.rig.mustWrite(film, 0, blocks(8*manyExtents, 3))
	w.wantDamaged(0)
}
