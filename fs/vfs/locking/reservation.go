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

// Normally the log grants file locks. But if a file is in a new directory that is delegated to this mount, the mount
// grants them by itself ("here"). Before it grants the first one, it takes an exclusive lock on the whole file in the
// log. That lock is called its reservation (lock.Reservation). It keeps other mounts from getting a conflicting lock,
// even if this mount loses the delegation or its lease. If this machine dies, others wait for the reservation as they
// wait for any lock.
//
// Before another mount may look at the file, the locks granted here replace the reservation in the log. The same
// happens when a program here has to wait for a lock, because the log has the queue and finds deadlocks.
//
// Files in other directories have reservations with stricter rules (reservation_tied.go and reservation_earned.go).

const (
	reservationIdleTTL = time.Second // an unused reservation ends after this time
	reservationsMax    = 1024        // maximum reservations: beyond that, locks are taken in the log
	// after a program had to wait for a lock, or another mount wanted one, the file is not reserved for this time
	contentionBackoff = 10 * time.Second
)

// localGrantKey identifies one of the two independent kinds of locks on a file.
type localGrantKey struct {
	ino   meta.Ino
	whole bool
}

// keysOf returns both keys of a file.
func keysOf(ino meta.Ino) [2]localGrantKey { return [2]localGrantKey{{ino, false}, {ino, true}} }

// reservationKind is the reason for a reservation.
type reservationKind uint8

const (
	unreserved reservationKind = iota
	delegated                  // the file is in a new directory, or the last daemon has left the reservation
	tied                       // to locks that are held
	earned                     // by a streak of locks
)

// localGrantReservation is the reservation of a file whose locks of one kind are granted here.
type localGrantReservation struct {
	lock.Table                    // the locks granted here, without a queue; the session of their owners is 0
	session         uint64        // in which it was made
	lastUsed        time.Time     // last request
	changeDone      chan struct{} // it is being made or replaced; closed when that is over
	handoverPending bool          // it was not replaced completely: no more locks are granted here

	unflushedSection criticalSection // covers the exclusive locks that have ended here
	flushDone        <-chan struct{} // see flushReserved

	kind         reservationKind
	presenceLock lock.Lock // to which it is tied, if that is valid
	tieIndex     uint64    // of the op that made a tied or earned reservation

	// Only for an earned one:
	shared        bool      // it covers only shared locks
	lastExclusive time.Time // last grant of an exclusive lock
	grants        int
	contended     bool // it ends because somebody wants a lock
}

// localGrantTable has the reservations of one mount.
type localGrantTable struct {
	manager *Manager
	mount   *MountDependencies

	mu          sync.Mutex
	byKey       map[localGrantKey]*localGrantReservation
	contendedAt map[localGrantKey]time.Time    // see contentionBackoff; at most reservationsMax
	histories   map[localGrantKey]*lockHistory // at most historiesMax
	opsInFlight map[localGrantKey]int          // locks and unlocks on their way to the log
	opsReturned clock.ChangeBroadcaster        // the last of them for some file has returned
}

func newLocalGrantTable(m *Manager) localGrantTable {
	return localGrantTable{manager: m, mount: &m.mount, byKey: map[localGrantKey]*localGrantReservation{},
		contendedAt: map[localGrantKey]time.Time{}, opsInFlight: map[localGrantKey]int{},
		histories: map[localGrantKey]*lockHistory{}}
}

// markContended notes that k is not worth a reservation for a while.
func (lgt *localGrantTable) markContended(k localGrantKey) {
	lgt.mu.Lock()
	defer lgt.mu.Unlock()
	lgt.interruptStreak(k)
	lgt.markUsedByOthersLocked(k)
}

// markUsedByOthers is markContended, but still lets k earn a shared reservation.
func (lgt *localGrantTable) markUsedByOthers(k localGrantKey) {
	lgt.mu.Lock()
	defer lgt.mu.Unlock()
	lgt.markUsedByOthersLocked(k)
}

func (lgt *localGrantTable) markUsedByOthersLocked(k localGrantKey) {
	if len(lgt.contendedAt) >= reservationsMax {
		clear(lgt.contendedAt)
	}
	lgt.contendedAt[k] = lgt.mount.Now()
	if reserved := lgt.byKey[k]; reserved != nil && reserved.kind == tied {
		reserved.handoverPending = true
	}
}

// sendUnlessReserved calls send, unless there is a reservation of k. A new reservation waits until send has returned.
func (lgt *localGrantTable) sendUnlessReserved(k localGrantKey, send func()) (called bool) {
	lgt.mu.Lock()
	if lgt.byKey[k] != nil {
		lgt.mu.Unlock()
		return false
	}

	lgt.opsInFlight[k]++
	lgt.mu.Unlock()
	send()

	lgt.mu.Lock()
	defer lgt.mu.Unlock()
	lgt.opsInFlight[k]--
	if lgt.opsInFlight[k] == 0 {
		delete(lgt.opsInFlight, k)
		lgt.opsReturned.Send()
	}
	return true
}

// awaitSent waits for the calls of sendUnlessReserved. It returns false if ctx ends first.
func (lgt *localGrantTable) awaitSent(ctx context.Context, k localGrantKey) bool {
	for {
		lgt.mu.Lock()
		n := lgt.opsInFlight[k]
		sent := lgt.opsReturned.C()
		lgt.mu.Unlock()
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
func (lgt *localGrantTable) getSettled(ctx context.Context, k localGrantKey) (*localGrantReservation, error) {
	for {
		lgt.mu.Lock()
		reservation := lgt.byKey[k]
		if reservation == nil || reservation.changeDone == nil {
			lgt.mu.Unlock()
			return reservation, nil
		}
		changed := reservation.changeDone
		lgt.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, fault.WrapKind("vfs lock", fault.KindOfContext(ctx), ctx.Err())
		}
	}
}

// beginReserve begins to make a reservation. The result is nil if there is one, or too many, or if the file is
// contended. The caller must call endChange.
func (lgt *localGrantTable) beginReserve(k localGrantKey, session uint64, kind reservationKind) *localGrantReservation {
	lgt.mu.Lock()
	defer lgt.mu.Unlock()
	contended := kind != earned && lgt.mount.Now().Sub(lgt.contendedAt[k]) < contentionBackoff // see hasEarned
	if contended || lgt.byKey[k] != nil || len(lgt.byKey) >= reservationsMax {
		return nil
	}

	reservation := &localGrantReservation{session: session, kind: kind, changeDone: make(chan struct{})}
	lgt.byKey[k] = reservation
	return reservation
}

// beginReplace begins to replace a reservation. The result is nil if it has changed meanwhile. The caller must call
// endChange.
func (lgt *localGrantTable) beginReplace(k localGrantKey, reservation *localGrantReservation) *localGrantReservation {
	lgt.mu.Lock()
	defer lgt.mu.Unlock()
	if lgt.byKey[k] != reservation || reservation.changeDone != nil {
		return nil
	}
	reservation.changeDone = make(chan struct{})
	reservation.handoverPending = true
	return reservation
}

// endChange ends a change that beginReserve or beginReplace has begun. exists says whether the reservation exists
// afterwards.
func (lgt *localGrantTable) endChange(k localGrantKey, reservation *localGrantReservation, exists bool, now time.Time) {
	lgt.mu.Lock()
	defer lgt.mu.Unlock()
	if !exists && lgt.byKey[k] == reservation {
		delete(lgt.byKey, k)
		if reservation.kind == earned {
			lgt.notePayoff(k, reservation)
		}
	}
	close(reservation.changeDone)
	reservation.changeDone = nil
	reservation.lastUsed = now
}

// updateIfGranting runs fn on the locks granted here, if locks of k are granted here now.
func (lgt *localGrantTable) updateIfGranting(k localGrantKey, fn func(*localGrantReservation)) (done bool) {
	lgt.mu.Lock()
	defer lgt.mu.Unlock()
	reservation := lgt.byKey[k]
	if reservation == nil || reservation.changeDone != nil || reservation.handoverPending {
		return false
	}
	fn(reservation)
	return true
}

// forgetAll forgets all reservations, because their session has ended.
func (lgt *localGrantTable) forgetAll() {
	lgt.mu.Lock()
	defer lgt.mu.Unlock()
	clear(lgt.byKey)
}

// forget forgets a reservation whose locks are lost.
func (lgt *localGrantTable) forget(k localGrantKey) {
	lgt.mu.Lock()
	defer lgt.mu.Unlock()
	delete(lgt.byKey, k)
}

// keys returns what is reserved.
func (lgt *localGrantTable) keys() (keys []localGrantKey) {
	lgt.mu.Lock()
	defer lgt.mu.Unlock()
	return slices.Collect(maps.Keys(lgt.byKey))
}

// mergeInto puts the locks granted here into t, the locks of an inode in the log, in place of this mount's
// reservations.
func (lgt *localGrantTable) mergeInto(t *lock.Table, ino meta.Ino, session uint64) {
	lgt.mu.Lock()
	defer lgt.mu.Unlock()
	for _, whole := range []bool{false, true} {
		if reserved := lgt.byKey[localGrantKey{ino, whole}]; reserved != nil {
			t.Release(lock.Owner{Session: session, ID: lock.Reservation}, whole, 0, lock.EndOfAll)
			for _, l := range reserved.Held {
				l.Owner.Session = session
				t.TryLock(l)
			}
		}
	}
}

// isUsable reports whether this mount may now answer from a reservation of k.
func (lgt *localGrantTable) isUsable(k localGrantKey, kind reservationKind) bool {
	if kind == tied || kind == earned {
		return lgt.manager.opts.MayReserve() && lgt.manager.unconfirmed.Load() == nil
	}
	return lgt.mount.InNewDir(k.ino)
}

// tryLock decides a request here if the file is reserved, or can be. If decided is false, the log must decide, and has
// all locks that were granted here.
func (lgt *localGrantTable) tryLock(ctx context.Context, req *lockRequest, wait bool) (decided bool, err error) {
	k := localGrantKey{req.ino, req.lock.Whole}
	reservation, err := lgt.getSettled(ctx, k)
	if err != nil {
		return true, err
	}
	if reservation == nil {
		reservation = lgt.reserveEarned(ctx, k, req)
	}
	if reservation == nil {
		reservation = lgt.reserve(ctx, k, req, wait)
	}
	if reservation == nil && lgt.kindOf(k) == earned { // by another request just now; beforeQueue would end it
		return lgt.tryLock(ctx, req, wait)
	}
	if reservation == nil {
		return false, nil
	}
	if reservation.kind == earned && req.lock.Write {
		lgt.upgradeEarned(ctx, k, reservation, req)
	}

	decided, granted, err := lgt.grant(ctx, k, reservation, req)
	if decided && !granted && wait && reservation.kind == earned {
		lgt.manager.DrainCloses(ctx, req.ino) // a loop of open, flock and close may overtake its own last close
		decided, granted, err = lgt.grant(ctx, k, reservation, req)
	}

	switch {
	case granted, err != nil:
		return true, err
	case decided && !wait:
		return true, fault.New("vfs lock", fault.Locked, "inode %d", req.ino)
	case decided:
		lgt.markContended(k)
	}

	// The log must decide, so it needs the locks that were granted here.
	err = lgt.handOver(ctx, k)
	return err != nil, err
}

// grant decides a request under a reservation, unless that has ended or does not cover it.
func (lgt *localGrantTable) grant(
	ctx context.Context, k localGrantKey, reservation *localGrantReservation, req *lockRequest,
) (decided, granted bool, err error) {
	lgt.mu.Lock()
	index := reservation.tieIndex
	lgt.mu.Unlock()
	if err := lgt.manager.awaitCaughtUp(ctx, req.ino, index); err != nil {
		return false, false, err
	}

	l := req.lock
	l.Owner.Session = 0
	renamedToMap := reservation.kind == earned && meta.MayBePresenceLock(l) && lgt.mayBeMapFile(k)
	if renamedToMap || !lgt.isUsable(k, reservation.kind) {
		return false, false, nil
	}

	// A recall that begins from now on brings this lock into the log.
	lgt.updateIfGranting(k, func(current *localGrantReservation) {
		decided = current == reservation && reservation.session == req.sessionID && reservation.tieIndex == index &&
			reservation.covers(l) && (reservation.kind == delegated || reservation.Len() < tiedLocksMax)
		if !decided {
			return
		}

		granted, _ = reservation.TryLock(l)
		reservation.lastUsed = lgt.mount.Now()
		reservation.grants++
		if l.Write {
			reservation.lastExclusive = reservation.lastUsed
		}
	})
	return decided, granted, nil
}

// covers reports whether no other mount can have a lock that conflicts with l.
func (x *localGrantReservation) covers(l lock.Lock) bool { return !x.shared || !l.Write }

// postponesFlushes reports whether the flushes of a section wait until x ends.
func (x *localGrantReservation) postponesFlushes() bool { return x.kind != earned }

// reserve makes a tied reservation, or one in a new directory. The result is nil if it could not.
func (lgt *localGrantTable) reserve(
	ctx context.Context, k localGrantKey, req *lockRequest, wait bool,
) *localGrantReservation {
	kind := delegated
	if lgt.mayReserveTied(req) {
		kind = tied
	} else if !lgt.isUsable(k, delegated) {
		return nil
	}

	reservation := lgt.beginReserve(k, req.sessionID, kind)
	if reservation == nil {
		return nil
	}

	ok := lgt.awaitSent(ctx, k) &&
		((kind == tied && lgt.reserveTied(ctx, k, reservation, req, wait)) ||
			(kind == delegated && lgt.reserveUnlocked(ctx, k, req)))
	lgt.endChange(k, reservation, ok, lgt.mount.Now())
	if !ok {
		return nil
	}
	return reservation
}

// reserveUnlocked enters the reservation of a file without locks in the log, and reports whether it could.
func (lgt *localGrantTable) reserveUnlocked(ctx context.Context, k localGrantKey, req *lockRequest) bool {
	t, err := lgt.manager.Table(k.ino)
	l := reservationOf(k, req.lock.PID, true)
	sameKind := func(l lock.Lock) bool { return l.Whole == k.whole }
	if err != nil || slices.ContainsFunc(t.Held, sameKind) || len(t.Waits) > 0 ||
		lgt.manager.hasQueuedUnlock(k.ino, l) {
		return false // locks of the file are in the log
	}

	_, err = lgt.mount.ApplyUnder(ctx, req.sessionID, meta.Lock{Ino: k.ino, Lock: l, ID: lgt.manager.nextRequestID()})

	// The outcome is unknown, so the log may have the reservation.
	if err != nil && !isRefusal(err) {
		lgt.manager.queueUnlock(unreserveOp(k))
	}
	return err == nil
}

func reservationOf(k localGrantKey, pid uint32, write bool) lock.Lock {
	return lock.Lock{Owner: lock.Owner{ID: lock.Reservation}, PID: pid, Whole: k.whole, Write: write,
		End: lock.EndOfAll}
}

func unreserveOp(k localGrantKey) meta.Unlock {
	return meta.Unlock{Ino: k.ino, Owner: lock.Reservation, Whole: k.whole, End: lock.EndOfAll}
}

// unlock gives up locks that were granted here. If it returns false, they are in the log.
func (lgt *localGrantTable) unlock(ctx context.Context, op meta.Unlock) (done bool, err error) {
	k := localGrantKey{op.Ino, op.Whole}
	stillReserved := false
	if _, err := lgt.getSettled(ctx, k); err != nil {
		return false, err
	}

	done = lgt.updateIfGranting(k, func(reserved *localGrantReservation) {
		reserved.Release(lock.Owner{ID: op.Owner}, op.Whole, op.From, op.End)
		reserved.lastUsed = lgt.mount.Now()
		reserved.handoverPending = reserved.tiedLocksEnded() ||
			(reserved.kind != delegated && reserved.Len() > tiedLocksMax)
		stillReserved = !reserved.handoverPending
	})
	if stillReserved {
		return true, nil
	}
	return done, lgt.handOver(ctx, k)
}

// findBlocker returns a lock that keeps l's owner from getting l, if locks of the file are granted here.
func (lgt *localGrantTable) findBlocker(ino meta.Ino, l lock.Lock) (held lock.Lock, locked, decidedHere bool) {
	k := localGrantKey{ino, l.Whole}
	l.Owner.Session = 0
	if !lgt.isUsable(k, lgt.kindOf(k)) {
		return held, false, false
	}

	lgt.updateIfGranting(k, func(reserved *localGrantReservation) {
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
	return m.reservations.kindOf(localGrantKey{ino, false}) == delegated ||
		m.reservations.kindOf(localGrantKey{ino, true}) == delegated
}

func (lgt *localGrantTable) kindOf(k localGrantKey) reservationKind {
	lgt.mu.Lock()
	defer lgt.mu.Unlock()
	if reservation := lgt.byKey[k]; reservation != nil {
		return reservation.kind
	}
	return unreserved
}
