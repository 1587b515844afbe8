package meta

import (
	"slices"
	"testing"

	"dfs/fs/extent"
)

// Truncated data is gone at once, even if the file grows again, although dropping its records takes many ops.
func TestTruncationIsImmediate(t *testing.T) {
	d := newDrive(t, 1)
	f := d.createFile("f")
	d.fillWithExtents(f, 5000)

	d.mustApply(SetAttr{Ino: f, Mask: SetSize, Size: 100 * 512})
	if m := d.extents(f); len(m) != 100 || d.stat(f).Blocks != 100 {
		t.Fatalf("%d extents are visible, %d blocks", len(m), d.stat(f).Blocks)
	}

	d.mustApply(SetAttr{Ino: f, Mask: SetSize, Size: 5000 * 512})
	if m := d.extents(f); len(m) != 100 {
		t.Fatalf("%d extents came back", len(m))
	}

	fresh := []extent.Extent{d.newExtent(2000, 3, 1), d.newExtent(4998, 2, 1)}
	d.write(f, fresh[:1]...)
	d.mustApply(SetAttr{Ino: f, Mask: SetSize, Size: 4999 * 512}) // truncates before the first truncation is trimmed
	d.mustApply(SetAttr{Ino: f, Mask: SetSize, Size: 5000 * 512})
	d.write(f, fresh[1])
	want := append(slices.Clone(d.extents(f)[:100]), fresh...)
	if m := d.extents(f); !slices.EqualFunc(m, want, extent.Extent.Same) {
		t.Fatalf("%d extents", len(m))
	}

	v := d.view()
	if p, err := v.TrimPending(0, 9); err != nil || !slices.Equal(p, []Ino{f}) {
		t.Fatal(p, err)
	}
	v.Close()

	rounds := 1
	for d.mustApply(TrimTruncated{Ino: f}).More {
		rounds++
	}
	if m := d.extents(f); !slices.EqualFunc(m, want, extent.Extent.Same) || rounds < 3 {
		t.Fatalf("%d extents after %d trims", len(m), rounds)
	}

	if n := d.stat(f); n.Blocks != 105 {
		t.Fatalf("%d blocks", n.Blocks)
	}
	if u := d.usage(); u.Blocks != 105 || u.Extents != 102 {
		t.Fatalf("%+v", u)
	}
	for k := range d.dumpKeys() {
		if k[1] == 't' {
			t.Fatalf("%q is left", k)
		}
	}
}

// A file with very many pieces is truncated in the middle. The truncation itself counts neither the remaining pieces
// nor the dropped ones.
func TestBlockCountIsExactWhileTrimIsPending(t *testing.T) {
	d := newDrive(t, 1)
	f := d.createFile("f")
	const totalExtents = 2*doomScanMax + 4*DropMax
	d.fillWithExtents(f, totalExtents)

	requireBlocks := func(want int64) {
		t.Helper()
		v := d.view()
		defer v.Close()
		st, err := v.Stat(f)
		if err != nil {
			t.Fatal(err)
		}
		if n, err := v.Blocks(st); err != nil || n != uint64(want) {
			t.Fatalf("%d blocks, want %d, %v", n, want, err)
		}
	}

	size := int64(totalExtents / 2)
	truncate := func(to int64) {
		t.Helper()
		d.mustApply(SetAttr{Ino: f, Mask: SetSize, Size: to * 512})
	}

	truncate(size)
	if !d.stat(f).blocksTooHigh {
		t.Fatal("the truncation has counted the pieces, so the test proves nothing")
	}
	requireBlocks(size)

	d.write(f, d.newExtent(size+5, 3, 1)) // overwrites a part that is left to TrimTruncated
	requireBlocks(size + 3)
	d.mustApply(TrimTruncated{Ino: f})
	requireBlocks(size + 3)

	truncate(size - 10)
	requireBlocks(size - 10)
	for d.mustApply(TrimTruncated{Ino: f}).More {
		requireBlocks(size - 10)
	}
	if st := d.stat(f); st.blocksTooHigh || st.Blocks != uint64(size-10) {
		t.Fatalf("in the end %d blocks, rough: %v", st.Blocks, st.blocksTooHigh)
	}

	truncate(totalExtents)
	d.write(f, d.newExtent(totalExtents-1, 1, 1))
	requireBlocks(size - 9)
}

// Any number of trims may come between truncations and writes.
func TestTrimBetweenTruncationsKeepsFileContents(t *testing.T) {
	d := newDrive(t, 1)
	f := d.createFile("f")
	d.fillWithExtents(f, 4000)
	for _, size := range []int64{3900, 3800, 200, 3000, 100} {
		d.mustApply(SetAttr{Ino: f, Mask: SetSize, Size: size * 512})
		if b := d.stat(f).Blocks; b*512 != uint64(d.extents(f).Bytes()) {
			t.Fatalf("truncated to %d, the inode has %d blocks", size, b)
		}
		d.mustApply(TrimTruncated{Ino: f})
		d.mustApply(SetAttr{Ino: f, Mask: SetSize, Size: 4000 * 512})
		d.write(f, d.newExtent(3000+size/10, 5, 1))
	}

	want := d.extents(f)
	for d.mustApply(TrimTruncated{Ino: f}).More {
	}
	if got := d.extents(f); !slices.EqualFunc(got, want, extent.Extent.Same) ||
		uint64(got.Bytes()) != d.stat(f).Blocks*512 {
		t.Fatalf("trimming changed the file: %d and %d extents", len(got), len(want))
	}
}

// A truncation inside a block leaves a tail. A later truncation shortens it, and overwriting the block replaces it.
func TestTruncationInsideBlockLeavesTail(t *testing.T) {
	d := newDrive(t, 1)
	f := d.createFile("f")
	d.write(f, d.newExtent(0, 4, 1))

	d.mustApply(SetAttr{Ino: f, Mask: SetSize, Size: 1024 + 300})
	d.mustApply(SetAttr{Ino: f, Mask: SetSize, Size: 1024 + 400})
	if m := d.extents(f); len(m) != 1 || m[0].Tail != 300 || m[0].Span.Count != 3 {
		t.Fatalf("%+v", m)
	}

	d.mustApply(SetAttr{Ino: f, Mask: SetSize, Size: 1024 + 350})
	if m := d.extents(f); m[0].Tail != 300 {
		t.Fatalf("%+v", m)
	}

	d.mustApply(SetAttr{Ino: f, Mask: SetSize, Size: 1024 + 10})
	if m := d.extents(f); m[0].Tail != 10 {
		t.Fatalf("%+v", m)
	}

	d.write(f, d.newExtent(2, 1, 1))
	if m := d.extents(f); len(m) != 2 || m[0].Tail != 0 || m[1].Tail != 0 {
		t.Fatalf("%+v", m)
	}
}
