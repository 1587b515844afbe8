package driveadmin

import (
	"testing"
	"time"

	"dfs/cluster/admin"
)

func TestTrafficHistorySurvivesSleepResetAndClockJump(t *testing.T) {
	var a ioTrafficHistory
	var c ioTrafficCounters
	now := time.Date(2026, 3, 2, 10, 0, 0, 0, time.UTC)

	writeFor := func(d time.Duration, perSecond uint64) {
		for end := now.Add(d); now.Before(end); {
			now = now.Add(sampleInterval)
			c.written += perSecond * uint64(sampleInterval/time.Second)
			a.add(now, c, admin.SpaceStatus{UsedBytes: int64(c.written)})
		}
	}

	check := func(what string, day bool, want map[float64]int) { // how many steps have each rate
		t.Helper()
		doc := a.report(now.Add(-time.Second), day)
		for _, s := range doc.Steps {
			want[s.Written]--
			if s.Start.Before(doc.From) || !s.Start.Before(doc.To) {
				t.Errorf("%s: a step at %v, outside of %v to %v", what, s.Start, doc.From, doc.To)
			}
		}
		for rate, n := range want {
			if n != 0 {
				t.Errorf("%s: %d steps with %v bytes a second are missing", what, n, rate)
			}
		}
	}

	check("before the first sample", false, map[float64]int{})
	writeFor(48*time.Hour, 7)
	writeFor(30*time.Minute, 100)
	check("an hour", false, map[float64]int{7: 60, 100: 60})
	check("a day", true, map[float64]int{7: 282, 100: 6})
	if steps := a.report(now, true).Steps; steps[len(steps)-1].UsedBytes != int64(c.written) {
		t.Errorf("the last step has %+v", steps[len(steps)-1])
	}

	now = now.Add(20 * time.Minute)
	c.written += 1e9
	writeFor(10*time.Minute, 3)
	check("an hour with a sleep", false, map[float64]int{100: 60, 3: 20})
	check("a day with a sleep", true, map[float64]int{7: 276, 100: 6, 3: 2})

	c.written = 0
	writeFor(time.Minute, 0)
	check("a counter that begins anew", false, map[float64]int{100: 58, 3: 20, 0: 2})

	now = now.Add(-72 * time.Hour)
	writeFor(time.Minute, 9)
	check("a clock that was set back", false, map[float64]int{9: 2})
}
