package repair_test

import (
	"fmt"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/meta"
)

// copiesOf returns the most and the fewest replicas that extents of a file have; 0 for a stripe.
func (r *repairRig) copiesOf(ino meta.Ino) (least, most int) {
	r.t.Helper()
	least = placement.MaxCopies
	for _, e := range r.extents(ino) {
		n := len(e.Location.Peers)
		if e.Location.IsStriped() {
			n = 0
		}
		least, most = min(least, n), max(most, n)
	}
	return least, most
}

// The data of a directory follows its layout: to stripes, to stripes of another shape, back to replicas, and to another
// number of them. Nothing of the earlier layout remains on any peer.
func TestDataIsConvertedToEachNewLayout(t *testing.T) {
	r := newRig(t, 6)
	dir := r.mustApply(meta.Create{Dir: meta.Root, Name: "dir", Type: meta.Dir, Mode: 0o755}).Inode.Ino
	sub := r.mustApply(meta.Create{Dir: dir, Name: "sub", Type: meta.Dir, Mode: 0o755}).Inode.Ino

	var inos []meta.Ino
	want := map[meta.Ino][]byte{}
	for i := range 20 {
		ino := r.mustApply(meta.Create{
			Dir:  []meta.Ino{dir, sub}[i%2],
			Name: fmt.Sprint("f", i),
			Type: meta.File,
		}).Inode.Ino
		inos = append(inos, ino)
		want[ino] = testBlocks(1+i*i%40, byte(i))
		r.mustWrite(ino, 0, want[ino])
	}

	for _, text := range []string{"ec=2+1", "ec=4+2", "copies=2", "copies=3", "copies=1", "ec=3+2", "copies=auto"} {
		layout, err := placement.ParseLayout(text)
		if err != nil {
			t.Fatal(err)
		}
		r.mustApply(meta.SetAttr{Ino: dir, Mask: meta.SetLayout, Layout: layout})
		if _, err := r.Relayout(ctx); err != nil {
			t.Fatal(err)
		}

		r.convert(inos...)
		if _, remaining := r.restoreCopies(); remaining > 0 {
			t.Fatalf("%s: %d extents lack replicas", text, remaining)
		}
		if _, err := r.DropSurplus(ctx); err != nil {
			t.Fatal(err)
		}
		r.runUntilIdle()

		copies := placement.TargetCopies(layout, 6)
		if layout.IsStriped() {
			copies = 0
		}
		for _, ino := range inos {
			if least, most := r.copiesOf(ino); least != copies || most != copies {
				t.Fatalf("%s: inode %d has %d to %d replicas, want %d", text, ino, least, most, copies)
			}
			for _, e := range r.extents(ino) {
				if layout.IsStriped() && (e.Location.Data != layout.Data || e.Location.Parity != layout.Parity) {
					t.Fatalf("%s: inode %d is in stripes of %d+%d", text, ino, e.Location.Data, e.Location.Parity)
				}
			}
		}

		if n := r.extentsBelowTarget(); n > 0 {
			t.Fatalf("%s: %d are below their target", text, n)
		}
		r.checkStoresMatchMaps(inos...)
		r.requireContents(want)
	}
}

// Clones are converted into one stripe, and keep sharing their blocks.
func TestClonesShareAStripe(t *testing.T) {
	r := newRig(t, 4)
	data := testBlocks(40, 7)
	a := r.createFile("a", twoPlusOneStripe)
	r.mustWrite(a, 0, data)
	r.settle()

	inos := []meta.Ino{a}
	want := map[meta.Ino][]byte{a: data}
	for i := range 3 {
		ino := r.createFile(fmt.Sprint("copy", i), twoPlusOneStripe)
		n := int64(len(data))
		if i == 2 {
			n -= 100 // the last block is shared in part
		}
		r.mustApply(meta.CloneRange{Src: a, Dst: ino, N: n})
		inos = append(inos, ino)
		want[ino] = data[:n]
	}

	r.convert(inos[:2]...)
	for _, ino := range inos {
		if r.extents(ino)[0].Location.IsStriped() {
			t.Fatal("a part of the files was converted, and would take more space than before")
		}
	}

	r.convert(inos...)
	r.runUntilIdle()
	first := r.extents(a)[0].Span
	for _, ino := range inos {
		if e := r.extents(ino)[0]; !e.Location.IsStriped() || e.Span != first {
			t.Fatalf("inode %d names %v, the first file %v", ino, e.Span, first)
		}
	}

	storedBlocks := uint32(0)
	for i := range r.ids {
		for _, n := range r.storedBlocks(i) {
			storedBlocks += n
		}
	}
	if storedBlocks != 60 {
		t.Errorf("%d blocks are stored for 40 of 2+1", storedBlocks)
	}
	r.requireContents(want)
	r.checkStoresMatchMaps(inos...)

	r.mustApply(meta.Unlink{Dir: meta.Root, Name: "a"})
	r.runUntilIdle()
	delete(want, a)
	r.requireContents(want)

	r.mustWrite(inos[1], 0, testBlocks(1, 9))
	want[inos[1]] = append(testBlocks(1, 9), data[blockstore.Size:]...)
	r.requireContents(want)
}
