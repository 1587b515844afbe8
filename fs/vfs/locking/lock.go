package locking

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"dfs/fs/coherence"
	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/net/fault"
)

const (
	// closeSettleDelay is a pause for the kernel's RELEASE request, which comes after close has returned.
	closeSettleDelay = 10 * time.Millisecond
	// lockOpTimeout is the time limit of lock ops for which no program waits, such as the withdrawal of a request.
	lockOpTimeout = 10 * time.Second
	// lockRetriesMax limits the repetitions of a refused request whose range then turns out to be free.
	lockRetriesMax = 3
)

// Lock takes a lock on the handle's file for l.Owner.ID in this mount's session. With wait it waits until the lock is
// granted or interrupt is closed (nil: until ctx ends). It replaces the locks that the owner has on these bytes, also
// an exclusive lock by a shared one. If a flock cannot be converted to the other mode, the owner loses the old lock, as
// with flock(2).
//
// Errors: fault.Locked (with wait only for a mapped database), fault.Deadlock, fault.TooManyLocks, fault.Canceled
// (interrupted), and fault.Ended if the handle has lost locks.
func (m *Manager) Lock(ctx context.Context, id Handle, l lock.Lock, wait bool, interrupt <-chan struct{}) error {
	h, err := m.lockableFile(id)
	if err != nil {
		return err
	}
	return m.lockThrough(ctx, id, h, l, wait, interrupt)
}

// lockThrough is Lock for the handle id of the file or directory h.
func (m *Manager) lockThrough(
	ctx context.Context, id Handle, h *OpenFile, l lock.Lock, wait bool, interrupt <-chan struct{},
) error {
	m.mount.Wake(ctx)
	if err := m.mount.AwaitOldPages(ctx); err != nil {
		return err
	}
	m.endOrphansFor(h.Ino, l)
	if l.Write && l.PID != 0 {
		m.fences.addCandidate(id, h)
	}

	// The request may turn an exclusive lock into a shared one. Others may then read, so they must see the bytes.
	if owner := (ownerKey{l.Owner.ID, l.Whole}); !l.Write && m.mayHold(h.Ino, owner) {
		if err := m.writeBackBeforeUnlock(ctx, h.Ino, owner, l.From, l.End); err != nil {
			return err
		}
		if err := m.publishBeforeUnlock(ctx, h.Ino, owner, l.End); err != nil {
			return err
		}
		if err := m.leaveSection(ctx, h.Ino, owner, l.From, l.End); err != nil {
			return err
		}
	}

	for try := 0; ; try++ {
		beforeRequest := m.fences.now()
		req, err := m.newRequest(ctx, h, id, l, interrupt)
		if err != nil {
			return err
		}

		if try == 0 && !req.offline {
			err = m.commitDelayedFlushes(ctx, h.Ino, l)
		}
		if err == nil {
			err = m.checkNoForeignDBLock(ctx, id, req.ino, l, wait)
		}
		if err == nil {
			err = m.sendRequest(ctx, req, wait, interrupt)
		}
		// The lock is never reported to the program; see StopGranting.
		if m.grantsStopped.Load() {
			return awaitSignal(ctx, nil)
		}

		if sessionAlive := m.endRequest(req, err == nil); !sessionAlive && err == nil {
			err = errRetryLock // the session that got the lock has ended
		}

		if err == nil {
			m.reservations.noteGrant(req.ino, l)
		}
		if err == nil && l.Write {
			m.fences.confirm(beforeRequest)
			m.fences.noteRelock(req.ino, id, l.PID)
		}
		if err == nil && meta.MayBePresenceLock(l) {
			m.rememberDataFiles(req.ino)
		}
		// Under this exclusive lock the program builds the database's map anew.
		if err == nil && l.Write && !h.Health.Failed() && m.isMapInvalid(req.ino, l) {
			m.invalidMaps.Delete(req.ino)
		}

		if l.Whole && errors.Is(err, fault.Locked) { // flock(2) gives up the old lock first; a failed unlock is queued
			_ = m.unlock(ctx, h.Ino, ownerKey{l.Owner.ID, true}, 0, lock.EndOfAll, pagesMayBeDirty)
		}
		switch {
		case err == errRetryLock:
			m.queueUnlock(meta.Unlock{Ino: req.ino, Owner: l.Owner.ID, Cancel: req.id})
			continue
		// The mount was cut off during the request, so the next try grants the lock offline.
		case !req.offline && !l.Write && errors.Is(err, fault.ReadOnly) && m.grantsOffline(): // cut off meanwhile
			continue
		}
		m.reportLimit(req.ino, err)
		return err
	}
}

// commitDelayedFlushes commits the bytes that the end of the lock l must not drop. Call it before the request. These
// are the bytes of earlier closes whose flush was delayed, also in the data files of a mapped database: their close has
// reported success. For an exclusive lock on an unlocked file they include stuck bytes, because its unlock would drop
// them. No lock is granted while this flush fails.
func (m *Manager) commitDelayedFlushes(ctx context.Context, ino meta.Ino, l lock.Lock) error {
	if meta.MayBePresenceLock(l) {
		files, _ := m.dataFilesOf(ino) // after an error, DropUnclosed still spares their closed bytes
		for _, data := range files {
			if !m.mount.Status(data).Journaled {
				continue
			}
			if err := m.buffers.Commit(ctx, data); err != nil {
				return err
			}
		}
	}

	file := m.mount.Status(ino)
	stuckBytesAtRisk := file.Stuck && l.Write && !m.anyOwnerHolds(ino, func(lock.Lock) bool { return true })
	if !file.Journaled && !stuckBytesAtRisk {
		return nil
	}
	return m.buffers.Commit(ctx, ino)
}

// TestLock returns a lock that keeps l's owner from getting l now, like F_GETLK. Its PID is 0 if the program runs on
// another mount.
func (m *Manager) TestLock(ctx context.Context, id Handle, l lock.Lock) (held lock.Lock, locked bool, err error) {
	h, err := m.lockableFile(id)
	if err != nil {
		return lock.Lock{}, false, err
	}

	defer func() { // SQLite trusts a map whose holder has a shared lock, so report it as exclusive
		held.Write = held.Write || (locked && m.isMapInvalid(h.Ino, l))
	}()

	held, locked, decidedHere := m.reservations.findBlocker(h.Ino, l)
	if locked {
		m.DrainCloses(ctx, h.Ino)
		held, locked, decidedHere = m.reservations.findBlocker(h.Ino, l)
	}
	if decidedHere {
		return held, locked, nil
	}

	if err = m.awaitConfirmed(ctx); err == nil && !m.grantsOffline() {
		err = m.mount.Barrier(ctx)
	}
	if err == nil || m.grantsOffline() {
		if foreign, found, err := m.findForeignDBLock(ctx, h.Ino, l); found || err != nil {
			return foreign, found, err
		}
	}

	if m.grantsOffline() {
		list, _, err := m.blockersOffline(h.Ino, l)
		if err != nil || len(list) == 0 {
			return lock.Lock{}, false, err
		}
		return list[0], true, nil
	}
	if err != nil {
		return lock.Lock{}, false, err
	}

	list, err := m.blockersAfterCloses(ctx, h.Ino, l)
	if err != nil || len(list) == 0 {
		return lock.Lock{}, false, err
	}

	if held = list[0]; held.Owner.Session != m.mount.Session() {
		held.PID = 0
	}
	return held, true, nil
}

// lockableFile returns the open file of a handle, or fault.Invalid for a directory.
func (m *Manager) lockableFile(id Handle) (*OpenFile, error) {
	h, err := m.mount.OpenFile(id)
	if err == nil && h.IsDir {
		err = fault.New("vfs lock", fault.Invalid, "handle %d is not a file's", id)
	}
	return h, err
}

// errRetryLock means that a request ended with its session. Repeat it in the next one.
var errRetryLock = errors.New("ask again")

// newRequest returns a registered request for l. It first waits until the locks are confirmed, and until no unlock of
// the same owner is pending, because that could end the new lock too.
func (m *Manager) newRequest(
	ctx context.Context, h *OpenFile, id Handle, l lock.Lock, interrupt <-chan struct{},
) (*lockRequest, error) {
	for {
		session := m.mount.Session() // read it first: the locks become unconfirmed before the next session
		err := cmp.Or(m.mount.CutOff(), m.awaitConfirmed(ctx))
		if h.Health.Failed() {
			return nil, RevokedError(h.Ino)
		}

		if err == nil && m.hasQueuedUnlock(h.Ino, l) {
			err = m.sendUnlocks(ctx)
		}
		offline := !l.Write && m.grantsOfflineAfter(err)
		if err != nil && !offline {
			return nil, err
		}

		req, unlocksDone := m.beginRequest(h.Ino, id, l, offline)
		if req != nil {
			req.session = session
			req.onDir = h.IsDir
			return req, nil
		}
		select {
		case <-unlocksDone:
		case <-interrupt:
			return nil, interruptedError()
		case <-ctx.Done():
			return nil, fault.WrapKind("vfs lock", fault.KindOfContext(ctx), ctx.Err())
		}
	}
}

func interruptedError() error { return fault.New("vfs lock", fault.Canceled, "interrupted") }

// sendRequest returns nil when the request is granted, and the kernel shows nothing older than the grant. If a refusal
// came only from a reservation or a finished close, it asks again.
func (m *Manager) sendRequest(ctx context.Context, req *lockRequest, wait bool, interrupt <-chan struct{}) error {
	if req.offline {
		return m.lockOffline(req)
	}

	res, grantedHere, err := m.decideRequest(ctx, req, wait)
	for range lockRetriesMax {
		if !errors.Is(err, fault.Locked) || !m.isFreeAfterRecall(ctx, req) {
			break
		}
		res, grantedHere, err = m.decideRequest(ctx, req, wait)
	}
	if grantedHere || err != nil {
		return err
	}

	index := res.Index
	if res.More { // the request waits in the log's queue
		// If this recall fails, the holder of a reservation learns of the request from the log.
		m.mount.Go(func() { _, _ = m.blockers(m.mount.Background, req.ino, req.lock) })
		if index, err = m.awaitGrant(ctx, req, interrupt); err != nil {
			return err
		}
	}

	if err := m.awaitCaughtUp(ctx, req.ino, index); err != nil {
		m.withdrawRequest(req)
		return err
	}
	return nil
}

// decideRequest has a request granted, refused or queued. decidedHere says that a reservation has decided it; otherwise
// res is the log's answer.
func (m *Manager) decideRequest(
	ctx context.Context, req *lockRequest, wait bool,
) (res meta.Result, decidedHere bool, err error) {
	if req.onDir { // directories are never reserved
		res, err = m.proposeLock(ctx, req, wait)
		return res, false, err
	}

	reservations := &m.reservations
	key := reservationKey{req.ino, req.lock.Whole}

	// A reservation may begin between tryLock and the proposal. The request then goes round again.
	for {
		if decidedHere, err = reservations.tryLock(ctx, req, wait); !decidedHere && wait {
			err = reservations.handOverBeforeQueue(ctx, req)
		}
		if decidedHere || err != nil || reservations.sendUnlessReserved(key, func() {
			res, err = m.proposeLock(ctx, req, wait)
		}) {
			return res, decidedHere, err
		}
	}
}

// proposeLock sends a request to the log, and returns its answer. It returns errRetryLock if the request's session has
// ended.
func (m *Manager) proposeLock(ctx context.Context, req *lockRequest, wait bool) (meta.Result, error) {
	// Remember the owner's locks on these bytes, so that withdrawRequest can leave them in place.
	if req.hadLocks && !req.lock.Whole {
		t, err := m.Table(req.ino)
		if err != nil {
			return meta.Result{}, err
		}
		owner := lock.Owner{Session: m.mount.Session(), ID: req.lock.Owner.ID}
		req.previousLocks = slices.DeleteFunc(t.Held, func(l lock.Lock) bool {
			return l.Owner != owner || l.Whole || l.End <= req.lock.From || req.lock.End <= l.From
		})
	}

	res, err := m.mount.ApplyUnder(ctx, req.session, meta.Lock{Ino: req.ino, Lock: req.lock, Wait: wait, ID: req.id})
	if errors.Is(err, fault.Conflict) {
		return res, errRetryLock
	}

	// The outcome is unknown, so the log may have granted the lock.
	if err != nil && !isRefusal(err) {
		m.withdrawRequest(req)
	}
	return res, err
}

// isRefusal reports whether an op that failed with err has certainly changed nothing.
func isRefusal(err error) bool {
	switch fault.KindOf(err) {
	case fault.Locked, fault.Deadlock, fault.TooManyLocks, fault.Stale, fault.Invalid:
		return true
	}
	return false
}

// awaitGrant waits until a queued request is granted, and returns the index of the op that granted it. If the wait is
// interrupted, it withdraws the request. A grant that comes before the withdrawal still counts.
func (m *Manager) awaitGrant(
	ctx context.Context, req *lockRequest, interrupt <-chan struct{},
) (index uint64, err error) {
	m.waiters.Add(1)
	defer m.waiters.Add(-1)

	var ctxDone <-chan struct{}
	if interrupt == nil {
		ctxDone = ctx.Done() // with interrupt, ctx need not be watched, which is expensive
	}
	select {
	case index, ok := <-req.granted:
		if !ok {
			return 0, errRetryLock
		}
		return index, nil
	case <-interrupt:
		err = interruptedError()
	case <-ctxDone:
		err = fault.WrapKind("vfs lock", fault.KindOfContext(ctx), ctx.Err())
	}

	if interrupt == nil { // otherwise the end of ctx asks for an answer at once, and Tick withdraws the request
		ctx = context.WithoutCancel(ctx)
	}
	cancelCtx, cancel := context.WithTimeout(ctx, m.mount.Stretch(lockOpTimeout))
	defer cancel()
	res, cancelErr := m.mount.ApplyUnreleased(cancelCtx,
		meta.Unlock{Ino: req.ino, Owner: req.lock.Owner.ID, Cancel: req.id})
	switch {
	case cancelErr != nil:
		m.withdrawRequest(req)
	case !res.More:
		select {
		case index, ok := <-req.granted: // it was granted before the request was withdrawn
			if ok {
				return index, nil
			}
		default: // the request ended with its session
		}
	}
	return 0, err
}

// awaitCaughtUp returns when this mount's kernel has dropped everything about the file that is older than the state at
// index, and everything that released changes of other files have outdated. A release does not wait for a mount without
// a lease, so it proves nothing by itself. With index 0, no release is awaited.
func (m *Manager) awaitCaughtUp(ctx context.Context, ino meta.Ino, index uint64) error {
	if index != 0 && m.mayBeUnreleased(ino) {
		if err := m.mount.Released(ctx, index); err != nil {
			return err
		}
	}
	if err := m.mount.AwaitFresh(ctx); err != nil {
		return cmp.Or(m.mount.CutOff(), err) // only the first error tells whether the mount is read-only
	}
	return nil
}

// mayBeUnreleased reports whether a change of the file may still be unreleased.
func (m *Manager) mayBeUnreleased(ino meta.Ino) bool {
	if m.mount.Delegated(ino) {
		return false
	}
	return !m.mount.IsClean(coherence.Attr(ino)) || !m.mount.IsClean(coherence.Bytes(ino))
}

// Table returns the locks on a file as this mount knows them: those in the newest state, with the locks granted here in
// place of their reservations.
func (m *Manager) Table(ino meta.Ino) (t lock.Table, err error) {
	reservationOwner := lock.Owner{Session: m.mount.Session(), ID: lock.Reservation}
	for range 2 { // the reservation may be replaced between the two steps
		err = m.mount.Newest(func(v meta.View) (err error) {
			t, err = v.Locks(ino)
			return err
		})
		m.reservations.mergeInto(&t, ino, reservationOwner.Session)
		if !t.Holds(reservationOwner, false) && !t.Holds(reservationOwner, true) {
			break
		}
	}
	return t, err
}

// Applied tells the Manager of the changes of a log entry. Call it in log order, after the state and the Coherence
// have got these changes. It does not block.
func (m *Manager) Applied(changes ...meta.Change) {
	for _, c := range changes {
		m.lockedDirs.markRenamed(c)
		for _, w := range c.Woken {
			m.wakeGranted(w, c.Index)
		}
		for _, ino := range c.Locked {
			if c.Session != m.mount.Session() {
				m.reservations.markUsedByOthers(reservationKey{ino: ino})
				m.reservations.noteForeignLock(ino, slices.Contains(c.Contested, ino))
			}
		}
	}
}

// Reset tells the Manager that a snapshot has replaced the state, so that it may have missed grants. Each request that
// no longer waits in the new state starts again.
func (m *Manager) Reset() {
	m.lockedDirs.markAllStale()
	for _, k := range m.reservations.keys() {
		m.reservations.markContended(k) // another mount may have begun to wait
	}

	for _, req := range m.allRequests() {
		t, err := m.Table(req.ino)
		if err != nil {
			m.mount.Log.Error("cannot read the locks of a file", "ino", req.ino, "err", err)
			continue
		}
		if slices.ContainsFunc(t.Waits, func(w lock.Waiter) bool { return w.ID == req.id }) {
			continue
		}
		m.restartRequest(req)
	}
}
