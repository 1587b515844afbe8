package pool

import (
	"context"
	"time"

	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/progress"
)

const (
	silentFirstCheck   = 100 * time.Millisecond // most requests are answered before the first check
	silentPollInterval = 25 * time.Millisecond
)

var errSilent = fault.New("pool", fault.Timeout, "the peer does not answer")

// isGone reports whether a peer is silent, and no full link explains that.
func (p *Pool) isGone(peer cluster.PeerID) bool { return p.opts.Silent(peer) && !p.opts.Loaded(peer) }

// cancelWhenGone returns a context that ends when ctx ends or peer is gone, and a function that releases it.
func (p *Pool) cancelWhenGone(ctx context.Context, peer cluster.PeerID) (context.Context, func()) {
	if peer == p.opts.Self {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	if p.isGone(peer) {
		cancel(errSilent)
		return ctx, func() {}
	}
	stop := progress.Repeat(silentFirstCheck, func() time.Duration {
		if p.isGone(peer) {
			cancel(errSilent)
			return 0
		}
		return silentPollInterval
	})
	return ctx, func() { stop(); cancel(nil) }
}

// explainSilence returns err, or a fault.Timeout that says so if the request was given up because its peer is silent.
func explainSilence(ctx context.Context, err error) error {
	if err != nil && context.Cause(ctx) == errSilent {
		return fault.WrapKind("given up", fault.Timeout, errSilent)
	}
	return err
}
