package repair

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/blockstore/pool"
	"dfs/cluster/job"
	"dfs/cluster/state"
	"dfs/fs/history/trash"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
)

const (
	offsiteAgeMin       = 10 * time.Second // newer extents are not sent yet, because many are soon overwritten
	offsiteBatchSeconds = 5                // batch size, in seconds at the peer's rate limit
	offsitePassPause    = time.Second      // delay between two passes for one peer
	reportedLagMin      = time.Minute      // a smaller lag is not worth a log entry
	stallTimeout        = time.Minute      // a snapshot loses its priority after this long without progress
)

// OffsiteBacklogs tracks, on the leader, the data that each off-site peer still needs. The zero value is ready, and
// safe for concurrent use.
type OffsiteBacklogs struct {
	mu     sync.Mutex
	byPeer map[cluster.PeerID]*offsiteBacklog

	changedShadows job.DirtySet[meta.ExtentScanCursor] // records for offsiteOnlyJob to re-evaluate
}

var _ state.Subscriber = (*OffsiteBacklogs)(nil)

// offsiteBacklog is the replication state of one off-site peer.
type offsiteBacklog struct {
	changedRecords job.DirtySet[meta.ExtentScanCursor] // records that may need a copy on the peer
	caughtUpAt     atomic.Int64                        // start of the last pass that copied all it found
	// onsiteMembers is the count at the last pass. It determines whether data with zones=1 is copied off-site.
	onsiteMembers   int
	pass            *catchUpPass // in progress, or nil
	lastStepEnd     time.Time
	versionExcluder trash.FarCopyVersionExcluder

	// The data of an off-site snapshot is sent first, so that the snapshot completes under any write load.
	pendingSnapshot  uint64        // number of the snapshot being transferred, or 0
	lastProgress     time.Time     // when data of that snapshot was last copied
	lastArrivalCheck time.Time     // when it was last checked for completeness
	stalledSnapshot  atomic.Uint64 // its number, if the peer is online but makes no progress
}

// Applied implements state.Subscriber.
func (f *OffsiteBacklogs) Applied(e state.AppliedEntry) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, k := range e.Keys {
		pos, ok := meta.PlaceOfKey(k)
		if !ok {
			if meta.IsSnapshotKey(k) || state.IsMemberKey(k) {
				f.changedShadows.MarkAll()
			}

			if state.IsLevelKey(k) { // a new format level may allow off-site copies of existing stripes
				for _, b := range f.byPeer {
					b.changedRecords.MarkAll()
				}
			}
			continue
		}

		if pos.Ino.IsShadow() {
			f.changedShadows.Add(pos)
		}
		for _, b := range f.byPeer {
			b.changedRecords.Add(pos)
		}
	}
}

// Reset implements state.Subscriber.
func (f *OffsiteBacklogs) Reset(uint64) {
	f.keepOnly(nil)
	f.changedShadows.MarkAll()
}

// keepOnly drops the backlogs of all other peers.
func (f *OffsiteBacklogs) keepOnly(offsite []cluster.PeerID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.byPeer, func(id cluster.PeerID, _ *offsiteBacklog) bool { return !slices.Contains(offsite, id) })
}

func (f *OffsiteBacklogs) forPeer(id cluster.PeerID) *offsiteBacklog {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.byPeer == nil {
		f.byPeer = map[cluster.PeerID]*offsiteBacklog{}
	}
	if f.byPeer[id] == nil {
		f.byPeer[id] = &offsiteBacklog{}
	}
	return f.byPeer[id]
}

// offsiteCopiesJob replicates data to off-site peers asynchronously. No other job waits for it.
func (j *Jobs) offsiteCopiesJob() job.Job {
	return job.Job{
		Name:     "late copies",
		Failure:  "an off-site peer does not get all its copies",
		Every:    2 * time.Second,
		Pause:    2 * time.Second,
		PauseMax: time.Minute,
		Begin:    func() { j.Offsite.keepOnly(nil) },
		Step:     j.copyToOffsitePeers,
	}
}

func (j *Jobs) copyToOffsitePeers(ctx context.Context) (job.StepResult, error) {
	for {
		switch more, err := j.sendOffsiteBatches(ctx); {
		case more:
		case err != nil:
			return job.Retry, err
		default:
			return stepResult(j.dropLostVersions(ctx))
		}
	}
}

// dropLostVersions drops old file versions that were never copied off-site and whose holders have all been removed.
// Otherwise a drive recovered from its off-site copy would be reported as damaged until those versions expire.
func (j *Jobs) dropLostVersions(ctx context.Context) error {
	if j.hooks.Safety().Below.Extents == 0 {
		return nil
	}
	v, err := j.repairer.opts.View()
	if err != nil {
		return err
	}
	lost, err := v.LostVersions()
	v.Close()
	if err != nil || len(lost) == 0 {
		return err
	}
	j.hooks.Event("trash", "earlier versions of files are dropped, because only removed peers had them")
	return trash.ProposeFunc(j.repairer.opts.Propose).Drop(ctx, lost, meta.Emptied, meta.Time(time.Now().UnixNano()))
}

// sendOffsiteBatches sends one batch to each off-site peer in turn, so that the initial transfer to a new peer does not
// starve the others.
func (j *Jobs) sendOffsiteBatches(ctx context.Context) (more bool, err error) {
	members := j.hooks.Roster()
	offsite := placement.RedundancyCheckerFor(members).FarMembers()
	onsiteMembers := 0
	for _, p := range members.Peers {
		if p.Awaited() && p.CopyLater == 0 {
			onsiteMembers++
		}
	}

	j.Offsite.keepOnly(offsite)
	for _, id := range offsite {
		backlog := j.Offsite.forPeer(id)

		// The member count determines which data needs an off-site copy, so recheck all records.
		if backlog.onsiteMembers != onsiteMembers {
			backlog.onsiteMembers = onsiteMembers
			backlog.changedRecords.MarkAll()
			backlog.versionExcluder = trash.FarCopyVersionExcluder{}
		}

		err = cmp.Or(err, backlog.versionExcluder.Mark(ctx, j.repairer.opts.View, j.repairer.opts.Propose))
		if backlog.pass != nil || time.Since(backlog.lastStepEnd) >= offsitePassPause {
			continues, stepErr := j.stepPeer(ctx, backlog, members.Find(id))
			more = more || continues
			err = cmp.Or(err, stepErr)
			backlog.lastStepEnd = time.Now()
		}
	}
	return more, err
}

// stepPeer advances the transfer to one off-site peer, and reports whether its pass has more work.
func (j *Jobs) stepPeer(ctx context.Context, backlog *offsiteBacklog, to *cluster.Peer) (more bool, err error) {
	pendingSnapshot, err := j.repairer.pendingOffsiteSnapshot(to.ID)
	if pendingSnapshot != backlog.pendingSnapshot || !to.Available() {
		backlog.pendingSnapshot = pendingSnapshot
		backlog.noteProgress()
	}
	if err != nil || !to.Available() {
		return false, err
	}

	if j.repairer.checkOffsiteSpace([]cluster.PeerID{to.ID}, 1) == nil {
		err = backlog.advance(ctx, j, to)
		if backlog.pass != nil {
			return true, err
		}
	}

	if backlog.pendingSnapshot == 0 {
		return false, err
	}
	if time.Since(backlog.lastProgress) >= stallTimeout {
		backlog.stalledSnapshot.Store(backlog.pendingSnapshot)
	}
	// The check can scan all maps, so back off while there is no progress.
	if time.Since(backlog.lastArrivalCheck) >= min(time.Since(backlog.lastProgress)/4, stallTimeout) {
		err = cmp.Or(j.recordSnapshotArrival(ctx, to.ID), err)
		backlog.lastArrivalCheck = time.Now()
	}
	return false, err
}

func (b *offsiteBacklog) noteProgress() {
	b.lastProgress = time.Now()
	b.stalledSnapshot.Store(0)
}

func compareCursors(x, y meta.ExtentScanCursor) int {
	return cmp.Or(cmp.Compare(x.Ino, y.Ino), cmp.Compare(x.End, y.End))
}

// advance runs one step of the current pass, starting a new pass if necessary.
func (b *offsiteBacklog) advance(ctx context.Context, j *Jobs, to *cluster.Peer) error {
	if b.pass == nil {
		b.pass = &catchUpPass{
			Repairer:         j.repairer,
			offsiteBacklog:   b,
			changedShadowSet: &j.Offsite.changedShadows,
			began:            time.Now(),
		}
		b.pass.cursorsToCheck, b.pass.scanAll = b.changedRecords.Take(compareCursors)
	}

	pass := b.pass
	pass.peer = to

	// The pass has consumed the set of changed records, so after an error the next pass must scan everything.
	if err := cmp.Or(pass.step(ctx), ctx.Err()); err != nil {
		b.pass = nil
		b.changedRecords.MarkAll()
		return err
	}

	if !pass.isDone() {
		return nil
	}
	b.pass = nil
	if pass.firstErr == nil && !pass.hasDeferred {
		b.caughtUpAt.Store(pass.began.UnixNano())
	}
	return pass.firstErr
}

// catchUpPass is one pass over the backlog of an off-site peer.
type catchUpPass struct {
	*Repairer
	*offsiteBacklog  // its changedRecords collect work for the next pass
	changedShadowSet *job.DirtySet[meta.ExtentScanCursor]
	peer             *cluster.Peer
	began            time.Time
	firstErr         error // first failure to copy an extent
	hasDeferred      bool  // some extents wait until the snapshot is complete

	scanAll        bool // all records after pos remain to be scanned
	pos            meta.ExtentScanCursor
	cursorsToCheck []meta.ExtentScanCursor // individual records to check
	pendingRecords []meta.UnderReplicated  // records found to need a copy, not yet batched
}

func (f *catchUpPass) isDone() bool {
	return !f.scanAll && len(f.cursorsToCheck)+len(f.pendingRecords) == 0
}

// step copies one batch. It defers recently written extents, and extents newer than the pending snapshot, to a later
// pass.
func (f *catchUpPass) step(ctx context.Context) error {
	var batch []meta.ExtentScanCursor
	for len(f.pendingRecords) == 0 {
		if f.isDone() {
			return nil
		}
		if err := cmp.Or(f.findPending(), ctx.Err()); err != nil {
			return err
		}
	}

	for bytes := int64(0); len(f.pendingRecords) > 0 && len(batch) < BatchExtents &&
		bytes/offsiteBatchSeconds < f.peer.CopyLater; {
		if s := f.pendingRecords[0]; s.Born >= f.pendingSnapshot && f.pendingSnapshot != f.stalledSnapshot.Load() {
			f.hasDeferred = true
			f.changedRecords.Add(cursorOf(s))
		} else if time.Since(pool.WriteTimeOf(s.Extent.Span.Extent)).Abs() < offsiteAgeMin {
			f.changedRecords.Add(cursorOf(s))
		} else {
			batch = append(batch, cursorOf(s))
			bytes += s.Extent.Span.Bytes()
		}
		f.pendingRecords = f.pendingRecords[1:]
	}
	return f.copyBatch(ctx, batch)
}

// findPending checks the next page of records, and stores those that need a copy in f.pendingRecords.
func (f *catchUpPass) findPending() error {
	v, err := f.opts.View()
	if err != nil {
		return err
	}
	defer v.Close()
	if !f.scanAll {
		n := min(len(f.cursorsToCheck), BatchExtents)
		f.pendingRecords, err = f.pendingAt(v, f.cursorsToCheck[:n])
		f.cursorsToCheck = f.cursorsToCheck[n:]
		return err
	}

	sum, err := v.Safety()
	done := sum.Late[f.peer.ID].Extents == 0
	if err == nil && !done {
		f.pendingRecords, f.pos, done, err = v.WaitingForFar(f.peer.ID, f.pos, WalkStep)
	}
	f.scanAll = !done
	return err
}

func cursorOf(s meta.UnderReplicated) meta.ExtentScanCursor {
	return meta.ExtentScanCursor{Ino: s.Ino, End: s.Extent.End()}
}

// pendingAt returns the records at the given cursors that still need a copy on the peer.
func (f *catchUpPass) pendingAt(
	v *meta.StateView, cursors []meta.ExtentScanCursor,
) (pending []meta.UnderReplicated, err error) {
	for _, at := range cursors {
		found, next, _, err := v.WaitingForFar(f.peer.ID, meta.ExtentScanCursor{Ino: at.Ino, End: at.End - 1}, 1)
		if err != nil {
			return nil, err
		}
		if next == at {
			pending = append(pending, found...)
		}
	}
	return pending, nil
}

// copyBatch copies the records at the given cursors. It reloads them first, because earlier batches may have taken
// hours.
func (f *catchUpPass) copyBatch(ctx context.Context, batch []meta.ExtentScanCursor) error {
	v, err := f.opts.View()
	if err != nil {
		return err
	}

	var plans []CopyPlan
	pending, err := f.pendingAt(v, batch)
	if len(pending) > 0 {
		plans, err = f.plansFor(v, pending)
	}
	v.Close()
	if err != nil {
		return err
	}

	for i := range plans {
		plans[i].offsiteTarget = f.peer.ID
	}
	striped := func(p CopyPlan) bool { return p.Extent.Location.IsStriped() }
	inStripes := slices.DeleteFunc(slices.Clone(plans), func(p CopyPlan) bool { return !striped(p) })
	plans = slices.DeleteFunc(plans, striped)
	f.RestoreBatch(ctx, plans)
	f.copyStripes(ctx, inStripes)

	for _, p := range append(plans, inStripes...) {
		if p.Born < f.pendingSnapshot && (p.Err == nil || errors.Is(p.Err, fault.Conflict)) {
			f.noteProgress()
		}
		if p.Err != nil {
			f.changedRecords.Add(cursorOf(p.UnderReplicated))
		}
		if f.firstErr == nil && !errors.Is(p.Err, fault.Conflict) && !errors.Is(p.Err, fault.Stale) {
			f.firstErr = p.Err
		}
	}
	return nil
}

// copyStripes copies each stripe that the plans refer to once, and sets Err of the plans.
func (f *catchUpPass) copyStripes(ctx context.Context, plans []CopyPlan) {
	errs := map[blockstore.ID]error{}
	for i := range plans {
		id := placement.ShardOf(plans[i].Extent.Span.Extent, 0)
		if _, tried := errs[id]; !tried {
			errs[id] = f.copyStripe(ctx, id, f.peer.ID)
		}
		plans[i].Err = errs[id]
		if errs[id] == nil {
			f.changedShadowSet.MarkAll() // the op changes no record, so Applied does not see it
		}
	}
}

// offsiteLagJob records each off-site peer's replication lag in the log, where all peers and future leaders can read
// it.
func (j *Jobs) offsiteLagJob() job.Job {
	waitingSince := map[cluster.PeerID]int64{} // when each peer's backlog became non-empty
	step := func(ctx context.Context) (_ job.StepResult, err error) {
		now := time.Now().UnixNano()
		for _, p := range j.hooks.Roster().Peers {
			var since int64
			if p.CopyLater == 0 || j.hooks.Safety().Late[p.ID].Extents == 0 {
				delete(waitingSince, p.ID)
			} else {
				waitingSince[p.ID] = cmp.Or(waitingSince[p.ID], p.BehindSince, now)
				since = max(waitingSince[p.ID], j.Offsite.forPeer(p.ID).caughtUpAt.Load())
			}

			if now-since < int64(reportedLagMin) {
				since = 0
			}
			if since != p.BehindSince && err == nil {
				op := state.SetMember{ID: p.ID, Mask: state.SetBehindSince, BehindSince: since}
				_, err = j.hooks.ProposeFact(ctx, op)
				err = job.Count(ctx, err)
			}
		}
		return job.Done, err
	}
	return job.Job{
		Name:    "age of late copies",
		Failure: "cannot record how far a peer is behind",
		Every:   2 * time.Second,
		Begin:   func() { clear(waitingSince) },
		Step:    step,
	}
}
