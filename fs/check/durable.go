package check

import (
	"context"
	"fmt"
	"slices"

	"dfs/blockstore/placement"
	"dfs/cluster/roster"
	"dfs/fs/descent"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// UnflushedChangeProbes tells which changes a view of the state may lack.
type UnflushedChangeProbes struct {
	Unflushed func(meta.Ino) bool   // this peer's mount has newer bytes of the file
	Current   func(meta.Inode) bool // the mount with the inode's delegation has logged its changes
	// RecallBelow asks the other mounts to end their delegations of an inode and below it.
	RecallBelow func(context.Context, meta.Inode) error
}

// Durable reports whether a file, or everything below a directory, is as safe as its layout asks.
func (c Checker) Durable(
	ctx context.Context, v *meta.StateView, top meta.Inode, pending UnflushedChangeProbes,
) (bool, error) {
	if top.Ino == meta.Root {
		return c.runDurabilityCheck(ctx, v, top, pending, (*durabilityCheck).wholeDriveDurable)
	}
	return c.DurableByWalk(ctx, v, top, pending)
}

// DurableByWalk is Durable by a walk through the directories, which is slower for the root.
func (c Checker) DurableByWalk(
	ctx context.Context, v *meta.StateView, top meta.Inode, pending UnflushedChangeProbes,
) (bool, error) {
	return c.runDurabilityCheck(ctx, v, top, pending, (*durabilityCheck).treeDurable)
}

func (c Checker) runDurabilityCheck(
	ctx context.Context, v *meta.StateView, top meta.Inode, pending UnflushedChangeProbes,
	judge func(*durabilityCheck, context.Context, meta.Inode) (bool, error),
) (bool, error) {
	if dirs, err := v.Moved(meta.MovedDirs, 0, 1); err != nil || len(dirs) > 0 {
		return false, err // the files in a moved directory do not have its new layout yet
	}
	forecast, err := v.LayoutForecast()
	if err != nil {
		return false, err
	}

	d := c.newDurabilityCheck(v)
	d.pending = pending
	d.forecast = forecast
	return judge(d, ctx, top)
}

// treeDurable is durableBelow with the far states, the snapshots and the trash.
func (d *durabilityCheck) treeDurable(ctx context.Context, top meta.Inode) (ok bool, err error) {
	if ok, err = d.durableBelow(ctx, top); err != nil || !ok {
		return false, err
	}
	if ok, err = d.inFarState(ctx); err != nil || !ok {
		return false, err
	}
	if ok, err = d.shadowsDurable(ctx, top); err != nil || !ok {
		return false, err
	}

	err = filesInTrash(ctx, d.view, top, nil, func(_ string, st meta.Inode) (err error) {
		if ok {
			ok, err = d.durableBelow(ctx, st)
		}
		return err
	})
	return ok, err
}

// durabilityCheck is one answer to Durable.
type durabilityCheck struct {
	Checker
	view         *meta.StateView
	members      cluster.View
	redundancy   *placement.RedundancyChecker
	hints        map[cluster.PeerID]roster.GossipedPeerStatus
	verified     verifiedCache
	pending      UnflushedChangeProbes
	forecast     *meta.LayoutForecast
	hurriedPeers []cluster.PeerID

	unsyncedFiles  inoListCursor
	missedFiles    map[cluster.PeerID]*inoListCursor // files with commits that became stable while a member was away
	safePlacements map[safetyVerdictCacheKey]bool    // at most placementsMax

	logOnTwoPeers  bool                              // two storing members are known to have the log up to view
	logOnFarPeers  bool                              // so are the far members
	metInlineGoals map[placement.RedundancyGoal]bool // goals that the peers with that log are known to meet
	hasLog         map[cluster.PeerID]bool           // the answers of single peers about that log
	lastFarChange  uint64                            // index of the last change of the inodes seen that far peers get
}

// safetyVerdictCacheKey is all that the verdict on an extent depends on.
type safetyVerdictCacheKey struct {
	layout       placement.Layout
	data, parity uint8
	peers        string // each followed by whether it has its replica or shard
}

const placementsMax = 1 << 12

func (c Checker) newDurabilityCheck(v *meta.StateView) *durabilityCheck {
	members := c.Roster.View()
	missedFiles := map[cluster.PeerID]*inoListCursor{}
	for _, p := range members.Peers {
		missedFiles[p.ID] = &inoListCursor{listAfter: func(i meta.Ino, n int) ([]meta.Ino, error) {
			return v.Missed(p.ID, i, n)
		}}
	}
	return &durabilityCheck{
		Checker:        c,
		view:           v,
		members:        members,
		redundancy:     placement.RedundancyCheckerFor(members).WithAbsent(),
		hints:          c.Roster.AllHints(),
		metInlineGoals: map[placement.RedundancyGoal]bool{},
		hasLog:         map[cluster.PeerID]bool{},
		unsyncedFiles:  inoListCursor{listAfter: v.UnsyncedInos},
		missedFiles:    missedFiles,
		safePlacements: map[safetyVerdictCacheKey]bool{},
		verified:       verifiedCache{examineOnce: true},
	}
}

// awaitLogCopies reports whether enough peers have the log up to d.view. It waits for those that are present. If that
// wait fails, the answer is no, and the caller may ask again.
func (d *durabilityCheck) awaitLogCopies(ctx context.Context, enough func([]cluster.PeerID) bool) bool {
	ok, _ := d.Logs.Await(ctx, d.view.Index(), enough)
	return ok
}

// namesSafe reports whether the names and maps of files with a layout are on enough peers.
func (d *durabilityCheck) namesSafe(ctx context.Context, layout placement.Layout) bool {
	if g := layout.Goal(); !d.logOnFarPeers && len(d.redundancy.FarMembersFor(g)) > 0 {
		d.logOnFarPeers = d.awaitLogCopies(ctx, func(logs []cluster.PeerID) bool {
			return d.redundancy.Verdict(g, logs).Late == 0
		})
		if !d.logOnFarPeers {
			return false
		}
	}
	if d.logOnTwoPeers || d.redundancy.IsMetadataSafe(layout, nil) {
		return true
	}
	d.logOnTwoPeers = d.awaitLogCopies(ctx, func(logs []cluster.PeerID) bool {
		return d.redundancy.IsMetadataSafe(layout, logs)
	})
	return d.logOnTwoPeers
}

// inlineSafe reports whether bytes in the metadata are as safe as a layout asks. Each log is a copy of them.
func (d *durabilityCheck) inlineSafe(ctx context.Context, layout placement.Layout) bool {
	g := layout.Goal()
	if !d.metInlineGoals[g] {
		d.metInlineGoals[g] = d.awaitLogCopies(ctx, func(logs []cluster.PeerID) bool {
			return d.redundancy.Verdict(g, logs).Durable()
		})
	}
	return d.metInlineGoals[g]
}

// durableBelow reports whether a file, or everything below a directory, is durable.
func (d *durabilityCheck) durableBelow(ctx context.Context, top meta.Inode) (bool, error) {
	walk := descent.Walker{List: d.view.List}
	return walk.Run(meta.Dentry{Inode: top}, func(e meta.Dentry) (bool, error) {
		d.recordChange(&e.Inode)
		if ok, err := d.inodeDurable(ctx, &top, &e.Inode); err != nil || !ok {
			return false, err
		}
		return d.extentsDurable(ctx, &e.Inode)
	})
}

func (d *durabilityCheck) recordChange(i *meta.Inode) {
	if len(d.redundancy.FarMembersFor(i.Layout.Goal())) > 0 {
		d.lastFarChange = max(d.lastFarChange, i.Changed)
	}
}

// inodeDurable reports whether i, which is top or below it, is durable apart from its extents.
func (d *durabilityCheck) inodeDurable(ctx context.Context, top, i *meta.Inode) (bool, error) {
	switch {
	case ctx.Err() != nil:
		return false, fault.WrapKind("durable", fault.Timeout, ctx.Err())
	case i.DelegatedTo != 0 && !d.pending.Current(*i):
		return false, d.pending.RecallBelow(ctx, *top)
	case i.Type != meta.Dir:
		return d.isFlushed(ctx, i)
	}
	return d.namesSafe(ctx, i.Layout), nil
}

// shadowsDurable reports whether the bytes that only snapshots hold are durable, of the files that were below a
// directory.
func (d *durabilityCheck) shadowsDurable(ctx context.Context, dir meta.Inode) (bool, error) {
	if dir.Type != meta.Dir || dir.Ino.InSnapshot() {
		return true, nil
	}
	for after := meta.Ino(0); ctx.Err() == nil; {
		files, _, last, err := nextShadows(d.view, dir.Ino, after)
		if err != nil || last == after {
			return err == nil, err
		}
		for _, i := range files {
			if ok, err := d.isFlushed(ctx, &i); err != nil || !ok {
				return false, err
			}
			if ok, err := d.extentsDurable(ctx, &i); err != nil || !ok {
				return false, err
			}
		}
		after = last
	}
	return false, fault.WrapKind("durable", fault.Timeout, ctx.Err())
}

// isFlushed reports whether all changes of a file are synced, and its name and map are safe.
func (d *durabilityCheck) isFlushed(ctx context.Context, i *meta.Inode) (bool, error) {
	if d.pending.Unflushed(i.Ino) || !d.namesSafe(ctx, i.Layout) {
		return false, nil
	}
	if listed, err := d.unsyncedFiles.has(i.Ino); !listed {
		return err == nil, err
	}
	peers, err := d.view.Unsynced(i.Ino)
	return err == nil && len(peers) == 0, err
}

// extentsDurable reports whether all extents of an inode are durable.
func (d *durabilityCheck) extentsDurable(ctx context.Context, i *meta.Inode) (bool, error) {
	if i.Type == meta.Dir || i.Size == 0 {
		return true, nil
	}
	extents, err := d.view.Extents(i.Ino, 0, i.Size)
	ok := err == nil
	for k := 0; ok && k < len(extents); k++ {
		ok, err = d.extentDurable(ctx, i, extents[k])
	}
	return ok, err
}

// targetLayout returns the layout by which an extent of a file is judged. As in the status, data from before a striped
// layout need not survive more failures than the members can provide; see meta.LayoutLag.Degrades.
func (d *durabilityCheck) targetLayout(i *meta.Inode, e extent.Extent) (placement.Layout, error) {
	layout, err := d.forecast.Of(i)
	if err != nil || !layout.IsStriped() || !d.redundancy.IsBeyondMembers(layout.Replicas()) {
		return layout, err
	}
	piece, err := d.forecast.FirstLaggingPiece(meta.FileOffset{Ino: i.Ino, Off: e.Off})
	if piece != nil && piece.Off <= e.Off {
		layout = d.redundancy.Fit(layout)
	}
	return layout, err
}

// extentDurable reports whether an extent of a file is durable.
func (d *durabilityCheck) extentDurable(ctx context.Context, i *meta.Inode, e extent.Extent) (bool, error) {
	layout, err := d.targetLayout(i, e)
	if err != nil {
		return false, err
	}
	if e.Inline != "" {
		return d.inlineSafe(ctx, layout), nil
	}

	hasCopy := make([]bool, 0, 8)
	peers := make([]byte, 0, 256)
	for k, id := range e.Location.Peers {
		away := false
		// shards are on disk before a file names them
		if list := d.missedFiles[id]; list != nil && !e.Location.IsStriped() {
			if away, err = list.has(i.Ino); err != nil {
				return false, err
			}
		}
		hasCopy = append(hasCopy, !away && countsInVerdict(d.redundancy, id) && d.confirmsCopy(ctx, e, k))
		peers = wire.AppendBool(append(peers, id[:]...), hasCopy[k])
	}

	// Many extents share one placement, so a verdict of safe is remembered.
	if !d.safePlacements[safetyVerdictCacheKey{layout, e.Location.Data, e.Location.Parity, string(peers)}] {
		answers := func(k int) bool {
			p := d.members.Find(e.Location.Peers[k])
			return p != nil && p.Seen != cluster.Dead
		}
		if tooFewPeersAnswer(e, answers) {
			return false, nil
		}
		switch why := whyUnsafe(d.redundancy, layout, e, func(k int) bool { return hasCopy[k] }); {
		case why == notFarYet && i.InTrash():
			return d.view.StaysNear(i.Ino, e.End())
		case why != "":
			return false, nil
		}
		if len(d.safePlacements) < placementsMax {
			d.safePlacements[safetyVerdictCacheKey{layout, e.Location.Data, e.Location.Parity, string(peers)}] = true
		}
	}

	return !d.lacksFarShard(ctx, e), nil
}

// countsInVerdict reports whether the replicas on a peer have a part in verdicts.
func countsInVerdict(j *placement.RedundancyChecker, id cluster.PeerID) bool {
	return j.Counts(id) || slices.Contains(j.FarMembers(), id)
}

// confirmsCopy reports whether the peer at place k of e's location has its replica or shard. It asks only peers that
// have bad or unverified replicas, or that have not checked their stores since they started.
func (d *durabilityCheck) confirmsCopy(ctx context.Context, e extent.Extent, k int) bool {
	id := e.Location.Peers[k]
	span := e.Span
	h := d.hints[id]
	if d.Upkeep.Pool.AwaitsLoggedExtent(span.Extent, id) {
		if h.Seen != cluster.Dead && !slices.Contains(d.hurriedPeers, id) {
			d.hurriedPeers = append(d.hurriedPeers, id)
			d.Upkeep.RequestPromptStore(ctx, id, span.Extent)
		}
		return false
	}

	trusted := h.Bad == 0 && !h.Unverified // its index is enough
	if trusted && !h.Surveying {
		return true
	}

	if e.Location.IsStriped() {
		span.Extent = placement.ShardOf(span.Extent, k)
	}
	if h.Seen == cluster.Dead {
		return false
	}
	lacks, err := d.verified.missingBlocks(ctx, d.Upkeep, id, span, trusted)
	return err == nil && len(lacks) == 0
}

// tooFewPeersAnswer reports whether too few of an extent's peers answer to restore it. A peer that is away still counts
// for the layout, but it may never come back. answers takes a place of the location.
func tooFewPeersAnswer(e extent.Extent, answers func(k int) bool) bool {
	need := 1
	if e.Location.IsStriped() {
		need = int(e.Location.Data)
	}
	for k := range e.Location.Peers {
		if answers(k) {
			need--
		}
	}
	return need > 0 && e.Inline == ""
}

// whyUnsafe says why an extent is not as safe as its file's layout asks, or returns "". has reports whether the
// peer at a place of its location has the replica or shard.
func whyUnsafe(j *placement.RedundancyChecker, layout placement.Layout, e extent.Extent, has func(k int) bool) string {
	if e.Inline != "" { // see inlineSafe
		return ""
	}

	var holders []cluster.PeerID
	for k, id := range e.Location.Peers {
		if countsInVerdict(j, id) && has(k) {
			holders = append(holders, id)
		}
	}

	pieces := "copies"
	if e.Location.IsStriped() {
		pieces = "shards"
	}
	switch v := j.Verdict(layout.GoalOf(e.Location), holders); {
	case v.Have < v.Want:
		return fmt.Sprintf("has %d of %d %s", v.Have, v.Want, pieces)
	case !v.Safe():
		return fmt.Sprintf("has its %s in too few machines or zones", pieces)
	case v.Late > 0:
		return notFarYet
	case v.SparePieces() < j.TargetCopies(layout)-1:
		return "is in a stripe with less parity than the layout asks for"
	}
	return ""
}
