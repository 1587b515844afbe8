package latency

import (
	"testing"
	"time"
)

func TestHistogramCountsDurationsPerBucket(t *testing.T) {
	var h Histogram
	for _, d := range []time.Duration{0, BucketBounds[0], BucketBounds[0] + 1, time.Second, time.Minute} {
		h.Observe(d)
	}
	stats := h.Stats()
	if want := [len(BucketBounds) + 1]uint64{2, 1, 0, 0, 1, 0, 1}; stats.Slots != want || stats.Count() != 5 ||
		stats.Spent != 2*BucketBounds[0]+1+time.Second+time.Minute {
		t.Errorf("%+v", stats)
	}
}
