package latency

import (
	"testing"
	"time"
)

func TestScaleTimeout(t *testing.T) {
	for delay, want := range map[time.Duration]time.Duration{
		0:         time.Second,
		Usual:     time.Second,
		3 * Usual: 3 * time.Second,
		time.Hour: ScaleMax * time.Second,
	} {
		if got := ScaleTimeout(time.Second, delay); got != want {
			t.Errorf("a delay of %v stretches a second to %v", delay, got)
		}
	}
	if forever := 100 * 365 * 24 * time.Hour; ScaleTimeout(forever, time.Hour) < forever {
		t.Error("a long limit overflows")
	}
}

func TestDelayEstimatorIgnoresRareDelays(t *testing.T) {
	var estimator DelayEstimator
	var now time.Duration
	observe := func(n int, took time.Duration) {
		for range n {
			now += max(took, 100*time.Millisecond)
			estimator.Observe(now, took)
		}
	}
	checkEstimate := func(stage string, delay time.Duration) {
		t.Helper()
		if got := estimator.Estimate(now); got != delay {
			t.Errorf("%s: %v instead of %v", stage, got, delay)
		}
	}

	for range minOccurrences - 1 {
		observe(20, time.Millisecond)
		observe(1, time.Minute)
	}
	checkEstimate("after a few freezes", time.Millisecond)

	observe(10*windowSeconds, time.Millisecond)
	observe(minOccurrences, time.Second)
	checkEstimate("slow", time.Second)

	observe(10*windowSeconds, time.Millisecond)
	checkEstimate("fast again", time.Millisecond)
	observe(minOccurrences, time.Minute)
	checkEstimate("very slow", ScaleMax*Usual)

	now += forgetAfter + 1
	checkEstimate("long after the last answer", 0)
	observe(1, time.Second)
	checkEstimate("back", 0)
}
