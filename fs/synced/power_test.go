package synced

import (
	"maps"
	"strings"
	"testing"
)

// requireDurable cuts the power of laptop a and of the drive. Only leftovers may differ afterwards.
func (sim *simulation) requireDurable() {
	sim.t.Helper()
	readFiles := func() map[string]string {
		files := map[string]string{}
		for _, s := range []*site{sim.a.site, sim.drive} {
			s.root.walk(".", func(name string, n *memInode) {
				if name == basePath || strings.HasPrefix(name, sim.a.pair.markerDir()) ||
					!strings.Contains(name, StateDir) {
					files[join(s.name, name)] = n.data
				}
			})
		}
		return files
	}

	before := readFiles()
	sim.a.cutPower(nil)
	sim.drive.cutPower(nil)
	sim.require(maps.Equal(readFiles(), before), "before the power cut: %q", before)
}

func TestInitialStateSurvivesPowerCut(t *testing.T) { newSimulation(t, 1).requireDurable() }

// The round after a fault relies on changes that the failed one has not synced.
func TestRoundAfterFaultSurvivesPowerCut(t *testing.T) {
	for source := range 2 {
		injectAtEveryCall(t, 1, injectedFaults, func(sim *simulation) {
			sim.sites()[source].write("x", "new")
		}, func(sim *simulation) {
			sim.now = sim.now.Add(failureDelayMax)
			sim.must(sim.a.runRound())
			sim.requireDurable()
		})
	}
}

func TestJournalCopySurvivesPowerCutBeforeDatabaseRename(t *testing.T) {
	sim := newSimWithFiles(t, "db", sqliteMagic+"1")
	journal := sidecarMagic["-wal"][0]
	sim.a.write("db", sqliteMagic+"2")

	sim.onceBefore(isRenameOf("db"), func(*treeCall) {
		sim.drive.write("db-wal", journal)
		sim.hook = func(c *treeCall) { c.caller.failure = [2]error{errMachineOff, errMachineOff} }
	})
	sim.a.runRound()

	sim.onceBefore(func(c *treeCall) bool { return c.to == "db.conflict-1" }, func(*treeCall) { sim.requireDurable() })
	sim.a.runRound()
	sim.require(sim.drive.files()["db.conflict-1-wal"] == journal, "the journal has no copy")
}
