package locking

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// In any directory, a mount earns a reservation by a streak of locks on a file that no other mount contests. Such a
// reservation outlasts the locks, so that the next ones need no op either. It ends when it has been unused for
// reservationIdleTTL, or when another mount recalls it. It postpones no flush.
//
// Shared locks earn a shared reservation, which several mounts may have. Under it, only shared locks are granted here.

const (
	streakMin = 4   // locks that earn a reservation
	streakMax = 512 // the same, after many reservations that have not paid off
	// payoffLocks is the number of locks under a reservation that outweighs the cost of its recall.
	payoffLocks  = 8
	historiesMax = 4096 // entries of reservationTable.histories
	// No reservation is earned while the mount has earnedMax of any kind. After a crash they count for
	// meta.InheritedLocksMax, and must leave room for the locks of programs.
	earnedMax = 128
)

// lockHistory has the recent use of one reservationKey, from which hasEarned decides.
type lockHistory struct {
	streak        int // locks of this mount, without a pause or contention between them
	needed        int // the streak that earns a reservation
	lastGrant     time.Time
	lastExclusive time.Time

	foreignLockAt time.Time // when another mount last changed the file's locks
	contendedAt   time.Time // when another mount last had an exclusive lock, or somebody had to wait
}

// historyOf returns the history of k, which it creates if necessary. The caller holds mu.
func (r *reservationTable) historyOf(k reservationKey) *lockHistory {
	history := r.histories[k]
	if history == nil {
		if len(r.histories) >= historiesMax {
			clear(r.histories)
		}
		history = &lockHistory{needed: streakMin}
		r.histories[k] = history
	}
	return history
}

// noteGrant adds a lock that a program of this mount has got to the streak of its file. A pause begins a new streak.
func (r *reservationTable) noteGrant(ino meta.Ino, l lock.Lock) {
	now := r.mount.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	history := r.historyOf(reservationKey{ino, l.Whole})
	if now.Sub(history.lastGrant) >= reservationIdleTTL {
		history.streak = 0
	}
	history.streak++
	history.lastGrant = now
	if l.Write {
		history.lastExclusive = now
	}
}

// noteForeignLock records that another mount has changed the locks of a file. contested says that they now include an
// exclusive one, or a waiting request.
func (r *reservationTable) noteForeignLock(ino meta.Ino, contested bool) {
	now := r.mount.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, k := range keysOf(ino) {
		r.historyOf(k).foreignLockAt = now
		if contested {
			r.interruptStreak(k)
		}
	}
}

// interruptStreak keeps k from earning a reservation for a while, and lets an earned one end. The caller holds mu.
func (r *reservationTable) interruptStreak(k reservationKey) {
	history := r.historyOf(k)
	history.contendedAt = r.mount.Now()
	history.streak = 0
	if reservation := r.byKey[k]; reservation != nil && reservation.kind == earned {
		reservation.handoverPending = true
		reservation.contended = true
	}
}

// notePayoff adapts the streak that k needs, at the end of an earned reservation. If that has cost more ops than it has
// saved, the next one needs a longer streak. So machines that take short turns soon stop reserving. The caller holds
// mu.
func (r *reservationTable) notePayoff(k reservationKey, reservation *fileReservation) {
	history := r.historyOf(k)
	switch {
	case reservation.requestCount >= payoffLocks:
		history.needed = streakMin
	case reservation.contended || !reservation.Empty():
		history.needed = min(2*history.needed, streakMax)
		history.streak = 0
	}
}

// hasEarned reports whether the request l completes a streak, and whether its reservation must be exclusive. The file
// must have been uncontended for contentionBackoff. For an exclusive reservation, other mounts must not have locked it
// at all in that time.
func (r *reservationTable) hasEarned(k reservationKey, l lock.Lock) (ok, exclusive bool) {
	now := r.mount.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	history := r.historyOf(k)
	exclusive = l.Write || now.Sub(history.lastExclusive) < reservationIdleTTL
	hasRoom := len(r.byKey) < earnedMax || r.byKey[k] != nil
	return hasRoom && history.streak >= history.needed && now.Sub(history.lastGrant) < reservationIdleTTL &&
		now.Sub(history.contendedAt) >= contentionBackoff &&
		(!exclusive || now.Sub(history.foreignLockAt) >= contentionBackoff), exclusive
}

// mayBeMapFile reports whether the locks of k may be those of a mapped database, which earn no reservation.
func (r *reservationTable) mayBeMapFile(k reservationKey) (may bool) {
	if k.whole {
		return false
	}
	err := r.mount.Newest(func(v meta.View) (err error) {
		may, err = v.HasMapFileName(k.ino)
		return err
	})
	return may || err != nil
}

// reserveEarned returns a new reservation if the request has earned one and the log takes it, and otherwise nil.
func (r *reservationTable) reserveEarned(
	ctx context.Context, k reservationKey, req *lockRequest,
) *fileReservation {
	ok, exclusive := r.hasEarned(k, req.lock)
	if !ok || !r.isUsable(reservationKey{}, earned) || r.isUsable(k, delegated) || r.mayBeMapFile(k) {
		return nil
	}
	reservation := r.beginReserve(k, req.session, earned)
	if reservation == nil {
		return nil
	}

	// A queued unlock may be the end of an earlier reservation, and would end this one too.
	ok = r.awaitSent(ctx, k) && !r.manager.hasQueuedUnlocks() &&
		r.proposeEarned(ctx, k, reservation, reservationOf(k, req.lock.PID, exclusive))
	r.endChange(k, reservation, ok, r.mount.Now())
	if !ok {
		return nil
	}
	return reservation
}

// upgradeEarned makes a shared reservation exclusive, if the request has earned that and the log agrees.
func (r *reservationTable) upgradeEarned(
	ctx context.Context, k reservationKey, reservation *fileReservation, req *lockRequest,
) {
	begun := false
	r.updateIfGranting(k, func(current *fileReservation) {
		if current == reservation && reservation.shared {
			reservation.changeDone = make(chan struct{})
			begun = true
		}
	})
	if !begun {
		return
	}

	if ok, _ := r.hasEarned(k, req.lock); ok && r.isUsable(reservationKey{}, earned) {
		r.proposeEarned(ctx, k, reservation, reservationOf(k, req.lock.PID, true))
	}
	r.endChange(k, reservation, true, r.mount.Now())
}

// proposeEarned asks the log to replace what this mount holds of k by the reservation wanted. The mount holds either
// the locks of its programs, or a shared reservation. The result reports whether the log may have done so. The caller
// has set reservation.changeDone.
func (r *reservationTable) proposeEarned(
	ctx context.Context, k reservationKey, reservation *fileReservation, wanted lock.Lock,
) bool {
	var table lock.Table
	err := r.mount.Newest(func(v meta.View) (err error) {
		table, err = v.Locks(k.ino)
		return err
	})

	wanted.Owner.Session = reservation.session
	held := table.HeldIn(reservation.session, k.whole)
	wanted.Write = wanted.Write || slices.ContainsFunc(held, isExclusive)
	// Give up if one op could not hand the locks over again, if the log needs them to find a deadlock, or if it would
	// refuse the reservation.
	if err != nil || len(held) >= tiedLocksMax || (!k.whole && r.manager.anyMayQueue(held)) ||
		!table.ReserveAs(wanted) {
		return false
	}

	r.mu.Lock()
	for _, l := range held {
		if l.Owner.ID != lock.Reservation {
			l.Owner.Session = 0
			reservation.TryLock(l)
		}
	}
	r.mu.Unlock()

	op := meta.ReserveFile{Ino: k.ino, PID: wanted.PID, Whole: k.whole, Write: wanted.Write, Held: held}
	res, err := r.mount.ApplyUnder(ctx, reservation.session, op)

	r.mu.Lock()
	defer r.mu.Unlock()
	if isRefusal(err) || errors.Is(err, fault.Conflict) || errors.Is(err, fault.Permission) {
		r.interruptStreak(k)
		return false
	}
	reservation.shared = !wanted.Write
	reservation.logIndex = res.Index
	reservation.lastExclusive = r.mount.Now()
	reservation.handoverPending = reservation.handoverPending || err != nil // a handover suits either outcome
	return true
}

// hasOutlivedWriters reports whether an exclusive reservation has served only shared locks for reservationIdleTTL.
func (res *fileReservation) hasOutlivedWriters(now time.Time) bool {
	return !res.shared && now.Sub(res.lastExclusive) >= reservationIdleTTL &&
		!slices.ContainsFunc(res.Held, isExclusive)
}

// EndEarned hands over the earned reservations, so that they block nobody while this machine sleeps.
func (m *Manager) EndEarned(ctx context.Context) (err error) {
	for _, k := range m.reservations.keys() {
		if m.reservations.kindOf(k) == earned {
			err = cmp.Or(err, m.reservations.handOverContended(ctx, k))
		}
	}
	return err
}
