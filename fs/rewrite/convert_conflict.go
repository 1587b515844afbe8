package rewrite

import (
	"context"
	"errors"

	"dfs/fs/meta"
	"dfs/net/fault"
)

// The leader's walk and a requested conversion can put the same piece into two stripes. The unused copy in the second
// stripe would waste space for as long as that stripe exists, so a stripe is abandoned if that happens.

var errAlreadyStriped = fault.New("convert", fault.Conflict, "another conversion has taken some of the pieces")

// checkNotYetStriped returns errAlreadyStriped if one of the pieces has been moved to another stripe since the scan.
func (rw *Rewriter) checkNotYetStriped(pieces []meta.ExtentNeedingRelayout) error {
	v, err := rw.repairOpts.View()
	if err != nil {
		return err
	}
	defer v.Close()
	for _, piece := range pieces {
		current, err := v.Extents(piece.Ino, piece.Extent.Off, 1)
		if err != nil && !errors.Is(err, fault.NotExist) {
			return err
		}
		if len(current) > 0 && current[0].Location.IsStriped() && current[0].Span.Extent != piece.Extent.Span.Extent {
			return errAlreadyStriped
		}
	}
	return nil
}

// commitStripe proposes the op that switches pieces to a new stripe. If the op is rejected, it deletes the shards.
func (rw *Rewriter) commitStripe(
	ctx context.Context, session uint64, op meta.MakeStripe, pieces []meta.ExtentNeedingRelayout,
) error {
	// Hold the lock across the check and the op, so that two conversions on this peer cannot both pass the check.
	rw.stripeCommitMu.Lock()
	defer rw.stripeCommitMu.Unlock()
	if err := rw.checkNotYetStriped(pieces); err != nil {
		rw.deleteShardsLater(&op.Stripe)
		return err
	}
	_, err := rw.repairOpts.ProposeInSession(ctx, session, op)
	if errors.Is(err, fault.Conflict) || errors.Is(err, fault.Stale) {
		rw.deleteShardsLater(&op.Stripe)
	}
	return err // after other errors the outcome is unknown, so the shards are left to the sweep
}
