package trash

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"sort"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/meta"
	"dfs/net/caps"
	"dfs/net/cluster"
)

var freedPageCap = caps.New("unconfirmed deletions in memory", 4096, 1)

// The depths of trials that may use only the versions beyond their share, all spare entries, or held versions too.
const (
	depthExcessOnly = 0
	depthWholeTrash = depthWithHeld - 1
	depthWithHeld   = math.MaxInt
)

// gainQueryShare limits the questions about the Gain: a trial asks again when it has grown by this part.
const gainQueryShare = 4

// evictionTrialLimits says what a trial may delete: a number of snapshots, which are the surplus or all expendable
// ones, and entries up to a depth.
type evictionTrialLimits struct{ snapshots, depth int }

// evictionChooser finds the entries and snapshots that must go for a need, in one view of the state.
type evictionChooser struct {
	view              *meta.StateView
	members           cluster.View
	order             *evictionOrder
	openFiles         map[meta.Ino]bool       // files whose deletion would wait for a program
	surplusSnapshots  []meta.Snapshot         // see evictionOrder.surplusSnapshots
	noYieldPeers      []cluster.PeerID        // deletions bring no room on them
	estimateGain      FreedSpaceEstimator     // may be nil
	unresponsivePeers map[cluster.PeerID]bool // estimateGain has failed for them

	// unmappedFreedBytes is room that no map shows: deletions that peers have not confirmed, or may not have reported.
	unmappedFreedBytes map[cluster.PeerID]int64
	baseline           predictedFreedSpace                         // if nothing more goes
	bestOutcome        map[evictionTrialLimits]predictedFreedSpace // if all of a scope is used
}

// evictionChoice is what goes early.
type evictionChoice struct {
	entries        []meta.TrashEntry
	snapshots      []meta.Snapshot
	farStateNumber uint64                   // if set, only the far state with this number goes
	freed          map[cluster.PeerID]int64 // with the bytes that are freed anyway
	denial         meta.DenyTrashEviction   // if nothing goes: the writes that wait in vain
}

// countFreed counts all deletions that a peer has not confirmed. With fewer, entries would go for room that is coming.
func (c *evictionChooser) countFreed(p cluster.PeerID) error {
	for after := uint64(0); ; {
		freed, err := c.view.FreedFor(p, after, freedPageCap.Max())
		spans := 0
		for _, f := range freed {
			after = f.Index
			spans += len(f.Spans)
			for _, s := range f.Spans {
				c.unmappedFreedBytes[p] += s.Bytes()
			}
		}
		if err != nil || !freedPageCap.Full(spans) {
			return err
		}
	}
}

// countPendingFreed counts the room that is being freed, and returns it. At least the room in previousBytes is assumed.
func (c *evictionChooser) countPendingFreed(
	previousBytes map[cluster.PeerID]int64,
) (pendingBytes map[cluster.PeerID]int64, err error) {
	c.unmappedFreedBytes = map[cluster.PeerID]int64{}
	c.bestOutcome = map[evictionTrialLimits]predictedFreedSpace{}
	c.unresponsivePeers = map[cluster.PeerID]bool{}
	for _, p := range c.members.Peers {
		if !placement.IsRoomKnown(&p) {
			continue
		}
		if err := c.countFreed(p.ID); err != nil {
			return nil, err
		}
	}

	f, err := c.predictWithout(nil)
	if err != nil {
		return nil, err
	}

	pendingBytes = maps.Clone(f.Bytes)
	for id, bytes := range previousBytes {
		c.unmappedFreedBytes[id] += max(0, bytes-pendingBytes[id])
		f.Bytes[id] = max(bytes, pendingBytes[id])
	}
	c.baseline = predictedFreedSpace{f.Bytes, f.Missing}
	return pendingBytes, nil
}

// predictWithout predicts the deletion of snapshots, and of all that is being freed anyway.
func (c *evictionChooser) predictWithout(snapshots []meta.Snapshot) (*meta.FreeingForecast, error) {
	f, err := c.view.NewFreeingForecast(snapshots)
	if err == nil {
		maps.Copy(f.Bytes, c.unmappedFreedBytes)
		f.Spans = map[cluster.PeerID][]blockstore.Span{}
		err = f.CountMissing(placement.RedundancyCheckerFor(c.members))
	}
	if err == nil {
		err = f.DeleteShadows()
	}
	if err == nil {
		err = eachUnreaped(c.view, c.openFiles, f.DeleteFile)
	}
	return f, err
}

// choose returns what must go for a need. The trash goes before all snapshots but the surplus. ok is false if nothing
// would be enough.
func (c *evictionChooser) choose(ctx context.Context, need roomNeed) (_ evictionChoice, ok bool, err error) {
	if need.goal(c.baseline) {
		return evictionChoice{}, true, nil
	}

	goals := append(need.preferredGoals, need.goal)
	trial, err := c.firstReachable(ctx, goals, nil, depthExcessOnly) // a larger batch is not worth a removed file
	if trial != nil && need.forMetadata {
		generous := func(o predictedFreedSpace) bool { return metadataShortfall(c.members, o.freed) <= -excessSlack }
		trial, err = c.runTrial(ctx, generous, nil, depthExcessOnly)
	}

	if err == nil && trial == nil {
		trial, err = c.firstReachable(ctx, goals, c.surplusSnapshots, depthWholeTrash)
	}

	var snapshots []meta.Snapshot
	if err == nil && trial == nil {
		snapshots, err = yieldingSnapshots(c.view)
		snapshots = sortedByAge(append(snapshots, c.surplusSnapshots...))
	}
	if err == nil && trial == nil && len(snapshots) > 0 {
		trial, err = c.firstReachable(ctx, []enoughSpacePredicate{need.goal}, snapshots, depthWholeTrash)
	}
	if err == nil && trial == nil && need.forCopies && len(c.order.heldVersions) > 0 {
		trial, err = c.chooseWithHeld(ctx, need, snapshots)
	}

	if trial != nil {
		trial, err = c.spareSnapshots(ctx, trial)
	}
	if err != nil || trial == nil {
		return evictionChoice{}, false, err
	}

	entries, err := c.helpfulEntries(trial)
	return evictionChoice{entries: entries, snapshots: trial.snapshots, freed: trial.Bytes}, true, err
}

// sortedByAge sorts a list in place, the oldest first, and returns it.
func sortedByAge(list []meta.Snapshot) []meta.Snapshot {
	slices.SortFunc(list, func(a, b meta.Snapshot) int { return cmp.Compare(a.Number, b.Number) })
	return list
}

// countExpendable returns how many snapshots may be expendable: those that yield, and those that may be surplus. It
// reads no maps.
func countExpendable(v *meta.StateView) (int, error) {
	yielding, err := yieldingSnapshots(v)
	limited, _, limitedErr := snapshotsUnderOwnQuota(v)
	return len(yielding) + len(limited), cmp.Or(err, limitedErr)
}

// yieldingSnapshots returns the snapshots of schedules that yield, except the newest of each directory.
func yieldingSnapshots(v *meta.StateView) ([]meta.Snapshot, error) {
	all, err := v.Snapshots()
	schedules, schedulesErr := v.Schedules()
	yields := map[meta.Ino]bool{}
	newest := map[meta.Ino]uint64{}
	for _, s := range schedules {
		yields[s.Dir] = s.Yields
	}
	for _, s := range all {
		if s.Scheduled {
			newest[s.Dir] = s.Number
		}
	}
	return slices.DeleteFunc(all, func(s meta.Snapshot) bool {
		return !s.Scheduled || !yields[s.Dir] || s.Number == newest[s.Dir]
	}), cmp.Or(err, schedulesErr)
}

// evictionTrial is the prediction for some snapshots, and for as many files of the trash as a goal then needs.
type evictionTrial struct {
	*meta.FreeingForecast
	goal      enoughSpacePredicate
	reached   bool
	outcome   predictedFreedSpace // at the last check
	snapshots []meta.Snapshot
	entries   []entryRef // those of one file are adjacent
	depth     int        // removed names that it has looked at
}

// firstReachable returns the trial of the first goal that can be reached, or nil.
func (c *evictionChooser) firstReachable(
	ctx context.Context, goals []enoughSpacePredicate, snapshots []meta.Snapshot, depth int,
) (*evictionTrial, error) {
	scope := evictionTrialLimits{len(snapshots), depth}
	for _, g := range goals {
		g = g.ignoringPeers(c.noYieldPeers)
		if o, known := c.bestOutcome[scope]; known && !g(o) {
			continue
		}
		t, err := c.runTrial(ctx, g, snapshots, depth)
		if err != nil {
			return nil, err
		}
		if t.reached {
			return t, nil
		}
		c.bestOutcome[scope] = t.outcome
	}
	return nil, nil
}

func (c *evictionChooser) runTrial(
	ctx context.Context, goal enoughSpacePredicate, snapshots []meta.Snapshot, depth int,
) (*evictionTrial, error) {
	forecast, err := c.predictWithout(snapshots)
	trial := &evictionTrial{FreeingForecast: forecast, goal: goal, snapshots: snapshots}
	sizeAtLastQuery := int64(0) // forecast.Size when the peers last said that it is too little

	check := func() bool {
		trial.outcome = predictedFreedSpace{forecast.Bytes, forecast.Missing}
		if goal(trial.outcome) {
			trial.outcome = c.afterCompaction(ctx, forecast)
			trial.reached = goal(trial.outcome)
			sizeAtLastQuery = forecast.Size
		}
		return trial.reached
	}

	if err != nil || check() {
		return trial, err
	}

	entriesByFile := map[meta.Ino][]entryRef{} // a file goes with the last of its entries
	uncheckedBlocks := 0
	trial.depth, err = c.order.forEach(ctx, depth, func(e entryRef) (bool, error) {
		st, kept, err := statKept(c.view, e.ino)
		if err != nil || !kept || c.openFiles[e.ino] {
			return true, err
		}

		entriesByFile[e.ino] = append(entriesByFile[e.ino], e)
		if len(entriesByFile[e.ino]) < int(st.TrashEntries()) {
			return true, nil
		}

		trial.entries = append(trial.entries, entriesByFile[e.ino]...)
		delete(entriesByFile, e.ino)
		if err := forecast.DeleteFile(st); err != nil {
			return false, err
		}

		uncheckedBlocks += int(min(st.Blocks, 1<<20))
		if uncheckedBlocks < len(forecast.Missing) { // a check takes that long
			return true, nil
		}
		if forecast.Size < sizeAtLastQuery+sizeAtLastQuery/gainQueryShare {
			return true, nil
		}
		uncheckedBlocks = 0
		return !check(), nil
	})

	if !trial.reached {
		check()
	}
	return trial, err
}

// spareSnapshots returns a trial with only those snapshots of t that its goal needs. It prefers to keep scheduled ones.
// A surplus one is kept only at the cost of the entries that go first anyway.
func (c *evictionChooser) spareSnapshots(ctx context.Context, t *evictionTrial) (*evictionTrial, error) {
	surplus := func(s meta.Snapshot) bool { return slices.Contains(c.surplusSnapshots, s) }
	t, err := c.spareAmong(ctx, t, depthWholeTrash, func(s meta.Snapshot) bool { return s.Scheduled })
	if err != nil {
		return t, err
	}
	return c.spareAmong(ctx, t, max(t.depth, len(c.order.priorityEntries)), surplus)
}

// spareAmong takes snapshots of one kind out of a trial, if the first depth entries make up for them. It prefers to
// keep new ones.
func (c *evictionChooser) spareAmong(
	ctx context.Context, t *evictionTrial, depth int, among func(meta.Snapshot) bool,
) (*evictionTrial, error) {
	var err error
	ofKind := func(kind bool) []meta.Snapshot {
		return slices.DeleteFunc(slices.Clone(t.snapshots), func(s meta.Snapshot) bool { return among(s) != kind })
	}

	trySnapshots := func(list []meta.Snapshot) bool {
		fewer, tryErr := c.runTrial(ctx, t.goal, sortedByAge(append(ofKind(false), list...)), depth)
		if err = cmp.Or(err, tryErr); err == nil && fewer.reached {
			t = fewer
		}
		return t == fewer
	}

	list := ofKind(true)
	// The searches are run for their effect: each success of trySnapshots replaces t by a trial with fewer snapshots.
	sort.Search(len(list), func(n int) bool { return trySnapshots(list[:n]) })

	tried := map[meta.Ino]bool{}
	for _, s := range ofKind(true) {
		if !tried[s.Dir] {
			tried[s.Dir] = true
			trySnapshots(slices.DeleteFunc(ofKind(true), func(o meta.Snapshot) bool { return o.Dir == s.Dir }))
		}
	}

	list = ofKind(true)
	sort.Search(len(list), func(n int) bool { return trySnapshots(list[len(list)-n:]) })
	return t, err
}

// helpfulEntries returns the entries of t without the files that free nothing, or only on peers that need no room.
func (c *evictionChooser) helpfulEntries(t *evictionTrial) (due []meta.TrashEntry, err error) {
	outcome := predictedFreedSpace{maps.Clone(t.outcome.freed), c.baseline.missing}
	forMissing := !t.goal(outcome)
	if forMissing {
		outcome.missing = t.Missing
	}

	var peersNeedingRoom []cluster.PeerID

	// A peer needs room if the goal is missed without the room that it gains. Bytes that it would not compact must not
	// count, or it could displace the peer that really gains room.
	for _, p := range c.members.Peers {
		outcome.freed[p.ID] = c.baseline.freed[p.ID]
		if !t.goal(outcome) {
			outcome.freed[p.ID] = t.outcome.freed[p.ID]
			peersNeedingRoom = append(peersNeedingRoom, p.ID)
		}
	}

	helps := false
	for i, e := range t.entries {
		if i == 0 || e.ino != t.entries[i-1].ino {
			st, err := c.view.Stat(e.ino)
			if err == nil {
				helps, err = t.Helps(st, peersNeedingRoom, forMissing)
			}
			if err != nil {
				return nil, err
			}
		}
		if helps {
			due = append(due, meta.TrashEntry{Key: e.key})
		}
	}
	return due, nil
}

// eachUnreaped calls fn for the orphans that no program uses. They may wait long for an absent mount.
func eachUnreaped(v *meta.StateView, open map[meta.Ino]bool, fn func(meta.Inode) error) error {
	for after := meta.Ino(0); ; {
		orphans, err := v.Orphans(after, pageSize)
		if err != nil || len(orphans) == 0 {
			return err
		}
		for _, after = range orphans {
			st, err := v.Stat(after)
			if err == nil && !open[after] && !st.IsNewTmpfile() {
				err = fn(st)
			}
			if err != nil {
				return err
			}
		}
	}
}
