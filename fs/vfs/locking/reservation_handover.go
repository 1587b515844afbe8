package locking

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// handOver ends the reservation of k, if there is one: in the log, the locks that were granted here take its place.
// After an error the reservation is still there, but grants no more locks.
func (r *reservationTable) handOver(ctx context.Context, k reservationKey) error {
	for {
		reservation, err := r.getSettled(ctx, k)
		if reservation == nil || err != nil {
			return err
		}
		if r.beginHandover(k, reservation) == nil {
			continue // another caller is handing it over
		}

		if err = r.proposeHandover(ctx, k, reservation); errors.Is(err, fault.Conflict) {
			err = nil // the reservation has ended with its session
		}
		r.endChange(k, reservation, err != nil, r.mount.Now())
		return err
	}
}

// proposeHandover puts the locks that were granted here into the log, in place of their reservation. It first waits for
// the flushes that the reservation has postponed.
//
// Usually one meta.RegainLocks does both steps, because an exclusive lock would conflict with the reservation. If the
// log refuses that op, the reservation ends first, and the locks follow one by one. A mount that waits could then get
// its lock before ours are in the log. This mount then treats its locks as lost.
//
// A delegated reservation with only shared locks takes another way: it becomes shared, the locks are added, and it ends
// last. So no other mount gets an exclusive lock in between.
func (r *reservationTable) proposeHandover(ctx context.Context, k reservationKey, reservation *fileReservation) error {
	if err := r.manager.flushReserved(ctx, k.ino, reservation); err != nil {
		return err
	}

	session := reservation.session
	held := reservation.Held
	shared := len(held) > 0 && !slices.ContainsFunc(held, func(l lock.Lock) bool { return l.Write })
	if len(held) > 0 && (reservation.kind != delegated || !shared) {
		op := meta.RegainLocks{Since: math.MaxUint64, Files: []meta.FileLocks{{Ino: k.ino, Held: held}}}
		if _, err := r.mount.ApplyUnder(ctx, session, op); !isRefusal(err) {
			return err
		}
	}

	if shared {
		op := meta.Lock{Ino: k.ino, Lock: reservationOf(k, held[0].PID, false), ID: r.manager.nextRequestID()}
		if _, err := r.mount.ApplyUnder(ctx, session, op); err != nil && !isRefusal(err) {
			return err
		}
	} else if _, err := r.mount.ApplyUnder(ctx, session, unreserveOp(k)); err != nil && !isRefusal(err) {
		return err
	}

	for _, l := range held {
		_, err := r.mount.ApplyUnder(ctx, session,
			meta.Lock{Ino: k.ino, Lock: l, ID: r.manager.nextRequestID()})
		switch {
		case err == nil, errors.Is(err, fault.Stale): // Stale: the file is gone
		case isRefusal(err):
			r.mount.Log.Warn("a lock was lost: the log has refused it", "ino", k.ino, "err", err)
			r.manager.reportLimit(k.ino, err)
			r.manager.failOwner(holderKey{k.ino, ownerKey{l.Owner.ID, l.Whole}})
		default:
			return err
		}
	}

	if !shared {
		return nil
	}
	_, err := r.mount.ApplyUnder(ctx, session, unreserveOp(k))
	if isRefusal(err) {
		return nil
	}
	return err
}

// ReturnDelegation hands over the reservations that depend on the delegation of an inode. Call it before that
// delegation ends.
func (m *Manager) ReturnDelegation(ctx context.Context, ino meta.Ino) error {
	for _, k := range keysOf(ino) {
		if m.reservations.kindOf(k) != delegated {
			continue
		}
		if err := m.reservations.handOver(ctx, k); err != nil {
			return err
		}
	}
	return nil
}

// Recall hands over all reservations of an inode, because another mount needs the file.
func (m *Manager) Recall(ctx context.Context, ino meta.Ino) error {
	return cmp.Or(m.reservations.handOverContended(ctx, reservationKey{ino, false}),
		m.reservations.handOverContended(ctx, reservationKey{ino, true}), m.ReturnDelegation(ctx, ino))
}

// RecallAll hands over every reservation, so that the log has all locks. It returns the first error.
func (m *Manager) RecallAll(ctx context.Context) (err error) {
	for _, k := range m.reservations.keys() {
		err = cmp.Or(err, m.reservations.handOver(ctx, k))
	}
	return err
}

// isObsolete reports whether the reservation of k is unused, is wanted by others, or has lost its reason.
func (r *reservationTable) isObsolete(k reservationKey) bool {
	hasWriteBack := r.isUsable(k, delegated)
	r.mu.Lock()
	defer r.mu.Unlock()
	reservation := r.byKey[k]
	if reservation == nil || reservation.changeDone != nil {
		return false
	}

	unused := r.mount.Now().Sub(reservation.lastUsed) >= reservationIdleTTL
	switch reservation.kind {
	case tied:
		return reservation.handoverPending || reservation.tiedLocksEnded() ||
			(unused && !reservation.presenceLock.Valid())
	case earned:
		return reservation.handoverPending || unused || reservation.hasOutlivedWriters(r.mount.Now())
	}
	return reservation.handoverPending || !hasWriteBack || (unused && reservation.Empty())
}

// expire hands over the reservations that are obsolete. Tick repeats it after an error.
func (r *reservationTable) expire() {
	if r.mount.CutOff() != nil {
		return
	}
	for _, k := range r.keys() {
		if !r.isObsolete(k) {
			continue
		}
		ctx, cancel := context.WithTimeout(context.Background(), r.mount.Stretch(lockOpTimeout))
		if err := r.handOver(ctx, k); err != nil {
			r.mount.Log.Info("cannot write the locks of a file to the log yet", "ino", k.ino, "err", err)
		}
		cancel()
	}
}
