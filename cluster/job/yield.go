package job

import (
	"context"
	"sync"
	"time"

	"dfs/net/clock"
)

const (
	busyRate   = 100                    // requests a second from which programs count as busy
	busyWindow = 100 * time.Millisecond // shortest time over which that rate is measured
	yieldShare = 19                     // work waits for busy programs for this multiple of its own time
	yieldMax   = 10 * time.Second       // limits that wait, because work on slow links mostly waits itself
)

// ForegroundLoadYielder lets work that is not urgent yield to programs. The work keeps a twentieth of the time, so it
// also ends under a load that never does. It is safe for concurrent use.
type ForegroundLoadYielder struct {
	Requests func() uint64 // counts the requests of programs; nil: there are none

	mu        sync.Mutex
	lastCheck time.Time
	lastCount uint64 // of requests at that time
	busy      bool
}

// Yield pauses after a piece of work that began at the given time, while programs are busy. It returns the error of
// ctx.
func (y *ForegroundLoadYielder) Yield(ctx context.Context, began time.Time) error {
	until := time.Now().Add(min(yieldShare*time.Since(began), yieldMax))
	for y.IsBusy() && time.Now().Before(until) {
		if !clock.Sleep(ctx, min(busyWindow, time.Until(until))) {
			break
		}
	}
	return ctx.Err()
}

// IsBusy reports whether programs are busy.
func (y *ForegroundLoadYielder) IsBusy() bool {
	if y.Requests == nil {
		return false
	}
	count := y.Requests()
	y.mu.Lock()
	defer y.mu.Unlock()
	if since := time.Since(y.lastCheck); since >= busyWindow {
		y.busy = count > y.lastCount && float64(count-y.lastCount) >= busyRate*since.Seconds()
		y.lastCheck = time.Now()
		y.lastCount = count
	}
	return y.busy
}
