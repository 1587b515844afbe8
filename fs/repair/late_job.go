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
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/meta"
	"dfs/fs/trash"
	"dfs/net/cluster"
	"dfs/net/fault"
)

const (
	lateAfter   = 10 * time.Second // younger extents are not sent, because many are overwritten soon
	lateBatch   = 5                // seconds of a peer's rate that are committed together
	latePause   = time.Second      // between two passes for one peer
	behindAfter = time.Minute      // a shorter wait is not worth an entry in the log
	stallAfter  = time.Minute      // a far state of which nothing is copied for this time no longer comes first
)

// FarBacklogs is the leader's memory of the data that waits for each far peer. The zero value is ready, and safe for
// concurrent use.
type FarBacklogs struct {
	mu     sync.Mutex
	byPeer map[cluster.PeerID]*farBacklog

	shadows job.DirtySet[meta.ExtentScanCursor] // records that farOnlyJob has yet to judge
}

var _ state.Subscriber = (*FarBacklogs)(nil)

type farBacklog struct {
	records job.DirtySet[meta.ExtentScanCursor] // that may lack the peer
	cleared atomic.Int64                        // when the last pass began that could copy all it found
	// members at the last pass; their number decides about data with zones=1
	awaited int
	pass    *farPeerCatchUpPass // in progress, or nil
	ended   time.Time           // of the last step
	near    trash.FarCopyVersionExcluder

	// The bytes of a far state come first, so that it arrives however much is written meanwhile.
	state   uint64        // number of the state that the peer has yet to get, or 0
	moved   time.Time     // when some of its bytes were last copied
	checked time.Time     // when its arrival was last checked
	stalled atomic.Uint64 // its number, if the peer is present but gets no further
}

// Applied implements state.Subscriber.
func (f *FarBacklogs) Applied(e state.AppliedEntry) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, k := range e.Keys {
		pos, ok := meta.PlaceOfKey(k)
		if !ok {
			if meta.IsSnapshotKey(k) || state.IsMemberKey(k) {
				f.shadows.MarkAll()
			}

			if state.IsLevelKey(k) { // far peers may be owed the existing stripes now
				for _, b := range f.byPeer {
					b.records.MarkAll()
				}
			}
			continue
		}

		if pos.Ino.IsShadow() {
			f.shadows.Add(pos)
		}
		for _, b := range f.byPeer {
			b.records.Add(pos)
		}
	}
}

// Reset implements state.Subscriber.
func (f *FarBacklogs) Reset(uint64) {
	f.keepOnly(nil)
	f.shadows.MarkAll()
}

// keepOnly forgets all peers but the given ones.
func (f *FarBacklogs) keepOnly(far []cluster.PeerID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.byPeer, func(id cluster.PeerID, _ *farBacklog) bool { return !slices.Contains(far, id) })
}

func (f *FarBacklogs) forPeer(id cluster.PeerID) *farBacklog {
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
	return job.Job{Name: "late copies", Failure: "a far peer does not get all its copies", Level: level.Homes,
		Every: 2 * time.Second, Pause: 2 * time.Second, PauseMax: time.Minute,
		Begin: func() { j.Late.keepOnly(nil) }, Step: j.copyToFarPeers}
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
	awaited := 0
	for _, p := range members.Peers {
		if p.Awaited() && p.CopyLater == 0 {
			awaited++
		}
	}

	j.Late.keepOnly(far)
	for _, id := range far {
		backlog := j.Late.forPeer(id)

		// The number of members decides which data needs a far copy, so all records are checked again.
		if backlog.awaited != awaited {
			backlog.awaited = awaited
			backlog.records.MarkAll()
			backlog.near = trash.FarCopyVersionExcluder{}
		}

		err = cmp.Or(err, backlog.near.Mark(ctx, j.repairer.opts.View, j.repairer.opts.Propose))
		if backlog.pass != nil || time.Since(backlog.ended) >= latePause {
			continues, failed := j.stepPeer(ctx, backlog, members.Find(id))
			more = more || continues
			err = cmp.Or(err, failed)
			backlog.ended = time.Now()
		}
	}
	return more, err
}

// stepPeer takes one step for a far peer, and reports whether its pass goes on.
func (j *Jobs) stepPeer(ctx context.Context, backlog *farBacklog, to *cluster.Peer) (more bool, err error) {
	awaited, err := j.repairer.awaitedFarState(to.ID)
	if awaited != backlog.state || !to.Available() {
		backlog.state = awaited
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

	if backlog.state == 0 {
		return false, err
	}
	if time.Since(backlog.moved) >= stallAfter {
		backlog.stalled.Store(backlog.state)
	}
	// A check may walk over all maps. So the checks become rarer while nothing moves.
	if time.Since(backlog.checked) >= min(time.Since(backlog.moved)/4, stallAfter) {
		err = cmp.Or(j.recordFarStateArrival(ctx, to.ID), err)
		backlog.checked = time.Now()
	}
	return false, err
}

func (b *farBacklog) noteProgress() {
	b.moved = time.Now()
	b.stalled.Store(0)
}

func compareCursors(x, y meta.ExtentScanCursor) int {
	return cmp.Or(cmp.Compare(x.Ino, y.Ino), cmp.Compare(x.End, y.End))
}

// advance takes one step of the pass, which it begins if there is none.
func (b *farBacklog) advance(ctx context.Context, j *Jobs, to *cluster.Peer) error {
	if b.pass == nil {
		b.pass = &farPeerCatchUpPass{Repairer: j.repairer, farBacklog: b, shadows: &j.Late.shadows, began: time.Now()}
		b.pass.places, b.pass.everything = b.records.Take(compareCursors)
	}

	pass := b.pass
	pass.to = to

	// The pass has taken the changed records, so after an error the next one must check all.
	if err := cmp.Or(pass.step(ctx), ctx.Err()); err != nil {
		b.pass = nil
		b.records.MarkAll()
		return err
	}

	if !pass.isDone() {
		return nil
	}
	b.pass = nil
	if pass.failed == nil && !pass.deferred {
		b.cleared.Store(pass.began.UnixNano())
	}
	return pass.failed
}

// farPeerCatchUpPass copies the data that waits for one far peer.
type farPeerCatchUpPass struct {
	*Repairer
	*farBacklog // its records are those for the next pass
	shadows     *job.DirtySet[meta.ExtentScanCursor]
	to          *cluster.Peer
	began       time.Time
	failed      error // of the first extent that could not be copied
	deferred    bool  // some extents were left for after the far state

	everything bool // all records after pos are still to be checked
	pos        meta.ExtentScanCursor
	places     []meta.ExtentScanCursor // further records to check
	found      []meta.UnderReplicated  // records that wait for their batch
}

func (f *farPeerCatchUpPass) isDone() bool { return !f.everything && len(f.places)+len(f.found) == 0 }

// step copies one batch. It leaves young extents for a later pass, and those that are newer than the far state.
func (f *farPeerCatchUpPass) step(ctx context.Context) error {
	var batch []meta.ExtentScanCursor
	for len(f.found) == 0 {
		if f.isDone() {
			return nil
		}
		if err := cmp.Or(f.findWaiting(), ctx.Err()); err != nil {
			return err
		}
	}

	for bytes := int64(0); len(f.found) > 0 && len(batch) < BatchExtents && bytes/lateBatch < f.to.CopyLater; {
		if s := f.found[0]; s.Born >= f.state && f.state != f.stalled.Load() {
			f.deferred = true
			f.records.Add(cursorOf(s))
		} else if time.Since(pool.WriteTimeOf(s.Extent.Span.Extent)).Abs() < lateAfter {
			f.records.Add(cursorOf(s))
		} else {
			batch = append(batch, cursorOf(s))
			bytes += s.Extent.Span.Bytes()
		}
		f.found = f.found[1:]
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
	if !f.everything {
		n := min(len(f.places), BatchExtents)
		f.found, err = f.waitingAt(v, f.places[:n])
		f.places = f.places[n:]
		return err
	}

	sum, err := v.Safety()
	done := sum.Late[f.to.ID].Extents == 0
	if err == nil && !done {
		f.found, f.pos, done, err = v.WaitingForFar(f.to.ID, f.pos, WalkStep)
	}
	f.everything = !done
	return err
}

func cursorOf(s meta.UnderReplicated) meta.ExtentScanCursor {
	return meta.ExtentScanCursor{Ino: s.Ino, End: s.Extent.End()}
}

// waitingAt returns the records at the given places that wait.
func (f *farPeerCatchUpPass) waitingAt(
	v *meta.MaintenanceQueryView, places []meta.ExtentScanCursor,
) (late []meta.UnderReplicated, err error) {
	for _, at := range places {
		found, next, _, err := v.WaitingForFar(f.to.ID, meta.ExtentScanCursor{Ino: at.Ino, End: at.End - 1}, 1)
		if err != nil {
			return nil, err
		}
		if next == at {
			late = append(late, found...)
		}
	}
	return late, nil
}

// copyBatch reads the records again, because the batches before may have taken hours.
func (f *farPeerCatchUpPass) copyBatch(ctx context.Context, batch []meta.ExtentScanCursor) error {
	v, err := f.opts.View()
	if err != nil {
		return err
	}

	var plans []CopyPlan
	late, err := f.waitingAt(v, batch)
	if len(late) > 0 {
		plans, err = f.plansFor(v, late)
	}
	v.Close()
	if err != nil {
		return err
	}

	for i := range plans {
		plans[i].latePeer = f.to.ID
	}
	striped := func(p CopyPlan) bool { return p.Extent.Location.IsStriped() }
	inStripes := slices.DeleteFunc(slices.Clone(plans), func(p CopyPlan) bool { return !striped(p) })
	plans = slices.DeleteFunc(plans, striped)
	f.RestoreBatch(ctx, plans)
	f.copyStripes(ctx, inStripes)

	for _, p := range append(plans, inStripes...) {
		if p.Born < f.state && (p.Err == nil || errors.Is(p.Err, fault.Conflict)) {
			f.noteProgress()
		}
		if p.Err != nil {
			f.records.Add(cursorOf(p.UnderReplicated))
		}
		if f.failed == nil && !errors.Is(p.Err, fault.Conflict) && !errors.Is(p.Err, fault.Stale) {
			f.failed = p.Err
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
			errs[id] = f.copyStripe(ctx, id, f.to.ID)
		}
		plans[i].Err = errs[id]
		if errs[id] == nil {
			f.shadows.MarkAll() // the op writes no record
		}
	}
}

// farLagJob records since when data has waited for each far peer, so that all peers and later leaders know it.
func (j *Jobs) farLagJob() job.Job {
	noticed := map[cluster.PeerID]int64{} // since when some data has always been waiting
	step := func(ctx context.Context) (_ job.StepResult, err error) {
		now := time.Now().UnixNano()
		for _, p := range j.hooks.Roster().Peers {
			var since int64
			if p.CopyLater == 0 || j.hooks.Safety().Late[p.ID].Extents == 0 {
				delete(noticed, p.ID)
			} else {
				noticed[p.ID] = cmp.Or(noticed[p.ID], p.BehindSince, now)
				since = max(noticed[p.ID], j.Late.forPeer(p.ID).cleared.Load())
			}

			if now-since < int64(behindAfter) {
				since = 0
			}
			if since != p.BehindSince && err == nil {
				_, err = j.hooks.Record(ctx, state.SetMember{ID: p.ID, Mask: state.SetBehindSince, BehindSince: since})
				err = job.Count(ctx, err)
			}
		}
		return job.Done, err
	}
	return job.Job{Name: "age of late copies", Failure: "cannot record how far a peer is behind", Level: level.Homes,
		Every: 2 * time.Second, Begin: func() { clear(noticed) }, Step: step}
}
