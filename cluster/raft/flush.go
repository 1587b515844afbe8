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

// request asks for a flush, unless one is already requested. It does not wait.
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
		case <-f.requests: // dropped: it was made during this flush, and the next compaction repeats it if need be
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

// The state is flushed when the log since the last flush weighs as much as the state, within these bounds.
const (
	flushWeightMin = 128 << 20
	flushWeightMax = 512 << 20
)

// isFlushDue reports whether the state should be flushed, so that the log before it can be cut and need not be
// replayed. logWeight is the weight of the entries since the last flush. keep is Options.Keep: a shorter log needs more
// frequent flushes.
func isFlushDue(logWeight, stateSize int64, keep uint64) bool {
	limit := min(max(stateSize, flushWeightMin), flushWeightMax)
	if keep > 0 {
		limit = min(limit, int64(min(keep, 1<<20))*10*entryWeight)
	}
	return logWeight > limit
}
