package synced

import "testing"

// The peer of a laptop that was off may catch up in the middle of a round.
func TestDriveLossDuringRoundPausesSync(t *testing.T) {
	sim := newSimWithFiles(t, "f", "1", "g", "2")
	sim.a.notify(".")
	sim.onceBefore(func(c *treeCall) bool { return c.op == "list" }, func(*treeCall) {
		sim.drive.era += lossesMark + "1"
		sim.drive.remove("f")
	})

	sim.a.requirePause(WentBack)
	sim.a.chooseKeep()
	sim.must(sim.a.runRound())
	sim.drive.requireFiles("f", "1", "g", "2")
}

func TestEraWithoutLossesIsThatOfEarlierReleases(t *testing.T) {
	if got := Era("cluster", "0", 0); got != "cluster/0" {
		t.Errorf("with %q an update would pause all folders", got)
	}
}
