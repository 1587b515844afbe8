package rewrite

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"dfs/cluster/state"
)

func TestSharedExtentsAreAlignedOnceForEachCause(t *testing.T) {
	var balanceRun state.BalanceStatus
	walks := 0
	found := 0
	healthy := true
	var duringAlign func()
	cleaner := leftoverReplicaCleaner{
		log:              slog.New(slog.DiscardHandler),
		retryPause:       time.Hour,
		balanceStatus:    func() (state.BalanceStatus, error) { return balanceRun, nil },
		isClusterHealthy: func() bool { return healthy },
		align: func(_ context.Context, mayContinue func() error) (int, int, error) {
			walks++
			if duringAlign != nil {
				duringAlign()
			}
			return found, 0, mayContinue()
		},
	}

	now := time.Unix(1, 0)
	requireWalks := func(what string, after time.Duration, want int) {
		t.Helper()
		now = now.Add(after)
		cleaner.alignIfDue(t.Context(), now)
		if walks != want {
			t.Fatalf("%s: %d walks, want %d", what, walks, want)
		}
	}

	requireWalks("a new leader", 0, 1)
	requireWalks("nothing has changed", 10*time.Hour, 1)
	balanceRun.Began = 5
	requireWalks("data moves", time.Hour, 1)

	balanceRun.Ended = 6
	found = 3
	requireWalks("a run has ended", time.Second, 2)
	found = 0
	requireWalks("some were aligned just now", time.Second, 2)
	requireWalks("it looks again", time.Hour, 3)
	requireWalks("all are aligned", time.Hour, 3)

	cleaner.reset()
	duringAlign = func() { healthy = false }
	requireWalks("a peer goes away", time.Second, 4)
	duringAlign = nil
	healthy = true
	requireWalks("it waits", time.Second, 4)
	requireWalks("it tries again", time.Hour, 5)
	requireWalks("now it is done", time.Hour, 5)
}
