package pin

import (
	"fmt"
	"testing"

	"dfs/fs/meta"
)

func (r *rig) files(dir meta.Ino, n int) {
	for range n {
		r.file(dir, fmt.Sprint(r.extents))
	}
}

// filled waits until the pins that do not fit have taken all the room that they can get.
func (r *rig) filled() {
	r.t.Helper()
	for busy := true; busy; {
		r.settled()
		list, err := r.List(r.t.Context(), all)
		must(r.t, err)
		busy = false
		for _, s := range list {
			busy = busy || (!s.IsCached() && s.State != Incomplete)
		}
	}
}

func TestOversizedPinGivesWay(t *testing.T) {
	r := newRig(t, 10*page)
	a, b := r.mkdir(meta.Root, "a"), r.mkdir(meta.Root, "b")
	r.files(b, 11)
	must(t, r.Add(t.Context(), Pin{Path: "/b"}))
	r.expect("oversized", Incomplete)

	r.files(r.mkdir(a, "inner"), 6)
	must(t, r.Add(t.Context(), Pin{Path: "/a/inner"}))
	r.expect("added later", Complete)
	must(t, r.Add(t.Context(), Pin{Path: "/a"}))
	r.files(a, 1)
	r.expect("around another pin", Complete)

	c := r.mkdir(meta.Root, "c")
	must(t, r.Add(t.Context(), Pin{Path: "/c"}))
	r.filled()
	r.files(c, 5)
	r.filled()
	r.expect("a smaller pin has outgrown the rest", Complete)
	r.offline.Store(true)
	r.restart(7 * page)
	r.expect("a smaller cache", Complete)
}

func TestCoversFilesThatNoTreeHasYet(t *testing.T) {
	r := newRig(t, 2*page)
	a, b, c := r.mkdir(meta.Root, "a"), r.mkdir(meta.Root, "b"), r.mkdir(meta.Root, "c")
	r.file(b, "file")
	r.files(c, 3)
	for _, path := range []string{"/a", "/b/file", "/c"} {
		must(t, r.Add(t.Context(), Pin{Path: path}))
	}
	r.filled()

	r.stop()
	linked := r.file(meta.Root, "linked")
	r.do(meta.Link{Ino: linked, Dir: a, Name: "link"})

	for i, want := range []struct {
		ino           meta.Ino
		covered, fits bool
	}{
		{r.file(r.mkdir(a, "new"), "f"), true, true},
		{linked, true, true},
		{r.file(b, "file.tmp"), true, true},
		{r.file(c, "f"), true, false},
		{r.file(r.mkdir(b, "sub"), "f"), false, false},
		{r.file(meta.Root, "f"), false, false},
	} {
		covered, fits := r.Covers(func() (meta.View, error) { return r.view() }, want.ino)
		if covered != want.covered || fits != want.fits {
			t.Errorf("case %d: covered %v, fits %v", i, covered, fits)
		}
	}
}
