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
	e    *EpochManager
	once sync.Once
}

// Applied implements state.Subscriber.
func (g *downgradeGuard) Applied(state.AppliedEntry) { g.mark() }

// Reset implements state.Subscriber.
func (g *downgradeGuard) Reset(uint64) { g.mark() }

func (g *downgradeGuard) mark() {
	if g.e.ID.Encrypts.Load() || g.e.State.Machine.Level() < level.Homes { // it refuses encryption anyway
		return
	}
	g.once.Do(func() {
		if err := g.e.Data.Identity().MarkNewer(g.e.ID); err != nil {
			g.e.Log.Warn("cannot mark the data directory as too new for dfs 0.1.0", "err", err)
		}
	})
}
