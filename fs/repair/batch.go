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

// At most inFlightPiecesMax pieces are proposed at once, in one op or in several that share the syncs of the log. A
// lease waits until they are applied.
const inFlightPiecesMax = 256

// proposeInBatches changes many pieces with few ops, and returns the result for each piece. propose is called
// concurrently, each time for pieces[first:end], which are ascending pieces of one file. The pieces of a refused batch
// are proposed one by one. Those of a batch with an unknown outcome are not, because their refusal would prove nothing.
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

			// One changed piece makes the log refuse the whole batch, so the others get an op each.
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

// isRefusal reports whether err says that the log has not replaced any extents, and never will.
func isRefusal(err error) bool { return errors.Is(err, fault.Conflict) || errors.Is(err, fault.Stale) }

// CommitAll proposes the changes of the plans that have not failed, and sets their Err. The new copies must be on disk,
// and the Gate must have passed those that are given up.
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

// commitInBatches is CommitAll for plans of one session, each of which replaces its record by one other.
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

		// A refusal discards nothing here, because each plan gets another try.
		return rp.proposeWritten(ctx, batch[0].Session, replacementOf(batch...))
	})
	for i, err := range errs {
		plans[i].Err = err
	}
}

// replacementOf returns the op for ascending plans of one file.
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
