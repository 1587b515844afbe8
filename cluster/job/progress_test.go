package job

import (
	"testing"
	"time"
)

func TestProgressMeterEstimatesTimeLeft(t *testing.T) {
	meter := &ProgressMeter{}
	now := time.Unix(100, 0)
	checkEstimate := func(step string, wantDone int64, wantSeconds float64) {
		t.Helper()
		gotDone, seconds := meter.Estimate()
		gotSeconds := -1.0
		if seconds != nil {
			gotSeconds = *seconds
		}
		if gotDone != wantDone || gotSeconds != wantSeconds {
			t.Errorf("%s: %d done, %v s left", step, gotDone, gotSeconds)
		}
	}

	checkEstimate("nothing to do", 0, -1)
	meter.Observe(now, 1000)
	checkEstimate("just begun", 0, -1)
	meter.Observe(now.Add(10*time.Second), 800)
	checkEstimate("a fifth is done", 200, 40)
	meter.Observe(now.Add(11*time.Second), 1800)
	checkEstimate("more was lost", 200, -1)
	meter.Observe(now.Add(12*time.Second), 900)
	checkEstimate("half of all", 1100, 1)
	meter.Observe(now.Add(13*time.Second), 0)
	checkEstimate("all is done", 0, -1)
}
