package locking

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/net/clock"
	"dfs/net/fault"
)

// Normally the log grants file locks. But if a file is in a new directory that is delegated to this mount, the mount
// grants them by itself ("here"). Before it grants the first one, it takes an exclusive lock on the whole file in the
// log. That lock is called its reservation (lock.Reservation). It keeps other mounts from getting a conflicting lock,
// even if this mount loses the delegation or its lease. If this machine dies, others wait for the reservation as they
// wait for any lock.
//
// Before another mount may look at the file, the locks granted here replace the reservation in the log. The same
// happens when a program here has to wait for a lock, because the log has the queue and finds deadlocks.
//
// Files in other directories have reservations with stricter rules (reservation_tied.go).

const (
	reservationIdleTTL = time.Second // an unused reservation ends after this time
	reservationsMax    = 1024        // maximum reservations: beyond that, locks are taken in the log
	// after a program had to wait for a lock, or another mount wanted one, the file is not reserved for this time
	contentionBackoff = 10 * time.Second
)

// reservationKey is one of the two independent kinds of locks on a file.
type reservationKey struct {
	ino   meta.Ino
	whole bool
}

// reservation is a file whose locks of one kind are granted here.
type reservation struct {
	lock.Table               // the locks granted here, without a queue; the session of their owners is 0
	session    uint64        // in which it was made
	lastUsed   time.Time     // last request
	changing   chan struct{} // it is being made or replaced; closed when that is over
	leaving    bool          // it was not replaced completely: no more locks are granted here

	unflushed criticalSection // covers the exclusive locks that have ended here
	flushed   <-chan struct{} // see flushReserved

	unprotected fileSet // lockRegistry.unprotectedFiles at its first lock; it never changes

	tied     bool      // it depends on locks, not on a delegation
	presence lock.Lock // to which it is tied, if that is valid
	index    uint64    // of the op that made a tied reservation
}

// reservationTable has the reservations of one mount.
type reservationTable struct {
	manager *Manager
	mount   *Mount

	mu        sync.Mutex
	byKey     map[reservationKey]*reservation
	contended map[reservationKey]time.Time // see contentionBackoff; at most reservationsMax
	sending   map[reservationKey]int       // locks and unlocks on their way to the log
	sent      clock.ChangeBroadcaster      // the last of them for some file has returned
}

func newReservationTable(m *Manager) reservationTable {
	return reservationTable{manager: m, mount: &m.mount, byKey: map[reservationKey]*reservation{},
		contended: map[reservationKey]time.Time{}, sending: map[reservationKey]int{}}
}

// markContended notes that k is not worth a reservation for a while.
func (rt *reservationTable) markContended(k reservationKey) {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	if len(rt.contended) >= reservationsMax {
		clear(rt.contended)
	}
	rt.contended[k] = rt.mount.Now()
	if reserved := rt.byKey[k]; reserved != nil && reserved.tied {
		reserved.leaving = true
	}
}

// sendUnlessReserved calls send, unless there is a reservation of k. A new reservation waits until send has returned.
func (rt *reservationTable) sendUnlessReserved(k reservationKey, send func()) (called bool) {
	rt.mu.Lock()
	if rt.byKey[k] != nil {
		rt.mu.Unlock()
		return false
	}

	rt.sending[k]++
	rt.mu.Unlock()
	send()

	rt.mu.Lock()
	defer rt.mu.Unlock()
	rt.sending[k]--
	if rt.sending[k] == 0 {
		delete(rt.sending, k)
		rt.sent.Send()
	}
	return true
}

// awaitSent waits for the calls of sendUnlessReserved. It returns false if ctx ends first.
func (rt *reservationTable) awaitSent(ctx context.Context, k reservationKey) bool {
	for {
		rt.mu.Lock()
		n := rt.sending[k]
		sent := rt.sent.C()
		rt.mu.Unlock()
		if n == 0 {
			return true
		}
		select {
		case <-sent:
		case <-ctx.Done():
			return false
		}
	}
}

// getSettled returns the reservation of k, once no change of it is under way; nil if there is none.
func (rt *reservationTable) getSettled(ctx context.Context, k reservationKey) (*reservation, error) {
	for {
		rt.mu.Lock()
		reserved := rt.byKey[k]
		if reserved == nil || reserved.changing == nil {
			rt.mu.Unlock()
			return reserved, nil
		}
		changed := reserved.changing
		rt.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, fault.WrapKind("vfs lock", fault.KindOfContext(ctx), ctx.Err())
		}
	}
}

// beginReserve begins to make a reservation. The result is nil if there is one, or too many, or if the file is
// contended. The caller must call endChange.
func (rt *reservationTable) beginReserve(k reservationKey, session uint64, tied bool) *reservation {
	unprotected := rt.manager.unprotectedFiles(k.ino)
	rt.mu.Lock()
	defer rt.mu.Unlock()
	if rt.mount.Now().Sub(rt.contended[k]) < contentionBackoff || rt.byKey[k] != nil ||
		len(rt.byKey) >= reservationsMax {
		return nil
	}

	reserved := &reservation{session: session, tied: tied, unprotected: unprotected, changing: make(chan struct{})}
	rt.byKey[k] = reserved
	return reserved
}

// beginReplace begins to replace a reservation. The result is nil if it has changed meanwhile. The caller must call
// endChange.
func (rt *reservationTable) beginReplace(k reservationKey, reserved *reservation) *reservation {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	if rt.byKey[k] != reserved || reserved.changing != nil {
		return nil
	}
	reserved.changing = make(chan struct{})
	reserved.leaving = true
	return reserved
}

// endChange ends a change that beginReserve or beginReplace has begun. exists says whether the reservation exists
// afterwards.
func (rt *reservationTable) endChange(k reservationKey, reserved *reservation, exists bool, now time.Time) {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	if !exists && rt.byKey[k] == reserved {
		delete(rt.byKey, k)
	}
	close(reserved.changing)
	reserved.changing = nil
	reserved.lastUsed = now
}

// updateIfGranting runs fn on the locks granted here, if locks of k are granted here now.
func (rt *reservationTable) updateIfGranting(k reservationKey, fn func(*reservation)) (done bool) {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	reserved := rt.byKey[k]
	if reserved == nil || reserved.changing != nil || reserved.leaving {
		return false
	}
	fn(reserved)
	return true
}

// forgetAll forgets all reservations, because their session has ended.
func (rt *reservationTable) forgetAll() {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	clear(rt.byKey)
}

// forget forgets a reservation whose locks are lost.
func (rt *reservationTable) forget(k reservationKey) {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	delete(rt.byKey, k)
}

// keys returns what is reserved.
func (rt *reservationTable) keys() (keys []reservationKey) {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	return slices.Collect(maps.Keys(rt.byKey))
}

// mergeInto puts the locks granted here into t, the locks of an inode in the log, in place of this mount's
// reservations.
func (rt *reservationTable) mergeInto(t *lock.Table, ino meta.Ino, session uint64) {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	for _, whole := range []bool{false, true} {
		if reserved := rt.byKey[reservationKey{ino, whole}]; reserved != nil {
			t.Release(lock.Owner{Session: session, ID: lock.Reservation}, whole, 0, lock.EndOfAll)
			for _, l := range reserved.Held {
				l.Owner.Session = session
				t.TryLock(l)
			}
		}
	}
}

// isUsable reports whether this mount may now answer from a reservation of k.
func (rt *reservationTable) isUsable(k reservationKey, tied bool) bool {
	if tied {
		return rt.manager.opts.MayReserve() && rt.manager.unconfirmed.Load() == nil
	}
	return rt.mount.InNewDir(k.ino)
}

// tryLock decides a request here if the file is reserved, or can be. If decided is false, the log must decide, and has
// all locks that were granted here.
func (rt *reservationTable) tryLock(ctx context.Context, req *lockRequest, wait bool) (decided bool, err error) {
	k := reservationKey{req.ino, req.lock.Whole}
	reserved, err := rt.getSettled(ctx, k)
	if err != nil {
		return true, err
	}
	if reserved == nil {
		if reserved = rt.reserve(ctx, k, req, wait); reserved == nil {
			return false, nil
		}
	}

	if err := rt.manager.awaitCaughtUp(ctx, req.ino, reserved.index); err != nil {
		return true, err
	}

	l := req.lock
	granted := false
	l.Owner.Session = 0
	if rt.isUsable(k, reserved.tied) { // a recall that begins from now on brings this lock into the log
		rt.updateIfGranting(k, func(current *reservation) {
			if decided = current == reserved && reserved.session == req.sessionID &&
				(!reserved.tied || reserved.Len() < tiedLocksMax); decided {
				granted, _ = reserved.TryLock(l)
				reserved.lastUsed = rt.mount.Now()
			}
		})
	}

	switch {
	case granted:
		req.reservation = reserved
		return true, nil
	case decided && !wait:
		return true, fault.New("vfs lock", fault.Locked, "inode %d", req.ino)
	case decided:
		rt.markContended(k)
	}

	// The log must decide, so it needs the locks that were granted here.
	err = rt.handOver(ctx, k)
	return err != nil, err
}

// reserve makes a reservation. The result is nil if it could not.
func (rt *reservationTable) reserve(ctx context.Context, k reservationKey, req *lockRequest, wait bool) *reservation {
	tied := rt.mayTie(req)
	if !tied && !rt.isUsable(k, false) {
		return nil
	}

	reserved := rt.beginReserve(k, req.sessionID, tied)
	if reserved == nil {
		return nil
	}

	ok := rt.awaitSent(ctx, k) &&
		((tied && rt.tie(ctx, k, reserved, req, wait)) || (!tied && rt.reserveUnlocked(ctx, k, req)))
	rt.endChange(k, reserved, ok, rt.mount.Now())
	if !ok {
		return nil
	}
	return reserved
}

// reserveUnlocked enters the reservation of a file without locks in the log, and reports whether it could.
func (rt *reservationTable) reserveUnlocked(ctx context.Context, k reservationKey, req *lockRequest) bool {
	t, err := rt.manager.Table(k.ino)
	l := reservationOf(k, req.lock.PID, true)
	sameKind := func(l lock.Lock) bool { return l.Whole == k.whole }
	if err != nil || slices.ContainsFunc(t.Held, sameKind) || len(t.Waits) > 0 || rt.manager.hasQueuedUnlock(k.ino, l) {
		return false // locks of the file are in the log
	}

	_, err = rt.mount.ApplyUnder(ctx, req.sessionID, meta.Lock{Ino: k.ino, Lock: l, ID: rt.manager.nextRequestID()})

	// The outcome is unknown, so the log may have the reservation.
	if err != nil && !isRefusal(err) {
		rt.manager.queueUnlock(unreserveOp(k))
	}
	return err == nil
}

func reservationOf(k reservationKey, pid uint32, write bool) lock.Lock {
	return lock.Lock{Owner: lock.Owner{ID: lock.Reservation}, PID: pid, Whole: k.whole, Write: write,
		End: lock.EndOfAll}
}

func unreserveOp(k reservationKey) meta.Unlock {
	return meta.Unlock{Ino: k.ino, Owner: lock.Reservation, Whole: k.whole, End: lock.EndOfAll}
}

// handOver replaces a reservation by the locks that were granted here. After an error the reservation is still there.
func (rt *reservationTable) handOver(ctx context.Context, k reservationKey) error {
	for {
		reserved, err := rt.getSettled(ctx, k)
		if reserved == nil || err != nil {
			return err
		}
		if rt.beginReplace(k, reserved) == nil {
			continue // somebody else replaces it
		}

		if err = rt.replace(ctx, k, reserved); errors.Is(err, fault.Conflict) {
			err = nil // the reservation has ended with its session
		}
		rt.endChange(k, reserved, err != nil, rt.mount.Now())
		return err
	}
}

// replace puts the locks that were granted here into the log, in place of their reservation.
//
// If all these locks are shared, it makes the reservation shared, adds the locks, and ends the reservation last. So no
// other mount gets an exclusive lock in between.
//
// An exclusive lock would conflict with the reservation, so one meta.RegainLocks does both. Below its format level the
// reservation ends first. A mount that waits for it, because this one was cut off, could then get its lock before ours
// are in the log. This mount then treats its locks as lost. A tied reservation always uses meta.RegainLocks.
func (rt *reservationTable) replace(ctx context.Context, k reservationKey, reserved *reservation) error {
	if err := rt.manager.flushReserved(ctx, k.ino, reserved); err != nil {
		return err
	}

	session := reserved.session
	held := reserved.Held
	shared := len(held) > 0 && !slices.ContainsFunc(held, func(l lock.Lock) bool { return l.Write })
	if len(held) > 0 &&
		(reserved.tied || (!shared && rt.manager.opts.History != nil && rt.manager.opts.History.CanReclaim())) {
		op := meta.RegainLocks{Since: math.MaxUint64, Files: []meta.FileLocks{{Ino: k.ino, Held: held}}}
		if _, err := rt.mount.ApplyUnder(ctx, session, op); !isRefusal(err) {
			return err
		}
	}

	if shared {
		op := meta.Lock{Ino: k.ino, Lock: reservationOf(k, held[0].PID, false), ID: rt.manager.nextRequestID()}
		if _, err := rt.mount.ApplyUnder(ctx, session, op); err != nil && !isRefusal(err) {
			return err
		}
	} else if _, err := rt.mount.ApplyUnder(ctx, session, unreserveOp(k)); err != nil && !isRefusal(err) {
		return err
	}

	for _, l := range held {
		_, err := rt.mount.ApplyUnder(ctx, session, meta.Lock{Ino: k.ino, Lock: l, ID: rt.manager.nextRequestID()})
		switch {
		case err == nil, errors.Is(err, fault.Stale): // Stale: the file is gone
		case isRefusal(err):
			rt.mount.Log.Warn("a lock was lost: another machine has it", "ino", k.ino, "err", err)
			rt.manager.failOwner(holderKey{k.ino, ownerKey{l.Owner.ID, l.Whole}})
		default:
			return err
		}
	}

	if !shared {
		return nil
	}
	_, err := rt.mount.ApplyUnder(ctx, session, unreserveOp(k))
	if isRefusal(err) {
		return nil
	}
	return err
}

// ReturnDelegation replaces the reservations that depend on the delegation of an inode.
func (m *Manager) ReturnDelegation(ctx context.Context, ino meta.Ino) error {
	for _, k := range []reservationKey{{ino, false}, {ino, true}} {
		if m.reservations.isTied(k) {
			continue
		}
		if err := m.reservations.handOver(ctx, k); err != nil {
			return err
		}
	}
	return nil
}

// Recall replaces all reservations of an inode, because another mount needs the file.
func (m *Manager) Recall(ctx context.Context, ino meta.Ino) error {
	return cmp.Or(m.reservations.untie(ctx, ino), m.ReturnDelegation(ctx, ino))
}

// RecallAll replaces every reservation, so that the log has all locks. It returns the first error.
func (m *Manager) RecallAll(ctx context.Context) (err error) {
	for _, k := range m.reservations.keys() {
		err = cmp.Or(err, m.reservations.handOver(ctx, k))
	}
	return err
}

// unlock gives up locks that were granted here. If it returns false, they are in the log.
func (rt *reservationTable) unlock(ctx context.Context, op meta.Unlock) (done bool, err error) {
	k := reservationKey{op.Ino, op.Whole}
	remains := false
	if _, err := rt.getSettled(ctx, k); err != nil {
		return false, err
	}

	done = rt.updateIfGranting(k, func(reserved *reservation) {
		reserved.Release(lock.Owner{ID: op.Owner}, op.Whole, op.From, op.End)
		reserved.lastUsed = rt.mount.Now()
		reserved.leaving = reserved.isUntied() || (reserved.tied && reserved.Len() > tiedLocksMax)
		remains = !reserved.leaving
	})
	if remains {
		return true, nil
	}
	return done, rt.handOver(ctx, k)
}

// findBlocker returns a lock that keeps l's owner from getting l, if locks of the file are granted here.
func (rt *reservationTable) findBlocker(ino meta.Ino, l lock.Lock) (held lock.Lock, locked, decidedHere bool) {
	k := reservationKey{ino, l.Whole}
	l.Owner.Session = 0
	decidedHere = rt.isUsable(k, rt.isTied(k)) && rt.updateIfGranting(k, func(reserved *reservation) {
		if list := reserved.Blockers(l); len(list) > 0 {
			held = list[0]
			locked = true
		}
	})
	return held, locked, decidedHere
}

// isObsolete reports whether the reservation of k is unused, is wanted by others, or has lost its reason.
func (rt *reservationTable) isObsolete(k reservationKey) bool {
	delegated := rt.isUsable(k, false)
	rt.mu.Lock()
	defer rt.mu.Unlock()
	reserved := rt.byKey[k]
	if reserved == nil || reserved.changing != nil {
		return false
	}

	unused := rt.mount.Now().Sub(reserved.lastUsed) >= reservationIdleTTL
	if reserved.tied {
		return reserved.leaving || reserved.isUntied() || (unused && !reserved.presence.Valid())
	}
	return reserved.leaving || !delegated || (unused && reserved.Empty())
}

// expire replaces the reservations that are obsolete.
func (rt *reservationTable) expire() {
	if rt.mount.CutOff() != nil {
		return
	}
	for _, k := range rt.keys() {
		if !rt.isObsolete(k) {
			continue
		}
		ctx, cancel := context.WithTimeout(context.Background(), rt.mount.Stretch(lockOpTimeout))
		if err := rt.handOver(ctx, k); err != nil {
			rt.mount.Log.Info("cannot write the locks of a file to the log yet", "ino", k.ino, "err", err)
		}
		cancel()
	}
}

// Reserved reports whether there is a reservation of an inode. The caller may hold any mutex of the mount.
func (m *Manager) Reserved(ino meta.Ino) bool {
	return m.reservations.has(reservationKey{ino, false}) || m.reservations.has(reservationKey{ino, true})
}

func (rt *reservationTable) has(k reservationKey) bool {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	return rt.byKey[k] != nil
}
