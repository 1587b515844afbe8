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

// Encrypt converts data that was stored before the cluster had a data key. The pool encrypts everything that it writes,
// so each plaintext piece is simply read, written as a new extent and committed, as in defragmentation. Pieces with an
// erasure-coded layout go into new stripes. Files that share blocks still share them afterwards.
//
// A walk keeps no state for the next one. So if it is interrupted between two files that share blocks, they end up with
// separate copies.

// EncryptOptions configures Encrypt.
type EncryptOptions struct {
	// BeforeBatch is called before each batch, and ends the walk by returning an error.
	BeforeBatch func() error
	AfterBatch  func(bytes int64) // receives the number of bytes that each batch encrypted
}

// EncryptResult is the result of Encrypt.
type EncryptResult struct {
	Found int   // plaintext pieces
	Left  int   // those of them that could not be encrypted
	Err   error // why a piece was left; nil if only because of concurrent changes
}

// PlainBytes returns the amount of file data that is not encrypted.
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

// Encrypt walks over all extents once, and encrypts those in plaintext. Calls must not overlap.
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

// encryptionRun holds the state of one call of Encrypt.
type encryptionRun struct {
	*Rewriter
	opts             EncryptOptions
	stripeRun        conversionRun
	newExtentsBySpan map[blockstore.Span][]extent.Extent // the encrypted replacement of each shared span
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

// packStripes adds the pieces in list to new stripes. If list is nil, it writes the stripes that are still pending.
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

// extentEncryptionPlan describes the replacement of one plaintext piece.
type extentEncryptionPlan struct {
	repair.CopyPlan
	isShared      bool // other records refer to the same blocks
	reusesExtents bool // Next was written and committed for another record
}

// encryptBatch replaces plaintext pieces with encrypted ones. Of several pieces that share their blocks, only the first
// writes new extents. The others are returned, so that the next call can reuse these extents.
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
			plan.NewExtents = shiftExtentsTo(next, piece.Extent)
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

	restartMark := e.repairOpts.Pool.RestartMark()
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
				e.newExtentsBySpan[span] = plan.NewExtents
			}
			continue
		}

		e.result.Left++
		if plan.reusesExtents {
			delete(e.newExtentsBySpan, span) // the replacement may have been freed
		}
		if !errors.Is(plan.Err, fault.Conflict) && !errors.Is(plan.Err, fault.NotExist) && ctx.Err() == nil {
			e.result.Err = plan.Err
		}
	}

	e.opts.AfterBatch(bytes)
	return postponed
}

// shiftExtentsTo returns a copy of list with the file offset and the tail of old.
func shiftExtentsTo(list []extent.Extent, old extent.Extent) []extent.Extent {
	list = slices.Clone(list)
	shift := old.Off - list[0].Off
	for i := range list {
		list[i].Off += shift
	}
	list[len(list)-1].Tail = old.Tail
	return list
}

// writeEncrypted writes the new extents of a piece, unless the plan reuses those of another record.
func (e *encryptionRun) writeEncrypted(ctx context.Context, plan *extentEncryptionPlan) error {
	v, err := e.repairOpts.View()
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
	if err := e.repairOpts.Pool.Read(ctx, old.Span, old.Location, data); err != nil {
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
	members := e.repairOpts.Members()
	for _, written := range pieces {
		if !mayReplace(members, file.Layout, extent.Map{old}, written.Location.Peers) || !written.Location.IsSealed() {
			e.repairer.Discard(&plan.CopyPlan)
			return fault.New("encrypt", fault.Unreachable, "fewer peers are available than it has now")
		}
	}
	return nil
}

// commit switches the file to the new extents, provided that all their holders have synced them.
func (e *encryptionRun) commit(ctx context.Context, plan *extentEncryptionPlan, synced map[cluster.PeerID]bool) error {
	for _, id := range plan.NewHolders {
		if !synced[id] {
			e.repairer.Discard(&plan.CopyPlan)
			return fault.New("encrypt", fault.Unreachable, "%s could not sync it", id.Short())
		}
	}
	op := meta.ReplaceExtents{Ino: plan.Ino, Old: []extent.Extent{plan.Extent}, New: plan.NewExtents}
	if plan.isShared {
		return e.repairer.Replace(ctx, &plan.CopyPlan,
			meta.ReplaceSharedExtents{ReplaceExtents: op, Again: plan.reusesExtents})
	}
	return e.repairer.Replace(ctx, &plan.CopyPlan, op)
}
