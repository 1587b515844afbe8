package rewrite

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/cluster/job"
	"dfs/cluster/striping"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/caps"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// Data with an erasure-coded layout is first written as replicas. Once it has not changed for a while, Convert gathers
// pieces of many files into the data shards of a stripe. The shards are synced and read back before an op switches the
// files to them, and only that op frees the replicas. So after a crash the files refer either to the replicas or to the
// stripe, and the sweep deletes whichever is orphaned.
//
// Files whose layout has changed are converted too: to stripes of another shape, or back to replicas, which are also
// synced before the switch. If only the replica count has changed, meta.UpdateReplicaGoals records it, and repair does
// the rest.
//
// Package striping decides which pieces share a stripe, and when a stripe is written.
const (
	convertViewExtents = 4 << 10 // extents per view

	_ = uint(meta.PackMax - striping.MaxPieces) // compile-time check that one op can hold a stripe's pieces
)

// sharedPiecesMax limits the number of shared spans whose references a walk tracks at a time.
var sharedPiecesMax = caps.New("shared pieces in a conversion", 1<<16, 4)

// ConvertOptions configures Convert.
type ConvertOptions struct {
	Before time.Time // data that was written later is not converted
	Rate   int64     // read rate limit in bytes/s
	// Files, unless nil, lists the files to convert. They are converted completely, even if the last stripe is small.
	Files []meta.Ino
	// Changes, unless nil, restricts a walk without Files to the dirty files.
	Changes *DirtyFileTracker
	// From is the previous walk's ConvertResult.Next. Shared spans that sort before it are skipped.
	From blockstore.Span
}

// ConvertResult is the result of Convert.
type ConvertResult struct {
	Bytes           int64 // bytes moved to stripes, or from stripes to replicas
	Stripes         int   // stripes written
	GoalsUpdated    int   // files whose replica count was updated
	UnderReplicated int   // extents of the listed files that await more replicas
	Left            int   // pieces that could not be converted
	HasRecent       bool  // some pieces were skipped because they were written too recently
	HasPlaintext    bool  // some replicas are not encrypted
	Err             error // why pieces were left; nil if only because of concurrent changes

	Packed       int  // pieces of small files that were moved into packs
	MayPackLater bool // a later walk may be able to pack more

	Next blockstore.Span // first shared span that exceeded sharedPiecesMax; zero if none did
}

// Partial reports whether another walk must continue at Next.
func (c ConvertResult) Partial() bool { return c.Next != blockstore.Span{} }

// Convert walks over all extents once, and converts those that do not match their files' layouts.
func (rw *Rewriter) Convert(ctx context.Context, opts ConvertOptions) (result ConvertResult, err error) {
	c := conversionRun{Rewriter: rw, opts: opts, sharersBySpan: map[blockstore.Span][]meta.ExtentNeedingRelayout{}}
	c.rate.Limit = opts.Rate
	if opts.Files != nil {
		err = c.convertFiles(ctx)
	} else {
		err = c.convertAll(ctx)
	}
	if err == nil {
		err = c.flushRemainder(ctx)
	}
	err = cmp.Or(err, c.awaitStripes(ctx, 0))
	if err == nil || errors.Is(err, fault.NoSpace) { // the pieces that found no space may lag for long
		err = cmp.Or(err, c.protectUnconverted(ctx))
	}
	return c.result, err
}

// conversionRun holds the state of one call of Convert.
type conversionRun struct {
	*Rewriter
	opts            ConvertOptions
	collector       striping.Collector[meta.ExtentNeedingRelayout]
	sharersBySpan   map[blockstore.Span][]meta.ExtentNeedingRelayout // references to shared spans, until all are found
	packs           map[string]*pendingPack                          // by peersKey
	rate            job.RateLimiter
	stripesInFlight []*stripeInFlight // oldest first
	bytesInFlight   int64             // total size of their shards
	laggingFiles    []meta.Ino        // see meta.RelayoutScanResult.Lagging
	result          ConvertResult
}

func (c *conversionRun) convertAll(ctx context.Context) error {
	changes := cmp.Or(c.opts.Changes, new(DirtyFileTracker))
	v, err := c.repairOpts.View()
	if err != nil {
		return err
	}
	usage, err := v.Usage()
	v.Close()
	if err != nil {
		return err
	}

	changedFiles, scanAll := changes.takeFiles(usage.Extents)
	err = walkExtents(ctx, c.Rewriter,
		func(
			v *meta.StateView, at meta.ExtentScanCursor,
		) (meta.RelayoutScanResult, meta.ExtentScanCursor, bool, error) {
			if scanAll {
				return v.ToConvert(at, convertViewExtents, c.opts.Before)
			}
			return v.ToConvertIn(changedFiles, at, convertViewExtents, c.opts.Before)
		}, func(found meta.RelayoutScanResult) error {
			for _, ino := range found.Files {
				changes.dirtyFiles.Add(ino) // stays dirty until a walk finds no work in it
			}
			return c.convertFound(ctx, found)
		})

	// takeFiles has cleared the dirty files, so mark them again after an error.
	if err != nil && scanAll {
		changes.dirtyFiles.MarkAll()
	} else if err != nil {
		for _, ino := range changedFiles {
			changes.dirtyFiles.Add(ino)
		}
	}
	return err
}

func (c *conversionRun) convertFiles(ctx context.Context) error {
	for _, ino := range c.opts.Files {
		v, err := c.repairOpts.View()
		if err != nil {
			return err
		}
		found, err := v.ToConvertOf(ino, c.opts.Before)
		v.Close()
		if errors.Is(err, fault.NotExist) {
			continue
		}
		if err != nil {
			return err
		}
		if err := c.convertFound(ctx, found); err != nil {
			return err
		}
		if err := c.dropSurplusOfFile(ctx, ino); err != nil {
			return err
		}
	}
	return nil
}

// dropSurplusOfFile drops a file's surplus replicas. It only counts the missing ones, which the leader restores.
func (c *conversionRun) dropSurplusOfFile(ctx context.Context, ino meta.Ino) error {
	v, err := c.repairOpts.View()
	if err != nil {
		return err
	}
	surplus, underReplicated, err := v.ReplicaImbalance(ino)
	file, statErr := v.Stat(ino)
	v.Close()
	if err = errors.Join(err, statErr); errors.Is(err, fault.NotExist) {
		return nil
	}

	c.result.UnderReplicated += underReplicated
	members := c.repairOpts.Members()
	var plans []repair.CopyPlan
	for _, s := range surplus {
		plans = append(plans, c.planSurplusDrop(members, s, file))
	}
	c.switchHolders(ctx, plans, "surplus copies are left to the leader")
	return cmp.Or(err, ctx.Err())
}

// convertFound converts the pieces of one scan result. Pieces that do not fill a stripe or a pack yet stay pending.
func (c *conversionRun) convertFound(ctx context.Context, found meta.RelayoutScanResult) error {
	c.result.HasRecent = c.result.HasRecent || found.Young
	c.result.HasPlaintext = c.result.HasPlaintext || found.Plain
	c.laggingFiles = append(c.laggingFiles, found.Lagging...)

	for offsets := range slices.Chunk(found.WrongGoals, meta.ListMax) {
		if _, err := c.repairOpts.Propose(ctx, meta.UpdateReplicaGoals{Spots: offsets}); err != nil {
			return err
		}
		c.result.GoalsUpdated += len(offsets)
	}

	var toReplicate []meta.ExtentNeedingRelayout
	for _, piece := range found.Pieces {
		if !piece.Layout.IsStriped() {
			if piece.Names == 1 {
				toReplicate = append(toReplicate, piece)
			}
			continue
		}
		list := []meta.ExtentNeedingRelayout{piece}
		if piece.Names > 1 {
			if list = c.collectSharers(piece); list == nil {
				continue
			}
		}
		if err := c.addToStripe(ctx, list); err != nil {
			return err
		}
	}

	if err := c.replicate(ctx, toReplicate); err != nil {
		return err
	}
	return c.collectSmallPieces(ctx, found)
}

// collectSharers gathers the pieces that refer to the same blocks as piece, so that they can still share them after the
// conversion. It returns all of them once the last one is found, and nil until then. It also returns nil if their
// layouts differ, or if they are too many for one op.
func (c *conversionRun) collectSharers(piece meta.ExtentNeedingRelayout) []meta.ExtentNeedingRelayout {
	// If the table is full, leave the last quarter of its spans to the next walk.
	if c.sharersBySpan[piece.Extent.Span] == nil && c.isSpanInThisWalk(piece.Extent.Span) &&
		sharedPiecesMax.Full(len(c.sharersBySpan)) {
		later := slices.SortedFunc(maps.Keys(c.sharersBySpan), compareSpans)[len(c.sharersBySpan)*3/4:]
		for _, s := range later {
			delete(c.sharersBySpan, s)
		}
		c.result.Next = later[0]
	}

	if !c.isSpanInThisWalk(piece.Extent.Span) {
		return nil
	}
	list := append(c.sharersBySpan[piece.Extent.Span], piece)
	if len(list) < int(piece.Names) {
		c.sharersBySpan[piece.Extent.Span] = list
		return nil
	}

	delete(c.sharersBySpan, piece.Extent.Span)
	shape := striping.Shape(piece.Layout)
	if len(list) > striping.MaxPieces ||
		slices.ContainsFunc(list, func(o meta.ExtentNeedingRelayout) bool {
			return striping.Shape(o.Layout) != shape
		}) {
		return nil
	}
	return list
}

// isSpanInThisWalk reports whether this walk collects the references to a shared span. Successive walks cover
// successive ranges of spans. Otherwise spans that can never be converted could fill the table every time.
func (c *conversionRun) isSpanInThisWalk(s blockstore.Span) bool {
	return compareSpans(s, c.opts.From) >= 0 && (!c.result.Partial() || compareSpans(s, c.result.Next) < 0)
}

func compareSpans(a, b blockstore.Span) int {
	return cmp.Or(bytes.Compare(a.Extent[:], b.Extent[:]), cmp.Compare(a.First, b.First), cmp.Compare(a.Count, b.Count))
}

// addToStripe adds pieces that share their blocks to a pending stripe. If that stripe is full, it is written first.
func (c *conversionRun) addToStripe(ctx context.Context, list []meta.ExtentNeedingRelayout) error {
	full, isFull := c.collector.Put(list[0].Layout, list[0].Extent.Span.Count, list...)
	if !isFull {
		return nil
	}
	return c.beginStripe(ctx, full)
}

// replicate converts erasure-coded pieces back to replicas.
func (c *conversionRun) replicate(ctx context.Context, list []meta.ExtentNeedingRelayout) error {
	plans := make([]repair.CopyPlan, len(list))
	view := c.repairOpts.Members()
	onSiteMembers := countOnSiteMembers(&view)
	for i, piece := range list {
		want := placement.TargetCopies(piece.Layout, onSiteMembers)
		plans[i].UnderReplicated = meta.UnderReplicated{Ino: piece.Ino, Extent: piece.Extent}
		plans[i].Want = want
		plans[i].Have = min(want, onSiteMembers) - 1
	}

	for len(plans) > 0 && ctx.Err() == nil {
		n := repair.BatchSize(plans)
		c.repairer.RestoreBatch(ctx, plans[:n])
		for _, p := range plans[:n] {
			switch {
			case p.Err == nil:
				c.result.Bytes += p.Extent.Span.Bytes()
				continue
			case !errors.Is(p.Err, fault.Conflict):
				c.result.Err = p.Err
			}
			c.result.Left++
		}
		plans = plans[n:]
	}
	return ctx.Err()
}

// flushRemainder writes the pending packs and stripes that are large enough to be worthwhile.
func (c *conversionRun) flushRemainder(ctx context.Context) error {
	if err := c.packRemainder(ctx); err != nil {
		return err
	}
	for _, pending := range c.collector.Remaining(c.opts.Files != nil) {
		if err := c.beginStripe(ctx, pending); err != nil {
			return err
		}
	}
	return nil
}

// makeStripe writes and commits one stripe, and returns the number of file bytes in it. peersGainingSpace may receive a
// shard even if they are full; see checkStripeSpace.
func (rw *Rewriter) makeStripe(
	ctx context.Context, pending striping.PendingStripe[meta.ExtentNeedingRelayout], peersGainingSpace []cluster.PeerID,
) (int64, error) {
	layout := pending.Layout
	pieces := pending.Pieces
	far, err := rw.repairer.OffsiteStripeHolders(layout, pieces)
	if err != nil {
		return 0, err
	}
	if err := rw.recallAll(ctx, pieces); err != nil {
		return 0, err
	}

	shardBlocks := striping.ShardBlocks(pending.Blocks, layout)
	data := make([]byte, int64(layout.Data)*int64(shardBlocks)*blockstore.Size)
	op := meta.MakeStripe{Pieces: rw.readPieces(ctx, pieces, data)}

	// Another conversion may have taken the pieces during the read. Check now, to avoid a useless write.
	if err := rw.checkNotYetStriped(pieces); err != nil {
		return 0, err
	}
	if len(op.Pieces) == 0 {
		return 0, fault.New("convert", fault.Unreachable, "none of %d pieces can be read", len(pieces))
	}

	session := rw.repairer.Session()
	owner := blockstore.ExtentOwner{Ino: uint64(meta.Striped), Session: session, Time: time.Now().UnixNano()}
	s, err := rw.repairOpts.Pool.WriteStripe(ctx, data, owner, layout, peersGainingSpace...)
	if err != nil {
		return 0, err
	}

	op.Stripe = meta.Stripe{
		ID:     s.ID,
		Data:   layout.Data,
		Parity: layout.Parity,
		Blocks: s.Blocks,
		Peers:  s.Peers,
		Key:    s.Key,
	}
	err = rw.repairer.CopyStripeOffsite(ctx, &op.Stripe, owner, far...)
	op.Stripe.Far = far
	if err != nil {
		rw.deleteShardsLater(&op.Stripe)
		return 0, err
	}
	if err := rw.commitStripe(ctx, session, op, pieces); err != nil {
		return 0, err
	}

	bytes := int64(0)
	for _, p := range op.Pieces {
		bytes += p.Span.Bytes()
	}
	return bytes, nil
}

// recallAll recalls the delegations of the pieces' files. If a mount does not answer, the op later skips its files.
func (rw *Rewriter) recallAll(ctx context.Context, pieces []meta.ExtentNeedingRelayout) error {
	last := meta.Ino(0)
	for _, piece := range pieces {
		if piece.Ino == last || piece.DelegatedTo == 0 {
			continue
		}
		last = piece.Ino
		if err := rw.repairer.Recall(ctx, meta.Inode{Ino: piece.Ino, DelegatedTo: piece.DelegatedTo}); err != nil &&
			ctx.Err() != nil {
			return err
		}
	}
	return nil
}

// readPieces reads pieces into consecutive slots of data. Adjacent pieces that refer to the same blocks share one slot.
// It returns the pieces that it could read, with their offsets in data.
func (rw *Rewriter) readPieces(
	ctx context.Context, pieces []meta.ExtentNeedingRelayout, data []byte,
) (list []meta.PackedPiece) {
	var firstPieces []int // index of the first piece of each slot
	var blockOffsets []uint32
	offset := uint32(0)
	for i, piece := range pieces {
		if i == 0 || piece.Extent.Span != pieces[i-1].Extent.Span {
			firstPieces = append(firstPieces, i)
			blockOffsets = append(blockOffsets, offset)
			offset += piece.Extent.Span.Count
		}
	}

	errs := make([]error, len(firstPieces))
	size := func(i int) int64 { return pieces[firstPieces[i]].Extent.Span.Bytes() }
	repair.ForEachSized(len(firstPieces), size, func(i int) {
		piece := pieces[firstPieces[i]]
		from := int64(blockOffsets[i]) * blockstore.Size
		dst := data[from : from+size(i)]
		errs[i] = rw.repairOpts.Pool.Read(ctx, piece.Extent.Span, piece.Extent.Location, dst)
		if errs[i] != nil {
			clear(dst)
		} else if piece.Extent.Tail != 0 && piece.Names == 1 {
			clear(dst[len(dst)-blockstore.Size+int(piece.Extent.Tail):])
		}
	})

	slot := -1
	for i, piece := range pieces {
		if slot+1 < len(firstPieces) && firstPieces[slot+1] == i {
			slot++
		}
		if errs[slot] == nil {
			e := piece.Extent
			list = append(list, meta.PackedPiece{
				Ino:  piece.Ino,
				Off:  e.Off,
				Span: e.Span,
				Tail: e.Tail,
				At:   blockOffsets[slot],
			})
		}
	}
	return list
}

func (rw *Rewriter) deleteShardsLater(s *meta.Stripe) {
	for i, p := range s.Peers {
		rw.repairOpts.Pool.DeleteLater(s.Shard(i).Span, append(slices.Clone(s.Far), p)...)
	}
}
