package synced

import (
	"maps"
	"strings"
	"testing"
)

// requireDurable cuts the power of laptop a and of the drive. Only leftovers may differ afterwards.
func (w *world) requireDurable() {
	w.t.Helper()
	state := func() map[string]string {
		all := map[string]string{}
		for _, p := range []*place{w.a.place, w.drive} {
			p.root.walk(".", func(name string, n *inode) {
				if name == basePath || name == w.a.pair.markerName() || !strings.Contains(name, StateDir) {
					all[join(p.name, name)] = n.data
				}
			})
		}
		return all
	}

	before := state()
	w.a.cutPower(nil)
	w.drive.cutPower(nil)
	w.require(maps.Equal(state(), before), "before the power cut: %q", before)
}

func TestPowerCutAfterTheStart(t *testing.T) { newWorld(t, 1).requireDurable() }

// The round after a fault relies on changes that the failed one has not synced.
func TestPowerCutAfterAFaultAndARound(t *testing.T) {
	for source := range 2 {
		atEveryCall(t, 1, faults, func(w *world) {
			w.places()[source].write("x", "new")
		}, func(w *world) {
			w.now = w.now.Add(failureDelayMax)
			w.must(w.a.round())
			w.requireDurable()
		})
	}
}

func TestPowerCutBeforeADatabaseJoinsItsCopiedJournal(t *testing.T) {
	w := worldWith(t, "db", sqliteMagic+"1")
	journal := sidecarMagic["-wal"][0]
	w.a.write("db", sqliteMagic+"2")

	w.before(renames("db"), func(*call) {
		w.drive.write("db-wal", journal)
		w.hook = func(c *call) { c.by.failure = [2]error{errOff, errOff} }
	})
	w.a.round()

	w.before(func(c *call) bool { return c.to == "db.conflict-1" }, func(*call) { w.requireDurable() })
	w.a.round()
	w.require(w.drive.files()["db.conflict-1-wal"] == journal, "the journal has no copy")
}
