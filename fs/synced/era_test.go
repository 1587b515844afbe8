package synced

import "testing"

// The peer of a laptop that was off may catch up in the middle of a round.
func TestLossThatArrivesDuringARoundPauses(t *testing.T) {
	w := worldWith(t, "f", "1", "g", "2")
	w.a.notify(".")
	w.before(func(c *call) bool { return c.op == "list" }, func(*call) {
		w.drive.era += lossesMark + "1"
		w.drive.remove("f")
	})
	w.a.pauses(WentBack)
	w.a.keep()
	w.must(w.a.round())
	w.drive.has("f", "1", "g", "2")
}

func TestEraWithoutLossesIsThatOfEarlierReleases(t *testing.T) {
	if got := Era("cluster", "0", 0); got != "cluster/0" {
		t.Errorf("with %q an update would pause all folders", got)
	}
}
