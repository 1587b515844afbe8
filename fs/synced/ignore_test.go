package synced

import (
	"fmt"
	"testing"
)

func TestUnignoredFilesAreNeitherRemovedNorReverted(t *testing.T) {
	injectAtCalls(t, 1, longStride, []disruption{injectedFaults[1], injectedFaults[4]}, func(sim *simulation) {
		sim.writeAndSettle("videos/d/f", "1", "videos/edited", "2", "removed", "3")
		sim.a.setIgnore("videos")
		sim.a.remove("videos/d")
		sim.a.write("videos/edited", "4")
		sim.a.remove("removed")
		sim.a.setIgnore("*.o")
	}, func(sim *simulation) {
		sim.requireConvergesTo("videos/d/f", "1", "videos/edited", "4")
		sim.a.remove("videos")
		sim.requireConvergesTo()
	})
}

func TestIgnoredFilesStayWhenTheirDirectoryMoves(t *testing.T) {
	for to, act := range map[string]func(*simulation){
		"there": func(sim *simulation) { sim.drive.move("d", "there") },
		"[a]":   func(sim *simulation) { sim.a.move("d", "[a]") },
		"d.conflict-1": func(sim *simulation) {
			sim.a.write("d/f", "2")
			sim.drive.write("d", "3")
		},
	} {
		injectAtCalls(t, 1, longStride, []disruption{injectedFaults[1], injectedFaults[4]}, func(sim *simulation) {
			sim.a.setIgnore("d/e/private")
			sim.writeAndSettle("d/f", "1", "d/e/private", "secret")
			act(sim)
		}, func(sim *simulation) {
			sim.settle()
			sim.a.move(to+"/e", "again")
			sim.a.setIgnore("d/e/private", "*.o")
			sim.settle()

			for name, data := range sim.drive.files() {
				sim.require(data != "secret", "%s has travelled", name)
			}
			sim.require(sim.a.pair.Report().StuckCount == 0, "something waits")

			sim.a.setIgnore()
			sim.converge()
		})
	}
}

// The drive has lost a directory. It stays here for its ignored file, or after a pause, and is then renamed.
func TestIgnoredFilesStayWhenARemovedDirectoryMoves(t *testing.T) {
	for _, files := range []int{1, bulkFiles} {
		sim := newSimulation(t, 1, "d/private")
		sim.writeAndSettle(append(manyFiles("d", files), "d/private", "secret", "other", "1")...)
		sim.drive.remove("d")
		sim.settle()

		sim.a.chooseKeep()
		sim.a.move("d", "new")
		sim.a.start()
		sim.settle()

		if sim.drive.find("new") == nil || sim.drive.find("new/private") != nil {
			t.Errorf("with %d files, the drive has %v", files, sim.drive.files())
		}
	}
}

func TestNewDirectoryWithAnOldInodeIsNotIgnoredSilently(t *testing.T) {
	sim := newSimulation(t, 1, "build/*")
	sim.writeAndSettle("build/f", "1")
	sim.a.remove("build")
	sim.writeAndSettle("thesis/text", "2")
	sim.a.requireStuck("thesis/text", "new folder")
	sim.require(sim.a.pair.Report().State == Waiting, "it claims that all is sent")
}

func TestPreviewShowsEffectOfNewIgnoreList(t *testing.T) {
	sim := newSimulation(t, 1, "private")
	sim.writeAndSettle("private/f", "1", "videos/f", "2", "d/a.o", "3", "d/b", "4")

	sim.a.remove("videos")
	sim.a.write("new", "5")
	sim.a.ignore = []string{"d", "*.o", "typo"}
	sim.a.start()

	sim.hook = func(c *treeCall) { sim.require(!c.isMutation(), "it calls %s", c.op) }
	v, err := sim.a.pair.PreviewChange(t.Context(), []string{"private", "videos"})
	got := fmt.Sprint(v.Upload, v.Download, v.Ignored, v.Unignored, err)
	sim.require(got == "{2 2} {1 1} [{d 2} {*.o 1} {typo 0}] [private/f videos/f] <nil>", "%s", got)
}

// No scan sees a directory under an ignored name, so it loses its patterns. The user must be asked about its files.
func TestPreviewNamesFilesThatHaveLostTheirPattern(t *testing.T) {
	sim := newSimulation(t, 1, "d/secret", "*.bak")
	sim.writeAndSettle("d/secret", "1", "d/f", "2", "other", "3")
	sim.a.move("d", "d.bak")
	sim.settle()

	sim.a.ignore = []string{"d/secret"}
	sim.a.start()

	v, err := sim.a.pair.PreviewChange(t.Context(), []string{"d/secret", "*.bak"})
	got := fmt.Sprint(v.Unignored, err)
	sim.require(got == "[d.bak/f d.bak/secret] <nil>", "%s", got)
}

func TestAbsolutePathIsAlsoTakenLiterally(t *testing.T) {
	ps, err := parsePatterns([]string{"/top/tax [2020]"}, "/top")
	if err != nil || !ps.covers("tax [2020]/f") || !ps.covers("tax 2") || ps.covers("tax") {
		t.Error(ps, err)
	}
}

func TestPatternAlsoMatchesItsOwnText(t *testing.T) {
	sim := newSimulation(t, 1, "Film [2020]", "d/[x]/*.o")
	sim.writeAndSettle("Film [2020]/f", "1", "d/[x]/a.o", "2", "d/[x]/a.c", "3")
	sim.drive.requireFiles("d/[x]/a.c", "3")
}

func TestNegatedSetIgnoresTheOtherNames(t *testing.T) {
	sim := newSimulation(t, 1, "logs/[!0-9]*")
	sim.writeAndSettle("logs/2026.log", "1", "logs/app.log", "2")
	sim.drive.requireFiles("logs/2026.log", "1")
}
