package pool

import (
	"context"
	"time"

	"dfs/cluster"
	"dfs/cluster/fault"
	"dfs/net/progress"
)

const (
	silentFirst = 100 * time.Millisecond // most requests are answered before the first check
	silentPoll  = 25 * time.Millisecond
)

var errSilent = fault.New("pool", fault.Timeout, "the peer does not answer")

// unlessSilent returns a context that ends when ctx ends or peer is found to be silent, and a function that releases
// it.
func (p *Pool) unlessSilent(ctx context.Context, peer cluster.PeerID) (context.Context, func()) {
	if peer == p.o.Self {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	if p.o.Silent(peer) {
		cancel(errSilent)
		return ctx, func() {}
	}
	stop := progress.Repeat(silentFirst, func() time.Duration {
		if p.o.Silent(peer) {
			cancel(errSilent)
			return 0
		}
		return silentPoll
	})
	return ctx, func() { stop(); cancel(nil) }
}

// silence returns err, or a fault.Timeout that says so if the request was given up because its peer is silent.
func silence(ctx context.Context, err error) error {
	if err != nil && context.Cause(ctx) == errSilent {
		return fault.Because("given up", fault.Timeout, errSilent)
	}
	return err
}
