package repair_test

import (
	"testing"
	"time"

	"dfs/blockstore/placement"
	"dfs/fs/meta"
	"dfs/net/caps"
)

const manyExtents = 50

// newHealerWithLargeFile returns a healer with tiny caps, and a file with many extents on both peers.
func newHealerWithLargeFile(t *testing.T) (*healerFixture, meta.Ino) {
	caps.Shrink(t)
	r := newRig(t, 2)
	ino := r.createFile("film", placement.Layout{Copies: 2, UnitBlocks: 8})
	r.mustWrite(ino, 0, testBlocks(8*manyExtents, 1))
	return newHealer(r, 0), ino
}

func (h *healerFixture) requireDamaged(extents int) {
	h.rig.t.Helper()
	for range 10 {
		h.advanceUntilIdle(time.Hour)
	}
	share := int64(extents) * 8 * 512 / 2
	if stats := h.Stats(); stats.Waiting != extents || stats.Damaged != extents ||
		stats.UnreadableBytes != share || h.Pending() > 0 {
		h.rig.t.Fatalf("%+v, %d pending; want %d damaged", stats, h.Pending(), extents)
	}
}

func TestNoReportOfRotIsForgotten(t *testing.T) {
	healer, largeFile := newHealerWithLargeFile(t)
	for _, e := range healer.rig.extents(largeFile) {
		healer.rig.stores[0].Rot(e.Span.Extent, 0)
		healer.Suspect(e.Span.Extent, 0)
	}
	healer.requireDamaged(0)
	healer.requireReadable(largeFile)
	if healer.Stats().Healed != manyExtents || healer.Stats().Rotten != manyExtents {
		t.Fatalf("%+v", healer.Stats())
	}
}

// Each lost extent counts once, however often it is reported, and until its bytes are overwritten.
func TestLargeLossIsCountedExactly(t *testing.T) {
	healer, largeFile := newHealerWithLargeFile(t)
	for i, e := range healer.rig.extents(largeFile) {
		healer.rig.stores[1].Lose(e.Span.Extent)
		if i%2 == 0 {
			healer.rig.stores[0].Lose(e.Span.Extent)
			healer.SuspectMissing(meta.InodeExtentPair{Ino: largeFile, Extent: e})
			continue
		}
		for b := range e.Span.Count {
			healer.rig.stores[0].Rot(e.Span.Extent, b)
		}
	}

	if stats := healer.Stats(); stats.Waiting != manyExtents/2 || stats.UnreadableBytes < (manyExtents/2-2)*8*512/2 {
		t.Fatalf("before any check: %+v", stats)
	}

	for _, pause := range []bool{false, true, false} {
		for _, e := range healer.rig.extents(largeFile) {
			healer.Suspect(e.Span.Extent, 0)
			if pause {
				healer.advanceUntilIdle(0)
			}
		}
		healer.requireDamaged(manyExtents)
	}
	if stats := healer.Stats(); stats.Rotten != manyExtents/2 || stats.Missing != manyExtents/2 {
		t.Fatalf("%+v", stats)
	}

	healer.rig.mustWrite(largeFile, 0, testBlocks(8*(manyExtents-7), 2))
	healer.requireDamaged(7)
	healer.rig.mustWrite(largeFile, 0, testBlocks(8*manyExtents, 3))
	healer.requireDamaged(0)
}
