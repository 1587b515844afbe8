package meta

import (
	"slices"
	"testing"

	"dfs/blockstore"
	"dfs/fs/extent"
)

// The walk finds every fragmented window once, whatever the size of its steps.
func TestScanFindsEachFragmentedWindowOnce(t *testing.T) {
	d := newDrive(t, 2)
	const window = WindowBytes / blockstore.Size
	createWithBlocks := func(name string, blocks ...int64) Ino {
		ino := d.createFile(name)
		for _, cursor := range blocks {
			d.mustApply(Commit{
				Ino:     ino,
				Extents: []extent.Extent{d.newExtent(cursor, 1, 1)},
				End:     (cursor + 1) * blockstore.Size,
				Synced:  true,
			})
		}
		return ino
	}
	everyOtherBlock := func(from, n int64) (blocks []int64) {
		for i := range n {
			blocks = append(blocks, from+2*i)
		}
		return blocks
	}

	a := createWithBlocks("a", everyOtherBlock(0, 10)...)
	b := createWithBlocks("b", slices.Concat(everyOtherBlock(0, 11), everyOtherBlock(window, 3),
		everyOtherBlock(2*window-40, 20), everyOtherBlock(2*window, 12))...)
	createWithBlocks("c", everyOtherBlock(0, 10)...)
	want := []FragmentedWindow{
		{Ino: b, Off: 0, Pieces: 11}, {Ino: b, Off: WindowBytes, Pieces: 23},
		{Ino: b, Off: 2 * WindowBytes, Pieces: 12},
	}

	v := d.view()
	defer v.Close()
	for _, stepSize := range []int{24, 25, 30, 47, 1000} {
		var got []FragmentedWindow
		cursor := ExtentScanCursor{}
		steps := 0
		for done := false; !done; steps++ {
			list, next, end, err := v.FragmentedWindows(cursor, stepSize, 10)
			if err != nil || (!end && next == cursor) {
				t.Fatalf("examine %d: stuck at %+v, %v", stepSize, cursor, err)
			}
			for _, c := range list {
				if c.Newest.IsZero() {
					t.Error("no time")
				}
				c.Newest = FragmentedWindow{}.Newest
				got = append(got, c)
			}
			cursor = next
			done = end
		}

		if !slices.Equal(got, want) {
			t.Errorf("examine %d: %+v, want %+v (a is %d)", stepSize, got, want, a)
		}
	}
}
