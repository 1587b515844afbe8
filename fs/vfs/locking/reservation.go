package locking

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/net/clock"
	"dfs/net/fault"
)

// Normally the log grants file locks. But if a file is delegated to this mount and has write-back caching, the mount
// grants them by itself ("here"). Before it grants the first one, it takes an exclusive lock on the whole file in the
// log. That lock is called its reservation (lock.Reservation). It keeps other mounts from getting a conflicting lock,
// even if this mount loses the delegation or its lease. If this machine dies, others wait for the reservation as they
// wait for any lock.
//
// Before another mount may look at the file, the reservation is handed over: the locks granted here replace it in the
// log (reservation_handover.go). The same happens when a program here has to wait for a lock, because the log has the
// queue and finds deadlocks.
//
// Files in other directories have reservations with stricter rules (reservation_tied.go and reservation_earned.go).

const (
	reservationIdleTTL = time.Second // an unused reservation ends after this time
	reservationsMax    = 1024        // maximum reservations: beyond that, locks are taken in the log
	// After a program had to wait for a lock, or another mount wanted one, the file is not reserved for this time.
	contentionBackoff = 10 * time.Second
)

// reservationKey identifies what one reservation covers: either the flocks of a file (whole), or its range locks. The
// two kinds are independent.
type reservationKey struct {
	ino   meta.Ino
	whole bool
}

// keysOf returns both keys of a file.
func keysOf(ino meta.Ino) [2]reservationKey { return [2]reservationKey{{ino, false}, {ino, true}} }

// reservationKind is the reason for a reservation.
type reservationKind uint8

const (
	unreserved reservationKind = iota
	delegated                  // the file has write-back caching, or the last daemon has left the reservation
	tied                       // it lasts as long as locks that are held (reservation_tied.go)
	earned                     // a streak of locks has earned it (reservation_earned.go)
)

// fileReservation is one reservation, with the locks that were granted under it. reservationTable.mu guards it.
type fileReservation struct {
	lock.Table                    // the locks granted here, without a queue; the session of their owners is 0
	session         uint64        // the session in which it was made
	lastUsed        time.Time     // time of the last request
	changeDone      chan struct{} // not nil while it is being made or handed over; closed afterwards
	handoverPending bool          // it must be handed over, so no more locks are granted here

	unflushedSection CriticalSection // covers the exclusive locks that have ended here
	flushDone        <-chan error    // see flushReserved
	unwrittenPages   CriticalSection // covers those of them whose mapped pages may still be dirty

	kind         reservationKind
	presenceLock lock.Lock // the lock of a mapped database to which it is tied, if Valid
	logIndex     uint64    // of the op that made a tied or earned reservation

	// The remaining fields matter only for an earned reservation.
	shared        bool      // it covers only shared locks
	lastExclusive time.Time // last grant of an exclusive lock
	requestCount  int       // requests that were decided under it
	contended     bool      // it ends because somebody wants a lock
}

// reservationTable has the reservations of one mount.
type reservationTable struct {
	manager *Manager
	mount   *MountDependencies

	mu             sync.Mutex
	byKey          map[reservationKey]*fileReservation
	usedByOthersAt map[reservationKey]time.Time    // see contentionBackoff; at most reservationsMax
	histories      map[reservationKey]*lockHistory // at most historiesMax
	opsInFlight    map[reservationKey]int          // locks and unlocks on their way to the log
	owedFlushes    map[meta.Ino]CriticalSection    // see oweFlushLocked
	opsReturned    clock.ChangeBroadcaster         // signalled when the last of them for some key has returned
}

func newReservationTable(m *Manager) reservationTable {
	return reservationTable{
		manager:        m,
		mount:          &m.mount,
		byKey:          map[reservationKey]*fileReservation{},
		usedByOthersAt: map[reservationKey]time.Time{},
		opsInFlight:    map[reservationKey]int{},
		owedFlushes:    map[meta.Ino]CriticalSection{},
		histories:      map[reservationKey]*lockHistory{},
	}
}

// markContended records that somebody has to wait for a lock of k. A tied or earned reservation ends, and k gets no new
// one for contentionBackoff.
func (r *reservationTable) markContended(k reservationKey) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.interruptStreak(k)
	r.markUsedByOthersLocked(k)
}

// markUsedByOthers records that another mount uses the locks of k. A tied reservation ends, and k gets no tied or
// delegated one for contentionBackoff. Unlike with markContended, it can still earn a shared one.
func (r *reservationTable) markUsedByOthers(k reservationKey) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.markUsedByOthersLocked(k)
}

func (r *reservationTable) markUsedByOthersLocked(k reservationKey) {
	if len(r.usedByOthersAt) >= reservationsMax {
		clear(r.usedByOthersAt)
	}
	r.usedByOthersAt[k] = r.mount.Now()
	if reserved := r.byKey[k]; reserved != nil && reserved.kind == tied {
		reserved.handoverPending = true
	}
}

// sendUnlessReserved calls send, which sends a lock or unlock of k to the log, and reports whether it did. It does not
// if k is reserved. A new reservation waits until send has returned, so that it sees the op's result.
func (r *reservationTable) sendUnlessReserved(k reservationKey, send func()) (called bool) {
	r.mu.Lock()
	if r.byKey[k] != nil {
		r.mu.Unlock()
		return false
	}

	r.opsInFlight[k]++
	r.mu.Unlock()
	send()

	r.mu.Lock()
	defer r.mu.Unlock()
	r.opsInFlight[k]--
	if r.opsInFlight[k] == 0 {
		delete(r.opsInFlight, k)
		r.opsReturned.Send()
	}
	return true
}

// awaitSent waits until no call of sendUnlessReserved for k is running. It returns false if ctx ends first.
func (r *reservationTable) awaitSent(ctx context.Context, k reservationKey) bool {
	for {
		r.mu.Lock()
		n := r.opsInFlight[k]
		sent := r.opsReturned.C()
		r.mu.Unlock()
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
func (r *reservationTable) getSettled(ctx context.Context, k reservationKey) (*fileReservation, error) {
	for {
		r.mu.Lock()
		reservation := r.byKey[k]
		if reservation == nil || reservation.changeDone == nil {
			r.mu.Unlock()
			return reservation, nil
		}
		changed := reservation.changeDone
		r.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, fault.WrapKind("vfs lock", fault.KindOfContext(ctx), ctx.Err())
		}
	}
}

// beginReserve returns a new reservation that the log does not have yet. The caller must propose it, and then call
// endChange. The result is nil if k is reserved or contended, or if there are too many reservations.
func (r *reservationTable) beginReserve(
	k reservationKey, session uint64, kind reservationKind,
) *fileReservation {
	r.mu.Lock()
	defer r.mu.Unlock()
	// hasEarned has already checked an earned reservation for contention.
	contended := kind != earned && r.mount.Now().Sub(r.usedByOthersAt[k]) < contentionBackoff
	if contended || r.byKey[k] != nil || len(r.byKey) >= reservationsMax {
		return nil
	}

	reservation := &fileReservation{session: session, kind: kind, changeDone: make(chan struct{})}
	r.byKey[k] = reservation
	return reservation
}

// beginHandover stops the grants under a reservation, and returns it. The caller must then call endChange. The result
// is nil if the reservation has ended or is being changed.
func (r *reservationTable) beginHandover(
	k reservationKey, reservation *fileReservation,
) *fileReservation {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byKey[k] != reservation || reservation.changeDone != nil {
		return nil
	}
	reservation.changeDone = make(chan struct{})
	reservation.handoverPending = true
	return reservation
}

// endChange ends a change that beginReserve or beginHandover has begun. exists says whether the reservation exists
// afterwards.
func (r *reservationTable) endChange(
	k reservationKey, reservation *fileReservation, exists bool, now time.Time,
) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !exists && r.byKey[k] == reservation {
		delete(r.byKey, k)
		if reservation.kind == earned {
			r.notePayoff(k, reservation)
		}
	}
	close(reservation.changeDone)
	reservation.changeDone = nil
	reservation.lastUsed = now
}

// updateIfGranting calls fn with the reservation of k under the mutex, and reports whether it did. It does not if there
// is none, or if it grants no locks now.
func (r *reservationTable) updateIfGranting(k reservationKey, fn func(*fileReservation)) (done bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	reservation := r.byKey[k]
	if reservation == nil || reservation.changeDone != nil || reservation.handoverPending {
		return false
	}
	fn(reservation)
	return true
}

// forgetAll forgets all reservations, because their session has ended.
func (r *reservationTable) forgetAll() {
	for _, k := range r.keys() {
		r.forget(k)
	}
}

// forget forgets a reservation whose locks are lost.
func (r *reservationTable) forget(k reservationKey) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if reservation := r.byKey[k]; reservation != nil {
		r.oweFlushLocked(k.ino, reservation)
	}
	delete(r.byKey, k)
}

// keys returns the keys of all reservations.
func (r *reservationTable) keys() (keys []reservationKey) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Keys(r.byKey))
}

// mergeInto puts the locks granted here into t, the locks of an inode in the log, in place of this mount's
// reservations.
func (r *reservationTable) mergeInto(t *lock.Table, ino meta.Ino, session uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, whole := range []bool{false, true} {
		if reserved := r.byKey[reservationKey{ino, whole}]; reserved != nil {
			t.Release(lock.Owner{Session: session, ID: lock.Reservation}, whole, 0, lock.EndOfAll)
			for _, l := range reserved.Held {
				l.Owner.Session = session
				t.TryLock(l)
			}
		}
	}
}

// isUsable reports whether this mount may now grant locks of k under a reservation of the given kind. A tied or earned
// one needs a lease and confirmed locks, and any other the delegation of the file's directory.
func (r *reservationTable) isUsable(k reservationKey, kind reservationKind) bool {
	if kind == tied || kind == earned {
		return r.manager.opts.MayReserve() && r.manager.unconfirmed.Load() == nil
	}
	return r.mount.HasWriteBack(k.ino)
}

// tryLock decides a request here if the file is reserved, or can be. If decided is false, the request must go to the
// log, which by then has all locks that were granted here.
func (r *reservationTable) tryLock(ctx context.Context, req *lockRequest, wait bool) (decided bool, err error) {
	k := reservationKey{req.ino, req.lock.Whole}
	reservation, err := r.getSettled(ctx, k)
	if err != nil {
		return true, err
	}
	if reservation == nil {
		reservation = r.reserveEarned(ctx, k, req)
	}
	if reservation == nil {
		reservation = r.reserve(ctx, k, req, wait)
	}
	if reservation == nil && r.kindOf(k) == earned { // by another request just now; handOverBeforeQueue would end it
		return r.tryLock(ctx, req, wait)
	}
	if reservation == nil {
		return false, nil
	}
	if reservation.kind == earned && req.lock.Write {
		r.upgradeEarned(ctx, k, reservation, req)
	}

	decided, granted, err := r.grant(ctx, k, reservation, req)
	if decided && !granted && wait && reservation.kind == earned {
		r.manager.DrainCloses(ctx, req.ino) // a loop of open, flock and close may overtake its own last close
		decided, granted, err = r.grant(ctx, k, reservation, req)
	}

	switch {
	case granted, err != nil:
		return true, err
	case decided && !wait:
		return true, fault.New("vfs lock", fault.Locked, "inode %d", req.ino)
	case decided:
		r.markContended(k)
	}

	// The log must decide, so it needs the locks that were granted here.
	err = r.handOver(ctx, k)
	return err != nil, err
}

// grant decides a request under a reservation. decided is false if the reservation has ended or does not cover the
// request, so that the log must decide.
func (r *reservationTable) grant(
	ctx context.Context, k reservationKey, reservation *fileReservation, req *lockRequest,
) (decided, granted bool, err error) {
	r.mu.Lock()
	index := reservation.logIndex
	r.mu.Unlock()
	if err := r.manager.awaitCaughtUp(ctx, req.ino, index); err != nil {
		return false, false, err
	}

	l := req.lock
	l.Owner.Session = 0
	// The file may have got the name of a map file since its reservation was earned. There a reservation would stand
	// for a presence lock, so it must end.
	renamedToMap := reservation.kind == earned && meta.MayBePresenceLock(l) && r.mayBeMapFile(k)
	if renamedToMap || !r.isUsable(k, reservation.kind) {
		return false, false, nil
	}

	// A recall that begins from now on brings this lock into the log. But the reservation may have changed during the
	// wait above. It must still be the same one, of the request's session, and one op must be able to hand it over.
	r.updateIfGranting(k, func(current *fileReservation) {
		decided = current == reservation && reservation.session == req.session && reservation.logIndex == index &&
			reservation.covers(l) && reservation.Len() < reservation.locksMax()
		if !decided {
			return
		}

		granted, _ = reservation.TryLock(l)
		reservation.lastUsed = r.mount.Now()
		reservation.requestCount++
		if l.Write {
			reservation.lastExclusive = reservation.lastUsed
		}
	})
	return decided, granted, nil
}

// covers reports whether no other mount can have a lock that conflicts with l.
func (res *fileReservation) covers(l lock.Lock) bool { return !res.shared || !l.Write }

// locksMax returns the number of locks from which on the log must decide. The log must be able to take all that were
// granted here, beside the reservation itself.
func (res *fileReservation) locksMax() int {
	if res.kind == delegated {
		return meta.FileLocksMax - splitLocksMax - 1
	}
	return tiedLocksMax
}

// postponesFlushes reports whether the flushes at the end of a CriticalSection wait until the reservation ends.
func (res *fileReservation) postponesFlushes() bool { return res.kind != earned }

// reserve returns a new tied or delegated reservation for a request, or nil if neither can be made.
func (r *reservationTable) reserve(
	ctx context.Context, k reservationKey, req *lockRequest, wait bool,
) *fileReservation {
	kind := delegated
	if r.mayReserveTied(req) {
		kind = tied
	} else if !r.isUsable(k, delegated) {
		return nil
	}

	reservation := r.beginReserve(k, req.session, kind)
	if reservation == nil {
		return nil
	}

	ok := r.awaitSent(ctx, k) &&
		((kind == tied && r.reserveTied(ctx, k, reservation, req, wait)) ||
			(kind == delegated && r.reserveDelegated(ctx, k, req)))
	r.endChange(k, reservation, ok, r.mount.Now())
	if !ok {
		return nil
	}
	return reservation
}

// reserveDelegated enters a delegated reservation in the log, and reports whether it could. It cannot if the log has
// locks of this kind or waiting requests for the file.
func (r *reservationTable) reserveDelegated(ctx context.Context, k reservationKey, req *lockRequest) bool {
	t, err := r.manager.Table(k.ino)
	l := reservationOf(k, req.lock.PID, true)
	sameKind := func(l lock.Lock) bool { return l.Whole == k.whole }
	if err != nil || slices.ContainsFunc(t.Held, sameKind) || len(t.Waits) > 0 ||
		r.manager.hasQueuedUnlock(k.ino, l) {
		return false // locks of the file are in the log
	}

	_, err = r.mount.ApplyUnder(ctx, req.session,
		meta.Lock{Ino: k.ino, Lock: l, ID: r.manager.nextRequestID()})

	// The outcome is unknown, so the log may have the reservation.
	if err != nil && !isRefusal(err) {
		r.manager.queueUnlock(unreserveOp(k))
	}
	return err == nil
}

// reservationOf returns the lock that stands for a reservation of k in the log.
func reservationOf(k reservationKey, pid uint32, write bool) lock.Lock {
	return lock.Lock{
		Owner: lock.Owner{ID: lock.Reservation},
		PID:   pid,
		Whole: k.whole,
		Write: write,
		End:   lock.EndOfAll,
	}
}

// unreserveOp returns the op that ends the reservation of k.
func unreserveOp(k reservationKey) meta.Unlock {
	return meta.Unlock{Ino: k.ino, Owner: lock.Reservation, Whole: k.whole, End: lock.EndOfAll}
}

// unlock gives up locks that were granted here. If it returns false, they are in the log, and the caller must send op
// there.
func (r *reservationTable) unlock(ctx context.Context, op meta.Unlock) (done bool, err error) {
	k := reservationKey{op.Ino, op.Whole}
	stillReserved := false
	if _, err := r.getSettled(ctx, k); err != nil {
		return false, err
	}

	done = r.updateIfGranting(k, func(reserved *fileReservation) {
		reserved.Release(lock.Owner{ID: op.Owner}, op.Whole, op.From, op.End)
		reserved.lastUsed = r.mount.Now()
		// A tied reservation ends with its locks. An unlock may also split a range, and so exceed locksMax.
		reserved.handoverPending = reserved.tiedLocksEnded() || reserved.Len() > reserved.locksMax()
		stillReserved = !reserved.handoverPending
	})
	if stillReserved {
		return true, nil
	}
	return done, r.handOver(ctx, k)
}

// findBlocker returns a lock granted here that keeps l's owner from getting l. If decidedHere is false, no reservation
// covers l, and the caller must look in the log.
func (r *reservationTable) findBlocker(ino meta.Ino, l lock.Lock) (held lock.Lock, locked, decidedHere bool) {
	k := reservationKey{ino, l.Whole}
	l.Owner.Session = 0
	if !r.isUsable(k, r.kindOf(k)) {
		return held, false, false
	}

	r.updateIfGranting(k, func(reserved *fileReservation) {
		if list := reserved.Blockers(l); len(list) > 0 {
			held = list[0]
			locked = true
		}
		decidedHere = locked || reserved.covers(l)
	})
	return held, locked, decidedHere
}

// Reserved reports whether a reservation depends on the delegation of an inode. The caller may hold any mutex of the
// mount.
func (m *Manager) Reserved(ino meta.Ino) bool {
	return m.reservations.kindOf(reservationKey{ino, false}) == delegated ||
		m.reservations.kindOf(reservationKey{ino, true}) == delegated
}

// kindOf returns the kind of k's reservation, or unreserved.
func (r *reservationTable) kindOf(k reservationKey) reservationKind {
	r.mu.Lock()
	defer r.mu.Unlock()
	if reservation := r.byKey[k]; reservation != nil {
		return reservation.kind
	}
	return unreserved
}
