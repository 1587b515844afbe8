package synced

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// oldVersions maps the contents of each old version on the laptop to its path.
func (l *laptop) oldVersions() map[string]string {
	paths := map[string]string{}
	l.find(oldDir).walk(oldDir, func(name string, n *memInode) {
		if n.data != "" {
			paths[strings.TrimSpace(n.data)] = name
		}
	})
	return paths
}

func (l *laptop) requireOldVersions(want ...string) {
	l.sim.t.Helper()
	got := sortedKeys(l.oldVersions())
	l.sim.require(slices.Equal(got, want), "it keeps %q, not %q", got, want)
}

func TestOnlyALateWriteBringsAnOldVersionBack(t *testing.T) {
	sim := newSimWithFiles(t, "d/restored", "1", "d/touched", "2", "d/sed", "3", "d/late", "4")
	sim.drive.remove("d")
	sim.syncUntilIdle()

	oldPaths := sim.a.oldVersions()
	for oldData, data := range map[string]string{"1": "1", "3": "5"} {
		sim.a.Unlink(oldPaths[oldData])
		sim.a.write(oldPaths[oldData], data)
	}
	sim.a.setAttrs(oldPaths["2"], 0o644, 42)
	clear(sim.mustSurvive)
	sim.a.write(oldPaths["4"], "6")

	sim.now = sim.now.Add(2 * oldVersionRetention)
	sim.requireConvergesTo("late.conflict-1", "6")
	sim.requireModes("late.conflict-1", 0o600, 0o600, 0o600)
	sim.a.requireOldVersions("5")
	sim.require(slices.Equal(sim.a.pair.Report().Old.Changed, []string{oldPaths["3"]}), "the report does not name it")
}

func TestOldVersionWithMismatchedStampIsKept(t *testing.T) {
	sim := newSimWithFiles(t)
	const dir = oldDir + "/2001-01-01/"
	sim.a.write(dir+"00000001-00000000.touched", "1")
	sim.a.write(dir+"f", "2")
	sim.a.move(dir+"f", dir+"00000002-"+stampOf(sim.a.find(dir+"f").FileInfo)+".f")
	clear(sim.mustSurvive)

	sim.a.restart()
	sim.requireConvergesTo()
	sim.a.requireOldVersions("1")
}

func TestOldVersionsFollowTheFreeSpace(t *testing.T) {
	largeContent := func(i int) string { return fmt.Sprintf("%10000d", i) }
	sim := newSimWithFiles(t, "letter", "letter", "busy", largeContent(0))
	sim.a.capacity = 500_000

	sim.drive.remove("letter")
	for i := 1; i <= 5; i++ {
		sim.require(sim.a.pair.Report().Old.TrimmedOn == "", "version %d still had room", i)
		sim.drive.write("busy", largeContent(i))
		sim.syncUntilIdle()
	}
	sim.a.requireOldVersions("0", "3", "4", "letter")

	sim.a.find(sim.a.oldVersions()["3"]).writers++
	sim.a.capacity = 80_000
	for range 2 {
		sim.a.restart()
		sim.syncUntilIdle()
		sim.a.requireOldVersions("3", "letter")
	}

	sim.a.capacity = 500_000
	sim.a.restart()
	sim.syncUntilIdle()
	sim.require(sim.a.pair.Report().Old.TrimmedOn != "", "the report does not tell")

	sim.now = sim.now.Add(2 * oldVersionRetention)
	sim.syncUntilIdle()
	sim.a.requireOldVersions("3")
	sim.require(sim.a.pair.Report().Old.TrimmedOn == "", "the report tells for ever")
}
