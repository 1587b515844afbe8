package raft

import "testing"

func TestLagTrackerReportsCatchUpPercent(t *testing.T) {
	var tracker lagTracker
	for _, c := range []struct {
		applied, committed uint64
		percent            int // -1: it lacks few entries
	}{
		{0, 900, -1}, // it joins a short log
		{900, 900, -1},
		{900, 100_900, 0}, // it was away
		{50_900, 0, 50},   // an older commit index changes nothing
		{50_900, 200_900, 25},
		{200_500, 200_900, 99},
		{200_850, 200_900, -1},
		{200_900, 201_800, -1}, // the usual distance of a follower
	} {
		tracker.observe(c.applied, c.committed)
		got := tracker.progress(c.applied)
		percent, known := got.Percent()
		if got.Active != (c.percent >= 0) || (got.Active && (!known || percent != c.percent)) {
			t.Errorf("applied %d of %d: %+v, %d %%, want %d", c.applied, c.committed, got, percent, c.percent)
		}
	}
}
