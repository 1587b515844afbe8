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
	log        *slog.Logger
	align      func(ctx context.Context, mayContinue func() error) (aligned, left int, err error)
	balancing  func() (state.BalanceStatus, error)
	healthy    func() bool // this peer leads, all named copies are reliable, and no peer is being emptied
	retryPause time.Duration

	done  bool      // the last walk found nothing to do
	ended int64     // when the last run of balancing before that walk ended
	next  time.Time // when to try again, if it is not done
}

// reset makes the next pass walk again.
func (c *leftoverReplicaCleaner) reset() {
	c.done = false
	c.next = time.Time{}
}

// alignIfDue walks if there may be such replicas. It does nothing while balancing runs, because its moves are
// incomplete.
func (c *leftoverReplicaCleaner) alignIfDue(ctx context.Context, now time.Time) {
	run, err := c.balancing()
	if err != nil || run.IsRunning() || (c.done && c.ended == run.Ended) || now.Before(c.next) {
		return
	}

	n, left, err := c.align(ctx, func() error {
		run, err := c.balancing()
		if err == nil && (run.IsRunning() || !c.healthy()) {
			err = fault.New("align", fault.Canceled, "data moves, or a peer is not well")
		}
		return err
	})

	c.done = err == nil && n+left == 0
	c.ended = run.Ended
	c.next = time.Time{}
	if !c.done {
		c.next = now.Add(c.retryPause)
	}
	if n > 0 {
		c.log.Info("freed copies that interrupted moves had left", "extents", n, "err", err)
	}
}
