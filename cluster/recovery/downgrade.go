package recovery

import (
	"sync"

	"dfs/cluster/level"
	"dfs/cluster/state"
)

// downgradeGuard makes the first release refuse a data directory whose state has history ranges. That release knows no
// format levels. It would apply entries without adding them to the history ranges, which gives the peer a different
// history.
type downgradeGuard struct {
	epochs *EpochManager
	once   sync.Once
}

// Applied implements state.Subscriber.
func (g *downgradeGuard) Applied(state.AppliedEntry) { g.mark() }

// Reset implements state.Subscriber.
func (g *downgradeGuard) Reset(uint64) { g.mark() }

func (g *downgradeGuard) mark() {
	if g.epochs.ID.Encrypts.Load() || g.epochs.State.Machine.Level() < level.Homes { // it refuses encryption anyway
		return
	}
	g.once.Do(func() {
		if err := g.epochs.Data.Identity().MarkNewer(g.epochs.ID); err != nil {
			g.epochs.Log.Warn("cannot mark the data directory as too new for dfs 0.1.0", "err", err)
		}
	})
}
