package rewrite

import (
	"context"
	"errors"
	"slices"

	"dfs/blockstore/placement"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// SearchLag walks over the maps that may have pieces which lag behind their layouts (meta.LayoutLag), and records the
// weakest piece. On its way it updates the pieces that need no conversion, so that repair adds their replicas.
func (rw *Rewriter) SearchLag(ctx context.Context, lag meta.LayoutLag) error {
	var example meta.LaggingPiece
	find := func(
		v *meta.StateView, at meta.ExtentScanCursor,
	) ([]meta.LaggingPiece, meta.ExtentScanCursor, bool, error) {
		if at == (meta.ExtentScanCursor{}) {
			at = meta.FirstLagCursor(lag)
		}
		return v.LaggingPieces(at, convertViewExtents)
	}

	err := walkExtents(ctx, rw, find, func(pieces []meta.LaggingPiece) error {
		for _, p := range pieces {
			if isBetterExample(p, example) {
				example = p
			}
		}
		return rw.updateLagging(ctx, slices.DeleteFunc(pieces, awaitsConversion))
	})
	if err != nil {
		return err
	}

	result := meta.RecordLayoutLag{Noted: lag.Noted, Weakest: example.FileOffset, Failures: example.Failures}
	_, err = rw.repairOpts.Propose(ctx, result)
	return err
}

// isBetterExample reports whether the status should show the piece later instead of earlier, which may be the zero
// value. Of equally weak pieces, those of files come before those of shadows, because users can convert files at once.
// Conversions go in the order of the search, so the last piece is the least likely to need another search.
func isBetterExample(later, earlier meta.LaggingPiece) bool {
	if earlier.Ino == 0 || later.Failures < earlier.Failures {
		return true
	}
	return later.Failures == earlier.Failures && (!later.Ino.IsShadow() || earlier.Ino.IsShadow())
}

// awaitsConversion reports whether p is left to Convert, or to the propagation of its layout.
func awaitsConversion(p meta.LaggingPiece) bool {
	if p.Layout != p.Target {
		return !p.Ino.IsShadow()
	}
	return p.Striped || (p.Target.IsStriped() && !p.Version)
}

// updateLagging gives the shadows of these pieces their target layouts, and raises the goals that need no conversion.
func (rw *Rewriter) updateLagging(ctx context.Context, pieces []meta.LaggingPiece) error {
	pieces = slices.CompactFunc(pieces, func(a, b meta.LaggingPiece) bool { return a.Ino == b.Ino })
	for batch := range slices.Chunk(pieces, movedBatch) {
		if err := rw.relayoutShadows(ctx, batch); err != nil {
			return err
		}

		var places []meta.FileOffset
		for _, p := range batch {
			p.Layout = p.Target
			if !awaitsConversion(p) {
				places = append(places, p.FileOffset)
			}
		}
		if _, err := rw.raiseGoals(ctx, places); err != nil {
			return err
		}
	}
	return nil
}

// relayoutShadows gives the shadows of these pieces their target layouts.
func (rw *Rewriter) relayoutShadows(ctx context.Context, pieces []meta.LaggingPiece) error {
	v, err := rw.repairOpts.View()
	if err != nil {
		return err
	}
	var op meta.PruneHistory
	for _, p := range pieces {
		if p.Layout != p.Target && err == nil {
			var plan meta.ShadowMerge
			plan, err = v.PlanShadowLayout(p.Ino, p.Target)
			op.Shadows = append(op.Shadows, plan)
		}
	}
	v.Close()

	if err == nil && !op.Empty() {
		_, err = rw.repairOpts.Propose(ctx, op)
	}
	return err
}

// raiseGoals gives the lagging replicas after these places the goals of their files' layouts. It reports whether there
// were any. The places are in different files, in ascending order, and at most movedBatch.
func (rw *Rewriter) raiseGoals(ctx context.Context, places []meta.FileOffset) (raised bool, _ error) {
	var proposed []meta.FileOffset
	for {
		pieces, err := rw.firstLaggingPieces(places)
		if err != nil {
			return raised, err
		}

		places = nil
		for _, p := range pieces {
			if !p.Striped {
				places = append(places, p.FileOffset)
			}
		}
		// The op is bounded, so it is repeated until it achieves nothing.
		if len(places) == 0 || slices.Equal(places, proposed) {
			return raised, nil
		}
		if _, err := rw.repairOpts.Propose(ctx, meta.UpdateReplicaGoals{Spots: places}); err != nil {
			return raised, err
		}
		proposed = places
		raised = true
	}
}

// firstLaggingPieces returns the first lagging piece after each of the places, where there is one.
func (rw *Rewriter) firstLaggingPieces(places []meta.FileOffset) (pieces []meta.LaggingPiece, _ error) {
	v, err := rw.repairOpts.View()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	forecast, err := v.LayoutForecast()
	if err != nil {
		return nil, err
	}

	for _, place := range places {
		piece, err := forecast.FirstLaggingPiece(place)
		if err != nil {
			return nil, err
		}
		if piece != nil {
			pieces = append(pieces, *piece)
		}
	}
	return pieces, nil
}

// protectUnconverted ends a run. If the run had no trouble, the pieces that still lag were skipped on purpose, such as
// a remainder that is too small for a stripe. They get the replicas of a new file instead. Pieces that lag even after
// that are reported, so that the status shows them.
func (c *conversionRun) protectUnconverted(ctx context.Context) error {
	skippedOnPurpose := c.result.Err == nil && c.result.Left == 0 && !c.result.Partial()
	slices.Sort(c.laggingFiles)
	for files := range slices.Chunk(slices.Compact(c.laggingFiles), movedBatch) {
		places := make([]meta.FileOffset, len(files))
		for i, ino := range files {
			places[i].Ino = ino
		}
		if skippedOnPurpose {
			if err := c.replicateLagging(ctx, places); err != nil {
				return err
			}
		}
		if err := c.reportLag(ctx, places); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// replicateLagging gives the lagging pieces of some files as many replicas as their layouts ask for. Stripes that
// clones share stay, because each clone would get blocks of its own. So do pieces that the members could not
// keep safer.
func (c *conversionRun) replicateLagging(ctx context.Context, places []meta.FileOffset) error {
	lagging, err := c.firstLaggingPieces(places)
	if err != nil {
		return err
	}

	failuresMax := placement.RedundancyCheckerFor(c.repairOpts.Members()).FailuresMax()
	var improvable []meta.FileOffset
	for _, p := range lagging {
		if int(p.Failures) >= failuresMax {
			continue
		}
		improvable = append(improvable, p.FileOffset)

		v, err := c.repairOpts.View()
		if err != nil {
			return err
		}
		found, err := v.ToConvertOf(p.Ino, c.opts.Before)
		v.Close()
		if err != nil && !errors.Is(err, fault.NotExist) {
			return err
		}

		weakStripes := slices.DeleteFunc(found.Pieces, func(piece meta.ExtentNeedingRelayout) bool {
			at := piece.Extent.Location
			return !at.IsStriped() || int(at.Parity) >= piece.Layout.ToleratedFailures() || piece.Names != 1
		})
		if err := c.replicate(ctx, weakStripes); err != nil {
			return err
		}
	}

	raised, err := c.raiseGoals(ctx, improvable)
	if raised {
		c.result.GoalsUpdated += len(improvable)
	}
	return err
}

// reportLag asks for a SearchLag if one of the files has a lagging piece that the state does not know of.
func (c *conversionRun) reportLag(ctx context.Context, places []meta.FileOffset) error {
	lagging, err := c.firstLaggingPieces(places)
	if err != nil || len(lagging) == 0 {
		return err
	}
	weakest := slices.MinFunc(lagging, func(a, b meta.LaggingPiece) int { return int(a.Failures) - int(b.Failures) })

	v, err := c.repairOpts.View()
	if err != nil {
		return err
	}
	op, needed, err := v.PlanLagReport(&weakest)
	v.Close()
	if needed {
		_, err = c.repairOpts.Propose(ctx, op)
	}
	return err
}
