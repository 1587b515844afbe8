package trash

import (
	"fmt"
	"slices"
	"testing"

	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
)

// removeTrees removes /big/0 and further directories of 100 files each, and then /big. The files are young, and are
// kept for less time than the old ones that it removes from /docs in between. It returns all paths, the oldest first.
func (f *driveFixture) removeTrees(count int) (paths []string) {
	f.create(0, 0o755, "/big/", "/docs/")
	for d := range count {
		f.create(0, 0o644, fmt.Sprint("/docs/", d))
	}
	f.now = f.now.Add(DefaultRetention.Duration())

	for d := range count {
		dir := fmt.Sprint("/big/", d)
		f.create(0, 0o755, dir+"/")
		for i := range 100 {
			file := fmt.Sprint(dir, "/", i)
			f.create(0, 0o644, file)
			f.remove(file)
			paths = append(paths, file)
		}
		document := fmt.Sprint("/docs/", d)
		f.remove(dir, document)
		paths = append(paths, dir, document)
	}
	f.remove("/big")
	return append(paths, "/big")
}

func TestOrderDoesNotDependOnKeptPages(t *testing.T) {
	drive := newDriveFixture(t)
	want := drive.removeTrees(25)
	if keeps, err := drive.view().TrashRetentions(); len(keeps) != 2 {
		t.Fatalf("the queues are %v, want two: %v", keeps, err)
	}
	defer func(bytes int) { keptBytesMax = bytes }(keptBytesMax)

	for _, keptBytesMax = range []int{keptBytesMax, 150 << 10, 0} {
		view := drive.trashOf(root)
		var forwards, backwards []string
		drive.must(view.Each(t.Context(), "/", func(entry PathEntry) error {
			forwards = append(forwards, entry.Path)
			return nil
		}))
		listing, err := view.List(t.Context(), ListQuery{Path: "/"})
		drive.must(err)
		drive.must(listing.EachRow(t.Context(), func(row ListRow) (bool, error) {
			backwards = append(backwards, row.Path)
			return true, nil
		}))

		if !slices.Equal(forwards, want) {
			t.Errorf("with %d bytes, Each gives %q, want %q", keptBytesMax, forwards, want)
		}
		slices.Reverse(backwards)
		if !slices.Equal(backwards, want) {
			t.Errorf("with %d bytes, the reversed list is %q, want %q", keptBytesMax, backwards, want)
		}
		if kept := view.queues[0][len(view.queues[0])-1].entries != nil; kept != (keptBytesMax > 1<<20) {
			t.Errorf("with %d bytes, the last page is kept: %v", keptBytesMax, kept)
		}
	}
}

func TestQuestionsReadEachEntryOnceAndNoUnrelatedInodes(t *testing.T) {
	const trees = 25
	drive := newDriveFixture(t)
	entries := len(drive.removeTrees(trees))
	reads := 0
	v := metatest.CountingView(drive.Machine(), &reads)
	defer v.Close()

	view, err := Open(t.Context(), v, root)
	drive.must(err)
	listing, err := view.List(t.Context(), ListQuery{Path: "/docs"})
	drive.must(err)
	drive.must(listing.EachRow(t.Context(), func(ListRow) (bool, error) { return true, nil }))
	plan, err := view.PlanRestore(t.Context(), RestoreRequest{Path: "/docs/1"})
	drive.must(err)

	if listing.Total != trees || len(plan.Steps) != 1 {
		t.Errorf("%d rows and %d steps, want %d and 1", listing.Total, len(plan.Steps), trees)
	}
	if reads >= entries+trees {
		t.Errorf("%d keys were read for %d entries in %d directories", reads, entries, trees)
	}
}

func TestFocusKeepsVersionsInOtherDirectories(t *testing.T) {
	drive := newDriveFixture(t)
	drive.create(0, 0o755, "/old/", "/old/letter", "/old/draft", "/old/other", "/new/", "/new/sibling")
	old := drive.stat("/old").Ino
	drive.mustApply(meta.Rename{OldDir: old, OldName: "draft", NewDir: old, NewName: "letter", Time: drive.metaTime()})
	drive.mustApply(meta.Rename{OldDir: old, OldName: "letter", NewDir: drive.stat("/new").Ino, NewName: "letter"})
	drive.remove("/old", "/new/sibling")
	letter := drive.stat("/new/letter")

	var got []string
	focus := Focus{Path: "/new/letter", IsVersion: func(e meta.TrashEntry) bool { return e.VersionOf(letter) }}
	drive.must(drive.trashOf(root).EachNear(t.Context(), "/", focus, func(entry PathEntry) error {
		got = append(got, entry.Path)
		return nil
	}))

	if want := []string{"/old/letter", "/old", "/new/sibling"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
