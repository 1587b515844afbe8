package member

import (
	"cmp"
	"context"
	"slices"
	"time"

	"dfs/cluster/identity"
	"dfs/cluster/level"
	"dfs/cluster/roster"
	"dfs/cluster/stage"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// levelTimeout is how long a starting peer waits for the format level. If it was the last one to be updated, the level
// rises a few seconds after its start.
const levelTimeout = 20 * time.Second

// AwaitNoStore returns when the log can record that a member stores nothing. It returns fault.Refused if another member
// prevents that.
func AwaitNoStore(ctx context.Context, levels *roster.FormatLevelNegotiator) error {
	if awaitLevel(ctx, levels, level.Safety) || ctx.Err() != nil {
		return ctx.Err()
	}
	err := fault.New("start", fault.Refused, "%s: %s", identity.NoStoreNeedsUpdate, whyLevelHeldBack(levels))
	return fault.Advise(err, "install the newest dfs on every peer, or do without: dfsd config set no-store false")
}

// awaitLevel reports whether the cluster has a format level, or reaches it soon.
func awaitLevel(ctx context.Context, levels *roster.FormatLevelNegotiator, want uint32) bool {
	isOlder := func(p cluster.Peer) bool { return p.Seen == cluster.Alive && p.Level > 0 && p.Level < want }
	for began := clock.Boot(); levels.Now.Level() < want; {
		if clock.Boot()-began >= levelTimeout || slices.ContainsFunc(levels.Roster.View().Peers, isOlder) ||
			!clock.Sleep(ctx, stage.CheckInterval) {
			return false
		}
	}
	return true
}

func whyLevelHeldBack(levels *roster.FormatLevelNegotiator) string {
	return cmp.Or(levels.HeldBack(), "the leader has not noticed that yet")
}
