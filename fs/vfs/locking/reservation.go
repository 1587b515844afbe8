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
	reservedFor = time.Second // an unused reservation ends after so long
	reservedMax = 1024        // maximum reservations: beyond that, locks are taken in the log
	// after a program had to wait for a lock, or another mount wanted one, the file is not reserved for so long
	contendedFor = 10 * time.Second
)

// lockKind is one of the two independent kinds of locks on a file.
type lockKind struct {
	ino   meta.Ino
	whole bool
}

// reservation is a file whose locks of one kind are granted here.
type reservation struct {
	lock.Table               // the locks granted here, without a queue; the session of their owners is 0
	session    uint64        // in which it was made
	used       time.Time     // last request
	changing   chan struct{} // it is being made or replaced; closed when that is over
	leaving    bool          // it was not replaced completely: no more locks are granted here

	unflushed section         // covers the exclusive locks that have ended here
	flushed   <-chan struct{} // see flushReserved

	unprotected fileSet // locks.unprotected at its first lock; it never changes

	tied     bool      // it depends on locks, not on a delegation
	presence lock.Lock // to which it is tied, if that is valid
	index    uint64    // of the op that made a tied reservation
}

// reservations are those of one mount.
type reservations struct {
	manager *Manager
	mount   *Mount

	mu        sync.Mutex
	all       map[lockKind]*reservation
	contended map[lockKind]time.Time // see contendedFor; at most reservedMax
	sending   map[lockKind]int       // locks and unlocks on their way to the log
	sent      clock.Signal           // the last of them for some file has returned
}

func newReservations(m *Manager) reservations {
	return reservations{manager: m, mount: &m.mount, all: map[lockKind]*reservation{},
		contended: map[lockKind]time.Time{}, sending: map[lockKind]int{}}
}

// contend notes that k is not worth a reservation for a while.
func (rs *reservations) contend(k lockKind) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if len(rs.contended) >= reservedMax {
		clear(rs.contended)
	}
	rs.contended[k] = rs.mount.Now()
	if x := rs.all[k]; x != nil && x.tied {
		x.leaving = true
	}
}

// unlessReserved calls send, unless there is a reservation of k. A new reservation waits until send has returned.
func (rs *reservations) unlessReserved(k lockKind, send func()) (called bool) {
	rs.mu.Lock()
	if rs.all[k] != nil {
		rs.mu.Unlock()
		return false
	}

	rs.sending[k]++
	rs.mu.Unlock()
	send()

	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.sending[k]--
	if rs.sending[k] == 0 {
		delete(rs.sending, k)
		rs.sent.Send()
	}
	return true
}

// awaitSent waits for the calls of unlessReserved. It returns false if ctx ends first.
func (rs *reservations) awaitSent(ctx context.Context, k lockKind) bool {
	for {
		rs.mu.Lock()
		n := rs.sending[k]
		sent := rs.sent.C()
		rs.mu.Unlock()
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

// get returns the reservation of k, once no change of it is under way; nil if there is none.
func (rs *reservations) get(ctx context.Context, k lockKind) (*reservation, error) {
	for {
		rs.mu.Lock()
		x := rs.all[k]
		if x == nil || x.changing == nil {
			rs.mu.Unlock()
			return x, nil
		}
		over := x.changing
		rs.mu.Unlock()
		select {
		case <-over:
		case <-ctx.Done():
			return nil, fault.Because("vfs lock", fault.EndOf(ctx), ctx.Err())
		}
	}
}

// make begins to make a reservation. The result is nil if there is one, or too many, or if the file is contended.
// The caller must call end.
func (rs *reservations) make(k lockKind, session uint64, tied bool) *reservation {
	unprotected := rs.manager.unprotected(k.ino)
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if rs.mount.Now().Sub(rs.contended[k]) < contendedFor || rs.all[k] != nil || len(rs.all) >= reservedMax {
		return nil
	}

	x := &reservation{session: session, tied: tied, unprotected: unprotected, changing: make(chan struct{})}
	rs.all[k] = x
	return x
}

// leave begins to replace a reservation. The result is nil if it has changed meanwhile. The caller must call end.
func (rs *reservations) leave(k lockKind, x *reservation) *reservation {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if rs.all[k] != x || x.changing != nil {
		return nil
	}
	x.changing = make(chan struct{})
	x.leaving = true
	return x
}

// end ends a change that make or leave has begun. "there" says whether the reservation exists afterwards.
func (rs *reservations) end(k lockKind, x *reservation, there bool, now time.Time) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if !there && rs.all[k] == x {
		delete(rs.all, k)
	}
	close(x.changing)
	x.changing = nil
	x.used = now
}

// change runs fn on the locks granted here, if locks of k are granted here now.
func (rs *reservations) change(k lockKind, fn func(*reservation)) (done bool) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	x := rs.all[k]
	if x == nil || x.changing != nil || x.leaving {
		return false
	}
	fn(x)
	return true
}

// lose forgets all reservations, because their session has ended.
func (rs *reservations) lose() {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	clear(rs.all)
}

// forget forgets a reservation whose locks are lost.
func (rs *reservations) forget(k lockKind) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	delete(rs.all, k)
}

// kinds returns what is reserved.
func (rs *reservations) kinds() (all []lockKind) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return slices.Collect(maps.Keys(rs.all))
}

// merge puts the locks granted here into t, the locks of an inode in the log, in place of this mount's reservations.
func (rs *reservations) merge(t *lock.Table, ino meta.Ino, session uint64) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for _, whole := range []bool{false, true} {
		if x := rs.all[lockKind{ino, whole}]; x != nil {
			t.Release(lock.Owner{Session: session, ID: lock.Reservation}, whole, 0, lock.EndOfAll)
			for _, l := range x.Held {
				l.Owner.Session = session
				t.Take(l)
			}
		}
	}
}

// usable reports whether this mount may now answer from a reservation of k.
func (rs *reservations) usable(k lockKind, tied bool) bool {
	if tied {
		return rs.manager.o.MayReserve() && rs.manager.unconfirmed.Load() == nil
	}
	return rs.mount.InNewDir(k.ino)
}

// lock decides a request here if the file is reserved, or can be. If decided is false, the log must decide, and has all
// locks that were granted here.
func (rs *reservations) lock(ctx context.Context, a *lockRequest, wait bool) (decided bool, err error) {
	k := lockKind{a.ino, a.lock.Whole}
	x, err := rs.get(ctx, k)
	if err != nil {
		return true, err
	}
	if x == nil {
		if x = rs.reserve(ctx, k, a, wait); x == nil {
			return false, nil
		}
	}

	if err := rs.manager.caughtUp(ctx, a.ino, x.index); err != nil {
		return true, err
	}

	l := a.lock
	granted := false
	l.Owner.Session = 0
	if rs.usable(k, x.tied) { // a recall that begins from now on brings this lock into the log
		rs.change(k, func(now *reservation) {
			if decided = now == x && x.session == a.under && (!x.tied || x.Len() < tiedMax); decided {
				granted, _ = x.Take(l)
				x.used = rs.mount.Now()
			}
		})
	}

	switch {
	case granted:
		a.reservation = x
		return true, nil
	case decided && !wait:
		return true, fault.New("vfs lock", fault.Locked, "inode %d", a.ino)
	case decided:
		rs.contend(k)
	}

	err = rs.handOver(ctx, k)
	return err != nil, err
}

// reserve makes a reservation. The result is nil if it could not.
func (rs *reservations) reserve(ctx context.Context, k lockKind, a *lockRequest, wait bool) *reservation {
	tied := rs.mayTie(a)
	if !tied && !rs.usable(k, false) {
		return nil
	}

	x := rs.make(k, a.under, tied)
	if x == nil {
		return nil
	}

	done := rs.awaitSent(ctx, k) && ((tied && rs.tie(ctx, k, x, a, wait)) || (!tied && rs.reserveUnlocked(ctx, k, a)))
	rs.end(k, x, done, rs.mount.Now())
	if !done {
		return nil
	}
	return x
}

// reserveUnlocked enters the reservation of a file without locks in the log, and reports whether it could.
func (rs *reservations) reserveUnlocked(ctx context.Context, k lockKind, a *lockRequest) bool {
	t, err := rs.manager.Table(k.ino)
	l := reservationOf(k, a.lock.PID, true)
	same := func(l lock.Lock) bool { return l.Whole == k.whole }
	if err != nil || slices.ContainsFunc(t.Held, same) || len(t.Waits) > 0 || rs.manager.unlockQueued(k.ino, l) {
		return false // locks of the file are in the log
	}

	_, err = rs.mount.ApplyUnder(ctx, a.under, meta.Lock{Ino: k.ino, Lock: l, ID: rs.manager.number()})
	if err != nil && !refused(err) {
		rs.manager.queueUnlock(unreserve(k))
	}
	return err == nil
}

func reservationOf(k lockKind, pid uint32, write bool) lock.Lock {
	return lock.Lock{Owner: lock.Owner{ID: lock.Reservation}, PID: pid, Whole: k.whole, Write: write,
		End: lock.EndOfAll}
}

func unreserve(k lockKind) meta.Unlock {
	return meta.Unlock{Ino: k.ino, Owner: lock.Reservation, Whole: k.whole, End: lock.EndOfAll}
}

// handOver replaces a reservation by the locks that were granted here. After an error the reservation is still there.
func (rs *reservations) handOver(ctx context.Context, k lockKind) error {
	for {
		x, err := rs.get(ctx, k)
		if x == nil || err != nil {
			return err
		}
		if rs.leave(k, x) == nil {
			continue // somebody else replaces it
		}

		if err = rs.replace(ctx, k, x); errors.Is(err, fault.Conflict) {
			err = nil // the reservation has ended with its session
		}
		rs.end(k, x, err != nil, rs.mount.Now())
		return err
	}
}

// replace puts the locks that were granted here into the log, in place of their reservation.
//
// If all these locks are shared, it makes the reservation shared, adds the locks, and ends the reservation last. So no
// other mount gets an exclusive lock in between.
//
// An exclusive lock would conflict with the reservation, so one meta.Regain does both. Below its format level the
// reservation ends first. A mount that waits for it, because this one was cut off, could then get its lock before ours
// are in the log. This mount then treats its locks as lost. A tied reservation always uses meta.Regain.
func (rs *reservations) replace(ctx context.Context, k lockKind, x *reservation) error {
	if err := rs.manager.flushReserved(ctx, k.ino, x); err != nil {
		return err
	}

	session := x.session
	held := x.Held
	shared := len(held) > 0 && !slices.ContainsFunc(held, func(l lock.Lock) bool { return l.Write })
	if len(held) > 0 && (x.tied || (!shared && rs.manager.o.History != nil && rs.manager.o.History.CanReclaim())) {
		op := meta.Regain{Since: math.MaxUint64, Files: []meta.FileLocks{{Ino: k.ino, Held: held}}}
		if _, err := rs.mount.ApplyUnder(ctx, session, op); !refused(err) {
			return err
		}
	}

	if shared {
		op := meta.Lock{Ino: k.ino, Lock: reservationOf(k, held[0].PID, false), ID: rs.manager.number()}
		if _, err := rs.mount.ApplyUnder(ctx, session, op); err != nil && !refused(err) {
			return err
		}
	} else if _, err := rs.mount.ApplyUnder(ctx, session, unreserve(k)); err != nil && !refused(err) {
		return err
	}

	for _, l := range held {
		_, err := rs.mount.ApplyUnder(ctx, session, meta.Lock{Ino: k.ino, Lock: l, ID: rs.manager.number()})
		switch {
		case err == nil, errors.Is(err, fault.Stale): // Stale: the file is gone
		case refused(err):
			rs.mount.Log.Warn("a lock was lost: another machine has it", "ino", k.ino, "err", err)
			rs.manager.failOwner(holder{k.ino, ownerOf{l.Owner.ID, l.Whole}})
		default:
			return err
		}
	}

	if !shared {
		return nil
	}
	_, err := rs.mount.ApplyUnder(ctx, session, unreserve(k))
	if refused(err) {
		return nil
	}
	return err
}

// ReturnDelegation replaces the reservations that depend on the delegation of an inode.
func (m *Manager) ReturnDelegation(ctx context.Context, ino meta.Ino) error {
	for _, k := range []lockKind{{ino, false}, {ino, true}} {
		if m.reserved.isTied(k) {
			continue
		}
		if err := m.reserved.handOver(ctx, k); err != nil {
			return err
		}
	}
	return nil
}

// Recall replaces all reservations of an inode, because another mount needs the file.
func (m *Manager) Recall(ctx context.Context, ino meta.Ino) error {
	return cmp.Or(m.reserved.untie(ctx, ino), m.ReturnDelegation(ctx, ino))
}

// RecallAll replaces every reservation, so that the log has all locks. It returns the first error.
func (m *Manager) RecallAll(ctx context.Context) (err error) {
	for _, k := range m.reserved.kinds() {
		err = cmp.Or(err, m.reserved.handOver(ctx, k))
	}
	return err
}

// unlock gives up locks that were granted here. If it returns false, they are in the log.
func (rs *reservations) unlock(ctx context.Context, op meta.Unlock) (done bool, err error) {
	k := lockKind{op.Ino, op.Whole}
	stays := false
	if _, err := rs.get(ctx, k); err != nil {
		return false, err
	}

	done = rs.change(k, func(x *reservation) {
		x.Release(lock.Owner{ID: op.Owner}, op.Whole, op.From, op.End)
		x.used = rs.mount.Now()
		x.leaving = x.loose() || (x.tied && x.Len() > tiedMax)
		stays = !x.leaving
	})
	if stays {
		return true, nil
	}
	return done, rs.handOver(ctx, k)
}

// locked returns a lock that keeps l's owner from getting l, if locks of the file are granted here.
func (rs *reservations) locked(ino meta.Ino, l lock.Lock) (held lock.Lock, locked, here bool) {
	k := lockKind{ino, l.Whole}
	l.Owner.Session = 0
	here = rs.usable(k, rs.isTied(k)) && rs.change(k, func(x *reservation) {
		if list := x.Blockers(l); len(list) > 0 {
			held = list[0]
			locked = true
		}
	})
	return held, locked, here
}

// over reports whether the reservation of k is unused, is wanted by others, or has lost its reason.
func (rs *reservations) over(k lockKind) bool {
	delegated := rs.usable(k, false)
	rs.mu.Lock()
	defer rs.mu.Unlock()
	x := rs.all[k]
	if x == nil || x.changing != nil {
		return false
	}

	unused := rs.mount.Now().Sub(x.used) >= reservedFor
	if x.tied {
		return x.leaving || x.loose() || (unused && !x.presence.Valid())
	}
	return x.leaving || !delegated || (unused && x.Empty())
}

// expire replaces the reservations that are over.
func (rs *reservations) expire() {
	if rs.mount.CutOff() != nil {
		return
	}
	for _, k := range rs.kinds() {
		if !rs.over(k) {
			continue
		}
		ctx, cancel := context.WithTimeout(context.Background(), rs.mount.Stretch(lockTry))
		if err := rs.handOver(ctx, k); err != nil {
			rs.mount.Log.Info("cannot write the locks of a file to the log yet", "ino", k.ino, "err", err)
		}
		cancel()
	}
}

// Reserved reports whether there is a reservation of an inode. The caller may hold any mutex of the mount.
func (m *Manager) Reserved(ino meta.Ino) bool {
	return m.reserved.hasKind(lockKind{ino, false}) || m.reserved.hasKind(lockKind{ino, true})
}

func (rs *reservations) hasKind(k lockKind) bool {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return rs.all[k] != nil
}
