package job

import (
	"testing"
	"time"
)

func TestProgressMeterEstimatesTimeLeft(t *testing.T) {
	p := &ProgressMeter{}
	now := time.Unix(100, 0)
	check := func(what string, done int64, left float64) {
		t.Helper()
		did, seconds := p.Estimate()
		got := -1.0
		if seconds != nil {
			got = *seconds
		}
		if did != done || got != left {
			t.Errorf("%s: %d done, %v s left", what, did, got)
		}
	}

	check("nothing to do", 0, -1)
	p.Observe(now, 1000)
	check("just begun", 0, -1)
	p.Observe(now.Add(10*time.Second), 800)
	check("a fifth is done", 200, 40)
	p.Observe(now.Add(11*time.Second), 1800)
	check("more was lost", 200, -1)
	p.Observe(now.Add(12*time.Second), 900)
	check("half of all", 1100, 1)
	p.Observe(now.Add(13*time.Second), 0)
	check("all is done", 0, -1)
}
