package snapshot

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"dfs/fs/meta"
)

// Differences are the same whether they come at once or one by one.
func TestDifferencesAreTheSameForAnyPageSize(t *testing.T) {
	r := newRig(t)
	a := r.create(meta.Root, "a", meta.Dir)
	b := r.create(a, "b", meta.Dir)
	unlistable := r.create(meta.Root, "closed", meta.Dir)
	written := r.create(b, "written", meta.File)
	withXattr := r.create(meta.Root, "a-marked", meta.File)
	r.mustApply(meta.SetXattr{Ino: withXattr, Name: "user.a", Value: []byte("1")})
	r.create(a, "kind", meta.File)
	r.create(a, "same", meta.File)
	r.create(b, "removed", meta.Fifo)
	r.mustApply(meta.TakeSnapshot{Dir: meta.Root, Name: "s"})

	r.write(written)
	r.mustApply(meta.SetXattr{Ino: withXattr, Name: "user.a", Value: []byte("2"), Time: 5})
	r.mustApply(meta.Unlink{Dir: b, Name: "removed"})
	r.mustApply(meta.Unlink{Dir: a, Name: "kind"})
	r.create(r.create(a, "kind", meta.Dir), "below", meta.File)
	r.create(unlistable, "secret", meta.File)
	for _, dir := range []meta.Ino{meta.Root, b} {
		r.mustApply(meta.SetAttr{Ino: dir, Mask: meta.SetMode, Mode: 0o700})
	}

	want := []Difference{
		{Attributes, "", meta.Dir},
		{Attributes, "a/b", meta.Dir},
		{Removed, "a/b/removed", meta.Fifo},
		{Modified, "a/b/written", meta.File},
		{Replaced, "a/kind", meta.Dir},
		{Attributes, "a-marked", meta.File},
		{Unreadable, "closed", meta.Dir},
	}

	v, err := r.Taker.View()
	r.must(err)
	defer v.Close()
	snapshotRoot, err := v.Stat(r.snapshots()[0].Root())
	r.must(err)
	liveRoot, err := v.Stat(meta.Root)
	r.must(err)

	for pageSize := 1; pageSize <= len(want)+1; pageSize++ {
		var got []Difference
		comparison := TreeComparison{
			View:    v,
			MayList: func(n meta.Inode) (bool, error) { return n.Ino != unlistable, nil },
			Found:   func(d Difference) bool { got = append(got, d); return len(got)%pageSize != 0 },
		}
		var after *string
		for previousLen := -1; previousLen < len(got) && len(got) <= len(want); after = &got[len(got)-1].Path {
			previousLen = len(got)
			r.must(comparison.Run(t.Context(), snapshotRoot, liveRoot, after))
		}
		if !slices.Equal(got, want) {
			t.Errorf("in pages of %d: %v", pageSize, got)
		}
	}
}

func TestComparisonHasALimitedDepth(t *testing.T) {
	r := newRig(t)
	dir := meta.Root
	for range 2 * pathMax / 200 {
		dir = r.create(dir, strings.Repeat("d", 199), meta.Dir)
	}
	r.mustApply(meta.TakeSnapshot{Dir: meta.Root, Name: "s"})
	r.create(dir, "new", meta.File)

	v, err := r.Taker.View()
	r.must(err)
	defer v.Close()
	snapshotRoot, err := v.Stat(r.snapshots()[0].Root())
	r.must(err)
	liveRoot, err := v.Stat(meta.Root)
	r.must(err)

	var got []Difference
	comparison := TreeComparison{
		View:    v,
		MayList: func(meta.Inode) (bool, error) { return true, nil },
		Found:   func(d Difference) bool { got = append(got, d); return true },
	}
	r.must(comparison.Run(t.Context(), snapshotRoot, liveRoot, nil))
	if len(got) != 1 || got[0].Kind != Unreadable || len(got[0].Path) > pathMax+200 {
		t.Errorf("%.20v", got)
	}
}

// The files are read in the order of their numbers, which here is not that of their names.
func TestDifferencesInALargeDirectoryAreCompleteAndSorted(t *testing.T) {
	r := newRig(t)
	var files []meta.Ino
	for i := 2 * statBatch; i >= 0; i-- {
		files = append(files, r.create(meta.Root, fmt.Sprintf("%04d", i), meta.File))
	}
	slices.Reverse(files)
	r.mustApply(meta.Link{Ino: files[statBatch], Dir: meta.Root, Name: "link"})
	r.mustApply(meta.TakeSnapshot{Dir: meta.Root, Name: "s"})

	var want []Difference
	for _, i := range []int{0, statBatch, statBatch + 1, 2 * statBatch} {
		r.write(files[i])
		want = append(want, Difference{Modified, fmt.Sprintf("%04d", i), meta.File})
	}
	want = append(want, Difference{Modified, "link", meta.File})

	v, err := r.Taker.View()
	r.must(err)
	defer v.Close()
	snapshotRoot, err := v.Stat(r.snapshots()[0].Root())
	r.must(err)
	liveRoot, err := v.Stat(meta.Root)
	r.must(err)

	var got []Difference
	comparison := TreeComparison{
		View:    v,
		MayList: func(meta.Inode) (bool, error) { return true, nil },
		Found:   func(d Difference) bool { got = append(got, d); return true },
	}
	r.must(comparison.Run(t.Context(), snapshotRoot, liveRoot, nil))
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
