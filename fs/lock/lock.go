// Package lock grants and queues locks on a file. It is pure: the same requests in the same order produce the same
// Table on every peer.
//
// There are two independent kinds of locks, as on Linux. Range locks (fcntl: POSIX locks and open file description
// locks) cover bytes. A new lock replaces the part of its owner's older locks that it covers, and adjacent locks of one
// mode merge. Whole locks (flock) cover the file.
//
// Waiting requests stand in one queue. A request is granted when it conflicts with no held lock. Normally it also waits
// for conflicting requests ahead of it, so that readers do not starve writers (Waiter.Polite). That could cause
// deadlocks, so there are two exceptions:
//   - An owner that holds a lock does not wait behind other requests, because one of them may wait for that lock.
//   - A request does not wait behind others while one of those waits for a lock of the request's own session. The
//     holder of that lock may be the parent of the process that asks, and may wait for it.
//
// A request that does not wait is checked against held locks only, as fcntl(2) says.
package lock

import (
	"cmp"
	"slices"
)

// EndOfAll is the End of a lock that covers all bytes from From on: the offset after the last byte that a file can
// have. It does not fit into an int64, so offsets in a lock are unsigned.
const EndOfAll = uint64(1) << 63

// Reservation is the Owner.ID of a lock by which a mount keeps a whole file for itself, to grant locks on it without
// asking others. No program has this number.
const Reservation = ^uint64(0)

// Owner is the holder of a lock: the kernel's lock owner (the file table of a process, or one open file) in a session.
type Owner struct{ Session, ID uint64 }

func (o Owner) compare(p Owner) int {
	return cmp.Or(cmp.Compare(o.Session, p.Session), cmp.Compare(o.ID, p.ID))
}

// Lock is one lock on a file: bytes [From, End) for a range lock, 0 to EndOfAll for a whole one.
type Lock struct {
	Owner     Owner
	PID       uint32 // of the process that asked, on the machine of its session
	Whole     bool
	Write     bool // exclusive; otherwise shared
	From, End uint64
}

// Valid reports whether the range of l is valid for its kind.
func (l Lock) Valid() bool {
	return l.From < l.End && l.End <= EndOfAll && (!l.Whole || (l.From == 0 && l.End == EndOfAll))
}

// ConflictsWith reports whether l and o have different owners and conflict.
func (l Lock) ConflictsWith(o Lock) bool {
	return l.Whole == o.Whole && l.Owner != o.Owner && (l.Write || o.Write) && l.From < o.End && o.From < l.End
}

func (l Lock) compare(o Lock) int {
	whole := 0
	if l.Whole != o.Whole {
		whole = 1
		if o.Whole {
			whole = -1
		}
	}
	return cmp.Or(whole, cmp.Compare(l.From, o.From), cmp.Compare(l.End, o.End), l.Owner.compare(o.Owner))
}

// Waiter is a waiting request.
type Waiter struct {
	Lock
	ID     uint64 // number of the request in the session of its owner
	Polite bool   // the owner held no lock when it asked
}

// Table is the locks of one inode. The zero value is empty.
type Table struct {
	Held  []Lock   // sorted; locks of one owner and kind do not overlap, and adjacent ones differ in mode
	Waits []Waiter // in order of arrival
}

// Empty reports whether the table has no locks and no waiting requests.
func (t *Table) Empty() bool { return len(t.Held)+len(t.Waits) == 0 }

// Len returns the number of locks and waiting requests.
func (t *Table) Len() int { return len(t.Held) + len(t.Waits) }

// Contested reports whether the table has an exclusive lock or a waiting request.
func (t *Table) Contested() bool {
	return len(t.Waits) > 0 || slices.ContainsFunc(t.Held, func(h Lock) bool { return h.Write })
}

// Blockers returns the held locks that conflict with l, in order.
func (t *Table) Blockers(l Lock) (list []Lock) {
	for _, h := range t.Held {
		if h.ConflictsWith(l) {
			list = append(list, h)
		}
	}
	return list
}

// Holds reports whether o holds a whole lock (whole) or a range lock (!whole).
func (t *Table) Holds(o Owner, whole bool) bool {
	return slices.ContainsFunc(t.Held, func(h Lock) bool { return h.Owner == o && h.Whole == whole })
}

// TryLock grants l at once if no held lock conflicts with it, and reports whether it did. Replacing the owner's older
// locks may free bytes for waiting requests; TryLock returns those that it granted.
func (t *Table) TryLock(l Lock) (ok bool, woken []Waiter) {
	if slices.ContainsFunc(t.Held, l.ConflictsWith) {
		return false, nil
	}
	t.addHeld(l)
	return true, t.grantWaiters()
}

// LockOrQueue grants w like TryLock, or queues it. A whole lock that the owner holds already is released first, as
// flock(2) says.
func (t *Table) LockOrQueue(w Waiter) (ok bool, woken []Waiter) {
	if w.Whole {
		t.removeRange(w.Owner, true, 0, EndOfAll)
	}
	t.Waits = append(t.Waits, w)
	for _, x := range t.grantWaiters() {
		if x.ID == w.ID && x.Owner.Session == w.Owner.Session {
			ok = true
			continue
		}
		woken = append(woken, x)
	}
	return ok, woken
}

// Release releases the owner's locks on the bytes [from, end). Bytes without a lock are no error. It returns the
// waiting requests that are now granted.
func (t *Table) Release(o Owner, whole bool, from, end uint64) (woken []Waiter) {
	t.removeRange(o, whole, from, end)
	return t.grantWaiters()
}

// Cancel removes a request from the queue. It returns waited == false if the request was not queued.
func (t *Table) Cancel(session, id uint64) (waited bool, woken []Waiter) {
	n := len(t.Waits)
	t.Waits = slices.DeleteFunc(t.Waits, func(w Waiter) bool { return w.Owner.Session == session && w.ID == id })
	return len(t.Waits) < n, t.grantWaiters()
}

// DropSession removes all locks and requests of a session.
func (t *Table) DropSession(session uint64) (woken []Waiter) {
	t.Held = slices.DeleteFunc(t.Held, func(h Lock) bool { return h.Owner.Session == session })
	t.Waits = slices.DeleteFunc(t.Waits, func(w Waiter) bool { return w.Owner.Session == session })
	return t.grantWaiters()
}

// Ranges returns the held range locks, in order.
func (t *Table) Ranges() []Lock {
	return slices.DeleteFunc(slices.Clone(t.Held), func(h Lock) bool { return h.Whole })
}

// Reserve replaces all range locks by an exclusive reservation, and reports whether it did. There must be some, they
// must belong to programs of the session, and no request may wait.
func (t *Table) Reserve(session uint64, pid uint32) bool {
	other := func(h Lock) bool { return h.Owner.Session != session || h.Owner.ID == Reservation }
	if held := t.Ranges(); len(held) == 0 || len(t.Waits) > 0 || slices.ContainsFunc(held, other) {
		return false
	}
	t.Held = slices.DeleteFunc(t.Held, func(h Lock) bool { return !h.Whole })
	t.insert(Lock{Owner: Owner{session, Reservation}, PID: pid, Write: true, End: EndOfAll})
	return true
}

// HeldIn returns the locks of one kind that a session holds, in order.
func (t *Table) HeldIn(session uint64, whole bool) []Lock {
	return slices.DeleteFunc(slices.Clone(t.Held), func(h Lock) bool {
		return h.Owner.Session != session || h.Whole != whole
	})
}

// ReserveAs replaces the locks that have the session and the kind of the reservation r by r, and reports whether it
// did. r must cover their modes and conflict with no other lock, and no request may wait.
func (t *Table) ReserveAs(r Lock) bool {
	replaced := func(h Lock) bool { return h.Owner.Session == r.Owner.Session && h.Whole == r.Whole }
	if len(t.Waits) > 0 || slices.ContainsFunc(t.Held, func(h Lock) bool {
		if replaced(h) {
			return h.Write && !r.Write
		}
		return h.ConflictsWith(r)
	}) {
		return false
	}

	t.Held = slices.DeleteFunc(t.Held, replaced)
	t.insert(r)
	return true
}

// ExchangeReservation replaces a reservation of a session by those of the given locks that have its kind, so that no
// waiting request gets in between. It does nothing if there is none, or if it is shared and sharedToo is not set.
func (t *Table) ExchangeReservation(session uint64, whole, sharedToo bool, locks []Lock) (woken []Waiter) {
	i := slices.IndexFunc(t.Held, func(h Lock) bool {
		return h.Owner == Owner{session, Reservation} && h.Whole == whole && (h.Write || sharedToo) && h.From == 0 &&
			h.End == EndOfAll
	})
	if i < 0 {
		return nil
	}

	t.Held = slices.Delete(t.Held, i, i+1)
	for _, l := range locks {
		l.Owner.Session = session
		if l.Whole == whole && l.Valid() && !slices.ContainsFunc(t.Held, l.ConflictsWith) {
			t.addHeld(l)
		}
	}
	return t.grantWaiters()
}

// Transfer gives the held locks of one session to another, which must have none. It returns their number.
func (t *Table) Transfer(from, to uint64) (n int) {
	for i := range t.Held {
		if o := &t.Held[i].Owner; o.Session == from {
			o.Session = to
			n++
		}
	}
	slices.SortFunc(t.Held, Lock.compare)
	return n
}

// grantWaiters grants every waiting request that can be granted, in queue order.
func (t *Table) grantWaiters() (woken []Waiter) {
	for i := 0; i < len(t.Waits); {
		w := t.Waits[i]
		if t.mustWait(w, t.Waits[:i]) {
			i++
			continue
		}
		// Requests ahead of w may be grantable now. Either the older lock of its owner has made room, or its session
		// now holds a lock that another request waits for.
		rescan := t.Holds(w.Owner, w.Whole) ||
			slices.ContainsFunc(t.Waits[:i], func(a Waiter) bool { return a.Owner.Session == w.Owner.Session })

		t.Waits = slices.Delete(t.Waits, i, i+1)
		t.addHeld(w.Lock)
		woken = append(woken, w)
		if rescan {
			i = 0
		}
	}
	return woken
}

// mustWait reports whether w must wait, given the requests ahead of it.
func (t *Table) mustWait(w Waiter, ahead []Waiter) bool {
	if slices.ContainsFunc(t.Held, w.ConflictsWith) {
		return true
	}
	return w.Polite && !t.Holds(w.Owner, w.Whole) &&
		slices.ContainsFunc(ahead, func(a Waiter) bool { return a.ConflictsWith(w.Lock) }) &&
		!t.blocksAnyWaiter(w.Owner.Session, ahead)
}

// blocksAnyWaiter reports whether one of the requests waits for a lock that the session holds.
func (t *Table) blocksAnyWaiter(session uint64, waits []Waiter) bool {
	return slices.ContainsFunc(t.Held, func(h Lock) bool {
		return h.Owner.Session == session &&
			slices.ContainsFunc(waits, func(w Waiter) bool { return h.ConflictsWith(w.Lock) })
	})
}

// addHeld adds l to the held locks. It replaces the part of its owner's locks that l covers, and merges adjacent ones.
func (t *Table) addHeld(l Lock) {
	t.removeRange(l.Owner, l.Whole, l.From, l.End)
	t.Held = slices.DeleteFunc(t.Held, func(h Lock) bool {
		if h.Owner != l.Owner || h.Whole != l.Whole || h.Write != l.Write || (h.End != l.From && h.From != l.End) {
			return false
		}
		l.From, l.End = min(l.From, h.From), max(l.End, h.End)
		return true
	})
	t.insert(l)
}

func (t *Table) insert(l Lock) {
	at, _ := slices.BinarySearchFunc(t.Held, l, Lock.compare)
	t.Held = slices.Insert(t.Held, at, l)
}

// removeRange releases an owner's locks on the bytes [from, end). It splits locks that extend beyond them.
func (t *Table) removeRange(o Owner, whole bool, from, end uint64) {
	var remnants []Lock
	t.Held = slices.DeleteFunc(t.Held, func(h Lock) bool {
		if h.Owner != o || h.Whole != whole || h.From >= end || from >= h.End {
			return false
		}
		if h.From < from {
			left := h
			left.End = from
			remnants = append(remnants, left)
		}
		if end < h.End {
			right := h
			right.From = end
			remnants = append(remnants, right)
		}
		return true
	})

	for _, l := range remnants {
		t.insert(l)
	}
}
