package raft

import (
	"context"
	"log/slog"

	"dfs/net/clock"
)

// stateFlusher makes the machine's state durable when enough log has accumulated, so that the log can be cut. Entries
// are applied meanwhile. One flush runs at a time.
type stateFlusher struct {
	machine   StateFlusher
	onFlushed func() // called after each flush
	log       *slog.Logger
	requests  chan struct{} // one slot
}

func newStateFlusher(m StateFlusher, onFlushed func(), log *slog.Logger) *stateFlusher {
	return &stateFlusher{machine: m, onFlushed: onFlushed, log: log, requests: make(chan struct{}, 1)}
}

// request requests a flush, unless one is already requested.
func (f *stateFlusher) request() { clock.Wake(f.requests) }

// run flushes on request until ctx ends.
func (f *stateFlusher) run(ctx context.Context) error {
	for clock.Await(ctx, f.requests) {
		if err := f.machine.Flush(ctx); err != nil && ctx.Err() == nil {
			// A warning is enough: if the state is broken, applying the next entry fails.
			f.log.Warn("cannot flush the state; the log keeps growing", "err", err)
		}
		f.onFlushed()
		select {
		case <-f.requests: // requested during the flush
		default:
		}
	}
	return nil
}

// measureState records the size of the machine's state and the index up to which it is durable. It is safe for
// concurrent use.
func (g *Group) measureState() {
	g.durableIndex.Store(g.options.Machine.Durable())
	if g.flusher != nil {
		g.stateSize.Store(g.flusher.machine.Size())
	}
}
