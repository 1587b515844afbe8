package rewrite

import (
	"context"
	"errors"

	"dfs/fs/meta"
	"dfs/net/fault"
)

// The leader's walk and a requested conversion may put the same piece into two stripes. Its place in the later stripe
// would take room for as long as that stripe lives.

var errAlreadyStriped = fault.New("convert", fault.Conflict, "another conversion has taken some of the pieces")

// checkNotYetStriped fails if one of the pieces has gone into another stripe since it was found.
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

// commitStripe proposes a stripe that has places for the pieces. It deletes the shards of a refused stripe.
func (rw *Rewriter) commitStripe(
	ctx context.Context, session uint64, op meta.MakeStripe, pieces []meta.ExtentNeedingRelayout,
) error {
	// The check and the op share a lock, so that two conversions of this peer cannot both pass.
	rw.stripeCommitMu.Lock()
	defer rw.stripeCommitMu.Unlock()
	if err := rw.checkNotYetStriped(pieces); err != nil {
		rw.deleteShardsLater(&op.Stripe)
		return err
	}
	_, err := rw.repairOpts.ProposeUnder(ctx, session, op)
	if errors.Is(err, fault.Conflict) || errors.Is(err, fault.Stale) {
		rw.deleteShardsLater(&op.Stripe)
	}
	return err // after other errors the outcome is unknown, and the sweep deletes the stripe if no map names it
}
