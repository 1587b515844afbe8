package synced

import (
	"fmt"
	"testing"
)

func TestFilesThatWereIgnoredAreNeitherRemovedNorSetBack(t *testing.T) {
	atCalls(t, 1, longStride, []accident{faults[1], faults[4]}, func(w *world) {
		w.begin("videos/d/f", "1", "videos/edited", "2", "removed", "3")
		w.a.setIgnore("videos")
		w.a.remove("videos/d")
		w.a.write("videos/edited", "4")
		w.a.remove("removed")
		w.a.setIgnore("*.o")
	}, func(w *world) {
		w.expect("videos/d/f", "1", "videos/edited", "4")
		w.a.remove("videos")
		w.expect()
	})
}

func TestIgnoredFilesStayWhenTheirDirectoryMoves(t *testing.T) {
	for to, act := range map[string]func(*world){
		"there": func(w *world) { w.drive.move("d", "there") },
		"[a]":   func(w *world) { w.a.move("d", "[a]") },
		"d.conflict-1": func(w *world) {
			w.a.write("d/f", "2")
			w.drive.write("d", "3")
		},
	} {
		atCalls(t, 1, longStride, []accident{faults[1], faults[4]}, func(w *world) {
			w.a.setIgnore("d/e/private")
			w.begin("d/f", "1", "d/e/private", "secret")
			act(w)
		}, func(w *world) {
			w.settle()
			w.a.move(to+"/e", "again")
			w.a.setIgnore("d/e/private", "*.o")
			w.settle()

			for name, data := range w.drive.files() {
				w.require(data != "secret", "%s has travelled", name)
			}
			w.require(w.a.pair.Report().StuckCount == 0, "something waits")

			w.a.setIgnore()
			w.converge()
		})
	}
}

// The drive has lost a directory. It stays here for its ignored file, or after a pause, and is then renamed.
func TestIgnoredFilesStayWhenARemovedDirectoryMoves(t *testing.T) {
	for _, files := range []int{1, bulkFiles} {
		w := newWorld(t, 1, "d/private")
		w.begin(append(manyFiles("d", files), "d/private", "secret", "other", "1")...)
		w.drive.remove("d")
		w.settle()
		w.a.keep()
		w.a.move("d", "new")
		w.a.start()
		w.settle()
		if w.drive.find("new") == nil || w.drive.find("new/private") != nil {
			t.Errorf("with %d files, the drive has %v", files, w.drive.files())
		}
	}
}

func TestNewDirectoryWithAnOldInodeIsNotIgnoredSilently(t *testing.T) {
	w := newWorld(t, 1, "build/*")
	w.begin("build/f", "1")
	w.a.remove("build")
	w.begin("thesis/text", "2")
	w.a.isStuck("thesis/text", "new folder")
	w.require(w.a.pair.Report().State == Waiting, "it claims that all is sent")
}

func TestPreviewOfANewList(t *testing.T) {
	w := newWorld(t, 1, "private")
	w.begin("private/f", "1", "videos/f", "2", "d/a.o", "3", "d/b", "4")
	w.a.remove("videos")
	w.a.write("new", "5")
	w.a.ignore = []string{"d", "*.o", "typo"}
	w.a.start()

	w.hook = func(c *call) { w.require(!c.changes(), "it calls %s", c.op) }
	v, err := w.a.pair.PreviewChange(t.Context(), []string{"private", "videos"})
	got := fmt.Sprint(v.Upload, v.Download, v.Ignored, v.Unignored, err)
	w.require(got == "{2 2} {1 1} [{d 2} {*.o 1} {typo 0}] [private/f videos/f] <nil>", "%s", got)
}

// No scan sees a directory under an ignored name, so it loses its patterns. The user must be asked about its files.
func TestPreviewNamesFilesThatHaveLostTheirPattern(t *testing.T) {
	w := newWorld(t, 1, "d/secret", "*.bak")
	w.begin("d/secret", "1", "d/f", "2", "other", "3")
	w.a.move("d", "d.bak")
	w.settle()
	w.a.ignore = []string{"d/secret"}
	w.a.start()
	v, err := w.a.pair.PreviewChange(t.Context(), []string{"d/secret", "*.bak"})
	got := fmt.Sprint(v.Unignored, err)
	w.require(got == "[d.bak/f d.bak/secret] <nil>", "%s", got)
}

func TestAbsolutePathIsAlsoTakenLiterally(t *testing.T) {
	ps, err := parsePatterns([]string{"/top/tax [2020]"}, "/top")
	if err != nil || !ps.covers("tax [2020]/f") || !ps.covers("tax 2") || ps.covers("tax") {
		t.Error(ps, err)
	}
}

func TestPatternAlsoMatchesItsOwnText(t *testing.T) {
	w := newWorld(t, 1, "Film [2020]", "d/[x]/*.o")
	w.begin("Film [2020]/f", "1", "d/[x]/a.o", "2", "d/[x]/a.c", "3")
	w.drive.has("d/[x]/a.c", "3")
}

func TestNegatedSetIgnoresTheOtherNames(t *testing.T) {
	w := newWorld(t, 1, "logs/[!0-9]*")
	w.begin("logs/2026.log", "1", "logs/app.log", "2")
	w.drive.has("logs/2026.log", "1")
}
