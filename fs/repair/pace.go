package repair

import (
	"context"
	"sync"
	"time"

	"dfs/cluster/clock"
)

// pace spreads work over time.
type pace struct {
	rate int64 // bytes a second; 0 no limit

	mu   sync.Mutex
	next time.Time // when the next piece may begin
}

// wait returns when a piece of work of so many bytes may begin.
func (p *pace) wait(ctx context.Context, bytes int64) error {
	if p.rate == 0 {
		return nil
	}
	clock.Sleep(ctx, p.delay(time.Now(), bytes))
	return ctx.Err()
}

func (p *pace) delay(now time.Time, bytes int64) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.next.Before(now) {
		p.next = now
	}
	wait := p.next.Sub(now)
	p.next = p.next.Add(time.Duration(float64(bytes) / float64(p.rate) * float64(time.Second)))
	return wait
}
