package locking

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// Outside its new directories, a mount reserves the ranges of a file on which it already holds locks, if no other mount
// locks that file. Such a reservation is tied to the locks: it ends with the last one, so a machine that holds no lock
// blocks nobody. On a mapped database it is tied to one presence lock, which keeps other machines out anyway. On other
// files it begins with a request for an exclusive lock, so readers do not disturb each other, and it ends when unused.
//
// Other mounts use the file as usual. They recall the reservation when it is in the way of a lock.

const (
	tiedLocksMax = 64 // locks under a tied or earned reservation: one meta.RegainLocks must hold them
	// lockRecallTimeout limits the wait for another mount's reservation. Afterwards it counts as a lock on all bytes.
	lockRecallTimeout = 2 * time.Second
)

// mayReserveTied reports whether a request may begin a tied reservation. It must be for a range of a file that has
// range locks here already. A shared request counts only if one of those is a presence lock.
func (r *reservationTable) mayReserveTied(req *lockRequest) bool {
	match := func(l lock.Lock) bool { return !l.Whole && (req.lock.Write || meta.MayBePresenceLock(l)) }
	return !req.lock.Whole && r.manager.anyOwnerHolds(req.ino, match) && r.manager.opts.MayReserve() &&
		!r.manager.hasQueuedUnlocks()
}

// reserveTied asks the log to replace this mount's range locks on a file by a tied reservation, and moves them into
// reservation. It reports whether the log may have done so.
func (r *reservationTable) reserveTied(
	ctx context.Context, k reservationKey, reservation *fileReservation, req *lockRequest, wait bool,
) bool {
	var table lock.Table
	var presence lock.Lock
	err := r.mount.Newest(func(v meta.View) (err error) {
		if table, err = v.Locks(k.ino); err == nil {
			presence, _, err = v.Rival(k.ino, lock.Lock{End: lock.EndOfAll})
		}
		return err
	})

	op := meta.SwapLocksForReservation{Ino: k.ino, PID: req.lock.PID, Held: table.Ranges()}
	l := req.lock
	if presence.Valid() {
		op.PID = presence.PID
	}
	if err != nil || len(op.Held) == 0 {
		return false
	}

	l.Owner.Session = reservation.session
	// Give up for a reader of an ordinary file, or if one op could not hand the locks over again. Also give up if the
	// log needs the locks, to queue this request or to find a deadlock, or if it would refuse the reservation.
	if (!l.Write && !presence.Valid()) || len(op.Held) >= tiedLocksMax || (wait && len(table.Blockers(l)) > 0) ||
		r.manager.anyMayQueue(op.Held) || !table.Reserve(reservation.session, op.PID) {
		r.markContended(k)
		return false
	}

	r.mu.Lock()
	for _, l := range op.Held {
		l.Owner.Session = 0
		reservation.TryLock(l)
	}
	r.mu.Unlock()

	res, err := r.mount.ApplyUnder(ctx, reservation.session, op)
	if isRefusal(err) || errors.Is(err, fault.Conflict) {
		r.markContended(k)
		return false
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	reservation.presenceLock = presence
	reservation.logIndex = res.Index
	reservation.handoverPending = reservation.handoverPending || err != nil // a handover suits either outcome
	return true
}

// tiedLocksEnded reports whether a reservation is tied, and has lost its reason: its presence lock if it has one, and
// otherwise its last lock.
func (res *fileReservation) tiedLocksEnded() bool {
	return res.kind == tied && !slices.ContainsFunc(res.Held, func(l lock.Lock) bool {
		return !res.presenceLock.Valid() || (l.Owner.ID == res.presenceLock.Owner.ID && l.End == res.presenceLock.End)
	})
}

// handOverContended hands over a tied or earned reservation, if there is one, and prevents another for a while.
func (r *reservationTable) handOverContended(ctx context.Context, k reservationKey) error {
	if kind := r.kindOf(k); kind != tied && kind != earned {
		return nil
	}
	r.markContended(k)
	return r.handOver(ctx, k)
}

// handOverBeforeQueue hands over the reservations under which a request's owner may have range locks. Call it before
// the request may wait in the log, which needs those locks to find deadlocks.
func (r *reservationTable) handOverBeforeQueue(ctx context.Context, req *lockRequest) error {
	req.mayQueue.Store(true)
	for _, k := range r.keys() {
		if !k.whole && r.manager.mayHold(k.ino, ownerKey{id: req.lock.Owner.ID}) {
			if err := r.handOverContended(ctx, k); err != nil {
				return err
			}
		}
	}
	return nil
}

// anyMayQueue reports whether the owner of one of these locks has a request that may wait in the log.
func (reg *lockRegistry) anyMayQueue(held []lock.Lock) bool {
	return slices.ContainsFunc(reg.allRequests(), func(req *lockRequest) bool {
		return req.mayQueue.Load() &&
			slices.ContainsFunc(held, func(l lock.Lock) bool { return l.Owner.ID == req.lock.Owner.ID })
	})
}

// reservationRecall is the recall of one session's reservation.
type reservationRecall struct {
	try    func(ctx context.Context, session uint64) error // see SessionInfo.NewRecall
	failed bool                                            // the reservation then counts as a lock
}

// blockers returns the locks that conflict with l. It first recalls the reservations of other mounts among them. Many
// mounts may have a shared one, so they are asked at the same time, each with its own time limit.
func (m *Manager) blockers(ctx context.Context, ino meta.Ino, l lock.Lock) ([]lock.Lock, error) {
	l.Owner.Session = m.mount.Session()
	recalls := map[uint64]*reservationRecall{}
	for {
		t, err := m.Table(ino)
		list := t.Blockers(l)

		due := map[uint64]*reservationRecall{}
		for _, blocker := range list {
			session := blocker.Owner.Session
			if blocker.Owner.ID != lock.Reservation || session == l.Owner.Session {
				continue
			}
			if recalls[session] == nil {
				recalls[session] = &reservationRecall{try: m.mount.NewRecall(ino, lockRecallTimeout)}
			}
			if !recalls[session].failed {
				due[session] = recalls[session]
			}
		}
		if len(due) == 0 {
			return list, err
		}

		var tries sync.WaitGroup
		for session, recall := range due {
			tries.Go(func() { recall.failed = recall.try(ctx, session) != nil })
		}
		tries.Wait()
	}
}

// isFreeAfterRecall reports whether a refused request is worth repeating: nothing blocks it once the reservations of
// other mounts are recalled, and their closes drained.
func (m *Manager) isFreeAfterRecall(ctx context.Context, req *lockRequest) bool {
	if list, err := m.blockersAfterCloses(ctx, req.ino, req.lock); err != nil || len(list) > 0 {
		return false
	}
	_, found, err := m.findForeignDBLock(ctx, req.ino, req.lock)
	return err == nil && !found
}
