package coherence

import (
	"slices"
	"time"

	"dfs/fs/meta"
)

// notify queues n for the kernel; o is acknowledged only after n is done. Without a lease, the kernel's cache is empty,
// so nothing needs to be dropped. A notify could even block then, behind a request that waits for the lease. So without
// a lease, notifies are skipped. The kind Moved is an exception, because it stays inside the daemon.
func (m *Core) notify(o *op, n Notify) {
	if m.cacheEmpty && n.Kind != Moved {
		return
	}
	m.lastID++
	n.ID = m.lastID
	o.open++
	m.waiting[n.ID] = &notify{Notify: n, op: o}
	if n.Kind.locks() {
		m.dirOf(n.Ino).pending++
	}
	m.out = append(m.out, n)
}

// Notifies returns the queued notifies and empties the queue.
func (m *Core) Notifies() []Notify {
	out := m.out
	m.out = nil
	return out
}

// Begun reports that a notify is about to be sent.
func (m *Core) Begun(id uint64) {
	if n := m.waiting[id]; n != nil {
		n.begun, n.again = true, false
	}
}

// Done reports that the kernel has acted on a notify.
func (m *Core) Done(id uint64) {
	if id == m.expiry && id != 0 {
		m.expiryDone()
		return
	}
	n := m.waiting[id]
	if n == nil {
		return
	}
	if n.again {
		n.begun, n.again = false, false
		m.out = append(m.out, n.Notify)
		return
	}
	if n.Kind == InvalNames && !m.waited(n) {
		return
	}
	delete(m.waiting, id)
	m.complete(n)
}

// complete counts a notify as done for its op.
func (m *Core) complete(n *notify) {
	if n.obsolete {
		return
	}
	n.obsolete = true
	if n.returned {
		delete(m.waiting, n.ID)
	}
	if n.Kind.locks() {
		m.dirOf(n.Ino).pending--
		m.prune(n.Ino)
	}
	n.op.open--
	m.settle(n.op)
}

// Leased reports that there is a lease. From now on the kernel may cache answers.
func (m *Core) Leased() { m.cacheEmpty = false }

// Dropped reports that the lease was lost and the kernel's caches are empty. All applied changes are now acknowledged,
// and later ones are acknowledged at once until the next lease.
func (m *Core) Dropped() {
	m.cacheEmpty = true
	for _, n := range m.waiting {
		n.obsolete = true
	}
	m.waiting = map[uint64]*notify{}
	for _, d := range m.dirs {
		*d = dir{held: d.held}
	}
	m.out, m.expiry = nil, 0
	for _, i := range slices.Clone(m.order) {
		if o := m.ops[i]; o != nil {
			o.open = 0
			m.settle(o)
		}
	}
}

// Hold notes that the daemon has a request for which the kernel locks these directories exclusively. Free must follow
// when the request is answered. Hold reports whether there are notifies to send or acknowledgements to report.
func (m *Core) Hold(dirs ...meta.Ino) (work bool) {
	for _, ino := range dirs {
		m.dirOf(ino).held++
	}
	return m.unblock() || len(m.out) > 0
}

// Free undoes one Hold.
func (m *Core) Free(dirs ...meta.Ino) {
	for _, ino := range dirs {
		m.dirOf(ino).held--
		m.prune(ino)
	}
}

// unblock expires all names if a name notify waits for a directory that the kernel has locked for a request in progress
// (see Hold). It reports whether it has counted a notify as done.
func (m *Core) unblock() (completed bool) {
	if !m.canExpire {
		return m.skipUncached()
	}
	if m.expiry != 0 || !m.blocked() {
		return false
	}
	m.expire()
	// The expiry makes the pending notifies of a directory unnecessary, but only if a request has locked that
	// directory. In any other directory, the reply to a listing may still be on its way. The kernel would cache its old
	// names after the expiry, as if they were new.
	for _, n := range m.waiting {
		if n.Kind.locks() && !n.obsolete && m.dirOf(n.Ino).held > 0 {
			n.expiring = true
		}
	}
	return false
}

// expire queues a notify that makes the kernel forget all names.
func (m *Core) expire() {
	m.lastID++
	m.expiry = m.lastID
	m.out = append(m.out, Notify{ID: m.expiry, Kind: ExpireNames})
}

func (m *Core) blocked() bool {
	for _, d := range m.dirs {
		if d.held > 0 && d.pending > 0 {
			return true
		}
	}
	return false
}

func (m *Core) expiryDone() {
	var settled []*notify
	for _, n := range m.waiting {
		if n.expiring {
			n.expiring = false
			settled = append(settled, n)
		}
	}
	m.expiry = 0
	for _, n := range inOrder(settled) {
		m.complete(n)
	}
	m.unblock()
	m.queueExpiry()
}

// Tick handles name notifies that have not returned for a while. Such a notify waits for a directory lock that the
// daemon does not know of, which could be a deadlock. (For example, a rename locks one directory while it waits for a
// second one.) So Tick stops waiting for the notify. It expires all names instead, after DeliverySlack, when older
// replies have reached the kernel. If the kernel cannot expire names, Tick waits until the cached names of the
// directory have timed out.
func (m *Core) Tick(now time.Duration) {
	var over []*notify
	for _, n := range m.waiting {
		switch {
		case !n.Kind.locks() || n.obsolete || n.expiring:
		case !n.waits:
			n.waits, n.since = true, now
		case m.canExpire && now-n.since > DeliverySlack:
			over = append(over, n)
			// n.since is included because a reply with a new validity may have been on its way at that time.
		case !m.canExpire && now > max(m.namesUntil, m.dirOf(n.Ino).until, n.since)+DeliverySlack:
			over = append(over, n)
		}
	}
	switch {
	case len(over) == 0:
	case !m.canExpire:
		for _, n := range inOrder(over) {
			m.dirOf(n.Ino).conflict = true
			m.complete(n)
		}
	case m.expiry == 0:
		m.expire()
		for _, n := range over {
			n.expiring = true
		}
	}
}

func inOrder(ns []*notify) []*notify {
	slices.SortFunc(ns, func(a, b *notify) int { return int(int64(a.ID - b.ID)) })
	return ns
}
