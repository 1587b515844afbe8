package repair

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// inFlightPiecesMax bounds the pieces in outstanding proposals, because lease renewals queue behind them in the log.
const inFlightPiecesMax = 256

// proposeInBatches updates many pieces with few ops, and returns one error per piece. It calls propose concurrently for
// batches pieces[first:end], each from a single file and in ascending order.
//
// A rejected batch is retried piece by piece. A batch with an unknown outcome is not: if it was applied, the retries
// would be rejected too, and would look like failures.
func proposeInBatches(pieces []meta.InodeExtentPair, propose func(first, end int) error) []error {
	errs := make([]error, len(pieces))
	var ops sync.WaitGroup
	slots := make(chan struct{}, inFlightPiecesMax)
	finish := func(i int, err error) {
		errs[i] = err
		<-slots
	}

	for first, end := 0, 1; first < len(pieces); first, end = end, end+1 {
		for end < min(len(pieces), first+inFlightPiecesMax) && pieces[end].Ino == pieces[first].Ino &&
			pieces[end].Extent.Off >= pieces[end-1].Extent.End() {
			end++
		}

		for range end - first {
			slots <- struct{}{}
		}

		ops.Go(func() {
			err := propose(first, end)

			// A single stale piece fails the whole batch, so retry each in its own op.
			retrySingly := end-first > 1 && (isRefusal(err) || errors.Is(err, fault.TooBig))
			for i := first; i < end; i++ {
				if retrySingly {
					ops.Go(func() { finish(i, propose(i, i+1)) })
				} else {
					finish(i, err)
				}
			}
		})
	}

	ops.Wait()
	return errs
}

// isRefusal reports whether err proves that the op was not applied, and never will be.
func isRefusal(err error) bool { return errors.Is(err, fault.Conflict) || errors.Is(err, fault.Stale) }

// CommitAll commits all plans that have not failed, and sets their Err. The caller must have synced the new replicas,
// and run the drop check for any replicas that the plans free.
func (rp *Repairer) CommitAll(ctx context.Context, plans []*CopyPlan) {
	var single []*CopyPlan
	bySession := map[uint64][]*CopyPlan{}
	for _, p := range plans {
		switch {
		case p.Err != nil:
		case p.Ino == meta.Striped || p.copiedReadableOnly || len(p.NewExtents)+len(p.lostExtents) > 1:
			single = append(single, p)
		default:
			bySession[p.Session] = append(bySession[p.Session], p)
		}
	}

	ForEachSized(len(single), func(int) int64 { return 0 }, func(i int) { single[i].Err = rp.commit(ctx, single[i]) })
	for _, list := range bySession {
		rp.commitInBatches(ctx, list)
	}
}

// commitInBatches commits plans that belong to one session and replace one record with one record each.
func (rp *Repairer) commitInBatches(ctx context.Context, plans []*CopyPlan) {
	slices.SortStableFunc(plans, func(a, b *CopyPlan) int {
		return cmp.Or(cmp.Compare(a.Ino, b.Ino), cmp.Compare(a.Extent.Off, b.Extent.Off))
	})
	pieces := make([]meta.InodeExtentPair, len(plans))
	for i, p := range plans {
		pieces[i] = meta.InodeExtentPair{Ino: p.Ino, Extent: p.Extent}
	}

	errs := proposeInBatches(pieces, func(first, end int) error {
		batch := plans[first:end]
		if len(batch) == 1 {
			return rp.commit(ctx, batch[0])
		}
		if err := ctx.Err(); err != nil { // as in Replace
			for _, p := range batch {
				rp.Discard(p)
			}
			return err
		}

		// Do not discard the new extents on a rejection: each plan is retried individually.
		return rp.proposeWritten(ctx, batch[0].Session, replacementOf(batch...))
	})
	for i, err := range errs {
		plans[i].Err = err
	}
}

// replacementOf returns the op that commits the plans, which must be for one file and in ascending order.
func replacementOf(plans ...*CopyPlan) meta.ReplaceExtents {
	op := meta.ReplaceExtents{Ino: plans[0].Ino}
	for _, p := range plans {
		op.Old = append(op.Old, p.Extent)
		op.New = append(op.New, p.NewExtents...)
		op.New = append(op.New, p.lostExtents...)
	}
	slices.SortFunc(op.New, func(a, b extent.Extent) int { return cmp.Compare(a.Off, b.Off) })
	return op
}
