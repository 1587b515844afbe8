package job

import (
	"testing"
	"time"

	"dfs/net/clock/clocktest"
)

func TestWorkYieldsToBusyProgramsAndNeverStarves(t *testing.T) {
	for name, c := range map[string]struct {
		rate     float64       // requests a second
		lasts    time.Duration // of the load
		from, to time.Duration // time for 100 pieces of 100 ms
	}{
		"few requests": {20, time.Hour, 10 * time.Second, 10 * time.Second},
		"a burst":      {2000, 5 * time.Second, 14 * time.Second, 16 * time.Second},
		"endless load": {2000, time.Hour, 190 * time.Second, 200 * time.Second},
	} {
		clocktest.Run(t, func(t *testing.T) {
			start := time.Now()
			y := ForegroundLoadYielder{Requests: func() uint64 {
				return uint64(c.rate * min(time.Since(start), c.lasts).Seconds())
			}}
			for range 100 {
				began := time.Now()
				time.Sleep(100 * time.Millisecond)
				if err := y.Yield(t.Context(), began); err != nil {
					t.Fatal(err)
				}
			}
			if took := time.Since(start); took < c.from || took > c.to {
				t.Errorf("%s: the work took %v", name, took)
			}
		})
	}
}
