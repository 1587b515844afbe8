package pool

import (
	"context"
	"sync"
	"time"

	"dfs/cluster"
	"dfs/net/latency"
)

// slow reports whether a peer or its link is slower than the time limits assume.
func (p *Pool) slow(peer cluster.PeerID) bool { return p.o.Delay(peer) > latency.Usual }

// stretch stretches a time limit for a request to peer.
func (p *Pool) stretch(limit time.Duration, peer cluster.PeerID) time.Duration {
	return latency.Stretch(limit, p.o.Delay(peer))
}

// whileAnswering returns a context for a get, and a function that releases it. The context ends after
// Options.GetTimeout, unless the peer is slow or still answers pings. Giving up would then gain nothing, because a late
// get does not keep a read from asking other replicas. Such a get may take as long as on the slowest usable link.
func (p *Pool) whileAnswering(ctx context.Context, peer cluster.PeerID) (context.Context, func()) {
	began, longest := time.Now(), p.o.GetTimeout+transferTime(slowLinkRate, arriving)
	if peer == p.o.Self {
		longest = p.o.GetTimeout // the other replicas are asked only afterwards
	}
	ctx, cancel := context.WithTimeout(ctx, latency.StretchMax*longest)
	var mu sync.Mutex // guards timer, which check resets
	var timer *time.Timer
	check := func() {
		waits := time.Since(began) < p.stretch(longest, peer) &&
			(p.slow(peer) || p.o.Answers(peer) && !p.o.Silent(peer))
		mu.Lock()
		defer mu.Unlock()
		if waits && ctx.Err() == nil {
			timer.Reset(p.o.GetTimeout)
		} else {
			cancel()
		}
	}
	mu.Lock()
	timer = time.AfterFunc(p.o.GetTimeout, check)
	mu.Unlock()
	return ctx, func() {
		cancel()
		mu.Lock()
		defer mu.Unlock()
		timer.Stop()
	}
}
