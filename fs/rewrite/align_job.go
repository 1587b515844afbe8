package rewrite

import (
	"context"
	"log/slog"
	"time"

	"dfs/cluster/state"
	"dfs/net/fault"
)

// leftoverReplicaCleaner frees the replicas that an interrupted move of a shared extent has left, see
// Rewriter.AlignReplicas. That is a walk over all extents, so there is one for each new leader, and one after each
// change that may leave such replicas: a run of balancing, or the deletion of surplus copies.
type leftoverReplicaCleaner struct {
	log              *slog.Logger
	align            func(ctx context.Context, mayContinue func() error) (aligned, left int, err error)
	balanceStatus    func() (state.BalanceStatus, error)
	isClusterHealthy func() bool // this peer leads, all named copies are reliable, and no peer is being emptied
	retryPause       time.Duration

	isClean        bool      // the last walk found nothing to do
	lastBalanceEnd int64     // when the last run of balancing before that walk ended
	retryAt        time.Time // when to try again, if isClean is false
}

// reset makes the next pass walk again.
func (c *leftoverReplicaCleaner) reset() {
	c.isClean = false
	c.retryAt = time.Time{}
}

// alignIfDue walks if there may be such replicas. It does nothing while balancing runs, because its moves are
// incomplete.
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
