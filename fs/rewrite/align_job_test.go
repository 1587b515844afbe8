package rewrite

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"dfs/cluster/state"
)

func TestSharedExtentsAreAlignedOnceForEachCause(t *testing.T) {
	var run state.BalanceStatus
	walks := 0
	found := 0
	healthy := true
	var during func()
	a := leftoverReplicaCleaner{
		log:              slog.New(slog.DiscardHandler),
		retryPause:       time.Hour,
		balanceStatus:    func() (state.BalanceStatus, error) { return run, nil },
		isClusterHealthy: func() bool { return healthy },
		align: func(_ context.Context, may func() error) (int, int, error) {
			walks++
			if during != nil {
				during()
			}
			return found, 0, may()
		},
	}

	now := time.Unix(1, 0)
	expect := func(what string, after time.Duration, want int) {
		t.Helper()
		now = now.Add(after)
		a.alignIfDue(t.Context(), now)
		if walks != want {
			t.Fatalf("%s: %d walks, want %d", what, walks, want)
		}
	}

	expect("a new leader", 0, 1)
	expect("nothing has changed", 10*time.Hour, 1)
	run.Began = 5
	expect("data moves", time.Hour, 1)

	run.Ended = 6
	found = 3
	expect("a run has ended", time.Second, 2)
	found = 0
	expect("some were aligned just now", time.Second, 2)
	expect("it looks again", time.Hour, 3)
	expect("all are aligned", time.Hour, 3)

	a.reset()
	during = func() { healthy = false }
	expect("a peer goes away", time.Second, 4)
	during = nil
	healthy = true
	expect("it waits", time.Second, 4)
	expect("it tries again", time.Hour, 5)
	expect("now it is done", time.Hour, 5)
}
