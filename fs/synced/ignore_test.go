package synced

import (
	"fmt"
	"testing"
)

func TestUnignoredFilesAreNeitherRemovedNorReverted(t *testing.T) {
	injectAtCalls(t, 1, longStride, []disruption{injectedFaults[1], injectedFaults[4]}, func(sim *simulation) {
		sim.writeAndSync("videos/d/f", "1", "videos/edited", "2", "removed", "3")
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
	for newName, moveDir := range map[string]func(*simulation){
		"there": func(sim *simulation) { sim.drive.move("d", "there") },
		"[a]":   func(sim *simulation) { sim.a.move("d", "[a]") },
		"d.conflict-1": func(sim *simulation) {
			sim.a.write("d/f", "2")
			sim.drive.write("d", "3")
		},
	} {
		injectAtCalls(t, 1, longStride, []disruption{injectedFaults[1], injectedFaults[4]}, func(sim *simulation) {
			sim.a.setIgnore("d/e/private")
			sim.writeAndSync("d/f", "1", "d/e/private", "secret")
			moveDir(sim)
		}, func(sim *simulation) {
			sim.syncUntilIdle()
			sim.a.move(newName+"/e", "again")
			sim.a.setIgnore("d/e/private", "*.o")
			sim.syncUntilIdle()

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
		sim.writeAndSync(append(manyFiles("d", files), "d/private", "secret", "other", "1")...)
		sim.drive.remove("d")
		sim.syncUntilIdle()

		sim.a.chooseKeep()
		sim.a.move("d", "new")
		sim.a.restart()
		sim.syncUntilIdle()

		if sim.drive.find("new") == nil || sim.drive.find("new/private") != nil {
			t.Errorf("with %d files, the drive has %v", files, sim.drive.files())
		}
	}
}

func TestNewDirectoryWithAnOldInodeIsNotIgnoredSilently(t *testing.T) {
	sim := newSimulation(t, 1, "build/*")
	sim.writeAndSync("build/f", "1")
	sim.a.remove("build")
	sim.writeAndSync("thesis/text", "2")
	sim.a.requireStuck("thesis/text", "new folder")
	sim.require(sim.a.pair.Report().State == Waiting, "it claims that all is sent")
}

func TestPreviewShowsEffectOfNewIgnoreList(t *testing.T) {
	sim := newSimulation(t, 1, "private")
	sim.writeAndSync("private/f", "1", "videos/f", "2", "d/a.o", "3", "d/b", "4")

	sim.a.remove("videos")
	sim.a.write("new", "5")
	sim.a.ignore = []string{"d", "*.o", "typo"}
	sim.a.restart()

	sim.hook = func(c *treeCall) { sim.require(!c.isMutation(), "it calls %s", c.op) }
	preview, err := sim.a.pair.PreviewChange(t.Context(), []string{"private", "videos"})
	got := fmt.Sprint(preview.Upload, preview.Download, preview.Ignored, preview.Unignored, err)
	sim.require(got == "{2 2} {1 1} [{d 2} {*.o 1} {typo 0}] [private/f videos/f] <nil>", "%s", got)
}

// No scan sees a directory under an ignored name, so it loses its patterns. The user must be asked about its files.
func TestPreviewNamesFilesThatHaveLostTheirPattern(t *testing.T) {
	sim := newSimulation(t, 1, "d/secret", "*.bak")
	sim.writeAndSync("d/secret", "1", "d/f", "2", "other", "3")
	sim.a.move("d", "d.bak")
	sim.syncUntilIdle()

	sim.a.ignore = []string{"d/secret"}
	sim.a.restart()

	preview, err := sim.a.pair.PreviewChange(t.Context(), []string{"d/secret", "*.bak"})
	got := fmt.Sprint(preview.Unignored, err)
	sim.require(got == "[d.bak/f d.bak/secret] <nil>", "%s", got)
}

func TestAbsolutePathIsAlsoTakenLiterally(t *testing.T) {
	patterns, err := parsePatterns([]string{"/top/tax [2020]"}, "/top")
	if err != nil || !patterns.covers("tax [2020]/f") || !patterns.covers("tax 2") || patterns.covers("tax") {
		t.Error(patterns, err)
	}
}

func TestPatternAlsoMatchesItsOwnText(t *testing.T) {
	sim := newSimulation(t, 1, "Film [2020]", "d/[x]/*.o")
	sim.writeAndSync("Film [2020]/f", "1", "d/[x]/a.o", "2", "d/[x]/a.c", "3")
	sim.drive.requireFiles("d/[x]/a.c", "3")
}

func TestNegatedSetIgnoresTheOtherNames(t *testing.T) {
	sim := newSimulation(t, 1, "logs/[!0-9]*")
	sim.writeAndSync("logs/2026.log", "1", "logs/app.log", "2")
	sim.drive.requireFiles("logs/2026.log", "1")
}
