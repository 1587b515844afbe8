package coherence

import (
	"slices"
	"time"

	"dfs/fs/meta"
)

// queueNotify queues n for the kernel; o is acknowledged only after n is done. Without a lease, the kernel's cache is
// empty, so nothing needs to be dropped. A notify could even block then, behind a request that waits for the lease. So
// without a lease, notifies are skipped. The kind Moved is an exception, because it stays inside the daemon.
func (m *Core) queueNotify(o *pendingChange, n Notify) {
	if m.cacheEmpty && n.Kind != Moved {
		return
	}

	m.lastID++
	n.ID = m.lastID
	o.open++
	m.waiting[n.ID] = &pendingNotify{Notify: n, op: o}
	if n.Kind.needsDirLock() {
		m.dirOf(n.Ino).pending++
	}
	m.out = append(m.out, n)
}

// TakeNotifies returns the queued notifies and empties the queue.
func (m *Core) TakeNotifies() []Notify {
	out := m.out
	m.out = nil
	return out
}

// NotifyBegun reports that a notify is about to be sent.
func (m *Core) NotifyBegun(id uint64) {
	if n := m.waiting[id]; n != nil {
		n.begun = true
		n.again = false
	}
}

// NotifyDone reports that the kernel has acted on a notify.
func (m *Core) NotifyDone(id uint64) {
	n := m.waiting[id]
	if n == nil {
		return
	}

	if n.again {
		n.begun = false
		n.again = false
		m.out = append(m.out, n.Notify)
		return
	}

	if n.Kind == InvalNames && !m.namesBarrierDone(n) {
		return
	}
	delete(m.waiting, id)
	m.completeNotify(n)
}

// completeNotify counts a notify as done for its op.
func (m *Core) completeNotify(n *pendingNotify) {
	if n.obsolete {
		return
	}

	n.obsolete = true
	if n.returned {
		delete(m.waiting, n.ID)
	}
	if n.Kind.needsDirLock() {
		m.dirOf(n.Ino).pending--
		m.prune(n.Ino)
	}

	n.op.open--
	m.acknowledgeIfReady(n.op)
}

// LeaseGranted reports that there is a lease. From now on the kernel may cache answers.
func (m *Core) LeaseGranted() { m.cacheEmpty = false }

// CachesDropped reports that the lease was lost and the kernel's caches are empty. All applied changes are now
// acknowledged, and later ones are acknowledged at once until the next lease. Only notifies of the kind Moved must
// still be done: a rename that waits for the next lease keeps the inode that it has looked up.
func (m *Core) CachesDropped() {
	m.cacheEmpty = true
	for id, n := range m.waiting {
		if n.Kind == Moved {
			continue
		}
		if !n.obsolete {
			n.op.open--
		}
		delete(m.waiting, id)
	}

	for _, d := range m.dirs {
		*d = dirState{held: d.held, dirBarrier: d.dirBarrier}
		d.closeBarrier()
	}
	m.out = slices.DeleteFunc(m.out, func(n Notify) bool { return n.Kind != Moved })
	for _, i := range slices.Clone(m.order) {
		if o := m.ops[i]; o != nil {
			m.acknowledgeIfReady(o)
		}
	}
}

// Hold notes that the daemon has a request for which the kernel locks these directories exclusively. Free must follow
// when the request is answered. Hold reports whether there are notifies to send or acknowledgements to report.
func (m *Core) Hold(dirs ...meta.Ino) (work bool) {
	for _, ino := range dirs {
		m.dirOf(ino).held++
	}
	return m.skipUncached() || len(m.out) > 0
}

// Unhold undoes one Hold.
func (m *Core) Unhold(dirs ...meta.Ino) {
	for _, ino := range dirs {
		m.dirOf(ino).held--
		m.prune(ino)
	}
}

// Tick handles name notifies that have not returned for a while. Such a notify waits for a directory lock, which could
// be a deadlock. The daemon may not even know of that lock: a rename locks one directory while it waits for a second
// one. So Tick stops waiting for the notify once the cached names of the directory have timed out.
func (m *Core) Tick(now time.Duration) {
	var over []*pendingNotify
	for _, n := range m.waiting {
		switch {
		case !n.Kind.needsDirLock() || n.obsolete:
		case !n.waits:
			n.waits = true
			n.since = now
		case now > max(m.dirOf(n.Ino).until, n.since)+DeliverySlack: // a reply may have been on its way at n.since
			over = append(over, n)
		}
	}

	for _, n := range sortedByID(over) {
		d := m.dirOf(n.Ino)
		d.conflict = true
		d.closeBarrier()
		m.abandonNotify(n)
	}
}

func sortedByID(ns []*pendingNotify) []*pendingNotify {
	slices.SortFunc(ns, func(a, b *pendingNotify) int { return int(int64(a.ID - b.ID)) })
	return ns
}
