package rewrite

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"dfs/blockstore"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// Encryption of data that was stored before the cluster had a data key. The pool encrypts everything that it writes, so
// each plain piece is read, written as a new extent and committed, like pieces that are defragmented. Pieces for
// stripes are packed. Files that share blocks still share them afterwards.
//
// A walk keeps no state for the next one. So if it is interrupted between two files that share blocks, each of them
// gets blocks of its own.

// EncryptOptions is the task of Encrypt.
type EncryptOptions struct {
	// BeforeBatch is called before each batch, and returns an error if Encrypt must end.
	BeforeBatch func() error
	AfterBatch  func(bytes int64) // called after each batch
}

// EncryptResult is the result of Encrypt.
type EncryptResult struct {
	Found int   // plain pieces
	Left  int   // those of them that are still plain
	Err   error // the reason for one of them, unless it was a concurrent change
}

// PlainBytes returns the number of bytes of files that are not encrypted.
func (rw *Rewriter) PlainBytes(ctx context.Context) (bytes int64, err error) {
	err = rw.forEachPlainBatch(ctx, func(list []meta.ExtentNeedingRelayout) error {
		for _, piece := range list {
			bytes += piece.Extent.Span.Bytes()
		}
		return nil
	})
	return bytes, err
}

func (rw *Rewriter) forEachPlainBatch(ctx context.Context, fn func([]meta.ExtentNeedingRelayout) error) error {
	return walkExtents(ctx, rw,
		func(
			v *meta.StateView, at meta.ExtentScanCursor,
		) ([]meta.ExtentNeedingRelayout, meta.ExtentScanCursor, bool, error) {
			return v.Unencrypted(at, repair.WalkStep)
		}, fn)
}

// Encrypt walks over all extents once and encrypts those that are plain. Two calls must not run at the same time.
func (rw *Rewriter) Encrypt(ctx context.Context, opts EncryptOptions) (result EncryptResult, err error) {
	e := encryptionRun{Rewriter: rw, opts: opts, newExtentsBySpan: map[blockstore.Span][]extent.Extent{}}
	e.stripeRun = conversionRun{Rewriter: rw, opts: ConvertOptions{Files: []meta.Ino{}}}
	e.stripeRun.rate.Limit = rw.repairOpts.Rate
	if err = rw.forEachPlainBatch(ctx, func(list []meta.ExtentNeedingRelayout) error {
		return e.encryptPieces(ctx, list)
	}); err == nil {
		err = e.packStripes(ctx, nil)
	}

	e.result.Left += e.stripeRun.result.Left
	if e.result.Err == nil {
		e.result.Err = e.stripeRun.result.Err
	}
	return e.result, err
}

// encryptionRun is one run of Encrypt.
type encryptionRun struct {
	*Rewriter
	opts             EncryptOptions
	stripeRun        conversionRun
	newExtentsBySpan map[blockstore.Span][]extent.Extent // new extents for shared ones, at offset 0 of a file
	result           EncryptResult
}

func (e *encryptionRun) encryptPieces(ctx context.Context, list []meta.ExtentNeedingRelayout) error {
	e.result.Found += len(list)
	var forStripes, forReplicas []meta.ExtentNeedingRelayout
	for _, piece := range list {
		if piece.Layout.IsStriped() && piece.Names == 1 {
			forStripes = append(forStripes, piece)
		} else {
			forReplicas = append(forReplicas, piece)
		}
	}

	for len(forReplicas) > 0 {
		n := 0
		bytes := int64(0)
		for n < min(repair.BatchExtents, len(forReplicas)) && bytes < repair.BatchBytes {
			bytes += forReplicas[n].Extent.Span.Bytes()
			n++
		}

		for pending := forReplicas[:n]; len(pending) > 0; {
			if err := e.opts.BeforeBatch(); err != nil {
				return err
			}
			pending = e.encryptBatch(ctx, pending)
			if ctx.Err() != nil {
				return ctx.Err()
			}
		}
		forReplicas = forReplicas[n:]
	}

	return e.packStripes(ctx, forStripes)
}

// packStripes makes stripes of pieces; nil: of those that wait for others.
func (e *encryptionRun) packStripes(ctx context.Context, list []meta.ExtentNeedingRelayout) error {
	if err := e.opts.BeforeBatch(); err != nil {
		return err
	}
	before := e.stripeRun.result.Bytes
	var err error
	if list == nil {
		err = e.stripeRun.flushRemainder(ctx)
	} else {
		err = e.stripeRun.convertFound(ctx, meta.RelayoutScanResult{Pieces: list})
	}
	err = cmp.Or(err, e.stripeRun.awaitStripes(ctx, 0))
	e.opts.AfterBatch(e.stripeRun.result.Bytes - before)
	return err
}

// extentEncryptionPlan is the replacement of one plain piece.
type extentEncryptionPlan struct {
	repair.CopyPlan
	isShared      bool // other records name the same blocks
	reusesExtents bool // next is already named by another record
}

// encryptBatch replaces plain pieces by encrypted ones. Pieces that share their blocks come one after the other, so it
// may return some for the next call.
func (e *encryptionRun) encryptBatch(
	ctx context.Context, list []meta.ExtentNeedingRelayout,
) (postponed []meta.ExtentNeedingRelayout) {
	var batch []*extentEncryptionPlan
	spansInBatch := map[blockstore.Span]bool{}
	for _, piece := range list {
		plan := &extentEncryptionPlan{isShared: piece.Names != 1}
		span := piece.Extent.Span
		plan.Ino = piece.Ino
		plan.Extent = piece.Extent
		if next, known := e.newExtentsBySpan[span]; known {
			plan.reusesExtents = true
			plan.Next = shiftExtentsTo(next, piece.Extent)
		} else if plan.isShared && spansInBatch[span] {
			postponed = append(postponed, piece)
			continue
		} else if plan.isShared && sharedPiecesMax.Full(len(e.newExtentsBySpan)) {
			e.result.Left++ // the next walk sees it again
			continue
		}
		spansInBatch[span] = true
		batch = append(batch, plan)
	}

	restartMark := e.Rewriter.repairOpts.Pool.RestartMark()
	size := func(i int) int64 { return batch[i].Extent.Span.Bytes() }
	repair.ForEachSized(len(batch), size, func(i int) { batch[i].Err = e.writeEncrypted(ctx, batch[i]) })
	var plans []repair.CopyPlan
	for _, plan := range batch {
		plans = append(plans, plan.CopyPlan)
	}

	synced := e.repairer.Sync(ctx, plans, restartMark)
	repair.ForEachSized(len(batch), func(int) int64 { return 0 }, func(i int) {
		if plan := batch[i]; plan.Err == nil {
			plan.Err = e.commit(ctx, plan, synced)
		}
	})

	bytes := int64(0)
	for _, plan := range batch {
		span := plan.Extent.Span
		if plan.Err == nil {
			bytes += span.Bytes()
			if plan.isShared {
				e.newExtentsBySpan[span] = plan.Next
			}
			continue
		}

		e.result.Left++
		if plan.reusesExtents {
			delete(e.newExtentsBySpan, span) // the new extents may be gone
		}
		if !errors.Is(plan.Err, fault.Conflict) && !errors.Is(plan.Err, fault.NotExist) && ctx.Err() == nil {
			e.result.Err = plan.Err
		}
	}

	e.opts.AfterBatch(bytes)
	return postponed
}

// shiftExtentsTo returns the extents in list for a record with the same blocks in another place.
func shiftExtentsTo(list []extent.Extent, old extent.Extent) []extent.Extent {
	list = slices.Clone(list)
	shift := old.Off - list[0].Off
	for i := range list {
		list[i].Off += shift
	}
	list[len(list)-1].Tail = old.Tail
	return list
}

// writeEncrypted writes the new extents of a piece, unless another record has them already.
func (e *encryptionRun) writeEncrypted(ctx context.Context, plan *extentEncryptionPlan) error {
	v, err := e.Rewriter.repairOpts.View()
	if err != nil {
		return err
	}
	file, err := v.Stat(plan.Ino)
	v.Close()
	if err == nil {
		err = e.repairer.Recall(ctx, file)
	}
	if err != nil || plan.reusesExtents {
		return err
	}

	old := plan.Extent
	if err := e.encryptRate.Wait(ctx, old.Span.Bytes()); err != nil {
		return err
	}
	data := make([]byte, old.Span.Bytes())
	if err := e.Rewriter.repairOpts.Pool.Read(ctx, old.Span, old.Location, data); err != nil {
		return err
	}

	owner := blockstore.ExtentOwner{
		Ino:     uint64(plan.Ino),
		Off:     old.Off,
		Session: e.repairer.Session(),
		Time:    int64(file.Mtime),
	}
	pieces, err := e.writeReplacement(ctx, extent.Map{old}, data, owner, file.Layout)
	if err != nil {
		return err
	}

	plan.AddWritten(owner.Session, pieces, old.Off, old.Tail)
	members := e.Rewriter.repairOpts.Members()
	for _, written := range pieces {
		if !mayReplace(members, file.Layout, extent.Map{old}, written.Location.Peers) || !written.Location.IsSealed() {
			e.repairer.Discard(&plan.CopyPlan)
			return fault.New("encrypt", fault.Unreachable, "fewer peers are available than it has now")
		}
	}
	return nil
}

// commit makes the file name the new extents if they are on disk.
func (e *encryptionRun) commit(ctx context.Context, plan *extentEncryptionPlan, synced map[cluster.PeerID]bool) error {
	for _, id := range plan.New {
		if !synced[id] {
			e.repairer.Discard(&plan.CopyPlan)
			return fault.New("encrypt", fault.Unreachable, "%s could not sync it", id.Short())
		}
	}
	op := meta.ReplaceExtents{Ino: plan.Ino, Old: []extent.Extent{plan.Extent}, New: plan.Next}
	if plan.isShared {
		return e.repairer.Replace(ctx, &plan.CopyPlan,
			meta.ReplaceSharedExtents{ReplaceExtents: op, Again: plan.reusesExtents})
	}
	return e.repairer.Replace(ctx, &plan.CopyPlan, op)
}
