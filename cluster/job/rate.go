package job

import (
	"context"
	"sync"
	"time"

	"dfs/net/clock"
)

const throttleFactor = 9 // a walk pauses for this multiple of the time that it has worked

// Throttle pauses after work that began at the given time, so that the work takes a tenth of a core. It returns the
// error of ctx.
func Throttle(ctx context.Context, began time.Time) error {
	clock.Sleep(ctx, throttleFactor*time.Since(began))
	return ctx.Err()
}

// RateLimiter spreads work over time. It is safe for concurrent use.
type RateLimiter struct {
	Limit int64 // bytes a second; 0 no limit

	mu   sync.Mutex
	next time.Time // when the next piece may begin
}

// Wait returns when a piece of work of the given size may begin.
func (p *RateLimiter) Wait(ctx context.Context, bytes int64) error {
	if p.Limit == 0 {
		return nil
	}
	clock.Sleep(ctx, p.Reserve(time.Now(), bytes))
	return ctx.Err()
}

// Reserve is Wait for a caller that waits by itself, for the returned time. Limit must not be 0.
func (p *RateLimiter) Reserve(now time.Time, bytes int64) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.next.Before(now) {
		p.next = now
	}
	wait := p.next.Sub(now)
	p.next = p.next.Add(time.Duration(float64(bytes) / float64(p.Limit) * float64(time.Second)))
	return wait
}
