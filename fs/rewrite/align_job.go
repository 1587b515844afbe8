package rewrite

import (
	"context"
	"log/slog"
	"time"

	"dfs/cluster/state"
	"dfs/net/fault"
)

// replicaAligner frees the replicas that an interrupted move of a shared extent has left, see Rewriter.AlignReplicas.
// That is a walk over all extents, so there is one for each new leader, and one after each change that may leave such
// replicas: a run of balancing, or the deletion of surplus copies.
type replicaAligner struct {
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
func (a *replicaAligner) reset() {
	a.done = false
	a.next = time.Time{}
}

// pass walks if there may be such replicas. It does nothing while balancing runs, because its moves are incomplete.
func (a *replicaAligner) pass(ctx context.Context, now time.Time) {
	run, err := a.balancing()
	if err != nil || run.IsRunning() || (a.done && a.ended == run.Ended) || now.Before(a.next) {
		return
	}

	n, left, err := a.align(ctx, func() error {
		run, err := a.balancing()
		if err == nil && (run.IsRunning() || !a.healthy()) {
			err = fault.New("align", fault.Canceled, "data moves, or a peer is not well")
		}
		return err
	})

	a.done = err == nil && n+left == 0
	a.ended = run.Ended
	a.next = time.Time{}
	if !a.done {
		a.next = now.Add(a.retryPause)
	}
	if n > 0 {
		a.log.Info("freed copies that interrupted moves had left", "extents", n, "err", err)
	}
}
