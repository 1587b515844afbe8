package job

import (
	"testing"
	"time"
)

func TestRateLimiterSpacesReservations(t *testing.T) {
	limiter := RateLimiter{Limit: 1000}
	now := time.Unix(100, 0)
	for i, want := range []time.Duration{0, time.Second / 2, time.Second} {
		if d := limiter.Reserve(now, 500); d != want {
			t.Errorf("piece %d waits %v, want %v", i, d, want)
		}
	}
	if d := limiter.Reserve(now.Add(time.Hour), 1); d != 0 {
		t.Errorf("after a pause it waits %v", d)
	}
}
