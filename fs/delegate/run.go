package delegate

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"dfs/fs/delegate/journal"
	"dfs/fs/meta"
	"dfs/net/clock"
	"dfs/net/fault"
)

const (
	finalSendTimeout = 5 * time.Second        // how long Run continues to send after its ctx has ended
	retryDelay       = 100 * time.Millisecond // after the log has refused a batch
	sendTries        = 100                    // for a batch that did not fit into the current entry
	rushDelay        = 2 * time.Millisecond   // replaces batchDelay while a caller waits for ops behind an empty slot
)

// Run sends the queued ops until ctx ends. Then it tries for finalSendTimeout to send the remaining ops.
func (m *Manager) Run(ctx context.Context) error {
	sendCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(finalSendTimeout, stop) })()

	var workers sync.WaitGroup
	defer workers.Wait()
	workers.Go(func() { m.acquireLoop(ctx) })
	workers.Go(func() { m.endInBackground(ctx) })
	workers.Go(func() { m.endTrashed(ctx) })
	workers.Go(func() { m.flushClosedLoop(ctx) })

	callerBlocked := false   // somebody waits for ops behind an empty slot
	var lastAwaitedOp uint64 // nobody waits for a later op
	var resumeAt time.Time   // end of the pause after the last batch
	warned := false          // the log has refused the last batch too

	for {
		if len(m.nearLimit) > 0 { // first, because new files get no delegation while select happens to prefer work
			<-m.nearLimit
			m.endOldestDelegations(sendCtx)
		}

		select {
		case <-m.opsQueued:
			delay := max(batchDelay, time.Until(resumeAt))
			if callerBlocked {
				delay = rushDelay
			}
			urgent, err := m.gatherOps(ctx, delay)
			if err == nil {
				if urgent {
					_, lastAwaitedOp = m.opProgress()
				}

				stopped, pause, err := m.sendQueued(sendCtx, true)
				resumeAt = time.Now().Add(pause)
				applied, _ := m.opProgress()
				callerBlocked = stopped && applied < lastAwaitedOp
				if stopped {
					m.scheduleSlotRecheck(callerBlocked)
				}

				if err != nil && !warned {
					m.opts.Log.Warn("local changes are not in the log yet; trying again", "err", err)
				}
				if warned = err != nil; warned {
					time.AfterFunc(retryDelay, func() { clock.Wake(m.opsQueued) })
				}
				continue
			}
		case <-m.nearLimit:
			m.endOldestDelegations(sendCtx)
			continue
		case <-ctx.Done():
		}

		// The daemon stops, and sends what is left once more.
		m.lock()
		clear(m.slots.byFile) // no file is flushed any more
		m.mu.Unlock()
		_, _, err := m.sendQueued(sendCtx, false)
		if s := m.Status(); s.Queue > 0 {
			m.opts.Log.Error("changes made here are not in the log; they stay in the journal", "ops", s.Queue, "err",
				err)
		}
		return nil
	}
}

// opProgress returns the numbers of the last op that the log has applied, and of the last local op.
func (m *Manager) opProgress() (applied, last uint64) {
	m.lock()
	defer m.mu.Unlock()
	return m.lastAppliedOp, m.lastOp
}

// gatherOps waits for more ops to join the batch. It returns at once, with urgent set, if a caller waits for the queued
// ops. While an fsync is storing bytes, gatherOps waits longer, so that the fsync's commit can join the batch.
func (m *Manager) gatherOps(ctx context.Context, delay time.Duration) (urgent bool, err error) {
	t := time.NewTimer(delay)
	defer t.Stop()
	for waited := delay; ; waited += batchDelay {
		select {
		case <-t.C:
			if m.activeFsyncs.Load() > 0 && delay >= batchDelay && waited < fsyncWaitMax {
				t.Reset(batchDelay)
				continue
			}
		case <-m.sendNow:
			urgent = true
		case <-ctx.Done():
		}
		return urgent, ctx.Err()
	}
}

// BeginFsync announces an fsync. Batches are held back until its commit is queued, because a batch in flight would
// delay that commit by up to two round trips. The caller must call end when the fsync returns.
func (m *Manager) BeginFsync() (end func()) {
	m.activeFsyncs.Add(1)
	return func() { m.activeFsyncs.Add(-1) }
}

// sendQueued sends the queued ops to the log, one batch at a time. It stops at an empty slot. After an error the rest
// stays queued, and in the journal. If mayPause is set, it may leave the ops that come meanwhile, and return a pause.
func (m *Manager) sendQueued(ctx context.Context, mayPause bool) (stopped bool, pause time.Duration, err error) {
	if m.unfinishedRescueErr != nil {
		return false, 0, m.unfinishedRescueErr
	}
	for limit := meta.BatchMax; ; {
		_, last := m.opProgress()
		batch, stopped := m.nextBatch(limit)
		if len(batch) == 0 {
			return stopped, 0, nil
		}

		m.recallLostInodes(ctx, batch)
		ops := make([]meta.Op, len(batch))
		for i := range batch {
			ops[i] = batch[i].opWithConditions
		}

		began := time.Now()
		failures, err := m.sendBatch(ctx, meta.Batch{For: m.opts.Session, Upto: batch[len(batch)-1].number, Ops: ops})
		if isPermanent(err) && len(batch) == 1 { // the log can never accept it
			failures = []meta.BatchFailure{{Err: err}}
			err = nil
		}
		if err == nil {
			err = m.finishBatch(ctx, batch, failures)
		}

		switch {
		case err == nil:
			// A quick log would get a batch for every few ops, and each costs all peers a sync.
			took := time.Since(began)
			waited := took // by the oldest op that is left
			if stopped {
				waited = m.opts.Now().Sub(batch[len(batch)-1].queuedAt)
			}
			pause := pauseAfter(batch, took, waited)
			if mayPause &&
				((pause > 0 && stopped) || ((pause > 0 || took < batchDelay) && batch[len(batch)-1].number >= last)) {
				return stopped, pause, nil
			}
			limit = meta.BatchMax
		case isPermanent(err):
			m.requeue(batch)
			limit = len(batch) / 2
		default:
			m.requeue(batch)
			return false, 0, err
		}
	}
}

// isPermanent reports whether err means that the log will never accept this batch. It may accept parts of it.
func isPermanent(err error) bool {
	kind := fault.KindOf(err)
	return kind == fault.TooBig || kind == fault.Invalid
}

func (m *Manager) requeue(batch []queuedOp) {
	m.lock()
	defer m.mu.Unlock()
	m.queue = append(batch, m.queue...)
}

// sendBatch sends a batch to the log. It retries if the batch did not fit into the current entry.
func (m *Manager) sendBatch(ctx context.Context, b meta.Batch) (failures []meta.BatchFailure, err error) {
	for range sendTries {
		if failures, err = m.metadata.ApplyBatch(ctx, b); !errors.Is(err, fault.Busy) {
			break
		}
	}
	return failures, err
}

// nextBatch removes the next batch from the queue. It has at most limit ops. stopped says that an empty slot
// is next.
func (m *Manager) nextBatch(limit int) (batch []queuedOp, stopped bool) {
	m.lock()
	defer m.mu.Unlock()

	n := 0
	keys := 0
	bytes := 0
	for n < len(m.queue) && n < limit {
		q := m.queue[n]
		keys += len(q.keys) + 8 // 8 more for counters, orphans, delegations and freed spans
		bytes += q.bytes
		if n > 0 && (keys > batchKeys || bytes > batchBytes) {
			break
		}
		if stopped = m.waitsForCommit(q); stopped {
			break
		}
		if m.slots.byFile[q.placeholderFor] == q.number {
			delete(m.slots.byFile, q.placeholderFor)
		}
		n++
	}

	batch = m.queue[:n:n]
	m.queue = m.queue[n:]
	return batch, stopped
}

// finishBatch removes a batch from the overlay after the log has applied it. It first reports the refused ops, so that
// a waiting fsync sees the error. An op whose own caller is still waiting is not reported here: that caller gets the
// error, and may try again. An error says that ctx or the log has ended.
func (m *Manager) finishBatch(ctx context.Context, batch []queuedOp, failures []meta.BatchFailure) error {
	refused := m.refusedOps(batch, failures)
	opsToRescue := m.refusedOps(batch, m.addRemovedFileFailures(failures, len(batch), func(i int) meta.Op {
		return batch[i].op
	}))
	m.rescueRefused(ctx, opsToRescue, false) // a copy may wait for the queue, which only this goroutine sends
	m.reportUndone(refused)

	if len(opsToRescue) > 0 {
		if err := m.clearFailedOps(ctx, m.opts.Session, batch[len(batch)-1].number); err != nil {
			m.unfinishedRescueErr = err
			return err
		}
	}

	refused = slices.DeleteFunc(refused, func(r refusedOp) bool {
		_, commit := r.op.(meta.Commit)
		return commit && errors.Is(r.err, fault.Stale) // the file is gone, so nobody can be told
	})
	for _, r := range refused {
		if r.awaited {
			continue
		}
		m.opts.Log.Error("a local change was refused: the mount was cut off and has lost its delegations",
			"op", meta.Describe(r.op), "err", r.err)
		if m.opts.LateLoss != nil && meta.TraitsOf(r.op).Effect != meta.AccessTime {
			m.opts.LateLoss(subjectOf(r.op))
		}
		if m.opts.Refused != nil {
			for _, ino := range r.inos {
				m.opts.Refused(ino, r.err)
			}
		}
	}

	m.dropBatch(batch, refused)
	m.forgetLostFiles()
	if len(refused) > 0 {
		m.coherence.ForgetAll() // the kernel has cached the effects of the refused ops
	}
	return nil
}

// refusedOp is an op that was carried out here and refused by the log.
type refusedOp struct {
	queuedOp
	err     error
	awaited bool // its own caller waits for it, or has got an error that stays true
}

func (m *Manager) refusedOps(batch []queuedOp, failures []meta.BatchFailure) (refused []refusedOp) {
	m.lock()
	defer m.mu.Unlock()
	awaited := map[uint64]bool{}
	for w := range m.waiters {
		awaited[w.from] = true // 0 for callers that wait for all ops
	}
	for _, f := range failures {
		q := batch[f.At]
		refused = append(refused, refusedOp{q, f.Err, awaited[q.number] || q.isAwaited()})
	}
	return refused
}

// dropBatch removes an applied batch from the overlay and the journal, and wakes the callers that wait for its ops.
func (m *Manager) dropBatch(batch []queuedOp, refused []refusedOp) {
	m.lock()
	defer m.mu.Unlock()
	last := batch[len(batch)-1].number
	var logged []string // keys whose newest value is in the state

	for _, q := range batch {
		m.queuedOpBytes -= q.bytes
		m.queuedFileBytes -= committedBytes(q.op)
		for _, k := range q.keys {
			// A later op that is still queued may have written the key again, and its value must stay in the overlay.
			if m.lastWriteOf[k] <= last {
				delete(m.lastWriteOf, k)
				logged = append(logged, k)
			}
		}
		for _, ino := range q.inos {
			if m.lastOpOn[ino] <= last {
				delete(m.lastOpOn, ino)
			}
		}
		if o, ok := q.op.(meta.Create); ok {
			// The log has not delegated the new inode: the op was refused, or the directory's layout has changed.
			if h := m.delegations[o.Ino]; h != nil && !h.confirmed {
				m.keepLastKnown(o.Ino, h)
				delete(m.delegations, o.Ino)
			}
		}
	}

	m.overlay.Drop(logged)
	m.undecidedOps = slices.DeleteFunc(m.undecidedOps, func(u undecidedOp) bool { return u.number <= last })

	for w := range m.waiters {
		for _, r := range refused {
			if w.from == r.number || (w.from < r.number && r.number <= w.upto && !r.awaited) {
				w.err = r.err
			}
		}
	}

	if m.opts.Journal != nil {
		tickets := make([]journal.Ticket, 0, 2*len(batch))
		for _, q := range batch {
			tickets = append(tickets, q.ticket, q.replacedTicket)
		}
		m.opts.Journal.Done(tickets...)
	}

	m.lastAppliedOp = last
	if len(m.queue) > 0 {
		m.oldestQueuedAt = m.queue[0].queuedAt
	} else {
		m.rescuedFiles = rescuedFileLocations{}
	}
	m.progress.Send()
}

// WaitLoggedFor implements vfs.Delegations.
func (m *Manager) WaitLoggedFor(ctx context.Context, inos ...meta.Ino) error {
	var last uint64
	m.lock()
	for _, ino := range inos {
		last = max(last, m.lastQueuedFor(ino))
	}
	m.mu.Unlock()
	return m.waitApplied(ctx, last)
}

// HasQueuedOps implements vfs.Delegations.
func (m *Manager) HasQueuedOps(ino meta.Ino) bool {
	m.lock()
	defer m.mu.Unlock()
	return m.lastQueuedFor(ino) != 0
}

// lastQueuedFor returns the number of the newest unapplied op or slot of ino, or 0. The caller holds mu.
func (m *Manager) lastQueuedFor(ino meta.Ino) uint64 {
	return max(m.lastOpOn[ino], m.slots.byFile[ino])
}

// waitApplied waits until op n, and all ops before it, are in the state.
func (m *Manager) waitApplied(ctx context.Context, n uint64) error {
	for {
		m.lock()
		done := m.lastAppliedOp >= n
		progress := m.progress.C()
		hasEmptySlot := len(m.slots.byFile) > 0
		m.mu.Unlock()
		if done {
			return nil
		}
		clock.Wake(m.sendNow)
		if hasEmptySlot { // the sender may have stopped at an empty slot
			clock.Wake(m.opsQueued)
		}
		if err := m.metadata.Wait(ctx, progress); err != nil {
			return err
		}
	}
}

// opWaiter is a caller that waits for a range of ops.
type opWaiter struct {
	from, upto uint64
	err        error // the error of a refused op in the range
}

// beginWaitLocked registers a caller that waits for the ops from one number to another, until endWait. The caller holds
// mu.
func (m *Manager) beginWaitLocked(from, upto uint64) *opWaiter {
	w := &opWaiter{from: from, upto: upto}
	m.waiters[w] = true
	return w
}

// endWait unregisters w. If the log has refused one of its ops so far, endWait returns that error.
func (m *Manager) endWait(w *opWaiter) error {
	m.lock()
	defer m.mu.Unlock()
	delete(m.waiters, w)
	return w.err
}

// WaitLogged returns when all earlier local ops are in the log and in the state. An error says that the log refused
// some of them.
func (m *Manager) WaitLogged(ctx context.Context) error {
	m.lock()
	w := m.beginWaitLocked(0, m.lastOp)
	m.mu.Unlock()
	err := m.waitApplied(ctx, w.upto)
	return cmp.Or(err, m.endWait(w))
}
