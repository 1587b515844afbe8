package rewrite

import (
	"context"
	"log/slog"
	"time"

	"dfs/cluster/state"
	"dfs/net/fault"
)

// leftoverReplicaCleaner decides when to run Rewriter.AlignReplicas. That walks over all extents, so it runs only once
// for each new leader, and after each event that can leave extra replicas of shared extents: a rebalance, or the
// deletion of surplus replicas.
type leftoverReplicaCleaner struct {
	log              *slog.Logger
	align            func(ctx context.Context, mayContinue func() error) (aligned, left int, err error)
	balanceStatus    func() (state.BalanceStatus, error)
	isClusterHealthy func() bool // this peer is the leader, all peers are healthy, and none is being drained
	retryPause       time.Duration

	isClean        bool      // the last walk found nothing to do
	lastBalanceEnd int64     // end time of the last rebalance before that walk
	retryAt        time.Time // when to try again, if isClean is false
}

// reset forces a walk on the next call of alignIfDue.
func (c *leftoverReplicaCleaner) reset() {
	c.isClean = false
	c.retryAt = time.Time{}
}

// alignIfDue runs a walk if there may be leftover replicas. It does nothing during a rebalance, whose unfinished moves
// would look like leftovers.
func (c *leftoverReplicaCleaner) alignIfDue(ctx context.Context, now time.Time) {
	run, err := c.balanceStatus()
	if err != nil || run.IsRunning() || (c.isClean && c.lastBalanceEnd == run.Ended) || now.Before(c.retryAt) {
		return
	}

	n, left, err := c.align(ctx, func() error {
		run, err := c.balanceStatus()
		if err == nil && (run.IsRunning() || !c.isClusterHealthy()) {
			err = fault.New("align", fault.Canceled, "data moves, or a peer is not well")
		}
		return err
	})

	c.isClean = err == nil && n+left == 0
	c.lastBalanceEnd = run.Ended
	c.retryAt = time.Time{}
	if !c.isClean {
		c.retryAt = now.Add(c.retryPause)
	}
	if n > 0 {
		c.log.Info("freed copies that interrupted moves had left", "extents", n, "err", err)
	}
}
