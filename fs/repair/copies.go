package repair

import (
	"context"
	"errors"
	"math"
	"slices"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
)

const (
	WalkStep     = 4096      // records scanned per view
	BatchExtents = WalkStep  // maximum extents copied between two syncs
	BatchBytes   = 128 << 20 // maximum bytes copied between two syncs
	parallelMax  = 4         // maximum concurrent tasks that buffer up to 4 MiB each
	copiesMax    = 64        // maximum concurrent copies
	copyBytesMax = 16 << 20  // maximum bytes in concurrent copies

	// Receivers pull their data directly from the holders, so concurrency grows with the cluster.
	peersPerCopyBudget = 4 // peers per additional copyBytesMax
	copyBudgetsMax     = 8 // the highest multiple of copyBytesMax
)

// RestoreCopies re-replicates under-replicated extents, and spreads crowded ones (see spread.go). It returns how many
// extents it restored, and how many remain.
//
// It scans all extents once per loss margin, starting with those closest to data loss, and starts over if a new failure
// lowers the smallest margin. Pieces that must be resent to an off-site peer come last.
func (rp *Repairer) RestoreCopies(ctx context.Context) (restored, remaining int, err error) {
	for again := true; again && err == nil; {
		var margins []int
		if margins, err = rp.lossMargins(); err != nil {
			return restored, 0, err
		}

		round := repairRound{Repairer: rp, startMargins: margins}

		// Each lower margin gets a scan of its own. The final scan takes everything that is left.
		for i := 0; i < len(margins)-1 && !round.riskIncreased && err == nil; i++ {
			_, err = round.walk(ctx, margins[i])
		}
		if !round.riskIncreased && err == nil {
			remaining, err = round.walk(ctx, math.MaxInt)
		}

		if round.postponedOffsite && !round.riskIncreased && err == nil {
			round.includeOffsite = true
			round.startMargins, err = rp.lossMargins()
			if err == nil {
				remaining, err = round.walk(ctx, math.MaxInt)
			}
		}

		restored += round.restoredCount
		again = round.riskIncreased
	}
	return restored, remaining, err
}

// lossMargins returns the loss margins of the under-replicated extents in ascending order. A loss margin is the number
// of additional replicas or shards that an extent can lose and still be read.
func (rp *Repairer) lossMargins() ([]int, error) {
	v, err := rp.opts.View()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	s, err := v.Safety()
	return s.Spares, err
}

// repairRound is one round of RestoreCopies.
type repairRound struct {
	*Repairer
	startMargins  []int // lossMargins when the round began
	restoredCount int
	riskIncreased bool // the smallest loss margin has dropped since then

	postponedOffsite bool // a plan failed with errNeedsOffsiteCopy
	includeOffsite   bool // the current scan executes such plans
}

// walk repairs the extents whose loss margin is at most lossMargin. It stops early if it sets r.riskIncreased.
func (r *repairRound) walk(ctx context.Context, lossMargin int) (remaining int, err error) {
	var pos meta.ExtentScanCursor
	for done := false; !done; {
		var plans []CopyPlan
		if plans, pos, done, err = r.nextPlans(pos, lossMargin); err != nil {
			return remaining, err
		}

		for len(plans) > 0 && ctx.Err() == nil {
			n := BatchSize(plans)
			if r.includeOffsite {
				n = min(n, parallelMax) // small batches, to notice a new failure soon
			}
			for i := range n {
				plans[i].postponeOffsite = !r.includeOffsite
			}

			restored := r.RestoreBatch(ctx, plans[:n])
			for i := range n {
				r.postponedOffsite = r.postponedOffsite || plans[i].Err == errNeedsOffsiteCopy
			}
			r.restoredCount += restored
			remaining = remaining + n - restored
			plans = plans[n:]

			margins, err := r.lossMargins()
			r.riskIncreased = len(margins) > 0 && len(r.startMargins) > 0 && margins[0] < r.startMargins[0]
			if r.riskIncreased || err != nil {
				return remaining, err
			}
		}
		if ctx.Err() != nil {
			return remaining, ctx.Err()
		}
	}
	return remaining, nil
}

// nextPlans returns plans for the next page of repairable extents whose loss margin is at most lossMargin.
func (rp *Repairer) nextPlans(
	pos meta.ExtentScanCursor, lossMargin int,
) ([]CopyPlan, meta.ExtentScanCursor, bool, error) {
	v, err := rp.opts.View()
	if err != nil {
		return nil, pos, false, err
	}
	defer v.Close()
	below, next, done, err := v.Repairs(pos, WalkStep)
	below = slices.DeleteFunc(below, func(s meta.UnderReplicated) bool {
		return !s.Repairable || s.SparePieces() > lossMargin
	})
	if err != nil || len(below) == 0 {
		return nil, next, done, err
	}
	plans, err := rp.plansFor(v, below)
	return plans, next, done, err
}

// plansFor returns a plan for each record. The records must come from v, in map order.
func (rp *Repairer) plansFor(v *meta.StateView, records []meta.UnderReplicated) (_ []CopyPlan, err error) {
	plans := make([]CopyPlan, len(records))
	byID := map[blockstore.ID][]*CopyPlan{}
	var counts PieceCountsByExtent
	for i, s := range records {
		plans[i].UnderReplicated = s
		if s.Ino != meta.Striped { // shards are always whole
			plans[i].PieceCount, err = counts.Count(v, s)
			if err != nil {
				return nil, err
			}
		}
		byID[s.Extent.Span.Extent] = append(byID[s.Extent.Span.Extent], &plans[i])
	}

	var deadPeers []cluster.PeerID
	members := rp.opts.Members()
	for i := range plans {
		plans[i].hasDeadHolder = anyDead(&members, plans[i].Extent.Location.Peers)
	}
	for _, m := range members.Peers {
		// Exclude dead peers without reading their pending deletes, which can be very many. They stay excluded even if
		// they return before the copies are made.
		if m.Seen == cluster.Dead {
			deadPeers = append(deadPeers, m.ID)
		} else if err := FindPendingDeleters(v, m.ID, byID); err != nil {
			return nil, err
		}
	}

	for i := range plans {
		plans[i].PendingDeleters = append(plans[i].PendingDeleters, deadPeers...)
	}
	return plans, nil
}

// RestoreBatch copies a batch of extents, syncs the receivers, and commits the plans that succeeded.
func (rp *Repairer) RestoreBatch(ctx context.Context, plans []CopyPlan) (restored int) {
	restartMark := rp.opts.Pool.RestartMark()
	copyBudgets := int64(min(max(len(rp.opts.Members().Peers)/peersPerCopyBudget, 1), copyBudgetsMax))
	size := func(i int) int64 { return plans[i].Extent.Span.Bytes() / copyBudgets }
	var targets shardTargets

	ForEachSized(len(plans), size, func(i int) {
		p := &plans[i]
		p.Err = rp.copyReplicas(ctx, p, &targets)
		if rp.mayBeDataLoss(p.Extent, p.Err) && !p.Extent.Location.IsStriped() {
			p.Err = rp.restoreDamagedPiece(ctx, p)
		}
	})

	// New replicas must be durable before the metadata refers to them.
	rp.failUnsynced(plans, rp.Sync(ctx, plans, restartMark))
	rp.checkReplacements(ctx, plans)
	rp.CommitAll(ctx, PointersTo(plans))

	for i := range plans {
		switch p := &plans[i]; {
		case p.Err == nil:
			restored++
		case !errors.Is(p.Err, fault.Conflict) && ctx.Err() == nil:
			rp.opts.Log.Debug("extent still has too few copies",
				"ino", p.Ino, "extent", p.Extent.Span.Extent, "err", p.Err)
		}
	}
	return restored
}

// checkReplacements runs the drop check for the plans that free replicas when committed: moved shards and rewritten
// pieces.
func (rp *Repairer) checkReplacements(ctx context.Context, plans []CopyPlan) {
	rp.CheckDrops(ctx, len(plans), func(i int) (p *CopyPlan, list []*DropRequest) {
		if p = &plans[i]; p.Ino == meta.Striped {
			list = append(list, NewDropRequest(p.Extent, p.NewHolders...))
		}
		return p, list
	})
}

// copyReplicas creates the missing replicas of plan on peers chosen by the file's layout. It succeeds if it creates at
// least one.
func (rp *Repairer) copyReplicas(ctx context.Context, plan *CopyPlan, targets *shardTargets) error {
	if plan.Ino == meta.Striped {
		return rp.copyShard(ctx, plan, targets)
	}

	v, err := rp.opts.View()
	if err != nil {
		return err
	}
	defer v.Close()
	file, err := v.Stat(plan.Ino)
	if err != nil {
		return err
	}

	owner := blockstore.ExtentOwner{Ino: uint64(plan.Ino), Off: plan.Extent.Off, Time: int64(file.Mtime)}
	e := plan.Extent
	if e.Location.IsStriped() { // too few peers are left for the stripe, so convert it to replicas
		return rp.rewritePiece(ctx, plan, owner, file)
	}

	if rp.opts.DropCheck.isOnReturnedDisk(ctx, plan) {
		return fault.New("raise", fault.Conflict, "a returned disk has a copy")
	}
	if current, err := v.Extents(plan.Ino, e.Off, 1); err == nil && len(current) == 1 &&
		len(current[0].Location.Peers) > len(e.Location.Peers) {
		return fault.New("raise", fault.Conflict, "it has got another copy meanwhile")
	}

	shared, err := v.Shared(e.Span.Extent)
	if err != nil {
		return err
	}
	if !plan.offsiteTarget.IsZero() {
		return rp.copyOffsiteReplica(ctx, plan, owner, file, shared)
	}

	plan.Goal.Zones = file.Layout.Goal().Zones // the record may predate a layout change
	if err := rp.excludeUnhelpfulPeers(plan); err != nil {
		return err
	}
	holders := e.Location.Peers
	policy := rp.opts.PolicyFor(file.Layout, e.Location.Peers)
	plan.NewHolders = rp.sharingPeers(policy, plan, shared)
	missing := plan.missingReplicas() - len(plan.NewHolders)
	coversExtent := plan.CoversExtent(shared)

	// Stores accept only whole extents, so a partial extent is rewritten as a new one.
	if !coversExtent && len(plan.NewHolders) == 0 {
		return rp.rewritePiece(ctx, plan, owner, file)
	}

	var picked []cluster.PeerID
	if coversExtent && missing > 0 {
		// A store accepts each extent only once, so exclude peers that hold or held part of it for other files.
		picked, _, err = policy.Pick(rp.targetMembers(plan), missing, e.Span.Count,
			slices.Concat(holders, PeersOf(shared), plan.PendingDeleters, plan.unhelpfulPeers))
		switch {
		case err == nil || len(plan.NewHolders) > 0:
		case len(shared) > 0:
			return rp.rewritePiece(ctx, plan, owner, file)
		default:
			return err
		}
	}

	for _, to := range picked {
		if err = rp.rate.Wait(ctx, e.Span.Bytes()); err != nil {
			return err
		}
		if err = rp.opts.Pool.Copy(ctx, e.Span, owner, e.Location, to); err == nil {
			plan.NewHolders = append(plan.NewHolders, to)
		}
	}

	if len(plan.NewHolders) == 0 { // every copy failed
		if errors.Is(err, fault.Exist) { // an earlier attempt left a longer copy on the receiver
			return rp.rewritePiece(ctx, plan, owner, file)
		}
		return err
	}
	rp.addHoldersToRecord(plan)
	return nil
}

// addHoldersToRecord sets p.NewExtents to the old record plus p.NewHolders, without any removed peers.
func (rp *Repairer) addHoldersToRecord(p *CopyPlan) {
	e := p.Extent
	members := rp.opts.Members()
	e.Location.Peers = slices.DeleteFunc(slices.Concat(e.Location.Peers, p.NewHolders),
		func(id cluster.PeerID) bool { return members.Find(id) == nil })
	p.NewExtents = []extent.Extent{e}
}

// sharingPeers picks peers that already store the piece for another file. They can become holders without copying any
// data.
func (rp *Repairer) sharingPeers(policy placement.Policy, p *CopyPlan, shared []meta.PeerBlocks) []cluster.PeerID {
	run := blockset.Run{First: p.Extent.Span.First, End: p.Extent.Span.First + p.Extent.Span.Count}
	members := rp.targetMembers(p)
	avoid := slices.Concat(p.Extent.Location.Peers, p.unhelpfulPeers)
	found := false
	for _, m := range members.Peers {
		i := slices.IndexFunc(shared, func(h meta.PeerBlocks) bool { return h.Peer == m.ID })
		if i < 0 || m.Seen != cluster.Alive || !shared[i].Blocks.Covers(run) {
			avoid = append(slices.Clip(avoid), m.ID)
		} else {
			found = found || !slices.Contains(p.Extent.Location.Peers, m.ID)
		}
	}

	if !found {
		return nil
	}
	picked, _, err := policy.Pick(members, p.missingReplicas(), 0, avoid)
	if err != nil {
		return nil
	}
	return picked
}

// rewritePiece reads a piece and writes it as new extents with the file's layout.
func (rp *Repairer) rewritePiece(
	ctx context.Context, plan *CopyPlan, owner blockstore.ExtentOwner, file meta.Inode,
) error {
	e := plan.Extent
	if placement.RedundancyCheckerFor(rp.opts.Members()).NeedsDrained(file.Layout, e.Location) {
		return fault.New("raise", fault.Unreachable, "too few peers are left to replace the drained ones")
	}

	var picked []cluster.PeerID
	if !e.Location.IsStriped() {
		if err := rp.checkRewrite(plan, file.Layout); err != nil {
			return err
		}
	} else {
		var err error
		picked, _, err = rp.opts.PolicyFor(file.Layout, nil).Pick(rp.targetMembers(plan), plan.Want, e.Span.Count, nil)
		if err != nil {
			return err
		}
		if len(picked) <= plan.Have {
			return fault.New("raise", fault.NoSpace, "only %d peers can take a replica", len(picked))
		}
		checker := placement.RedundancyCheckerFor(rp.opts.Members())
		plan.offsiteHolders = checker.FarAmong(file.Layout.Goal(), e.Location.Far)
		if plan.Repairable {
			err = rp.filterOffsiteHolders(plan, rp.targetMembers(plan))
		} else { // the stripe is healthy, and only its layout has changed
			err = rp.checkOffsiteSpace(plan.offsiteHolders, e.Span.Count)
		}
		if err != nil {
			return err
		}
	}

	if err := rp.Recall(ctx, file); err != nil {
		return err
	}
	if err := rp.rate.Wait(ctx, e.Span.Bytes()); err != nil {
		return err
	}

	data := make([]byte, e.Span.Bytes())
	var lost blockset.Set
	err := rp.opts.Pool.Read(ctx, e.Span, e.Location, data)

	// If some blocks of a stripe are permanently lost, save the rest.
	if rp.mayBeDataLoss(e, err) && e.Location.IsStriped() {
		lost, err = rp.opts.DropCheck.readSurvivingBlocks(ctx, e, data)
	}
	if err != nil {
		return err
	}

	owner.Session = rp.Session()
	for _, run := range blocksOf(e).Minus(lost) {
		part := partOf(e, run)
		owner.Off = part.Off
		if err := rp.writePart(ctx, plan, data[part.Off-e.Off:part.End()-e.Off], part.Tail, owner, file); err != nil {
			rp.Discard(plan)
			return err
		}
	}
	for _, run := range lost {
		plan.lostExtents = append(plan.lostExtents, lostExtentPlaceholder(partOf(e, run), picked))
	}
	return nil
}

// checkRewrite returns an error if rewriting the replicated piece of p cannot improve its redundancy. It also sets
// p.offsiteHolders.
func (rp *Repairer) checkRewrite(p *CopyPlan, layout placement.Layout) error {
	members := rp.targetMembers(p)
	holders := p.Extent.Location.Peers
	blocks := p.Extent.Span.Count
	p.offsiteHolders = placement.RedundancyCheckerFor(members).FarAmong(p.Goal, holders)
	if !p.offsiteTarget.IsZero() {
		p.offsiteHolders = append(p.offsiteHolders, p.offsiteTarget)
		picked, _, _ := rp.opts.PolicyFor(layout, nil).Pick(members, p.Want, blocks, nil)
		if !rp.isSafer(p, append(picked, p.offsiteHolders...)) {
			return fault.New("raise", fault.Unreachable, "fewer peers are available than it has now")
		}
		return rp.checkOffsiteSpace(p.offsiteHolders, blocks)
	}
	if _, _, err := rp.opts.PolicyFor(layout, holders).Pick(members, 1, blocks,
		slices.Concat(holders, p.unhelpfulPeers)); err != nil {
		return err // no peer is available besides the current holders
	}
	return rp.filterOffsiteHolders(p, members)
}

// filterOffsiteHolders removes dead, draining and full peers from p.offsiteHolders. It returns an error if p cannot be
// sent to the remaining ones now.
func (rp *Repairer) filterOffsiteHolders(p *CopyPlan, members cluster.View) error {
	p.offsiteHolders = slices.DeleteFunc(p.offsiteHolders, func(id cluster.PeerID) bool {
		peer := members.Find(id) // waiting for a full peer would block on-site repair forever
		return !peer.Counts() || (peer.Available() && placement.LacksRoom(peer, p.Extent.Span.Bytes()))
	})
	if p.postponeOffsite && len(p.offsiteHolders) > 0 {
		return errNeedsOffsiteCopy
	}
	return rp.checkOffsiteSpace(p.offsiteHolders, p.Extent.Span.Count)
}

// writePart writes data as new extents at file offset owner.Off, and adds them to p.
func (rp *Repairer) writePart(
	ctx context.Context, p *CopyPlan, data []byte, tail uint16, owner blockstore.ExtentOwner, file meta.Inode,
) error {
	write := rp.opts.Pool.Write
	if p.hasDeadHolder {
		write = rp.opts.Pool.WriteKeepingFree
	}

	pieces, err := write(ctx, data, owner, file.Layout)
	if err == nil {
		err = rp.CopyOffsite(ctx, pieces, owner, p.offsiteHolders)
	}
	if err != nil {
		return err
	}

	p.AddWritten(owner.Session, pieces, owner.Off, tail)
	for _, piece := range pieces {
		if !rp.isSafer(p, piece.Location.Peers) {
			return fault.New("raise", fault.Unreachable, "a piece found no further peer")
		}
	}
	return nil
}

// targetMembers returns the members that can receive replicas for p. When a dead member's replica is being replaced,
// each receiver keeps 10% of its capacity free.
func (rp *Repairer) targetMembers(p *CopyPlan) cluster.View {
	if !p.hasDeadHolder {
		return rp.opts.Members()
	}
	return placement.WithFreeReserve(rp.opts.Members())
}

// DrainedPeers returns the members that are being drained or must stay empty.
func DrainedPeers(v cluster.View) (ids []cluster.PeerID) {
	for _, p := range v.Peers {
		if p.Drains() {
			ids = append(ids, p.ID)
		}
	}
	return ids
}
