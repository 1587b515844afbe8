package synced

import (
	"fmt"
	"testing"
	"time"
)

func TestOnlyRemovalsWaitInAPause(t *testing.T) {
	sim := newSimWithFiles(t, append(manyFiles("modules", 30), "mine", "1", "theirs", "2", "emptied", "3")...)
	sim.a.ensureInode("modules/empty", Dir)
	sim.syncUntilIdle()

	sim.a.remove("modules")
	sim.drive.write("emptied", "")
	sim.a.requirePause(TooManyRemovals)

	sim.drive.write("theirs", "4")
	sim.writeAndSync(append(manyFiles("new", 40), "mine", "5")...) // now less than half is missing
	sim.a.requirePause(TooManyRemovals)
	sim.require(sim.drive.find("mine").data == "5" && sim.a.find("theirs").data == "4", "edits wait")

	sim.a.write("mine", "6")
	sim.a.chooseKeep()
	delete(sim.mustSurvive, "")
	files := sim.converge()
	sim.require(len(files) == 74 && files["mine"] == "6" && files["emptied"] == "3", "not all is back")

	sim.a.remove("mine")
	sim.require(len(sim.converge()) == 73, "removals do not travel again")
}

func TestPauseEndsWhenTheFilesAreBack(t *testing.T) {
	sim := newSimWithFiles(t, manyFiles("d", 30)...)
	sim.a.remove("d")
	sim.a.requirePause(TooManyRemovals)
	sim.writeAndSync(manyFiles("d", 30)...)
	sim.a.remove("d/1")
	sim.require(len(sim.converge()) == 29, "removals do not travel again")
}

func TestPauseCoversAllOfASlowRemoval(t *testing.T) {
	sim := newSimWithFiles(t, manyFiles("d", 60)...)
	removedCount := 0

	sim.onSleep = func() {
		for range 2 {
			sim.drive.remove(fmt.Sprint("d/", removedCount))
			removedCount++
		}
	}

	for sim.onSleep(); removedCount < 60; {
		sim.a.runRound()
	}

	sim.a.requirePause(TooManyRemovals)
	sim.a.chooseKeep()
	sim.requireConvergesTo(manyFiles("d", 60)...)
}

func TestRemovalsOfSeveralRoundsAddUp(t *testing.T) {
	for gap, wantFiles := range map[time.Duration]int{10 * time.Second: 15, time.Hour: 0} {
		sim := newSimWithFiles(t, append(manyFiles("d", 29), "f", "1")...)
		for _, name := range sortedKeys(sim.drive.files()) {
			sim.drive.remove(name)
			sim.a.runRound()
			sim.now = sim.now.Add(gap)
		}
		sim.require(sim.a.pair.Report().Files == wantFiles, "%d files should be left", wantFiles)
	}
}

func TestRotatingFilesCauseNoPause(t *testing.T) {
	sim := newSimWithFiles(t, manyFiles("d", 20)...)
	rotations := 0

	sim.onSleep = func() {
		sim.a.write(fmt.Sprint("d/", rotations+20), sim.newBytes())
		sim.a.remove(fmt.Sprint("d/", rotations))
		rotations++
	}

	for sim.onSleep(); rotations < 60; {
		sim.a.runRound()
	}
	sim.require(sim.a.pair.Report().State != Paused && sim.drive.find("d/40") == nil, "removals wait")
}

func TestRepositoriesStayWholeInAPause(t *testing.T) {
	sim := newSimWithFiles(t, append(manyFiles("gone/.git/objects/ab", 30),
		"gone/.git/HEAD", "1", "gone/.git/refs/m", "2",
		"used/.git/HEAD", "3", "used/.git/refs/m", "4", "used/.git/objects/ab/c", "5")...)

	sim.a.remove("gone/.git/objects")
	sim.a.remove("gone/.git/refs")
	sim.a.requirePause(TooManyRemovals)

	sim.a.write("used/.git/packed-refs", "6")
	sim.a.remove("used/.git/refs/m")
	sim.a.runRound()
	sim.require(sim.drive.find("used/.git/refs/m") == nil, "an old reference hides the packed one")

	sim.a.chooseKeep()
	files := sim.converge()
	sim.require(len(files) == 36 && files["gone/.git/refs/m"] == "2", "the repository is not back")
}

func TestRestoredDriveRevertsNoFile(t *testing.T) {
	sim := newSimWithFiles(t, "f", "1")
	backup := sim.drive.root.clone()
	sim.writeAndSync("f", "2")

	sim.drive.restore(backup)
	sim.drive.find("f").Perm = 0o600
	sim.a.write("f", "3")

	sim.a.requirePause(WentBack)
	sim.a.chooseKeep()
	sim.a.runRound()
	sim.a.requireFiles("f", "3", "f.conflict-1", "1")
	sim.require(sim.drive.find("f").private(), "others can read it now")
}

func TestCopiedHomeBecomesAPairOfItsOwn(t *testing.T) {
	sim := newSimWithFiles(t, "f", "1")

	sim.b.name = sim.a.name // and so its id
	sim.b.restore(sim.a.root)
	sim.b.root.Ino = 99
	sim.b.restart()

	sim.b.requirePause(RootReplaced)
	sim.b.chooseKeep()
	sim.b.restart()

	sim.a.write("g", "2")
	sim.b.write("h", "3")
	sim.requireConvergesTo("f", "1", "g", "2", "h", "3")
}
