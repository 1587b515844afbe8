package synced

import (
	"fmt"
	"testing"
	"time"
)

func TestOnlyRemovalsWaitInAPause(t *testing.T) {
	w := worldWith(t, append(manyFiles("modules", 30), "mine", "1", "theirs", "2", "emptied", "3")...)
	w.a.make("modules/empty", Dir)
	w.settle()

	w.a.remove("modules")
	w.drive.write("emptied", "")
	w.a.pauses(TooManyRemovals)

	w.drive.write("theirs", "4")
	w.begin(append(manyFiles("new", 40), "mine", "5")...) // now less than half is missing
	w.a.pauses(TooManyRemovals)
	w.require(w.drive.find("mine").data == "5" && w.a.find("theirs").data == "4", "edits wait")

	w.a.write("mine", "6")
	w.a.keep()
	delete(w.saved, "")
	files := w.converge()
	w.require(len(files) == 74 && files["mine"] == "6" && files["emptied"] == "3", "not all is back")

	w.a.remove("mine")
	w.require(len(w.converge()) == 73, "removals do not travel again")
}

func TestPauseEndsWhenTheFilesAreBack(t *testing.T) {
	w := worldWith(t, manyFiles("d", 30)...)
	w.a.remove("d")
	w.a.pauses(TooManyRemovals)
	w.begin(manyFiles("d", 30)...)
	w.a.remove("d/1")
	w.require(len(w.converge()) == 29, "removals do not travel again")
}

func TestPauseCoversAllOfASlowRemoval(t *testing.T) {
	w := worldWith(t, manyFiles("d", 60)...)
	gone := 0

	w.onSleep = func() {
		for range 2 {
			w.drive.remove(fmt.Sprint("d/", gone))
			gone++
		}
	}

	for w.onSleep(); gone < 60; {
		w.a.round()
	}

	w.a.pauses(TooManyRemovals)
	w.a.keep()
	w.expect(manyFiles("d", 60)...)
}

func TestRemovalsOfSeveralRoundsAddUp(t *testing.T) {
	for gap, left := range map[time.Duration]int{10 * time.Second: 15, time.Hour: 0} {
		w := worldWith(t, append(manyFiles("d", 29), "f", "1")...)
		for _, name := range sortedKeys(w.drive.files()) {
			w.drive.remove(name)
			w.a.round()
			w.now = w.now.Add(gap)
		}
		w.require(w.a.pair.Report().Files == left, "%d files should be left", left)
	}
}

func TestRotatingFilesCauseNoPause(t *testing.T) {
	w := worldWith(t, manyFiles("d", 20)...)
	n := 0

	w.onSleep = func() {
		w.a.write(fmt.Sprint("d/", n+20), w.newBytes())
		w.a.remove(fmt.Sprint("d/", n))
		n++
	}

	for w.onSleep(); n < 60; {
		w.a.round()
	}
	w.require(w.a.pair.Report().State != Paused && w.drive.find("d/40") == nil, "removals wait")
}

func TestRepositoriesStayWholeInAPause(t *testing.T) {
	w := worldWith(t, append(manyFiles("gone/.git/objects/ab", 30), "gone/.git/HEAD", "1", "gone/.git/refs/m", "2",
		"used/.git/HEAD", "3", "used/.git/refs/m", "4", "used/.git/objects/ab/c", "5")...)

	w.a.remove("gone/.git/objects")
	w.a.remove("gone/.git/refs")
	w.a.pauses(TooManyRemovals)

	w.a.write("used/.git/packed-refs", "6")
	w.a.remove("used/.git/refs/m")
	w.a.round()
	w.require(w.drive.find("used/.git/refs/m") == nil, "an old reference hides the packed one")

	w.a.keep()
	files := w.converge()
	w.require(len(files) == 36 && files["gone/.git/refs/m"] == "2", "the repository is not back")
}

func TestRestoredDriveSetsNoFileBack(t *testing.T) {
	w := worldWith(t, "f", "1")
	backup := w.drive.root.clone()
	w.begin("f", "2")

	w.drive.restore(backup)
	w.drive.find("f").Perm = 0o600
	w.a.write("f", "3")

	w.a.pauses(WentBack)
	w.a.keep()
	w.a.round()
	w.a.has("f", "3", "f.conflict-1", "1")
	w.require(w.drive.find("f").private(), "others can read it now")
}

func TestCopiedHomeBecomesAPairOfItsOwn(t *testing.T) {
	w := worldWith(t, "f", "1")

	w.b.name = w.a.name // and so its id
	w.b.restore(w.a.root)
	w.b.root.Ino = 99
	w.b.start()

	w.b.pauses(RootReplaced)
	w.b.keep()
	w.b.start()

	w.a.write("g", "2")
	w.b.write("h", "3")
	w.expect("f", "1", "g", "2", "h", "3")
}
