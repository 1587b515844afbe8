package vfs

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"dfs/fs/coherence"
	"dfs/fs/meta"
	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/net/progress"
)

const (
	delegationEndsMax      = 256                    // delegations given up in one op
	delegationEndsInterval = 50 * time.Millisecond  // pause between such ops
	recallLogAfter         = 10                     // tries before a slow recall is logged
	recallPoll             = 20 * time.Millisecond  // longest pause between two tries of a recall
	recallTryTimeout       = 100 * time.Millisecond // time limit of one try; the holder keeps flushing after a time-out
)

// delegationEndQueue queues the delegations that this mount will give up. It also records recalls that arrive during a
// create, because another mount may recall a new file before this mount has learned the file's inode number.
type delegationEndQueue struct {
	mu              sync.Mutex
	queued          []*node
	createsInFlight int
	recalled        map[meta.Ino]bool // inodes that were recalled while a create was in progress
}

// hasQueued reports whether delegations wait to be given up.
func (q *delegationEndQueue) hasQueued() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.queued) > 0
}

// beginCreate records the start of a create. endCreate must follow.
func (q *delegationEndQueue) beginCreate() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.createsInFlight++
}

// endCreate records the end of a create. It reports whether another mount has already recalled the new inode. After a
// failed create, ino is 0.
func (q *delegationEndQueue) endCreate(ino meta.Ino) (recalled bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	recalled = q.recalled[ino]
	q.createsInFlight--
	if q.createsInFlight == 0 {
		clear(q.recalled)
	}
	return recalled
}

// noteRecall records a recall for the creates in progress.
func (q *delegationEndQueue) noteRecall(ino meta.Ino) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.createsInFlight > 0 && len(q.recalled) < delegationEndsMax {
		q.recalled[ino] = true
	}
}

// inOldDir reports whether n is a delegated file in a directory that existed before it was delegated to this mount. A
// close must commit such a file, but does not end its delegation.
func (f *FS) inOldDir(n *node) bool { return f.delegations != nil && f.delegations.InOldDir(n.ino) }

// delegatedElsewhere reports whether st is delegated to another mount.
func (f *FS) delegatedElsewhere(st meta.Inode) bool {
	return st.DelegatedTo != 0 && st.DelegatedTo != f.session.Load()
}

// delegationRecaller recalls the delegation of one file until the other mount has given it up. The leader ends the
// delegations of a mount without a lease, so a dead holder does not block for long.
type delegationRecaller struct {
	timeout        time.Duration // replaces Options.RecallWait unless it is 0
	tries          int
	lastProgressAt time.Duration
	// ends a recall that can never succeed
	denials coherence.FutileRecallDetector
}

// recall asks the mount to which st is delegated, the holder, to flush the file and end the delegation. A nil result
// does not prove that the delegation has ended: the caller must read the state again, and repeat the call if necessary.
// recall returns fault.CutOff after Options.RecallWait without progress of the holder, and fault.Timeout when ctx ends.
// It also returns the error of coherence.FutileRecallDetector.
func (r *delegationRecaller) recall(ctx context.Context, f *FS, st meta.Inode) error {
	now := f.opts.Boot()
	r.tries++
	if r.tries == 1 {
		r.lastProgressAt = now
	} else if waited := now - r.lastProgressAt; waited >= f.opts.Stretch(cmp.Or(r.timeout, f.opts.RecallWait)) {
		return fault.New("vfs recall", fault.CutOff, "another mount has not given up inode %d after %v", st.Ino,
			waited.Round(time.Second))
	}

	var progressed atomic.Bool
	idleTimeout := max(recallTryTimeout, (now-r.lastProgressAt)/8) // in the end long enough for the holder's reports
	tryCtx, cancel := progress.WithIdleTimeout(progress.Observe(ctx, func() { progressed.Store(true) }), idleTimeout)
	defer cancel()
	err := f.opts.Recall(tryCtx, st.DelegatedTo, st.Ino)

	// The time limit counts from the holder's last progress, so that a long flush does not fail the recall.
	if progressed.Load() {
		r.lastProgressAt = f.opts.Boot()
	}

	if err == nil && r.tries == 1 {
		return nil
	}

	pause := recallPoll // after an error: the holder may not know of the delegation yet, or may be dead
	if err == nil {     // the delegation has ended, but this peer has not applied that yet
		pause = min(pause, time.Millisecond<<min(r.tries-2, recallLogAfter))
		if err := r.denials.Add(st.Ino, pause, f.opts.Stretch); err != nil {
			f.opts.Log.Error("cannot recall a delegation", "err", err)
			return err
		}
	}

	if err != nil && r.tries == recallLogAfter {
		f.opts.Log.Info("recall of a file is slow; repeating it", "ino", st.Ino, "err", err)
	}
	if !clock.Sleep(ctx, pause) {
		return fault.WrapKind("vfs recall", fault.Timeout, ctx.Err())
	}
	return nil
}

// AnswerRecall flushes ino and gives up its delegation, because another mount wants to look at it. When it returns nil,
// the file is not delegated, and the log has all locks that this mount has granted on it.
func (f *FS) AnswerRecall(ctx context.Context, ino meta.Ino) error {
	f.delegationEnds.noteRecall(ino)
	if f.delegations != nil {
		// Mark the delegation as ending before the flush, so that a close from now on commits its bytes at once,
		// instead of leaving them to a delayed flush.
		f.delegations.MarkEnding(ino)
	}
	if err := f.locks.Recall(ctx, ino); err != nil {
		return err
	}

	n := f.files.pinExisting(ino)
	if n != nil {
		defer f.files.unpin(n)
		if ended, err := f.flushAndEndDelegation(ctx, n); ended || err != nil {
			return err
		}
	}

	return f.giveUpDelegation(ctx, ino)
}

// flushAndEndDelegation flushes n repeatedly, as long as n is still delegated and has uncommitted changes. It reports
// whether a flush gave up the delegation.
func (f *FS) flushAndEndDelegation(ctx context.Context, n *node) (ended bool, err error) {
	for {
		n.mu.Lock()
		delegated := n.file.Delegated()
		uncommitted := n.file.Unflushed()
		n.mu.Unlock()
		if delegated || uncommitted {
			if err := f.flushNode(ctx, n, flushOptions{endDelegation: true}); err != nil {
				return false, f.endIfStuck(ctx, n, err)
			}
		}

		// A write may have arrived during the flush. The delegation ends only if there is none under the node's lock.
		f.lockNode(n)
		ended = delegated && !n.file.Delegated()
		done := !n.file.Delegated() || !n.file.Unflushed()
		if done {
			n.file.EndDelegation()
		}
		f.unlockNode(n)
		if done {
			return ended, nil
		}
	}
}

// endIfStuck handles the error of a flush during a recall. If the bytes are stuck, the recall could wait for ever, and
// other mounts could not even remove the file. So endIfStuck ends the delegation and returns nil. Other mounts then see
// the file as it is committed. The remaining bytes are late, and this mount retries their flush.
func (f *FS) endIfStuck(ctx context.Context, n *node, err error) error {
	if !errors.Is(err, fault.NoSpace) && !n.isStuck() {
		return err
	}

	if attrErr := f.commitPendingAttrs(ctx, n); attrErr != nil {
		return attrErr
	}

	f.lockNode(n)
	defer f.unlockNode(n)
	n.file.EndDelegation()
	return nil
}

// LoseDelegations marks all files as not delegated, and starts their flushes. Call it when this mount has lost its
// lease, because the leader may then have ended its delegations. All uncommitted changes are late from then on, and
// so are further ones until the lease is renewed.
func (f *FS) LoseDelegations() {
	f.leaseLosses.Add(1)
	for _, n := range f.files.pinAll() {
		f.lockNode(n)
		wasDelegated := n.file.Delegated()
		n.file.MarkLate()
		n.file.EndDelegation()
		uncommitted := n.file.Pending()
		f.unlockNode(n)
		if wasDelegated && uncommitted {
			f.runInBackground(n, func(ctx context.Context) { _ = f.flushNode(ctx, n, flushOptions{skipRelease: true}) })
		}
		f.files.unpin(n)
	}
}

// RenewSession is called when this mount has a new session. The delegations of the old session have ended.
func (f *FS) RenewSession(session uint64) {
	f.locks.SessionEnded(f.session.Load()) // before any op of the new session
	f.sessions.Store(session, nil)
	f.session.Store(session)
	f.LoseDelegations()
}

// queueDelegationEnd notes that the delegation of n is to be given up, because the file was closed without uncommitted
// changes. sendDelegationEnds later gives up many such delegations in one op.
func (f *FS) queueDelegationEnd(n *node) {
	n.mu.Lock()
	queued := n.file.QueueDelegationEnd()
	n.mu.Unlock()
	if !queued {
		return
	}

	// The queue pins the node until sendDelegationEnds has dealt with it.
	f.files.mu.Lock()
	n.pins++
	f.files.mu.Unlock()

	f.delegationEnds.mu.Lock()
	f.delegationEnds.queued = append(f.delegationEnds.queued, n)
	full := len(f.delegationEnds.queued) >= delegationEndsMax
	f.delegationEnds.mu.Unlock()
	if full {
		f.background.run(f.sendDelegationEnds)
	}
}

// sendDelegationEnds gives up the queued delegations of files that have not changed since they were queued.
func (f *FS) sendDelegationEnds() {
	f.delegationEnds.mu.Lock()
	nodes := f.delegationEnds.queued
	f.delegationEnds.queued = nil
	f.delegationEnds.mu.Unlock()

	var inos []meta.Ino
	for _, n := range nodes {
		n.mu.Lock()
		if n.file.EndDelegationIfQueued() {
			inos = append(inos, n.ino)
		}
		n.mu.Unlock()
	}

	if len(inos) > 0 {
		ctx, cancel := context.WithTimeout(f.backgroundCtx, f.opts.Stretch(f.opts.FlushTimeout))
		defer cancel()
		if err := f.endDelegations(ctx, inos); err != nil {
			f.opts.Log.Warn("cannot give up delegations; other mounts will recall them", "files", len(inos), "err", err)
		}
	}

	// The nodes stay pinned until the op has ended.
	for _, n := range nodes {
		f.files.unpin(n)
	}
}

// giveUpDelegation ends the delegation of ino in the log, after the queued ops. It flushes nothing.
func (f *FS) giveUpDelegation(ctx context.Context, ino meta.Ino) error {
	if f.delegations == nil {
		return f.endDelegations(ctx, []meta.Ino{ino})
	}
	return f.delegations.GiveUp(ctx, ino)
}

// endDelegations ends the delegations of inos with one op. It is no error if a file is gone.
func (f *FS) endDelegations(ctx context.Context, inos []meta.Ino) error {
	_, err := f.proposer.ApplyUnreleased(ctx, meta.EndDelegation{Session: f.session.Load(), Inos: inos})
	if errors.Is(err, fault.NotExist) {
		return nil
	}
	return err
}
