package coherence

import (
	"math"
	"slices"
	"time"

	"dfs/fs/meta"
)

// RetriableObjectRead is one request about an object. While Core.Answer tells the request to wait, the
// request asks again with the same RetriableObjectRead.
type RetriableObjectRead struct {
	object           CachedObject
	continuesListing bool   // it continues a listing
	limitFixed       bool   // the fields below have been set, and do not change any more
	waitUpTo         uint64 // the answer waits only for the release of changes up to this log index
	seenIndex        uint64 // programs may have seen the state at this log index, so the answer must not be older
}

// NewRetriableObjectRead returns a query about obj.
func NewRetriableObjectRead(obj CachedObject) *RetriableObjectRead {
	return &RetriableObjectRead{
		object:           obj.changeKey(),
		continuesListing: obj.kind == kindListRest,
		seenIndex:        obj.firstPartIndex,
	}
}

// fixWaitLimit decides for which changes a query may have to wait, and stores the index of the last one in q.waitUpTo.
// They are the changes that exist when the query is first asked. A later change was not complete when the request
// began, so the state before it is a valid answer. Without this limit, a request could wait for ever on an object that
// changes all the time.
//
// Queries about a file's bytes or a single name have no such limit. They wait for the release of every change that
// this mount has acknowledged. For bytes that is necessary: old bytes would stay in the kernel's cache, because an
// acknowledged change causes no further invalidation. For a name it costs little, because one name seldom changes.
func (m *Core) fixWaitLimit(q *RetriableObjectRead) {
	if q.limitFixed {
		return
	}
	q.limitFixed = true
	q.seenIndex = max(q.seenIndex, m.lastShown(q.object.ino))
	switch indexes := m.objects[q.object]; {
	case q.continuesListing:
		q.waitUpTo = q.seenIndex
	case q.object.kind == kindBytes || q.object.kind == kindEntry:
		q.waitUpTo = math.MaxUint64
	case len(indexes) > 0:
		q.waitUpTo = indexes[len(indexes)-1]
	}
}

// lastShown returns the index of the newest pending change that this mount has made and shown while ino was delegated
// to it, or 0. Every change of an inode's names or bytes also changes its attributes.
func (m *Core) lastShown(ino meta.Ino) uint64 {
	for _, i := range slices.Backward(m.objects[Attr(ino)]) {
		if o := m.changes[i]; !o.prepared && slices.Contains(o.shownInodes, ino) {
			return i
		}
	}
	return 0
}

// Read answers a new query about one object.
func (m *Core) Read(obj CachedObject) ReadDecision {
	return m.Answer(NewRetriableObjectRead(obj))
}

// Answer decides how to answer a query. Call it only under a lease, because without a lease this replica may lack
// released changes.
//
// While a change of a file's bytes is not acknowledged, a read gets the old bytes. The kernel caches them, perhaps
// after it has already dropped the file's pages for that change. So in this case Answer makes the kernel drop the pages
// again.
func (m *Core) Answer(q *RetriableObjectRead) ReadDecision {
	m.fixWaitLimit(q)
	obj := q.object
	if m.released.Prefix < m.barrier || m.applied < q.seenIndex {
		return ReadDecision{Wait: true}
	}

	for n, i := range m.objects[obj] {
		pending := m.changes[i]
		// A read must not wait here, because the notify waits for its pages.
		if !pending.acked && obj.kind == kindBytes {
			at := max(i-1, q.seenIndex)
			for _, later := range m.objects[obj][n:] {
				if later > at {
					m.dropPagesAgain(m.changes[later], obj.ino)
				}
			}
			return ReadDecision{At: at}
		}

		// The change is not acknowledged, so no program may have seen it, and the state before it is the answer.
		if !pending.acked && i > q.seenIndex {
			m.noteOldAnswer(obj)
			return ReadDecision{At: i - 1}
		}
		if !pending.acked || pending.prepared || !m.released.Has(i) {
			if i > q.waitUpTo {
				return ReadDecision{At: i - 1}
			}
			return ReadDecision{Wait: true}
		}
	}

	return ReadDecision{At: m.applied, Cache: true}
}

// dropPagesAgain makes sure that a notify which drops the pages of ino starts after this call. The change is not
// acknowledged until that notify is done.
func (m *Core) dropPagesAgain(pending *pendingChange, ino meta.Ino) {
	for _, n := range m.notifies {
		if n.change == pending && n.Kind == InvalBytes && n.Ino == ino {
			n.resend = n.begun
			return
		}
	}
	if slices.Contains(pending.staleFiles, ino) { // the op's notify for these pages has already ended, so send another
		m.queueNotify(pending, Notify{Kind: InvalBytes, Ino: ino})
	}
}

// IsClean reports whether every change of obj is acknowledged and released.
func (m *Core) IsClean(obj CachedObject) bool {
	return len(m.objects[obj]) == 0 && (obj.kind != kindEntry || len(m.objects[allNames(obj.ino)]) == 0)
}

// RecordCachedName records that a reply has allowed the kernel to cache a name in dir until the given time.
func (m *Core) RecordCachedName(dir meta.Ino, until time.Duration) {
	d := m.dirOf(dir)
	d.validUntil = max(d.validUntil, until)
}

func (m *Core) dirOf(ino meta.Ino) *kernelDir {
	d := m.dirs[ino]
	if d == nil {
		d = &kernelDir{}
		m.dirs[ino] = d
	}
	return d
}

// pruneDir forgets a directory once no request locks it, no notify for it is pending, it is not contended, and none of
// its names is recorded as cached. Sweep clears the last two when their time has passed.
func (m *Core) pruneDir(ino meta.Ino) {
	d := m.dirs[ino]
	if d != nil && d.lockHolders+d.activeLookups == 0 && d.pendingNotifies == 0 && d.validUntil == 0 &&
		!d.isContended() && !d.hasLateNames() {
		delete(m.dirs, ino)
	}
}

// Sweep clears the records of cached names whose validity has ended, and of conflicts that are long past.
func (m *Core) Sweep(now time.Duration) {
	for ino, d := range m.dirs {
		if now > d.validUntil+DeliverySlack {
			d.validUntil = 0
		}
		d.ageContention(now)
		d.sweep(now)
		m.pruneDir(ino)
	}
}
