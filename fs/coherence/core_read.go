package coherence

import (
	"math"
	"slices"
	"time"

	"dfs/fs/meta"
)

// Question is one request about an object. The request passes the same Question to Answer until it need not wait any
// more.
type Question struct {
	about Object
	asked bool   // Answer was called, and since is fixed
	since uint64 // the answer waits for the release of changes up to this one
	seen  uint64 // for the remainder of a listing: the answer must not be older than this index
}

// Ask returns a question about obj.
func Ask(obj Object) *Question {
	return &Question{about: obj.changed(), asked: obj.kind == rest, since: obj.seen, seen: obj.seen}
}

// fixSince limits a question to the changes that exist when it is first asked. A later change was not complete when the
// request began, so the state before it is a valid answer. Without this limit, a request could wait for ever on an
// object that changes all the time.
//
// A question about bytes has no such limit, because the kernel would cache the old pages. A question about a single
// name has none either, because one name seldom changes.
func (m *Core) fixSince(q *Question) {
	if q.asked {
		return
	}
	q.asked = true
	switch is := m.objects[q.about]; {
	case q.about.kind == content || q.about.kind == entry:
		q.since = math.MaxUint64
	case len(is) > 0:
		q.since = is[len(is)-1]
	}
}

// Read answers a new question about one object.
func (m *Core) Read(obj Object) Decision { return m.Answer(Ask(obj)) }

// Answer decides how to answer a question. Call it only under a lease, because without a lease this replica may lack
// released changes. If the answer contains old bytes, the kernel will cache them, perhaps after it has dropped the
// file's pages. So Answer queues another invalidation of the pages.
func (m *Core) Answer(q *Question) Decision {
	m.fixSince(q)
	obj := q.about
	if m.released.Prefix < m.barrier || m.applied < q.seen {
		return Decision{Wait: true}
	}
	for n, i := range m.objects[obj] {
		o := m.ops[i]
		if !o.acked && i > q.seen {
			if obj.kind == content {
				for _, later := range m.objects[obj][n:] { // the answer lacks this change and all later ones
					m.dropAgain(m.ops[later], obj.ino)
				}
			}
			return Decision{At: i - 1}
		}
		if !o.acked || o.prepared || !m.released.Has(i) {
			if i > q.since {
				return Decision{At: i - 1}
			}
			return Decision{Wait: true}
		}
	}
	d := Decision{At: m.applied, Cache: true}
	if !m.canExpire && (obj.kind == entry || obj.kind == list) {
		if at := m.dirs[obj.ino]; at != nil && at.pending > 0 {
			// This kernel cannot expire names on request, so a pending change waits until the cached names of the
			// directory time out. Caching another name would prolong that wait.
			d.Cache = false
		}
	}
	return d
}

// dropAgain makes the kernel drop the pages of ino once more, with a notify that starts after this call. o waits for
// that notify.
func (m *Core) dropAgain(o *op, ino meta.Ino) {
	for _, n := range m.waiting {
		if n.op == o && n.Kind == InvalBytes && n.Ino == ino {
			n.again = n.begun
			return
		}
	}
	if slices.Contains(o.bytes, ino) { // the notify is done, and the op waits for an earlier one
		m.notify(o, Notify{Kind: InvalBytes, Ino: ino})
	}
}

// Clean reports whether every change of obj is acknowledged and released.
func (m *Core) Clean(obj Object) bool {
	return len(m.objects[obj]) == 0 && (obj.kind != entry || len(m.objects[names(obj.ino)]) == 0)
}

// Named notes that a name of dir was answered with a validity that ends at the given time.
func (m *Core) Named(dir meta.Ino, until time.Duration) {
	m.named.add(dir)
	if m.canExpire {
		return
	}
	d := m.dirOf(dir)
	d.until = max(d.until, until)
}

func (m *Core) dirOf(ino meta.Ino) *dir {
	d := m.dirs[ino]
	if d == nil {
		d = &dir{}
		m.dirs[ino] = d
	}
	return d
}

// prune removes a directory that has no locks, notifies or validities. On old kernels a directory stays until its
// validities have passed; Sweep bounds the number of such directories.
func (m *Core) prune(ino meta.Ino) {
	if d := m.dirs[ino]; d != nil && d.held == 0 && d.pending == 0 && d.until == 0 {
		delete(m.dirs, ino)
	}
}

// Sweep removes validities that ended before now.
func (m *Core) Sweep(now time.Duration) {
	m.named.rotate(now)
	for ino, d := range m.dirs {
		if d.until != 0 && now > d.until+DeliverySlack {
			d.until = 0
			m.prune(ino)
		}
	}
}
