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
	offsiteAgeMin       = 10 * time.Second // younger extents are not sent, because many are overwritten soon
	offsiteBatchSeconds = 5                // seconds of a peer's rate that are committed together
	offsitePassPause    = time.Second      // between two passes for one peer
	reportedLagMin      = time.Minute      // a shorter wait is not worth an entry in the log
	stallTimeout        = time.Minute      // a far state of which nothing is copied for this time no longer comes first
)

// FarBacklogs is the leader's memory of the data that waits for each far peer. The zero value is ready, and safe for
// concurrent use.
type OffsiteBacklogs struct {
	mu     sync.Mutex
	byPeer map[cluster.PeerID]*offsiteBacklog

	changedShadows job.DirtySet[meta.ExtentScanCursor] // records that farOnlyJob has yet to judge
}

var _ state.Subscriber = (*OffsiteBacklogs)(nil)

type offsiteBacklog struct {
	changedRecords job.DirtySet[meta.ExtentScanCursor] // that may lack the peer
	caughtUpAt     atomic.Int64                        // when the last pass began that could copy all it found
	// members at the last pass; their number decides about data with zones=1
	onsiteMembers   int
	pass            *catchUpPass // in progress, or nil
	lastStepEnd     time.Time    // of the last step
	versionExcluder trash.FarCopyVersionExcluder

	// The bytes of a far state come first, so that it arrives however much is written meanwhile.
	pendingSnapshot  uint64        // number of the state that the peer has yet to get, or 0
	lastProgress     time.Time     // when some of its bytes were last copied
	lastArrivalCheck time.Time     // when its arrival was last checked
	stalledSnapshot  atomic.Uint64 // its number, if the peer is present but gets no further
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

			if state.IsLevelKey(k) { // far peers may be owed the existing stripes now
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

// keepOnly forgets all peers but the given ones.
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

// farCopiesJob gives far peers their replicas. No other job waits for it.
func (j *Jobs) offsiteCopiesJob() job.Job {
	return job.Job{
		Name:     "late copies",
		Failure:  "a far peer does not get all its copies",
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

// dropLostVersions drops the versions that had no far copy, once all their peers are removed. Otherwise a drive that
// has lost only its home would stay damaged until they expire.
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

// sendFarBatches sends one batch to each far peer, so that the first terabyte for a new one holds no other up.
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

		// The number of members decides which data needs a far copy, so all records are checked again.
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

// stepPeer takes one step for a far peer, and reports whether its pass goes on.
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
	// A check may walk over all maps. So the checks become rarer while nothing moves.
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

// advance takes one step of the pass, which it begins if there is none.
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

	// The pass has taken the changed records, so after an error the next one must check all.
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

// farPeerCatchUpPass copies the data that waits for one far peer.
type catchUpPass struct {
	*Repairer
	*offsiteBacklog  // its records are those for the next pass
	changedShadowSet *job.DirtySet[meta.ExtentScanCursor]
	peer             *cluster.Peer
	began            time.Time
	firstErr         error // of the first extent that could not be copied
	hasDeferred      bool  // some extents were left for after the far state

	scanAll        bool // all records after pos are still to be checked
	pos            meta.ExtentScanCursor
	cursorsToCheck []meta.ExtentScanCursor // further records to check
	pendingRecords []meta.UnderReplicated  // records that wait for their batch
}

func (f *catchUpPass) isDone() bool {
	return !f.scanAll && len(f.cursorsToCheck)+len(f.pendingRecords) == 0
}

// step copies one batch. It leaves young extents for a later pass, and those that are newer than the far state.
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

// findWaiting checks the next records, and sets f.found.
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

// waitingAt returns the records at the given places that wait.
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

// copyBatch reads the records again, because the batches before may have taken hours.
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

// copyStripes copies the stripes of some pieces, and sets the errors of their plans.
func (f *catchUpPass) copyStripes(ctx context.Context, plans []CopyPlan) {
	errs := map[blockstore.ID]error{}
	for i := range plans {
		id := placement.ShardOf(plans[i].Extent.Span.Extent, 0)
		if _, tried := errs[id]; !tried {
			errs[id] = f.copyStripe(ctx, id, f.peer.ID)
		}
		plans[i].Err = errs[id]
		if errs[id] == nil {
			f.changedShadowSet.MarkAll() // the op writes no record
		}
	}
}

// farLagJob records since when data has waited for each far peer, so that all peers and later leaders know it.
func (j *Jobs) offsiteLagJob() job.Job {
	waitingSince := map[cluster.PeerID]int64{} // since when some data has always been waiting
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
