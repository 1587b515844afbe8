package coherence

import (
	"slices"
	"time"

	"dfs/fs/meta"
)

// queueNotify queues n for the kernel; pending is acknowledged only after n is done. Without a lease, the kernel
// answers nothing from its cache. A notify could even block then, behind a request that waits for the lease. So without
// a lease, notifies are skipped.
func (m *Core) queueNotify(pending *pendingChange, n Notify) {
	if m.cacheEmpty {
		m.kept.noteSkipped(n)
		return
	}

	m.lastID++
	n.ID = m.lastID
	pending.openNotifies++
	m.notifies[n.ID] = &pendingNotify{Notify: n, change: pending}
	if n.Kind.needsDirLock() {
		m.dirOf(n.Ino).pendingNotifies++
	}
	m.queued = append(m.queued, n)
}

// TakeNotifies returns the queued notifies and empties the queue.
func (m *Core) TakeNotifies() []Notify {
	out := m.queued
	m.queued = nil
	return out
}

// NotifyBegun reports that a notify is about to be sent.
func (m *Core) NotifyBegun(id uint64) {
	if n := m.notifies[id]; n != nil {
		n.begun = true
		n.resend = false
	}
}

// NotifyDone reports that the kernel has acted on a notify.
func (m *Core) NotifyDone(id uint64) {
	n := m.notifies[id]
	if n == nil {
		return
	}

	if n.resend {
		n.begun = false
		n.resend = false
		m.queued = append(m.queued, n.Notify)
		return
	}

	if n.Kind == InvalNames && !m.namesBarrierDone(n) {
		return
	}
	delete(m.notifies, id)
	m.completeNotify(n)
}

// completeNotify counts a notify as done for its op.
func (m *Core) completeNotify(n *pendingNotify) {
	if n.obsolete {
		return
	}

	n.obsolete = true
	if n.returned {
		delete(m.notifies, n.ID)
	}
	if n.Kind.needsDirLock() {
		m.dirOf(n.Ino).pendingNotifies--
		m.pruneDir(n.Ino)
	}

	n.change.openNotifies--
	m.acknowledgeIfReady(n.change)
}

// LeaseGranted reports that there is a lease. From now on the kernel may cache answers.
func (m *Core) LeaseGranted() { m.cacheEmpty = false }

// CachesDropped reports that the lease was lost and the kernel's caches are empty, except for the parts that
// core_kept.go names. All applied changes are now acknowledged, and later ones are acknowledged at once until the next
// lease.
func (m *Core) CachesDropped() {
	m.cacheEmpty = true
	for id, n := range m.notifies {
		if !n.obsolete {
			n.change.openNotifies--
			m.kept.noteSkipped(n.Notify)
		}
		delete(m.notifies, id)
	}

	for _, d := range m.dirs {
		*d = kernelDir{lockHolders: d.lockHolders, dirBarrier: d.dirBarrier}
		d.closeBarrier()
	}
	m.queued = nil
	for _, i := range slices.Clone(m.order) {
		if pending := m.changes[i]; pending != nil {
			pending.oldNames = nil // without a lease, a look-up may still find the old name of a prepared change
			m.acknowledgeIfReady(pending)
		}
	}
}

// Hold notes that the daemon has a request for which the kernel locks these directories exclusively. Unhold must follow
// when the request is answered. Hold reports whether there are notifies to send or acknowledgements to report.
func (m *Core) Hold(dirs ...meta.Ino) (work bool) {
	for _, ino := range dirs {
		m.dirOf(ino).lockHolders++
	}
	return m.skipUncached() || len(m.queued) > 0
}

// Unhold undoes one Hold.
func (m *Core) Unhold(dirs ...meta.Ino) {
	for _, ino := range dirs {
		m.dirOf(ino).lockHolders--
		m.pruneDir(ino)
	}
}

// Tick handles name notifies that have not returned for a while. Such a notify waits for a directory lock, which could
// be a deadlock. The daemon may not even know of that lock: a rename locks one directory while it waits for a second
// one. So Tick stops waiting for the notify once the cached names of the directory have timed out.
func (m *Core) Tick(now time.Duration) {
	var timedOut []*pendingNotify
	for _, n := range m.notifies {
		switch {
		case !n.Kind.needsDirLock() || n.obsolete:
		case !n.seenByTick:
			n.seenByTick = true
			n.firstSeenAt = now
		case now > max(m.dirOf(n.Ino).validUntil, n.firstSeenAt)+DeliverySlack:
			// a reply may have been on its way at n.since
			timedOut = append(timedOut, n)
		}
	}

	for _, n := range sortedByID(timedOut) {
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
