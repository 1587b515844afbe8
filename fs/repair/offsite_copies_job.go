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
	farCopyAgeMin   = 10 * time.Second // younger extents are not sent, because many are overwritten soon
	farBatchSeconds = 5                // seconds of a peer's rate that are committed together
	farPassPause    = time.Second      // between two passes for one peer
	reportedLagMin  = time.Minute      // a shorter wait is not worth an entry in the log
	stallTimeout    = time.Minute      // a far state of which nothing is copied for this time no longer comes first
)

// FarBacklogs is the leader's memory of the data that waits for each far peer. The zero value is ready, and safe for
// concurrent use.
type OffsiteBacklogs struct {
	mu     sync.Mutex
	byPeer map[cluster.PeerID]*farBacklog

	changedShadows job.DirtySet[meta.ExtentScanCursor] // records that farOnlyJob has yet to judge
}

var _ state.Subscriber = (*OffsiteBacklogs)(nil)

type farBacklog struct {
	changedRecords job.DirtySet[meta.ExtentScanCursor] // that may lack the peer
	caughtUpAt     atomic.Int64                        // when the last pass began that could copy all it found
	// members at the last pass; their number decides about data with zones=1
	nearMemberCount int
	pass            *farPeerCatchUpPass // in progress, or nil
	lastStepEnd     time.Time           // of the last step
	versionExcluder trash.FarCopyVersionExcluder

	// The bytes of a far state come first, so that it arrives however much is written meanwhile.
	awaitedSnapshot  uint64        // number of the state that the peer has yet to get, or 0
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
func (f *OffsiteBacklogs) keepOnly(far []cluster.PeerID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.byPeer, func(id cluster.PeerID, _ *farBacklog) bool { return !slices.Contains(far, id) })
}

func (f *OffsiteBacklogs) forPeer(id cluster.PeerID) *farBacklog {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.byPeer == nil {
		f.byPeer = map[cluster.PeerID]*farBacklog{}
	}
	if f.byPeer[id] == nil {
		f.byPeer[id] = &farBacklog{}
	}
	return f.byPeer[id]
}

// farCopiesJob gives far peers their replicas. No other job waits for it.
func (j *Jobs) farCopiesJob() job.Job {
	return job.Job{
		Name:     "late copies",
		Failure:  "a far peer does not get all its copies",
		Every:    2 * time.Second,
		Pause:    2 * time.Second,
		PauseMax: time.Minute,
		Begin:    func() { j.Offsite.keepOnly(nil) },
		Step:     j.copyToFarPeers,
	}
}

func (j *Jobs) copyToFarPeers(ctx context.Context) (job.StepResult, error) {
	for {
		switch more, err := j.sendFarBatches(ctx); {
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
func (j *Jobs) sendFarBatches(ctx context.Context) (more bool, err error) {
	members := j.hooks.Roster()
	far := placement.RedundancyCheckerFor(members).FarMembers()
	nearMemberCount := 0
	for _, p := range members.Peers {
		if p.Awaited() && p.CopyLater == 0 {
			nearMemberCount++
		}
	}

	j.Offsite.keepOnly(far)
	for _, id := range far {
		backlog := j.Offsite.forPeer(id)

		// The number of members decides which data needs a far copy, so all records are checked again.
		if backlog.nearMemberCount != nearMemberCount {
			backlog.nearMemberCount = nearMemberCount
			backlog.changedRecords.MarkAll()
			backlog.versionExcluder = trash.FarCopyVersionExcluder{}
		}

		err = cmp.Or(err, backlog.versionExcluder.Mark(ctx, j.repairer.opts.View, j.repairer.opts.Propose))
		if backlog.pass != nil || time.Since(backlog.lastStepEnd) >= farPassPause {
			continues, stepErr := j.stepPeer(ctx, backlog, members.Find(id))
			more = more || continues
			err = cmp.Or(err, stepErr)
			backlog.lastStepEnd = time.Now()
		}
	}
	return more, err
}

// stepPeer takes one step for a far peer, and reports whether its pass goes on.
func (j *Jobs) stepPeer(ctx context.Context, backlog *farBacklog, to *cluster.Peer) (more bool, err error) {
	awaitedSnapshot, err := j.repairer.awaitedFarState(to.ID)
	if awaitedSnapshot != backlog.awaitedSnapshot || !to.Available() {
		backlog.awaitedSnapshot = awaitedSnapshot
		backlog.noteProgress()
	}
	if err != nil || !to.Available() {
		return false, err
	}

	if j.repairer.checkFarRoom([]cluster.PeerID{to.ID}, 1) == nil {
		err = backlog.advance(ctx, j, to)
		if backlog.pass != nil {
			return true, err
		}
	}

	if backlog.awaitedSnapshot == 0 {
		return false, err
	}
	if time.Since(backlog.lastProgress) >= stallTimeout {
		backlog.stalledSnapshot.Store(backlog.awaitedSnapshot)
	}
	// A check may walk over all maps. So the checks become rarer while nothing moves.
	if time.Since(backlog.lastArrivalCheck) >= min(time.Since(backlog.lastProgress)/4, stallTimeout) {
		err = cmp.Or(j.recordFarStateArrival(ctx, to.ID), err)
		backlog.lastArrivalCheck = time.Now()
	}
	return false, err
}

func (b *farBacklog) noteProgress() {
	b.lastProgress = time.Now()
	b.stalledSnapshot.Store(0)
}

func compareCursors(x, y meta.ExtentScanCursor) int {
	return cmp.Or(cmp.Compare(x.Ino, y.Ino), cmp.Compare(x.End, y.End))
}

// advance takes one step of the pass, which it begins if there is none.
func (b *farBacklog) advance(ctx context.Context, j *Jobs, to *cluster.Peer) error {
	if b.pass == nil {
		b.pass = &farPeerCatchUpPass{
			Repairer:         j.repairer,
			farBacklog:       b,
			changedShadowSet: &j.Offsite.changedShadows,
			began:            time.Now(),
		}
		b.pass.cursorsToCheck, b.pass.scanAll = b.changedRecords.Take(compareCursors)
	}

	pass := b.pass
	pass.farPeer = to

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
type farPeerCatchUpPass struct {
	*Repairer
	*farBacklog      // its records are those for the next pass
	changedShadowSet *job.DirtySet[meta.ExtentScanCursor]
	farPeer          *cluster.Peer
	began            time.Time
	firstErr         error // of the first extent that could not be copied
	hasDeferred      bool  // some extents were left for after the far state

	scanAll        bool // all records after pos are still to be checked
	pos            meta.ExtentScanCursor
	cursorsToCheck []meta.ExtentScanCursor // further records to check
	waitingRecords []meta.UnderReplicated  // records that wait for their batch
}

func (f *farPeerCatchUpPass) isDone() bool {
	return !f.scanAll && len(f.cursorsToCheck)+len(f.waitingRecords) == 0
}

// step copies one batch. It leaves young extents for a later pass, and those that are newer than the far state.
func (f *farPeerCatchUpPass) step(ctx context.Context) error {
	var batch []meta.ExtentScanCursor
	for len(f.waitingRecords) == 0 {
		if f.isDone() {
			return nil
		}
		if err := cmp.Or(f.findWaiting(), ctx.Err()); err != nil {
			return err
		}
	}

	for bytes := int64(0); len(f.waitingRecords) > 0 && len(batch) < BatchExtents &&
		bytes/farBatchSeconds < f.farPeer.CopyLater; {
		if s := f.waitingRecords[0]; s.Born >= f.awaitedSnapshot && f.awaitedSnapshot != f.stalledSnapshot.Load() {
			f.hasDeferred = true
			f.changedRecords.Add(cursorOf(s))
		} else if time.Since(pool.WriteTimeOf(s.Extent.Span.Extent)).Abs() < farCopyAgeMin {
			f.changedRecords.Add(cursorOf(s))
		} else {
			batch = append(batch, cursorOf(s))
			bytes += s.Extent.Span.Bytes()
		}
		f.waitingRecords = f.waitingRecords[1:]
	}
	return f.copyBatch(ctx, batch)
}

// findWaiting checks the next records, and sets f.found.
func (f *farPeerCatchUpPass) findWaiting() error {
	v, err := f.opts.View()
	if err != nil {
		return err
	}
	defer v.Close()
	if !f.scanAll {
		n := min(len(f.cursorsToCheck), BatchExtents)
		f.waitingRecords, err = f.waitingAt(v, f.cursorsToCheck[:n])
		f.cursorsToCheck = f.cursorsToCheck[n:]
		return err
	}

	sum, err := v.Safety()
	done := sum.Late[f.farPeer.ID].Extents == 0
	if err == nil && !done {
		f.waitingRecords, f.pos, done, err = v.WaitingForFar(f.farPeer.ID, f.pos, WalkStep)
	}
	f.scanAll = !done
	return err
}

func cursorOf(s meta.UnderReplicated) meta.ExtentScanCursor {
	return meta.ExtentScanCursor{Ino: s.Ino, End: s.Extent.End()}
}

// waitingAt returns the records at the given places that wait.
func (f *farPeerCatchUpPass) waitingAt(
	v *meta.StateView, cursors []meta.ExtentScanCursor,
) (waiting []meta.UnderReplicated, err error) {
	for _, at := range cursors {
		found, next, _, err := v.WaitingForFar(f.farPeer.ID, meta.ExtentScanCursor{Ino: at.Ino, End: at.End - 1}, 1)
		if err != nil {
			return nil, err
		}
		if next == at {
			waiting = append(waiting, found...)
		}
	}
	return waiting, nil
}

// copyBatch reads the records again, because the batches before may have taken hours.
func (f *farPeerCatchUpPass) copyBatch(ctx context.Context, batch []meta.ExtentScanCursor) error {
	v, err := f.opts.View()
	if err != nil {
		return err
	}

	var plans []CopyPlan
	waiting, err := f.waitingAt(v, batch)
	if len(waiting) > 0 {
		plans, err = f.plansFor(v, waiting)
	}
	v.Close()
	if err != nil {
		return err
	}

	for i := range plans {
		plans[i].farTarget = f.farPeer.ID
	}
	striped := func(p CopyPlan) bool { return p.Extent.Location.IsStriped() }
	inStripes := slices.DeleteFunc(slices.Clone(plans), func(p CopyPlan) bool { return !striped(p) })
	plans = slices.DeleteFunc(plans, striped)
	f.RestoreBatch(ctx, plans)
	f.copyStripes(ctx, inStripes)

	for _, p := range append(plans, inStripes...) {
		if p.Born < f.awaitedSnapshot && (p.Err == nil || errors.Is(p.Err, fault.Conflict)) {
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
func (f *farPeerCatchUpPass) copyStripes(ctx context.Context, plans []CopyPlan) {
	errs := map[blockstore.ID]error{}
	for i := range plans {
		id := placement.ShardOf(plans[i].Extent.Span.Extent, 0)
		if _, tried := errs[id]; !tried {
			errs[id] = f.copyStripe(ctx, id, f.farPeer.ID)
		}
		plans[i].Err = errs[id]
		if errs[id] == nil {
			f.changedShadowSet.MarkAll() // the op writes no record
		}
	}
}

// farLagJob records since when data has waited for each far peer, so that all peers and later leaders know it.
func (j *Jobs) farLagJob() job.Job {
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
