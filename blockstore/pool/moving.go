package pool

import (
	"context"
	"sync"
	"time"

	"dfs/blockstore"
	"dfs/cluster"
)

// arriving is the most bytes that are on their way to a peer before some of them are acknowledged: two requests, on a
// connection each.
const arriving = 2 * blockstore.MaxBlocks * blockstore.Size

// movingMax is the deadline of a put on a slow link. Without one, the transport would apply its own, of a few seconds.
const movingMax = time.Hour

// whileMoving returns a context for a put on a slow link, and a function that releases it. The context ends with ctx,
// or when peer has acknowledged no put at all within the given patience. So a put may wait behind many others.
func (p *Pool) whileMoving(ctx context.Context, peer cluster.PeerID, patience time.Duration) (context.Context, func()) {
	ctx, cancel := context.WithTimeout(ctx, movingMax)
	began := p.o.Now()
	var mu sync.Mutex // guards timer, which check resets
	var timer *time.Timer
	check := func() {
		p.mu.Lock()
		last := p.gaugeLocked(peer).arrived
		p.mu.Unlock()
		if last.Before(began) {
			last = began
		}
		left := patience - p.o.Now().Sub(last)
		mu.Lock()
		defer mu.Unlock()
		switch {
		case ctx.Err() != nil:
		case left <= 0:
			cancel()
		default:
			timer.Reset(left)
		}
	}
	mu.Lock()
	timer = time.AfterFunc(patience, check)
	mu.Unlock()
	return ctx, func() {
		cancel()
		mu.Lock()
		defer mu.Unlock()
		timer.Stop()
	}
}
