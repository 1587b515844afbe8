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

var freedStep = caps.New("unconfirmed deletions in memory", 4096, 1)

// The depths of trials that may use only the versions beyond their share, all spare entries, or held texts too.
const (
	onlyExcess = 0
	wholeTrash = withHeld - 1
	withHeld   = math.MaxInt
)

// gainQueryShare limits the questions about the Gain: a trial asks again when it has grown by this part.
const gainQueryShare = 4

// evictionTrialLimits is what a trial may delete: a number of snapshots, which are the surplus or all, and entries up
// to a depth.
type evictionTrialLimits struct{ snapshots, depth int }

// evictionChooser finds the entries and snapshots that must go for a need, in one view of the state.
type evictionChooser struct {
	view    *meta.MaintenanceQueryView
	members cluster.View
	order   *evictionOrder
	open    map[meta.Ino]bool       // files whose deletion would wait for a program
	surplus []meta.Snapshot         // see evictionOrder.surplusSnapshots
	barren  []cluster.PeerID        // deletions bring no room on them
	gain    FreedSpaceEstimator     // may be nil
	silent  map[cluster.PeerID]bool // gain has failed for them

	// unmapped is room that no map shows: deletions that peers have not confirmed, or may not have reported.
	unmapped    map[cluster.PeerID]int64
	baseline    predictedFreedSpace                         // if nothing more goes
	bestOutcome map[evictionTrialLimits]predictedFreedSpace // if all of a scope is used
}

// evictionChoice is what goes early.
type evictionChoice struct {
	entries   []meta.TrashEntry
	snapshots []meta.Snapshot
	farState  uint64                   // if set, only the far state with this number goes
	freed     map[cluster.PeerID]int64 // with the bytes that are freed anyway
	denial    meta.DenyTrashEviction   // if nothing goes: the writes that wait in vain
}

// countFreed counts all deletions that a peer has not confirmed. With fewer, entries would go for room that is coming.
func (c *evictionChooser) countFreed(p cluster.PeerID) error {
	for after := uint64(0); ; {
		freed, err := c.view.FreedFor(p, after, freedStep.Max())
		spans := 0
		for _, f := range freed {
			after = f.Index
			spans += len(f.Spans)
			for _, s := range f.Spans {
				c.unmapped[p] += s.Bytes()
			}
		}
		if err != nil || !freedStep.Full(spans) {
			return err
		}
	}
}

// countPendingFreed counts the room that is being freed, and returns it. At least the room in earlier is assumed.
func (c *evictionChooser) countPendingFreed(
	earlier map[cluster.PeerID]int64,
) (coming map[cluster.PeerID]int64, err error) {
	c.unmapped = map[cluster.PeerID]int64{}
	c.bestOutcome = map[evictionTrialLimits]predictedFreedSpace{}
	c.silent = map[cluster.PeerID]bool{}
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

	coming = maps.Clone(f.Bytes)
	for id, bytes := range earlier {
		c.unmapped[id] += max(0, bytes-coming[id])
		f.Bytes[id] = max(bytes, coming[id])
	}
	c.baseline = predictedFreedSpace{f.Bytes, f.Missing}
	return coming, nil
}

// predictWithout predicts the deletion of snapshots, and of all that is being freed anyway.
func (c *evictionChooser) predictWithout(snapshots []meta.Snapshot) (*meta.FreeingForecast, error) {
	f, err := c.view.NewFreeingForecast(snapshots)
	if err == nil {
		maps.Copy(f.Bytes, c.unmapped)
		f.Spans = map[cluster.PeerID][]blockstore.Span{}
		err = f.CountMissing(placement.RedundancyCheckerFor(c.members))
	}
	if err == nil {
		err = f.DeleteShadows()
	}
	if err == nil {
		err = eachUnreaped(c.view, c.open, f.DeleteFile)
	}
	return f, err
}

// choose returns what must go for a need. The trash goes before all snapshots but the surplus. ok is false if nothing
// would be enough.
func (c *evictionChooser) choose(ctx context.Context, need roomNeed) (_ evictionChoice, ok bool, err error) {
	if need.goal(c.baseline) {
		return evictionChoice{}, true, nil
	}

	goals := append(need.ample, need.goal)
	trial, err := c.firstReachable(ctx, goals, nil, onlyExcess) // a larger batch is not worth a removed file
	if trial != nil && need.metadata {
		generous := func(o predictedFreedSpace) bool { return metadataShortfall(c.members, o.freed) <= -excessSlack }
		trial, err = c.runTrial(ctx, generous, nil, onlyExcess)
	}

	if err == nil && trial == nil {
		trial, err = c.firstReachable(ctx, goals, c.surplus, wholeTrash)
	}

	var snapshots []meta.Snapshot
	if err == nil && trial == nil {
		if snapshots, err = expendableSnapshots(c.view); err == nil && len(snapshots) > 0 {
			trial, err = c.firstReachable(ctx, []enoughSpacePredicate{need.goal}, snapshots, wholeTrash)
		}
	}
	if err == nil && trial == nil && need.copies && len(c.order.held) > 0 {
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

// expendableSnapshots returns the snapshots of ordinary users, and those of schedules that yield, except the newest of
// each directory. The oldest comes first.
func expendableSnapshots(v *meta.MaintenanceQueryView) ([]meta.Snapshot, error) {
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
		return s.Owner == 0 && (!s.Scheduled || !yields[s.Dir] || s.Number == newest[s.Dir])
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
		g = g.ignoringPeers(c.barren)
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
	asked := int64(0) // forecast.Size when the peers last said that it is too little

	check := func() bool {
		trial.outcome = predictedFreedSpace{forecast.Bytes, forecast.Missing}
		if goal(trial.outcome) {
			trial.outcome = c.afterCompaction(ctx, forecast)
			trial.reached = goal(trial.outcome)
			asked = forecast.Size
		}
		return trial.reached
	}

	if err != nil || check() {
		return trial, err
	}

	partial := map[meta.Ino][]entryRef{} // a file goes with the last of its entries
	unchecked := 0
	trial.depth, err = c.order.forEach(ctx, depth, func(e entryRef) (bool, error) {
		st, kept, err := statKept(c.view, e.ino)
		if err != nil || !kept || c.open[e.ino] {
			return true, err
		}

		partial[e.ino] = append(partial[e.ino], e)
		if len(partial[e.ino]) < int(st.TrashEntries()) {
			return true, nil
		}

		trial.entries = append(trial.entries, partial[e.ino]...)
		delete(partial, e.ino)
		if err := forecast.DeleteFile(st); err != nil {
			return false, err
		}

		unchecked += int(min(st.Blocks, 1<<20))
		if unchecked < len(forecast.Missing) { // a check takes that long
			return true, nil
		}
		if forecast.Size < asked+asked/gainQueryShare {
			return true, nil
		}
		unchecked = 0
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
	surplus := func(s meta.Snapshot) bool { return slices.Contains(c.surplus, s) }
	t, err := c.spareAmong(ctx, t, wholeTrash, func(s meta.Snapshot) bool { return s.Scheduled })
	if err == nil {
		t, err = c.spareAmong(ctx, t, wholeTrash, func(s meta.Snapshot) bool { return !s.Scheduled && !surplus(s) })
	}
	if err != nil {
		return t, err
	}
	return c.spareAmong(ctx, t, max(t.depth, len(c.order.first)), surplus)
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

	enough := func(list []meta.Snapshot) bool {
		list = append(ofKind(false), list...)
		slices.SortFunc(list, func(a, b meta.Snapshot) int { return cmp.Compare(a.Number, b.Number) })
		fewer, tryErr := c.runTrial(ctx, t.goal, list, depth)
		if err = cmp.Or(err, tryErr); err == nil && fewer.reached {
			t = fewer
		}
		return t == fewer
	}

	list := ofKind(true)
	// The searches are run for their effect: each success of enough replaces t by a trial with fewer snapshots.
	sort.Search(len(list), func(n int) bool { return enough(list[:n]) })

	tried := map[meta.Ino]bool{}
	for _, s := range ofKind(true) {
		if !tried[s.Dir] {
			tried[s.Dir] = true
			enough(slices.DeleteFunc(ofKind(true), func(o meta.Snapshot) bool { return o.Dir == s.Dir }))
		}
	}

	list = ofKind(true)
	sort.Search(len(list), func(n int) bool { return enough(list[len(list)-n:]) })
	return t, err
}

// helpfulEntries returns the entries of t without the files that free nothing, or only on peers that need no room.
func (c *evictionChooser) helpfulEntries(t *evictionTrial) (due []meta.TrashEntry, err error) {
	outcome := predictedFreedSpace{maps.Clone(t.Bytes), c.baseline.missing}
	forMissing := !t.goal(outcome)
	if forMissing {
		outcome.missing = t.Missing
	}

	var needy []cluster.PeerID

	// A peer needs room if the goal is missed without the bytes that are freed on it.
	for _, p := range c.members.Peers {
		outcome.freed[p.ID] = c.baseline.freed[p.ID]
		if !t.goal(outcome) {
			outcome.freed[p.ID] = t.Bytes[p.ID]
			needy = append(needy, p.ID)
		}
	}

	helps := false
	for i, e := range t.entries {
		if i == 0 || e.ino != t.entries[i-1].ino {
			st, err := c.view.Stat(e.ino)
			if err == nil {
				helps, err = t.Helps(st, needy, forMissing)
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
func eachUnreaped(v *meta.MaintenanceQueryView, open map[meta.Ino]bool, fn func(meta.Inode) error) error {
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
