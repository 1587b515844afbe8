package pool

import (
	"context"
	"time"

	"dfs/net/cluster"
	"dfs/net/latency"
	"dfs/net/progress"
)

// For these times a request may stand still while its peer answers pings.
const (
	copyIdleTimeout   = 30 * time.Second // a put whose failure would leave a replica missing
	lastResortTimeout = 90 * time.Second // a get, or a request whose failure would be a program's error
	pullIdleTimeout   = 10 * time.Minute // the receiver has limits of its own
)

// isSlow reports whether a peer or its link is slower than the time limits assume.
func (p *Pool) isSlow(peer cluster.PeerID) bool {
	return p.opts.Delay(peer) > latency.Usual || p.opts.Loaded(peer)
}

// scaleTimeout lengthens a time limit for a request to peer.
func (p *Pool) scaleTimeout(limit time.Duration, peer cluster.PeerID) time.Duration {
	return latency.ScaleTimeout(limit, p.opts.Delay(peer))
}

// withIdleTimeout returns a context for a request to peer, which ends when the request has stood still for timeout.
func (p *Pool) withIdleTimeout(
	ctx context.Context, peer cluster.PeerID, timeout time.Duration,
) (context.Context, func()) {
	return progress.WithIdleTimeout(ctx, p.scaleTimeout(timeout, peer))
}

// withGetTimeout returns a context for a get, and a function that releases it. The context ends after
// Options.GetTimeout, unless the peer is slow or still answers pings. Giving up would then gain nothing, because a late
// get does not keep a read from asking other replicas.
func (p *Pool) withGetTimeout(ctx context.Context, peer cluster.PeerID) (context.Context, func()) {
	if peer == p.opts.Self { // the other replicas are asked only afterwards
		return context.WithTimeout(ctx, p.scaleTimeout(p.opts.GetTimeout, peer))
	}
	ctx, cancel := p.withIdleTimeout(ctx, peer, p.opts.GetTimeout+lastResortTimeout)
	stop := progress.Repeat(p.opts.GetTimeout, func() time.Duration {
		if p.isSlow(peer) || (p.opts.Answers(peer) && !p.opts.Silent(peer)) {
			return p.opts.GetTimeout
		}
		cancel()
		return 0
	})
	return ctx, func() { stop(); cancel() }
}
