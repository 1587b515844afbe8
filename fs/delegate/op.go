package delegate

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/coherence"
	"dfs/fs/meta"
	"dfs/net/clock"
	"dfs/net/fault"
)

var _ meta.Store = (*Manager)(nil)

// Apply carries out op. If op touches only delegated inodes, Apply carries it out locally, and Result.Index is 0
// because there is no release to wait for. Otherwise op goes through the log, and Apply returns when it is released.
// Errors come from the op, from Metadata or from CoherenceDriver.Ready.
func (m *Manager) Apply(ctx context.Context, op meta.Op) (meta.Result, error) {
	return m.applyOp(ctx, op, m.metadata.Apply)
}

// ApplyUnreleased is Apply without the wait for the release.
func (m *Manager) ApplyUnreleased(ctx context.Context, op meta.Op) (meta.Result, error) {
	return m.applyOp(ctx, op, m.metadata.ApplyUnreleased)
}

// ApplyUnder is like ApplyUnreleased, but the log refuses op if the given session has ended. An op on delegated inodes
// ignores the session.
func (m *Manager) ApplyUnder(ctx context.Context, session uint64, op meta.Op) (meta.Result, error) {
	return m.applyOp(ctx, op, func(ctx context.Context, op meta.Op) (meta.Result, error) {
		return m.metadata.ApplyUnder(ctx, session, op)
	})
}

// Released returns when the entry at index is released.
func (m *Manager) Released(ctx context.Context, index uint64) error {
	return m.metadata.Released(ctx, index)
}

type submitOpFunc func(ctx context.Context, op meta.Op) (meta.Result, error)

func (m *Manager) applyOp(ctx context.Context, op meta.Op, submit submitOpFunc) (meta.Result, error) {
	var recalls recallAttempts
	submit = m.retryAfterRemovals(m.withRecalls(submit))

	if l, ok := op.(meta.Lock); ok { // the file's creation may still be queued, and must reach the log first
		m.lock()
		after := m.lastOpOn[l.Ino]
		m.mu.Unlock()
		if err := m.waitApplied(ctx, after); err != nil {
			return meta.Result{}, err
		}
		return submit(ctx, op)
	}

	for {
		// These checks call other packages, so they come before mu is locked.
		admitted := m.metadata.Admit(op) == nil
		locked := m.isBesideLock(op)
		m.lock()
		if len(m.delegations) == 0 && m.overlay.Len() == 0 && len(m.undecidedOps) == 0 && !m.acquirePlanner.inFlight {
			return m.proposeUninspected(ctx, op, submit) // unlocks
		}

		touched, err := m.inspectAfterVerdicts(ctx, op)
		if err != nil || !touched.allDelegated {
			return m.proposeThroughLog(ctx, op, touched, err, submit) // unlocks
		}

		c, commit := op.(meta.Commit)
		fsync := c.Synced && !c.Numbered() && m.activeFsyncs.Load() > 0 // overwrites are synced too, but need not wait
		if commit && (fsync || len(c.Extents) >= directExtents) && m.lastAppliedOp == m.lastOp {
			return m.commitDirectly(ctx, c, touched, submit) // unlocks
		}

		// The wait releases mu, so the op's inodes are inspected again afterwards.
		if !admitted || !m.hasLease() || m.isQueueFull() || m.nextIno == m.endIno {
			m.mu.Unlock()
			if err := m.awaitLocalReady(ctx, op); err != nil {
				return meta.Result{}, err
			}
			m.lock()
			if touched, err = m.inspectAfterVerdicts(ctx, op); err != nil || !touched.allDelegated {
				return m.proposeThroughLog(ctx, op, touched, err, submit)
			}
		}

		r, err := m.applyLocally(ctx, op, touched, locked) // unlocks
		switch {
		case err == errNoNumbers, err == errFull:
			continue
		case err == errNearQuota:
			if err := m.waitQueue(ctx); err != nil {
				return meta.Result{}, err
			}
			return m.forceThroughLog(ctx, op, submit)
		case err == errNotJournaled, err == errOvertaken:
			return m.forceThroughLog(ctx, op, submit)
		case errors.Is(err, fault.Delegated):
			// The log has refused the op, because this mount lost its lease and one of the inodes is now delegated to
			// another mount. Recall that delegation and start again.
			if m.opts.Recall != nil && m.recallFor(ctx, &recalls, op) == nil {
				continue
			}
		}
		return r, err
	}
}

// applyLocally tries and queues op. Usually it returns at once. It waits for the log beside a lock, in a directory that
// existed before it was delegated (see mustLog), during WriteThrough, and without a lease (see journalOp). The caller
// holds mu, which applyLocally unlocks.
func (m *Manager) applyLocally(
	ctx context.Context, op meta.Op, touched touchedInodes, besideLock bool,
) (meta.Result, error) {
	local := localOp{queuedOp: queuedOp{op: op}}
	local.number, local.fillsSlot = m.numberOf(op)
	local.callerWaits = besideLock || m.mustLog(op, touched) || (m.writeThrough.Load() > 0 && !local.fillsSlot)
	if err := m.tryLocally(&local, touched); err != nil {
		m.mu.Unlock()
		return meta.Result{}, err
	}

	var waiter *opWaiter
	if local.callerWaits {
		waiter = m.beginWaitLocked(local.number, local.number)
	}

	// An awaited op has no effect before the log's verdict, so finishAwaited does this for it.
	var stale []meta.Ino
	if !local.isAwaited() {
		m.updateLastKnownAfter(&local)
		stale = m.staleAttrs(&local.queuedOp)
	}
	m.mu.Unlock()

	m.invalidateAttrs(ctx, op, stale, !local.callerWaits)
	if !local.callerWaits {
		return local.result, nil
	}

	err := m.awaitOutcome(ctx, op, waiter)
	if local.isAwaited() {
		m.finishAwaited(ctx, &local, err)
	}
	if isOvertaken(op, err) {
		err = errOvertaken
	}
	return local.result, err
}

// isOvertaken reports whether the log has refused a local op only because another mount changed its inodes after the
// try, or may have. The caller still waits, so the op may happen after that. The writer of a commit decides by itself.
// An op that will fail again is repeated too: nobody has waited for the batch's release, so its refusal would reveal a
// change that the mounts do not show yet.
func isOvertaken(op meta.Op, err error) bool {
	if _, commit := op.(meta.Commit); commit || err == nil {
		return false
	}
	switch fault.KindOf(err) {
	case fault.Conflict, fault.NotExist, fault.Exist, fault.NotEmpty, fault.IsDir, fault.NotDir:
		return true
	}
	return false
}

// forceThroughLog sends op through the log, even if all its inodes are delegated.
func (m *Manager) forceThroughLog(ctx context.Context, op meta.Op, submit submitOpFunc) (meta.Result, error) {
	m.lock()
	t, err := m.inspectAfterVerdicts(ctx, op)
	t.allDelegated = false
	return m.proposeThroughLog(ctx, op, t, err, submit)
}

// invalidateAttrs makes the kernel drop the attributes that a local op has changed. certain says that the op's request
// will succeed. The reply to such a change of a name may do that for the parent directory.
func (m *Manager) invalidateAttrs(ctx context.Context, op meta.Op, inos []meta.Ino, certain bool) {
	request, ok := ctx.(coherence.InvalidatingReplyContext)
	ok = ok && certain && meta.TraitsOf(op).Effect.ChangesNames()
	for _, ino := range inos {
		if !ok || !request.ReplyInvalidates(ino) {
			m.coherence.InvalidateAttrs(ino)
		}
	}
}

// WriteThrough makes the caller of every op wait until the op is in the log, until end is called. The delayed commit of
// a closed file does not wait: its slot is older, so a WaitLogged after this call covers it.
func (m *Manager) WriteThrough() (end func()) {
	m.writeThrough.Add(1)
	return func() { m.writeThrough.Add(-1) }
}

// awaitOutcome waits until the log has accepted or refused a queued op. If ctx ends while the outcome of a commit is
// unknown, the error is a *meta.UnknownOutcome.
func (m *Manager) awaitOutcome(ctx context.Context, op meta.Op, waiter *opWaiter) error {
	err := m.waitApplied(ctx, waiter.upto)
	if _, ok := op.(meta.Commit); err != nil && ok {
		outcome := func(ctx context.Context) (happened bool, index uint64, err error) {
			if err := m.waitApplied(ctx, waiter.upto); err != nil {
				return false, 0, err
			}
			return m.endWait(waiter) == nil, 0, nil
		}
		return &meta.UnknownOutcome{Err: err, Outcome: outcome}
	}
	return cmp.Or(err, m.endWait(waiter))
}

// touchedInodes lists the inodes that an op touches.
type touchedInodes struct {
	allDelegated     bool       // all inodes are delegated to this mount
	inos             []meta.Ino // all inodes, directories included
	source           meta.Ino   // the inode whose name the op removes or renames; 0 none
	replaced         meta.Ino   // the inode that a rename replaces; 0 none
	endedDelegations []meta.Ino // inodes whose delegation the op ends
}

// inspectOp returns the inodes that op touches. The caller holds mu. If a name does not exist, the op itself will
// report that.
func (m *Manager) inspectOp(op meta.Op) (touched touchedInodes, err error) {
	uses := meta.Touches(op)
	touched.inos = uses.Inos
	touched.endedDelegations = uses.Ending
	if uses.New.Dir != 0 {
		touched.inos = append([]meta.Ino{uses.New.Dir}, touched.inos...)
	}

	found, err := m.lookupNames(uses.Old)
	if err != nil {
		return touched, err
	}
	touched.inos = slices.Grow(touched.inos, 2*len(uses.Old))
	for i, e := range uses.Old {
		touched.inos = append(touched.inos, e.Dir)
		if found[i] != 0 {
			touched.inos = append(touched.inos, found[i])
		}
	}
	touched.source = found[0]
	touched.replaced = found[1]

	switch {
	case meta.TraitsOf(op).Route != meta.Batched || len(touched.endedDelegations) > 0:
		return touched, nil
	case uses.New.Dir != 0 && uses.New.Name == meta.Nameless && len(uses.Inos) == 0:
		// Mounts tell the leader which nameless files they have open, and the leader must already know the file when
		// that report arrives.
		return touched, nil
	case len(uses.Old) == 2 && uses.Old[0].Dir != uses.Old[1].Dir &&
		(m.isDir(touched.source) || m.isDir(touched.replaced)):
		return touched, nil // only the log can check that a directory is not moved below itself
	}
	if r, ok := op.(meta.Rename); ok && r.Flags&meta.RenameWhiteout != 0 {
		return touched, nil // the log gives the whiteout its inode number
	}
	if c, ok := op.(meta.Create); ok && meta.IsWhiteout(c.Type, c.Rdev) && !m.hasLevel(level.Safety) {
		return touched, nil // only the log checks the role, and below that level it refuses the whiteouts of users
	}

	touched.allDelegated = true
	for _, ino := range touched.inos {
		touched.allDelegated = touched.allDelegated && m.isDelegatedLocked(ino) && m.opsViaLog[ino] == 0
	}
	return touched, nil
}

// hasLevel reports whether the cluster has certainly reached a format level.
func (m *Manager) hasLevel(want uint32) bool {
	r, _ := m.metadata.Newest()
	defer r.Close()
	current, err := state.NewView(r).Level()
	return err == nil && current >= want
}

// lookupNames returns the inodes of up to two names, or 0 for a name that does not exist.
func (m *Manager) lookupNames(names []meta.NameInDir) (found [2]meta.Ino, err error) {
	if len(names) == 0 {
		return found, nil
	}
	v := m.view()
	defer v.Close()
	for i, e := range names {
		found[i], err = v.Child(e.Dir, e.Name)
		if k := fault.KindOf(err); err != nil && k != fault.NotExist && k != fault.NotDir && k != fault.NameTooLong {
			return found, err
		}
	}
	return found, nil
}

func (m *Manager) isDir(ino meta.Ino) bool {
	if ino == 0 {
		return false
	}
	v := m.view()
	defer v.Close()
	st, err := v.Stat(ino)
	return err != nil || st.Type == meta.Dir
}

// view returns the newest state with the overlay. The caller holds mu.
func (m *Manager) view() *meta.MaintenanceQueryView {
	r, index := m.metadata.Newest()
	m.dropAcceptedFromOverlay(r)
	return m.overlay.View(r, index)
}

// Reasons why an op was not carried out. The caller removes the cause and tries again.
var (
	errNoNumbers    = errors.New("no inode numbers")
	errFull         = errors.New("the queue is full")
	errNotJournaled = errors.New("the journal takes no more") // the log may still accept the op
	errOvertaken    = errors.New("the log has refused the op in its batch")
)

// localOp is an op during its call.
type localOp struct {
	queuedOp
	fillsSlot bool // it is the commit of a closed file, and replaces the placeholder (slot) that has kept its place
	result    meta.Result
	orphaned  []meta.Ino // inodes that lose their last name
}

// tryLocally tries local, completes its fields, and queues it. The caller holds mu.
func (m *Manager) tryLocally(local *localOp, touched touchedInodes) error {
	op := local.op
	// A commit that fills a slot is accepted even if the queue is full, because the ops behind the slot are not sent
	// until that commit arrives.
	if m.isQueueFull() && !local.fillsSlot {
		return errFull
	}

	// The op gets the inodes that it concerns now, so that the log will apply it to the same ones.
	switch o := op.(type) {
	case meta.Create:
		if m.nextIno == m.endIno {
			return errNoNumbers
		}
		o.Ino = m.nextIno
		o.Delegate = len(m.delegations) < m.opts.DelegatedMax
		op = o
	case meta.Unlink:
		o.Ino = touched.source
		o.Unflushed = m.slots.byFile[touched.source] != 0 && o.Origin.Temporary()
		op = o
	case meta.Commit:
		// A batch has its own check, which knows all sessions of this mount.
		o.YieldsFrom = 0
		o.Over = 0
		o.Races = 0
		op = o
	case meta.Rmdir:
		o.Ino = touched.source
		op = o
	case meta.Rename:
		o.Ino = touched.source
		o.Over = touched.replaced
		if touched.replaced == 0 {
			o.Over = meta.Nothing
		}
		op = o
	}

	r, index := m.metadata.Newest()
	defer r.Close()
	m.tryCount++
	res, change, err := m.overlay.Try(r, m.session, m.tryCount, op)
	if m.isNearQuota(change, err) {
		return errNearQuota
	}
	if err != nil {
		return err
	}

	if o, is := op.(meta.Unlink); is && res.Inode.Nlink > 0 && m.Level() >= level.Programs {
		o.NotLast = true
		op = o
	}

	endsDelegation := m.canEndDelegation(local, touched.source, change)
	if endsDelegation {
		op = withDelegationEnd(op)
	}

	// A slot would put a later commit of the file before this op, which would change the result.
	if !local.fillsSlot && !commutesWithCommit(op) {
		m.freeSlots(touched.inos...)
	}

	local.op = op
	local.result = res
	local.inos = slices.Clone(change.Attrs)
	local.orphaned = slices.Clone(change.Orphaned)
	if m.journalOp(&local.queuedOp, index) != nil {
		return errNotJournaled
	}
	m.enqueue(local.queuedOp, change, local.fillsSlot)
	if endsDelegation {
		m.delegations[touched.source].removed = true
	}
	return nil
}

// enqueue queues the op of the last try, and adds its writes to the overlay unless it is awaited.
func (m *Manager) enqueue(queued queuedOp, change *meta.Change, fillsSlot bool) {
	now := m.now()
	m.lastOp = max(m.lastOp, queued.number)
	queued.queuedAt = m.opts.Now()

	// Count the bytes that the op writes. They can far exceed the op's own size, as when a new file inherits an ACL.
	keys, wrote := m.overlay.LastTryWrites()
	queued.keys = keys
	queued.bytes = max(queued.bytes, wrote)
	if queued.isAwaited() {
		m.undecidedOps = append(m.undecidedOps, undecidedOp{number: queued.number, inos: queued.inos, keys: keys})
	} else {
		m.overlay.AcceptLastTry()
		for _, key := range keys {
			m.lastWriteOf[key] = max(m.lastWriteOf[key], queued.number)
		}
	}

	m.queuedOpBytes += queued.bytes
	m.queuedFileBytes += committedBytes(queued.op)

	switch o := queued.op.(type) {
	case meta.Create:
		m.nextIno = o.Ino + 1
		if len(change.Delegated) > 0 {
			old := o.Type != meta.Dir && m.delegations[o.Dir].inOldDir
			m.addDelegation(o.Ino, &delegation{
				typ: o.Type, inNewDir: !old, inOldDir: old, lastUsed: now, harmlessUpTo: queued.number, dir: o.Dir,
			})
		}
	case meta.SetAccessTimes:
		for _, ino := range change.Attrs {
			if h := m.delegations[ino]; h != nil && m.lastOpOn[ino] <= h.harmlessUpTo {
				h.harmlessUpTo = queued.number
			}
		}
	case meta.Rename:
		if h := m.delegations[o.Ino]; h != nil {
			h.dir = o.NewDir
			if m.delegations[o.NewDir].inOldDir && !m.isDir(o.Ino) {
				h.inNewDir = false
				h.inOldDir = true
			}
		}
	}

	for _, ino := range change.Attrs {
		m.lastOpOn[ino] = max(m.lastOpOn[ino], queued.number)
		if h := m.delegations[ino]; h != nil {
			h.lastUsed = now
		}
	}

	if len(change.Trashed) == 0 { // a file that the trash keeps gets its bytes before its removal
		m.freeSlots(change.Orphaned...)
	}
	m.freeSlots(change.Gone...)

	if c, ok := queued.op.(meta.Commit); ok && fillsSlot {
		m.fillSlot(c.Ino, queued)
	} else {
		m.appendToQueue(queued)
	}
}

// staleAttrs returns the inodes whose attributes the kernel must drop because of queued. The caller holds mu.
func (m *Manager) staleAttrs(queued *queuedOp) (stale []meta.Ino) {
	for _, ino := range queued.inos {
		switch h := m.delegations[ino]; {
		case h == nil && queued.isAwaited(): // the delegation has ended during the wait
			stale = append(stale, ino)
		case h != nil && h.attrsCached && (h.typ == meta.Dir || !isKnownToKernel(queued.op)):
			h.attrsCached = h.typ == meta.Dir // the kernel may keep a part of them, see invalidateAttrs
			stale = append(stale, ino)
		}
	}
	return stale
}

// appendToQueue appends the newest op to the queue. The caller holds mu.
func (m *Manager) appendToQueue(q queuedOp) {
	if len(m.queue) == 0 && m.lastOp == m.lastAppliedOp+1 {
		m.oldestQueuedAt = q.queuedAt
	}
	m.queue = append(m.queue, q)
	clock.Wake(m.opsQueued)
}

// isKnownToKernel reports whether the kernel knows that op changes a file's attributes, because it has asked for the
// change. The kernel then ignores the attributes in older replies by itself, and needs no invalidation.
func isKnownToKernel(op meta.Op) bool { return meta.TraitsOf(op).Effect == meta.Contents }

// proposeThroughLog proposes op, once the log has applied the queued ops on the same inodes. touched and err are the
// results of Manager.inspectOp. The caller holds mu, which proposeThroughLog unlocks.
func (m *Manager) proposeThroughLog(
	ctx context.Context, op meta.Op, touched touchedInodes, err error, submit submitOpFunc,
) (meta.Result, error) {
	if err != nil {
		m.mu.Unlock()
		return meta.Result{}, err
	}
	m.recordDirChanges(op)
	// Give up the queue's placeholders (slots) for commits of these inodes. op may be such a commit. It would then wait
	// for queued ops that its own placeholder holds back.
	m.freeSlots(touched.inos...)

	// While the inodes are busy, no local op can overtake this one.
	lastQueuedOp := uint64(0)
	for _, ino := range touched.inos {
		lastQueuedOp = max(lastQueuedOp, m.lastOpOn[ino])
		m.opsViaLog[ino]++
	}
	for _, ino := range touched.endedDelegations {
		if h := m.delegations[ino]; h != nil {
			h.ending = true
		}
	}
	m.mu.Unlock()

	var r meta.Result
	defer func() {
		m.lock()
		defer m.mu.Unlock()
		m.updateLastKnown(op, &r.Inode)
		for _, ino := range touched.inos {
			m.opsViaLog[ino]--
			if m.opsViaLog[ino] == 0 {
				delete(m.opsViaLog, ino)
			}
		}
	}()

	if err := m.waitApplied(ctx, lastQueuedOp); err != nil {
		return meta.Result{}, err
	}
	r, err = submit(ctx, op)
	return r, err
}

// directExtents is the number of extents from which a commit fills much of a batch by itself.
const directExtents = 256

// commitDirectly proposes a commit without a batch, where a local try would only add cost: an fsync waits for the log
// anyway, and the try of thousands of scattered writes takes longer than their way through the log. The queue must be
// empty, or the commit would overtake earlier ops. If the inode is still delegated afterwards, no other kernel has
// cached it. Result.Index is then 0, so that the caller does not wait for a release. The caller holds mu, which
// commitDirectly unlocks.
func (m *Manager) commitDirectly(
	ctx context.Context, op meta.Commit, touched touchedInodes, submit submitOpFunc,
) (meta.Result, error) {
	r, err := m.proposeThroughLog(ctx, op, touched, nil, submit)
	m.lock() // this also updates m.delegations, in case the delegation has ended meanwhile
	defer m.mu.Unlock()
	if err == nil && m.isDelegatedLocked(op.Ino) {
		r.Index = 0
		m.delegations[op.Ino].lastUsed = m.now()
	}
	return r, err
}

// awaitLocalReady waits until an op can be tried locally. That needs a lease, room in the queue, and reserved inode
// numbers.
func (m *Manager) awaitLocalReady(ctx context.Context, op meta.Op) error {
	if err := m.coherence.Ready(ctx); err != nil {
		return err
	}
	if err := m.metadata.Admit(op); err != nil {
		return err
	}

	for {
		m.lock()
		_, fills := m.numberOf(op)
		full := m.isQueueFull() && !fills
		progress := m.progress.C()
		hasNumbers := m.nextIno < m.endIno
		m.mu.Unlock()
		switch {
		case full:
			clock.Wake(m.sendNow)
			if err := m.metadata.Wait(ctx, progress); err != nil {
				return err
			}
		case !hasNumbers:
			if err := m.reserveInodes(ctx); err != nil {
				return err
			}
		default:
			return nil
		}
	}
}

// isQueueFull reports whether new ops must wait, because the unapplied ops are too many or too large, or the oldest of
// them is too old, or some are outdated. The caller holds mu.
func (m *Manager) isQueueFull() bool {
	n := m.lastOp - m.lastAppliedOp
	return n >= queueMax || m.queuedOpBytes >= bytesMax ||
		(n > 0 && m.opts.Now().Sub(m.oldestQueuedAt) >= queueAgeMax) ||
		m.lastAppliedOp < m.outdatedUntil
}

// reserveInodes reserves inode numbers. Two concurrent calls reserve two ranges, and the numbers of one range are
// wasted.
func (m *Manager) reserveInodes(ctx context.Context) error {
	r, err := m.metadata.ApplyUnreleased(ctx, meta.ReserveInos{Count: reserveCount})
	if err != nil {
		return err
	}
	m.lock()
	defer m.mu.Unlock()
	m.nextIno = r.Inode.Ino
	m.endIno = r.Inode.Ino + reserveCount
	return nil
}
