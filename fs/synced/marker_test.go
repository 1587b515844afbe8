package synced

import (
	"regexp"
	"testing"
)

var markerOrItsDir = regexp.MustCompile(`^\.dfs-sync-[0-9a-f]{8}(\.marker)?$`)

// moveMarkerToTop leaves the drive's folder as 0.10.0 had it.
func (l *laptop) moveMarkerToTop() {
	drive := l.sim.drive
	l.sim.must(drive.Rename(l.pair.markerPath(), l.pair.oldMarkerPath(), NoReplace))
	l.sim.must(drive.Unlink(join(l.pair.markerDir(), gitIgnoreName)))
	l.sim.must(drive.Rmdir(l.pair.markerDir()))
	l.sim.must(syncPaths(drive.memDisk, "."))
}

func TestOldMarkerMovesWithoutAPauseDespiteFaults(t *testing.T) {
	injectAtEveryCall(t, 1, injectedFaults, func(sim *simulation) {
		sim.a.moveMarkerToTop()
		sim.a.write("f", "1")
	}, func(sim *simulation) {
		sim.writeAndSync("g", "2")
		sim.requireConvergesTo("f", "1", "g", "2")

		gitIgnore := sim.drive.find(join(sim.a.pair.markerDir(), gitIgnoreName))
		sim.require(gitIgnore != nil && gitIgnore.data == gitIgnoreAll, "the .gitignore is %+v", gitIgnore)
		sim.require(sim.drive.find(sim.a.pair.oldMarkerPath()) == nil, "the old marker is left")
	})
}

func TestOldMarkerServesWhileItsDirectoryCannotBeMade(t *testing.T) {
	sim := newSimWithFiles(t, "f", "1", "g", "2")
	sim.a.moveMarkerToTop()
	sim.hook = func(c *treeCall) {
		if c.op == "create" && c.side == drive {
			c.err = errMachineOff
		}
	}

	sim.a.remove("f")
	sim.must(sim.a.runRound())

	sim.drive.requireFiles("g", "2")
}

func TestRestoredOldMarkerShowsThatTheDriveWentBack(t *testing.T) {
	sim := newSimWithFiles(t, "f", "1")
	sim.a.moveMarkerToTop()
	backup := sim.drive.root.clone()
	sim.writeAndSync("f", "2")

	sim.drive.restore(backup)

	sim.a.pair.Hint(".")
	sim.a.requirePause(WentBack)
	sim.a.resumeWithKeep()
	sim.drive.requireFiles("f", "2", "f.conflict-1", "1")
}

func TestDetachRemovesAnOldMarker(t *testing.T) {
	sim := newSimWithFiles(t)
	sim.a.moveMarkerToTop()

	sim.must(sim.a.pair.Detach(t.Context()))

	sim.require(sim.drive.find(sim.a.pair.oldMarkerPath()) == nil, "the old marker is left")
}
