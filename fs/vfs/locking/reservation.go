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
	return localGrantTable{
		manager:     m,
		mount:       &m.mount,
		byKey:       map[localGrantKey]*localGrantReservation{},
		contendedAt: map[localGrantKey]time.Time{},
		opsInFlight: map[localGrantKey]int{},
		histories:   map[localGrantKey]*lockHistory{},
	}
}

// markContended notes that k is not worth a reservation for a while.
func (grants *localGrantTable) markContended(k localGrantKey) {
	grants.mu.Lock()
	defer grants.mu.Unlock()
	grants.interruptStreak(k)
	grants.markUsedByOthersLocked(k)
}

// markUsedByOthers is markContended, but still lets k earn a shared reservation.
func (grants *localGrantTable) markUsedByOthers(k localGrantKey) {
	grants.mu.Lock()
	defer grants.mu.Unlock()
	grants.markUsedByOthersLocked(k)
}

func (grants *localGrantTable) markUsedByOthersLocked(k localGrantKey) {
	if len(grants.contendedAt) >= reservationsMax {
		clear(grants.contendedAt)
	}
	grants.contendedAt[k] = grants.mount.Now()
	if reserved := grants.byKey[k]; reserved != nil && reserved.kind == tied {
		reserved.handoverPending = true
	}
}

// sendUnlessReserved calls send, unless there is a reservation of k. A new reservation waits until send has returned.
func (grants *localGrantTable) sendUnlessReserved(k localGrantKey, send func()) (called bool) {
	grants.mu.Lock()
	if grants.byKey[k] != nil {
		grants.mu.Unlock()
		return false
	}

	grants.opsInFlight[k]++
	grants.mu.Unlock()
	send()

	grants.mu.Lock()
	defer grants.mu.Unlock()
	grants.opsInFlight[k]--
	if grants.opsInFlight[k] == 0 {
		delete(grants.opsInFlight, k)
		grants.opsReturned.Send()
	}
	return true
}

// awaitSent waits for the calls of sendUnlessReserved. It returns false if ctx ends first.
func (grants *localGrantTable) awaitSent(ctx context.Context, k localGrantKey) bool {
	for {
		grants.mu.Lock()
		n := grants.opsInFlight[k]
		sent := grants.opsReturned.C()
		grants.mu.Unlock()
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
func (grants *localGrantTable) getSettled(ctx context.Context, k localGrantKey) (*localGrantReservation, error) {
	for {
		grants.mu.Lock()
		reservation := grants.byKey[k]
		if reservation == nil || reservation.changeDone == nil {
			grants.mu.Unlock()
			return reservation, nil
		}
		changed := reservation.changeDone
		grants.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, fault.WrapKind("vfs lock", fault.KindOfContext(ctx), ctx.Err())
		}
	}
}

// beginReserve begins to make a reservation. The result is nil if there is one, or too many, or if the file is
// contended. The caller must call endChange.
func (grants *localGrantTable) beginReserve(
	k localGrantKey, session uint64, kind reservationKind,
) *localGrantReservation {
	grants.mu.Lock()
	defer grants.mu.Unlock()
	contended := kind != earned && grants.mount.Now().Sub(grants.contendedAt[k]) < contentionBackoff // see hasEarned
	if contended || grants.byKey[k] != nil || len(grants.byKey) >= reservationsMax {
		return nil
	}

	reservation := &localGrantReservation{session: session, kind: kind, changeDone: make(chan struct{})}
	grants.byKey[k] = reservation
	return reservation
}

// beginReplace begins to replace a reservation. The result is nil if it has changed meanwhile. The caller must call
// endChange.
func (grants *localGrantTable) beginReplace(
	k localGrantKey, reservation *localGrantReservation,
) *localGrantReservation {
	grants.mu.Lock()
	defer grants.mu.Unlock()
	if grants.byKey[k] != reservation || reservation.changeDone != nil {
		return nil
	}
	reservation.changeDone = make(chan struct{})
	reservation.handoverPending = true
	return reservation
}

// endChange ends a change that beginReserve or beginReplace has begun. exists says whether the reservation exists
// afterwards.
func (grants *localGrantTable) endChange(
	k localGrantKey, reservation *localGrantReservation, exists bool, now time.Time,
) {
	grants.mu.Lock()
	defer grants.mu.Unlock()
	if !exists && grants.byKey[k] == reservation {
		delete(grants.byKey, k)
		if reservation.kind == earned {
			grants.notePayoff(k, reservation)
		}
	}
	close(reservation.changeDone)
	reservation.changeDone = nil
	reservation.lastUsed = now
}

// updateIfGranting runs fn on the locks granted here, if locks of k are granted here now.
func (grants *localGrantTable) updateIfGranting(k localGrantKey, fn func(*localGrantReservation)) (done bool) {
	grants.mu.Lock()
	defer grants.mu.Unlock()
	reservation := grants.byKey[k]
	if reservation == nil || reservation.changeDone != nil || reservation.handoverPending {
		return false
	}
	fn(reservation)
	return true
}

// forgetAll forgets all reservations, because their session has ended.
func (grants *localGrantTable) forgetAll() {
	grants.mu.Lock()
	defer grants.mu.Unlock()
	clear(grants.byKey)
}

// forget forgets a reservation whose locks are lost.
func (grants *localGrantTable) forget(k localGrantKey) {
	grants.mu.Lock()
	defer grants.mu.Unlock()
	delete(grants.byKey, k)
}

// keys returns what is reserved.
func (grants *localGrantTable) keys() (keys []localGrantKey) {
	grants.mu.Lock()
	defer grants.mu.Unlock()
	return slices.Collect(maps.Keys(grants.byKey))
}

// mergeInto puts the locks granted here into t, the locks of an inode in the log, in place of this mount's
// reservations.
func (grants *localGrantTable) mergeInto(t *lock.Table, ino meta.Ino, session uint64) {
	grants.mu.Lock()
	defer grants.mu.Unlock()
	for _, whole := range []bool{false, true} {
		if reserved := grants.byKey[localGrantKey{ino, whole}]; reserved != nil {
			t.Release(lock.Owner{Session: session, ID: lock.Reservation}, whole, 0, lock.EndOfAll)
			for _, l := range reserved.Held {
				l.Owner.Session = session
				t.TryLock(l)
			}
		}
	}
}

// isUsable reports whether this mount may now answer from a reservation of k.
func (grants *localGrantTable) isUsable(k localGrantKey, kind reservationKind) bool {
	if kind == tied || kind == earned {
		return grants.manager.opts.MayReserve() && grants.manager.unconfirmed.Load() == nil
	}
	return grants.mount.InNewDir(k.ino)
}

// tryLock decides a request here if the file is reserved, or can be. If decided is false, the log must decide, and has
// all locks that were granted here.
func (grants *localGrantTable) tryLock(ctx context.Context, req *lockRequest, wait bool) (decided bool, err error) {
	k := localGrantKey{req.ino, req.lock.Whole}
	reservation, err := grants.getSettled(ctx, k)
	if err != nil {
		return true, err
	}
	if reservation == nil {
		reservation = grants.reserveEarned(ctx, k, req)
	}
	if reservation == nil {
		reservation = grants.reserve(ctx, k, req, wait)
	}
	if reservation == nil && grants.kindOf(k) == earned { // by another request just now; beforeQueue would end it
		return grants.tryLock(ctx, req, wait)
	}
	if reservation == nil {
		return false, nil
	}
	if reservation.kind == earned && req.lock.Write {
		grants.upgradeEarned(ctx, k, reservation, req)
	}

	decided, granted, err := grants.grant(ctx, k, reservation, req)
	if decided && !granted && wait && reservation.kind == earned {
		grants.manager.DrainCloses(ctx, req.ino) // a loop of open, flock and close may overtake its own last close
		decided, granted, err = grants.grant(ctx, k, reservation, req)
	}

	switch {
	case granted, err != nil:
		return true, err
	case decided && !wait:
		return true, fault.New("vfs lock", fault.Locked, "inode %d", req.ino)
	case decided:
		grants.markContended(k)
	}

	// The log must decide, so it needs the locks that were granted here.
	err = grants.handOver(ctx, k)
	return err != nil, err
}

// grant decides a request under a reservation, unless that has ended or does not cover it.
func (grants *localGrantTable) grant(
	ctx context.Context, k localGrantKey, reservation *localGrantReservation, req *lockRequest,
) (decided, granted bool, err error) {
	grants.mu.Lock()
	index := reservation.tieIndex
	grants.mu.Unlock()
	if err := grants.manager.awaitCaughtUp(ctx, req.ino, index); err != nil {
		return false, false, err
	}

	l := req.lock
	l.Owner.Session = 0
	renamedToMap := reservation.kind == earned && meta.MayBePresenceLock(l) && grants.mayBeMapFile(k)
	if renamedToMap || !grants.isUsable(k, reservation.kind) {
		return false, false, nil
	}

	// A recall that begins from now on brings this lock into the log.
	grants.updateIfGranting(k, func(current *localGrantReservation) {
		decided = current == reservation && reservation.session == req.sessionID && reservation.tieIndex == index &&
			reservation.covers(l) && (reservation.kind == delegated || reservation.Len() < tiedLocksMax)
		if !decided {
			return
		}

		granted, _ = reservation.TryLock(l)
		reservation.lastUsed = grants.mount.Now()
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
func (grants *localGrantTable) reserve(
	ctx context.Context, k localGrantKey, req *lockRequest, wait bool,
) *localGrantReservation {
	kind := delegated
	if grants.mayReserveTied(req) {
		kind = tied
	} else if !grants.isUsable(k, delegated) {
		return nil
	}

	reservation := grants.beginReserve(k, req.sessionID, kind)
	if reservation == nil {
		return nil
	}

	ok := grants.awaitSent(ctx, k) &&
		((kind == tied && grants.reserveTied(ctx, k, reservation, req, wait)) ||
			(kind == delegated && grants.reserveUnlocked(ctx, k, req)))
	grants.endChange(k, reservation, ok, grants.mount.Now())
	if !ok {
		return nil
	}
	return reservation
}

// reserveUnlocked enters the reservation of a file without locks in the log, and reports whether it could.
func (grants *localGrantTable) reserveUnlocked(ctx context.Context, k localGrantKey, req *lockRequest) bool {
	t, err := grants.manager.Table(k.ino)
	l := reservationOf(k, req.lock.PID, true)
	sameKind := func(l lock.Lock) bool { return l.Whole == k.whole }
	if err != nil || slices.ContainsFunc(t.Held, sameKind) || len(t.Waits) > 0 ||
		grants.manager.hasQueuedUnlock(k.ino, l) {
		return false // locks of the file are in the log
	}

	_, err = grants.mount.ApplyUnder(ctx, req.sessionID,
		meta.Lock{Ino: k.ino, Lock: l, ID: grants.manager.nextRequestID()})

	// The outcome is unknown, so the log may have the reservation.
	if err != nil && !isRefusal(err) {
		grants.manager.queueUnlock(unreserveOp(k))
	}
	return err == nil
}

func reservationOf(k localGrantKey, pid uint32, write bool) lock.Lock {
	return lock.Lock{
		Owner: lock.Owner{ID: lock.Reservation},
		PID:   pid,
		Whole: k.whole,
		Write: write,
		End:   lock.EndOfAll,
	}
}

func unreserveOp(k localGrantKey) meta.Unlock {
	return meta.Unlock{Ino: k.ino, Owner: lock.Reservation, Whole: k.whole, End: lock.EndOfAll}
}

// unlock gives up locks that were granted here. If it returns false, they are in the log.
func (grants *localGrantTable) unlock(ctx context.Context, op meta.Unlock) (done bool, err error) {
	k := localGrantKey{op.Ino, op.Whole}
	stillReserved := false
	if _, err := grants.getSettled(ctx, k); err != nil {
		return false, err
	}

	done = grants.updateIfGranting(k, func(reserved *localGrantReservation) {
		reserved.Release(lock.Owner{ID: op.Owner}, op.Whole, op.From, op.End)
		reserved.lastUsed = grants.mount.Now()
		reserved.handoverPending = reserved.tiedLocksEnded() ||
			(reserved.kind != delegated && reserved.Len() > tiedLocksMax)
		stillReserved = !reserved.handoverPending
	})
	if stillReserved {
		return true, nil
	}
	return done, grants.handOver(ctx, k)
}

// findBlocker returns a lock that keeps l's owner from getting l, if locks of the file are granted here.
func (grants *localGrantTable) findBlocker(ino meta.Ino, l lock.Lock) (held lock.Lock, locked, decidedHere bool) {
	k := localGrantKey{ino, l.Whole}
	l.Owner.Session = 0
	if !grants.isUsable(k, grants.kindOf(k)) {
		return held, false, false
	}

	grants.updateIfGranting(k, func(reserved *localGrantReservation) {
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

func (grants *localGrantTable) kindOf(k localGrantKey) reservationKind {
	grants.mu.Lock()
	defer grants.mu.Unlock()
	if reservation := grants.byKey[k]; reservation != nil {
		return reservation.kind
	}
	return unreserved
}
