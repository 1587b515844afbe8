package locking

import (
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"

	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/fs/mount/ledger"
)

// rangeLockedMax limits the inodes in locks.rangeLocked. Beyond it, all files count as range-locked, so the kernel must
// report every close (see vfs.Opened.NoFlush).
const rangeLockedMax = 1 << 16

// locks knows which programs of this mount may have locks, so that closing a file that nobody locked costs nothing.
type locks struct {
	sending     chan struct{}               // a lock: its holder sends the queued unlocks
	unconfirmed atomic.Pointer[unconfirmed] // nil while the log has all locks; changed under mu
	queued      atomic.Int32                // see Manager.Waiters
	sections    atomic.Uint64               // number of the newest section
	retired     atomic.Bool                 // see Manager.StopGranting
	metRival    sync.Map                    // has handles as keys; see Manager.checkRivals
	brokenMaps  sync.Map                    // has inodes as keys; see locks.brokenMap
	ledger      *ledger.Ledger
	dirs        lockedDirs
	streams     streams

	mu             sync.Mutex
	last           uint64 // number of the newest request
	sessions       uint64 // number of sessions so far
	files          map[meta.Ino]map[ownerOf]*lockOwner
	dataFiles      map[meta.Ino][]meta.Ino // of the map files among them; see Manager.rememberData
	requests       map[uint64]*lockRequest
	unlocking      map[holder]*pendingUnlocks
	unlocks        []meta.Unlock         // queued, in order
	rangeLocked    map[meta.Ino]struct{} // files of which a range was locked here
	allRangeLocked bool                  // rangeLocked is full: every close is reported
}

// ownerOf is an owner of locks on this mount, and whether they are flocks (whole) or range locks.
type ownerOf struct {
	id    uint64
	whole bool
}

// lockOwner is an owner that may have locks on a file.
type lockOwner struct {
	granted  uint64                    // number of locks granted so far
	section  uint64                    // number of the section of its exclusive locks
	holds    bool                      // it was granted locks, and has not given up all
	requests int                       // in progress
	through  map[Handle]*ledger.Record // open handles through which it has asked for locks
	table    lock.Table                // the locks on which its program counts; the session of their owner is 0
	logged   bool                      // the log may have some of them
	writable bool                      // it got a lock while the mount accepted writes

	unprotected fileSet // by its exclusive locks; see locks.unprotected

	records    map[lock.Lock]*ledger.Record // of table
	converting bool                         // it has asked for the other mode of its flock, which ends the old one
}

// take records a granted lock.
func (x *lockOwner) take(l lock.Lock) {
	l.Owner.Session = 0
	x.table.Take(l)
	x.granted++
	x.holds = true
}

// holder is an owner of locks on one file.
type holder struct {
	ino meta.Ino
	ownerOf
}

// pendingUnlocks are unlocks for which no program waits. A new request of the same holder waits until they have ended.
// Otherwise they could end the new lock, too.
type pendingUnlocks struct {
	n    int
	over chan struct{} // closed when all have ended
}

// lockRequest is a request for a lock that is in progress.
type lockRequest struct {
	id       uint64
	session  uint64 // number of the session in which it was made
	under    uint64 // that session
	offline  bool   // the mount is cut off, and decides by itself
	ino      meta.Ino
	lock     lock.Lock
	mayQueue atomic.Bool // it goes to the log, and may wait there
	hadLocks bool        // its owner had locks on the file
	held     []lock.Lock // the range locks that its owner had on these bytes, sorted
	granted  chan uint64 // one slot: index of the op that granted it, if it had to wait; closed: repeat the request

	reservation *reservation // under which it was granted; nil: the log has granted it
}

func newLocks() locks {
	return locks{
		sending: make(chan struct{}, 1),
		dirs:    newLockedDirs(),

		last:        rand.Uint64() >> 1, // other daemons of this peer use other numbers
		files:       map[meta.Ino]map[ownerOf]*lockOwner{},
		dataFiles:   map[meta.Ino][]meta.Ino{},
		requests:    map[uint64]*lockRequest{},
		unlocking:   map[holder]*pendingUnlocks{},
		rangeLocked: map[meta.Ino]struct{}{},
	}
}

// anyUnlocks reports whether unlocks are queued.
func (k *locks) anyUnlocks() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.unlocks) > 0
}

// number returns a number that no request has.
func (k *locks) number() uint64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.last++
	return k.last
}

// begin registers a request for l through a handle. Until the request ends, its owner counts as one that may have
// locks. If unlocks of the same owner are pending, begin returns no request, but a channel that is closed when they
// have ended.
func (k *locks) begin(ino meta.Ino, id Handle, l lock.Lock, offline bool) (a *lockRequest, before <-chan struct{}) {
	k.mu.Lock()
	defer k.mu.Unlock()
	o := ownerOf{l.Owner.ID, l.Whole}
	if e := k.unlocking[holder{ino, o}]; e != nil {
		return nil, e.over
	}

	k.last++
	a = &lockRequest{id: k.last, session: k.sessions, offline: offline, ino: ino, lock: l,
		granted: make(chan uint64, 1)}
	k.requests[a.id] = a

	if !l.Whole && !k.allRangeLocked {
		k.rangeLocked[ino] = struct{}{}
		k.allRangeLocked = len(k.rangeLocked) > rangeLockedMax
	}

	if k.files[ino] == nil {
		k.files[ino] = map[ownerOf]*lockOwner{}
	}
	x := k.files[ino][o]
	if x == nil {
		x = &lockOwner{through: map[Handle]*ledger.Record{}}
		k.files[ino][o] = x
	}

	x.requests++
	x.logged = x.logged || !offline
	if _, known := x.through[id]; !known {
		x.through[id] = k.ledger.Add(ledger.Entry{Kind: ledger.Locker, Flags: wholeFile.If(o.whole), Ino: uint64(ino),
			ID: o.id, Count: uint64(id)})
	}

	x.converting = l.Whole && !x.table.Empty() && x.table.Held[0].Write != l.Write
	if x.converting {
		k.record(ino, x)
	}

	a.hadLocks = x.holds
	return a, nil
}

// handlesOf returns the handles through which an owner has asked for locks.
func (k *locks) handlesOf(ino meta.Ino, o ownerOf) []Handle {
	k.mu.Lock()
	defer k.mu.Unlock()
	if x := k.files[ino][o]; x != nil {
		return slices.Collect(maps.Keys(x.through))
	}
	return nil
}

// unlockQueued reports whether an unlock is queued that would end l.
func (k *locks) unlockQueued(ino meta.Ino, l lock.Lock) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.ContainsFunc(k.unlocks, func(op meta.Unlock) bool {
		return op.Cancel == 0 && op.Ino == ino && op.Owner == l.Owner.ID && op.Whole == l.Whole
	})
}

// end records the end of a request. It returns false if its session has ended meanwhile.
func (k *locks) end(a *lockRequest, granted bool) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.requests, a.id)
	o := ownerOf{a.lock.Owner.ID, a.lock.Whole}
	if a.session != k.sessions {
		return false
	}

	x := k.files[a.ino][o]
	x.requests--
	if granted {
		if a.lock.Write && !slices.ContainsFunc(x.table.Held, isExclusive) {
			x.section = k.sections.Add(1)
			x.unprotected = k.unprotectedLocked(a.ino)
			if a.reservation != nil { // its earlier locks have ended without a flush
				x.unprotected = x.unprotected.common(a.reservation.unprotected)
			}
		}
		x.take(a.lock)
		x.writable = x.writable || !a.offline
		x.converting = false
		k.record(a.ino, x)
	}

	k.forget(a.ino, o)
	return true
}

// release records that an owner no longer counts on its locks on the bytes [from, end). It reports whether the log may
// have them.
func (k *locks) release(ino meta.Ino, o ownerOf, from, end uint64) (logged bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	x := k.files[ino][o]
	if x == nil {
		return false
	}

	x.table.Release(lock.Owner{ID: o.id}, o.whole, from, end)
	k.record(ino, x)
	if !x.logged && x.table.Empty() {
		x.holds = false
		k.forget(ino, o)
	}
	return x.logged
}

// holdsNothing records that an owner has no locks. seen is the owner's count of grants when the caller found that out.
// If the owner has got another lock since, or has unconfirmed ones, holdsNothing does nothing.
func (k *locks) holdsNothing(ino meta.Ino, o ownerOf, seen uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if x := k.files[ino][o]; x != nil && x.requests == 0 && x.granted == seen && x.table.Empty() {
		x.holds = false
		k.forget(ino, o)
	}
}

// forget removes an owner without locks and requests. The caller holds mu.
func (k *locks) forget(ino meta.Ino, o ownerOf) {
	if x := k.files[ino][o]; x.holds || x.requests > 0 {
		return
	}

	k.unrecord(k.files[ino][o])
	delete(k.files[ino], o)
	if len(k.files[ino]) == 0 {
		delete(k.files, ino)
		delete(k.dataFiles, ino)
		if u := k.unconfirmed.Load(); u != nil {
			delete(u.shown, ino)
		}
	}
}

// state returns how often an owner was granted locks, and whether it may have some.
func (k *locks) state(ino meta.Ino, o ownerOf) (granted uint64, has bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	x := k.files[ino][o]
	if x == nil {
		return 0, false
	}
	return x.granted, true
}

// hasLocks reports whether programs may have locks on ino.
func (m *Manager) hasLocks(ino meta.Ino) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.files[ino]) > 0
}

func (k *locks) has(ino meta.Ino, o ownerOf) bool {
	_, has := k.state(ino, o)
	return has
}

func (k *locks) holdsAny(ino meta.Ino, o ownerOf, fits func(lock.Lock) bool) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	x := k.files[ino][o]
	return x != nil && slices.ContainsFunc(x.table.Held, fits)
}

func isExclusive(l lock.Lock) bool { return l.Write }

// closeHandle forgets a closed handle. It returns the owners that have asked for locks through no other open handle.
// The caller must give up their locks, and then call endUnlock for each.
func (k *locks) closeHandle(ino meta.Ino, id Handle) (owners []ownerOf) {
	k.metRival.Delete(id)
	k.mu.Lock()
	defer k.mu.Unlock()
	for o, x := range k.files[ino] {
		if _, ok := x.through[id]; !ok {
			continue
		}
		k.ledger.Remove(x.through[id])
		delete(x.through, id)
		if len(x.through) == 0 {
			k.beginUnlockLocked(holder{ino, o})
			owners = append(owners, o)
		}
	}
	return owners
}

// beginUnlock records an unlock of h's locks for which no program waits. endUnlock must follow.
func (k *locks) beginUnlock(h holder) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.beginUnlockLocked(h)
}

func (k *locks) beginUnlockLocked(h holder) {
	if k.unlocking[h] == nil {
		k.unlocking[h] = &pendingUnlocks{over: make(chan struct{})}
	}
	k.unlocking[h].n++
}

// endUnlock records the end of such an unlock.
func (k *locks) endUnlock(h holder) {
	k.mu.Lock()
	defer k.mu.Unlock()
	e := k.unlocking[h]
	e.n--
	if e.n == 0 {
		delete(k.unlocking, h)
		close(e.over)
	}
}

// NeverRangeLocked reports whether no range of ino was ever locked here.
func (m *Manager) NeverRangeLocked(ino meta.Ino) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	_, told := m.rangeLocked[ino]
	return !told && !m.allRangeLocked
}

// grant wakes the request that w names.
func (k *locks) grant(w meta.Woken, index uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if a := k.requests[w.ID]; a != nil {
		select {
		case a.granted <- index:
		default: // it knows already
		}
	}
}

// retry makes a waiting request start again.
func (k *locks) retry(a *lockRequest) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.requests[a.id] == a {
		delete(k.requests, a.id) // so that grant does not find it
		close(a.granted)
	}
}

// allRequests returns the requests in progress.
func (k *locks) allRequests() []*lockRequest {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.Collect(maps.Values(k.requests))
}

// restartRequestsLocked makes all requests start again. Afterwards k.files has only owners that hold locks.
func (k *locks) restartRequestsLocked() {
	for _, a := range k.requests {
		close(a.granted)
	}
	clear(k.requests)
	k.sessions++
	for ino, owners := range k.files {
		for o, x := range owners {
			x.requests = 0
			k.forget(ino, o)
		}
	}
}
