package pin

import (
	"fmt"
	"testing"

	"dfs/fs/meta"
)

func (r *pinRig) createFiles(dir meta.Ino, n int) {
	for range n {
		r.createFile(dir, fmt.Sprint(r.extentCount))
	}
}

// waitForAllPins waits until the pins that do not fit have taken all the room that they can get.
func (r *pinRig) waitForAllPins() {
	r.t.Helper()
	for busy := true; busy; {
		r.waitForFirstPin()
		list, err := r.List(r.t.Context(), anyPin)
		must(r.t, err)
		busy = false
		for _, s := range list {
			busy = busy || (!s.IsCached() && s.State != Incomplete)
		}
	}
}

func TestOversizedPinYieldsCacheToPinsThatFit(t *testing.T) {
	r := newRig(t, 10*extentRoom)
	a, b := r.mkdir(meta.Root, "a"), r.mkdir(meta.Root, "b")
	r.createFiles(b, 11)
	must(t, r.Add(t.Context(), Pin{Path: "/b"}))
	r.requireState("oversized", Incomplete)

	r.createFiles(r.mkdir(a, "inner"), 6)
	must(t, r.Add(t.Context(), Pin{Path: "/a/inner"}))
	r.requireState("added later", Complete)
	must(t, r.Add(t.Context(), Pin{Path: "/a"}))
	r.createFiles(a, 1)
	r.requireState("around another pin", Complete)

	c := r.mkdir(meta.Root, "c")
	must(t, r.Add(t.Context(), Pin{Path: "/c"}))
	r.waitForAllPins()
	r.createFiles(c, 5)
	r.waitForAllPins()
	r.requireState("a smaller pin has outgrown the rest", Complete)

	r.offline.Store(true)
	r.restart(7 * extentRoom)
	r.requireState("a smaller cache", Complete)
}

func TestCoversIncludesFilesNotYetScanned(t *testing.T) {
	r := newRig(t, 2*extentRoom)
	a, b, c := r.mkdir(meta.Root, "a"), r.mkdir(meta.Root, "b"), r.mkdir(meta.Root, "c")
	r.createFile(b, "file")
	r.createFiles(c, 3)
	for _, path := range []string{"/a", "/b/file", "/c"} {
		must(t, r.Add(t.Context(), Pin{Path: path}))
	}
	r.waitForAllPins()

	r.stop()
	linked := r.createFile(meta.Root, "linked")
	r.mustApply(meta.Link{Ino: linked, Dir: a, Name: "link"})

	for i, want := range []struct {
		ino           meta.Ino
		covered, fits bool
	}{
		{r.createFile(r.mkdir(a, "new"), "f"), true, true},
		{linked, true, true},
		{r.createFile(b, "file.tmp"), true, true},
		{r.createFile(c, "f"), true, false},
		{r.createFile(r.mkdir(b, "sub"), "f"), false, false},
		{r.createFile(meta.Root, "f"), false, false},
	} {
		covered, fits := r.Covers(func() (meta.View, error) { return r.view() }, want.ino)
		if covered != want.covered || fits != want.fits {
			t.Errorf("case %d: covered %v, fits %v", i, covered, fits)
		}
	}
}
