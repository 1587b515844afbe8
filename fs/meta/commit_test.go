package meta

import (
	"slices"
	"testing"

	"dfs/blockstore"
	"dfs/cluster/state"
	"dfs/fs/extent"
	"dfs/net/testenv"
)

// scanCountingTx counts scans, and the keys that they visit.
type scanCountingTx struct {
	state.Tx
	scans, keys int
}

func (c *scanCountingTx) Scan(prefix, from []byte, fn func(key, value []byte) bool) error {
	c.scans++
	return c.Tx.Scan(prefix, from, func(k, v []byte) bool {
		c.keys++
		return fn(k, v)
	})
}

// Pieces that are near each other share a scan, and no scan walks from one distant piece to the next.
func TestScatteredCommitScansFewKeys(t *testing.T) {
	d := newDrive(t, 2)
	ino := d.createFile("f")
	d.fillWithExtents(ino, 4000)
	for _, tc := range []struct{ step, scans, keys int }{{4, 1, 160}, {100, 40, 40}} {
		op := Commit{Ino: ino, Synced: true}
		for i := range 40 {
			op.Extents = append(op.Extents, d.newExtent(int64(i*tc.step), 1, 1))
		}

		v := d.view()
		tx := &scanCountingTx{Tx: &WriteLayer{below: v.r}}
		_, _, err := applyOne(newOpApplier(tx, state.ProposalContext{Index: 1 << 40}), op)
		v.Close()
		if err != nil || tx.scans > tc.scans || tx.keys > tc.keys {
			t.Errorf("%+v: %d scans of %d keys (%v)", tc, tx.scans, tx.keys, err)
		}
	}
}

// Scattered commits give the right map, also where a truncation has left doomed records.
func TestScatteredCommitsFollowAModel(t *testing.T) {
	const blocks = 4 * DropMax
	d := newDrive(t, 2)
	ino := d.createFile("f")
	rng := testenv.PCG(t, 1, 2)

	blocksOf := func(into []blockstore.Span, extents []extent.Extent) []blockstore.Span {
		for _, e := range extents {
			for off := e.Off; off < e.End(); off += blockstore.Size {
				into[off/blockstore.Size] = e.Block(off)
			}
		}
		return into
	}

	want := make([]blockstore.Span, blocks)
	for round := range testenv.ByTier(15, 60, 60) {
		if round%10 == 9 {
			d.fillWithExtents(ino, blocks)
			blocksOf(want, d.extents(ino))
			end := rng.IntN(DropMax)
			d.mustApply(SetAttr{Ino: ino, Mask: SetSize, Size: int64(end) * blockstore.Size})
			clear(want[end:])
		}

		var extents []extent.Extent
		gap, size := 1<<rng.IntN(9), 1<<rng.IntN(7)
		for at := rng.IntN(gap); at+size <= blocks && len(extents) < 500; {
			n := 1 + rng.IntN(size)
			extents = append(extents, d.newExtent(int64(at), uint32(n), 2))
			at += n + rng.IntN(gap)
		}

		d.write(ino, extents...)
		if !slices.Equal(blocksOf(make([]blockstore.Span, blocks), d.extents(ino)), blocksOf(want, extents)) {
			t.Fatalf("round %d: the map differs", round)
		}
	}
}
