package job

import (
	"testing"
	"time"

	"dfs/net/clock/clocktest"
)

func TestWorkYieldsToBusyProgramsAndNeverStarves(t *testing.T) {
	for name, c := range map[string]struct {
		rate             float64       // requests a second
		duration         time.Duration // of the load
		minTime, maxTime time.Duration // time for 100 pieces of 100 ms
	}{
		"few requests": {20, time.Hour, 10 * time.Second, 10 * time.Second},
		"a burst":      {2000, 5 * time.Second, 14 * time.Second, 16 * time.Second},
		"endless load": {2000, time.Hour, 190 * time.Second, 200 * time.Second},
	} {
		clocktest.Run(t, func(t *testing.T) {
			start := time.Now()
			yielder := ForegroundLoadYielder{Requests: func() uint64 {
				return uint64(c.rate * min(time.Since(start), c.duration).Seconds())
			}}
			for range 100 {
				pieceStart := time.Now()
				time.Sleep(100 * time.Millisecond)
				if err := yielder.Yield(t.Context(), pieceStart); err != nil {
					t.Fatal(err)
				}
			}
			if elapsed := time.Since(start); elapsed < c.minTime || elapsed > c.maxTime {
				t.Errorf("%s: the work took %v", name, elapsed)
			}
		})
	}
}
