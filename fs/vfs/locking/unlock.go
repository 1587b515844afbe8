package locking

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// Unlock flushes the file, and then gives up the locks that l's owner has on l's bytes. It is no error if there are
// none, or if the log learns of it only later. If the flush fails, Unlock returns its error but gives up the locks all
// the same. The handle of a range lock then fails for good, because SQLite would go on counting on that lock.
func (m *Manager) Unlock(ctx context.Context, id Handle, l lock.Lock) error {
	h, err := m.lockableFile(id)
	if err != nil {
		return err
	}

	owner := ownerKey{l.Owner.ID, l.Whole}
	onlyReads := m.grantsOffline() && !m.ownerHolds(h.Ino, owner, isExclusive)
	err = m.unlock(ctx, h.Ino, owner, l.From, l.End, pagesMayBeDirty)
	if onlyReads && errors.Is(err, fault.ReadOnly) { // the unflushed bytes are older than its lock
		return nil
	}
	if err != nil && !l.Whole {
		m.buffers.FailHandles([]Handle{id})
	}
	return err
}

// UnlockOnClose gives up all range locks that owner has on the handle's file. POSIX demands that when the owner closes
// any descriptor of the file. The kernel writes mapped pages back before it reports a close.
func (m *Manager) UnlockOnClose(ctx context.Context, id Handle, owner uint64) error {
	h, err := m.mount.OpenFile(id)
	if err != nil || h.IsDir || !m.mayHold(h.Ino, ownerKey{id: owner}) {
		return err
	}
	return m.unlock(ctx, h.Ino, ownerKey{id: owner}, 0, lock.EndOfAll, pagesWritten)
}

// unlock flushes what the locks of an owner protect, and then gives up those on the bytes [from, end) of a file. It
// returns the error of the flush, or the log's refusal. An unlock that does not reach the log is queued.
func (m *Manager) unlock(ctx context.Context, ino meta.Ino, owner ownerKey, from, end uint64, pages pageState) error {
	grantCount, mayHold := m.grantState(ino, owner)
	if !mayHold {
		return nil
	}

	dataFiles, flushErr := m.flushMappedData(ctx, ino, owner, from, end)
	if pages == pagesMayBeDirty {
		flushErr = cmp.Or(flushErr, m.writeBackBeforeUnlock(ctx, ino, owner, from, end))
	}
	flushErr = cmp.Or(flushErr, m.publishBeforeUnlock(ctx, ino, owner, end))
	flushOrSectionErr := cmp.Or(m.leaveSection(ctx, ino, owner, from, end), flushErr)
	// The program is dying: keep the lock until the flushes have ended.
	if flushOrSectionErr != nil && ctx.Err() != nil {
		m.beginUnlock(holderKey{ino, owner})
		m.buffers.Background(ino, func(ctx context.Context) {
			defer m.endUnlock(holderKey{ino, owner})
			if err := m.unlock(ctx, ino, owner, from, end, pages); err != nil {
				m.mount.Log.Info("cannot give up the lock of a dead program yet", "ino", ino, "err", err)
			}
		})
		return flushErr
	}

	// A later flush would write these bytes over those of the lock's next holder.
	if flushErr != nil && m.ownerHolds(ino, owner, isExclusive) {
		m.buffers.DropUnclosed(ino)
	}

	op := meta.Unlock{Ino: ino, Owner: owner.id, Whole: owner.whole, From: from, End: end}
	inLog := m.releaseRange(ino, owner, from, end)
	// The same holds for all files of a mapped database, once this mount's last presence lock is gone.
	if flushErr != nil && len(dataFiles) > 0 && !m.hasPresenceLock(ino) {
		for _, file := range append(dataFiles, ino) {
			m.buffers.DropUnclosed(file)
		}
	}
	if !inLog {
		return flushErr
	}

	err := m.awaitConfirmed(ctx) // a RegainLocks that is on its way may have these locks
	if err == nil {
		err = m.applyUnlock(ctx, op)
	}
	if isRefusal(err) {
		m.reportLimit(ino, err)
		return err
	}
	if err != nil {
		m.queueUnlock(op)
		if flushErr == nil && m.grantsOffline() {
			m.forgetIfAllQueued(ino, owner)
		}
		return flushErr
	}

	t, err := m.Table(ino)
	if err == nil && !t.Holds(lock.Owner{Session: m.mount.Session(), ID: owner.id}, owner.whole) {
		m.markHoldsNothing(ino, owner, grantCount)
	}
	return flushErr
}

// applyUnlock applies op where its locks are: under a reservation, or in the log.
func (m *Manager) applyUnlock(ctx context.Context, op meta.Unlock) (err error) {
	send := func() { _, err = m.mount.ApplyUnreleased(ctx, op) }
	if op.Cancel != 0 || op.Owner == lock.Reservation {
		send()
		return err
	}
	for !m.reservations.sendUnlessReserved(reservationKey{op.Ino, op.Whole}, send) {
		if doneLocally, err := m.reservations.unlock(ctx, op); doneLocally || err != nil {
			return err
		}
	}
	return err
}

// Release gives up the locks that were taken through a closed handle: flocks, locks of the open file, and those of a
// process whose close was not reported (see vfs.OpenResult.NoFlush). That may be long after the close. A process that
// has since locked the file through another handle keeps all its locks.
//
// If the file may have dirty mapped pages, the locks end in the background. The kernel limits its running background
// requests, and both RELEASE and the writes of those pages are such requests.
func (m *Manager) Release(id Handle, h *OpenFile) {
	owners := m.closeHandle(h.Ino, id)
	if len(owners) > 0 && m.mayHaveDirtyPages(h.Ino) {
		m.buffers.Background(h.Ino, func(context.Context) { m.unlockClosed(h.Ino, owners) })
		return
	}
	m.unlockClosed(h.Ino, owners)
}

// unlockClosed gives up the locks of the owners that closeHandle has returned.
func (m *Manager) unlockClosed(ino meta.Ino, owners []ownerKey) {
	for _, owner := range owners {
		ctx, cancel := context.WithTimeout(context.Background(), m.mount.Stretch(m.mount.FlushTimeout))
		if err := m.unlock(ctx, ino, owner, 0, lock.EndOfAll, pagesMayBeDirty); err != nil {
			m.mount.Log.Info("cannot give up the locks of a closed file yet", "ino", ino, "err", err)
		}
		cancel()
		m.endUnlock(holderKey{ino, owner})
	}
}

// withdrawRequest queues the unlocks that undo a request which may or may not have been granted. As fcntl(2) demands,
// the owner keeps the locks that it had before. If the request has made them exclusive, they stay exclusive. If it may
// have made an exclusive lock shared, another program may have got a shared lock meanwhile. In that case the owner's
// handles fail.
func (m *Manager) withdrawRequest(req *lockRequest) {
	m.queueUnlock(meta.Unlock{Ino: req.ino, Owner: req.lock.Owner.ID, Whole: req.lock.Whole, Cancel: req.id})
	keep := req.previousLocks
	if !req.lock.Write && slices.ContainsFunc(keep, isExclusive) {
		m.failOwner(holderKey{req.ino, ownerKey{req.lock.Owner.ID, req.lock.Whole}})
		keep = nil
	}

	giveUp := func(from, end uint64) {
		if from < end {
			m.queueUnlock(meta.Unlock{
				Ino:   req.ino,
				Owner: req.lock.Owner.ID,
				Whole: req.lock.Whole,
				From:  from,
				End:   end,
			})
		}
	}
	from := req.lock.From
	for _, l := range keep {
		giveUp(from, l.From)
		from = l.End
	}
	giveUp(from, req.lock.End)
}

// queueUnlock queues op for Tick, which repeats it until the log takes it.
func (m *Manager) queueUnlock(op meta.Unlock) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !slices.Contains(m.queuedUnlocks[min(1, len(m.queuedUnlocks)):], op) { // the first may have been sent
		m.queuedUnlocks = append(m.queuedUnlocks, op)
	}
}

// sendQueuedUnlocks sends the queued unlocks unless somebody is doing so or the mount is cut off.
func (m *Manager) sendQueuedUnlocks() {
	if m.mount.CutOff() == nil && len(m.sendLock) == 0 {
		_ = m.sendUnlocks(context.Background()) // Tick tries again
	}
}

// sendUnlocks sends the queued unlocks in order. An unlock that fails stays in the queue.
func (m *Manager) sendUnlocks(ctx context.Context) error {
	select {
	case m.sendLock <- struct{}{}:
		defer func() { <-m.sendLock }()
	case <-ctx.Done():
		return fault.WrapKind("vfs lock", fault.KindOfContext(ctx), ctx.Err())
	}

	for {
		m.mu.Lock()
		if len(m.queuedUnlocks) == 0 {
			m.mu.Unlock()
			return nil
		}
		op := m.queuedUnlocks[0]
		m.mu.Unlock()

		ctx, cancel := context.WithTimeout(ctx, m.mount.Stretch(lockOpTimeout))
		err := m.applyUnlock(ctx, op)
		cancel()
		if err != nil && !isRefusal(err) {
			return err
		}

		m.mu.Lock()
		m.queuedUnlocks = m.queuedUnlocks[1:]
		m.mu.Unlock()
	}
}
