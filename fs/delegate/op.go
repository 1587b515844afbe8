package delegate

import (
	"context"
	"errors"

	"dfs/fs/meta"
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
	submit = m.inTreeOrder(m.retryAfterRemovals(m.withRecalls(submit)))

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
		// Overwrites are synced too, but need not wait.
		fsync := c.Synced && !c.NamesRecord() && m.activeFsyncs.Load() > 0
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

// forceThroughLog sends op through the log, even if all its inodes are delegated.
func (m *Manager) forceThroughLog(ctx context.Context, op meta.Op, submit submitOpFunc) (meta.Result, error) {
	m.lock()
	t, err := m.inspectAfterVerdicts(ctx, op)
	t.allDelegated = false
	return m.proposeThroughLog(ctx, op, t, err, submit)
}

// WriteThrough makes the caller of every op wait until the op is in the log, until end is called. The delayed commit of
// a closed file does not wait: its slot is older, so a WaitLogged after this call covers it.
func (m *Manager) WriteThrough() (end func()) {
	m.writeThrough.Add(1)
	return func() { m.writeThrough.Add(-1) }
}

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
	m.demoteFilesOf(op, touched)
	m.demoteIfResized(op)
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
