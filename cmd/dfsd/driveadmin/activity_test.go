package driveadmin

import (
	"testing"
	"time"

	"dfs/cluster/admin"
)

func TestTrafficHistorySurvivesSleepResetAndClockJump(t *testing.T) {
	var history ioTrafficHistory
	var counters ioTrafficCounters
	now := time.Date(2026, 3, 2, 10, 0, 0, 0, time.UTC)

	writeFor := func(d time.Duration, perSecond uint64) {
		for end := now.Add(d); now.Before(end); {
			now = now.Add(sampleInterval)
			counters.written += perSecond * uint64(sampleInterval/time.Second)
			history.add(now, counters, admin.SpaceStatus{UsedBytes: int64(counters.written)})
		}
	}

	checkRates := func(what string, day bool, want map[float64]int) { // how many steps have each rate
		t.Helper()
		doc := history.report(now.Add(-time.Second), day)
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

	checkRates("before the first sample", false, map[float64]int{})
	writeFor(48*time.Hour, 7)
	writeFor(30*time.Minute, 100)
	checkRates("an hour", false, map[float64]int{7: 60, 100: 60})
	checkRates("a day", true, map[float64]int{7: 282, 100: 6})
	if steps := history.report(now, true).Steps; steps[len(steps)-1].UsedBytes != int64(counters.written) {
		t.Errorf("the last step has %+v", steps[len(steps)-1])
	}

	now = now.Add(20 * time.Minute)
	counters.written += 1e9
	writeFor(10*time.Minute, 3)
	checkRates("an hour with a sleep", false, map[float64]int{100: 60, 3: 20})
	checkRates("a day with a sleep", true, map[float64]int{7: 276, 100: 6, 3: 2})

	counters.written = 0
	writeFor(time.Minute, 0)
	checkRates("a counter that begins anew", false, map[float64]int{100: 58, 3: 20, 0: 2})

	now = now.Add(-72 * time.Hour)
	writeFor(time.Minute, 9)
	checkRates("a clock that was set back", false, map[float64]int{9: 2})
}
