package delegate

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"dfs/fs/coherence"
	"dfs/fs/meta"
	"dfs/net/clock"
	"dfs/net/fault"
)

// applyLocally tries and queues op. Usually it returns at once. It waits for the log beside a lock, in a directory that
// existed before it was delegated (see mustLog and mustLogInTree), during WriteThrough, and without a lease (see
// journalOp). The caller holds mu, which applyLocally unlocks.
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
		m.reportEarlyAnswer(ctx, local.op)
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

// reportEarlyAnswer calls Options.AnsweredEarly.
func (m *Manager) reportEarlyAnswer(ctx context.Context, op meta.Op) {
	switch op.(type) {
	case meta.Commit, meta.SetAccessTimes:
	default:
		if m.opts.AnsweredEarly != nil {
			m.opts.AnsweredEarly(ctx, op, subjectOf(op))
		}
	}
}

// subjectOf returns the inode that a tried op creates, removes, moves or changes, or 0.
func subjectOf(op meta.Op) meta.Ino {
	if create, ok := op.(meta.Create); ok {
		return create.Ino
	}
	if inos := append(meta.Targets(op), meta.Touches(op).Inos...); len(inos) > 0 {
		return inos[0]
	}
	return 0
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

	local.callerWaits = m.mustLogInTree(op, &res.Inode, change) || local.callerWaits
	m.demoteFilesOf(op, touched)

	if o, is := op.(meta.Unlink); is && res.Inode.Nlink > 0 {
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
	if meta.TraitsOf(queued.op).Effect.ChangesNames() {
		m.lastNameOp = queued.number
	}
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
			parent := m.delegations[o.Dir]
			old := o.Type != meta.Dir && parent.inOldDir
			m.addDelegation(o.Ino, &delegation{
				typ:          o.Type,
				hasWriteBack: !old,
				inOldDir:     old,
				byRule:       o.Type != meta.Dir && parent.byRule,
				rulesSeen:    parent.rulesSeen,
				lastUsed:     now,
				harmlessUpTo: queued.number,
				dir:          o.Dir,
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
			switch parent := m.delegations[o.NewDir]; {
			case parent.inOldDir && !m.isDir(o.Ino):
				h.demote()
			case parent.byRule && h.hasWriteBack && !h.byRule && !m.isDir(o.Ino):
				h.byRule = true
				h.rulesSeen = parent.rulesSeen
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
