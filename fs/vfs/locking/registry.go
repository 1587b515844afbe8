package locking

import (
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"

	"dfs/fs/ledger"
	"dfs/fs/lock"
	"dfs/fs/meta"
)

// rangeLockedMax limits the inodes in lockRegistry.rangeLocked. Beyond it, all files count as range-locked, so the
// kernel must report every close (see vfs.OpenResult.NoFlush).
const rangeLockedMax = 1 << 16

// lockRegistry has the owners of locks on this mount, and their running requests and unlocks. It knows which programs
// may have locks, so closing a file that nobody locked costs nothing.
type lockRegistry struct {
	sendLock         chan struct{}                    // a lock: its holder sends the queued unlocks
	unconfirmed      atomic.Pointer[unconfirmedLocks] // nil while the log has all locks; changed under mu
	waiters          atomic.Int32                     // see Manager.Waiters
	grantsStopped    atomic.Bool                      // see Manager.StopGranting
	sawForeignDBLock sync.Map                         // has handles as keys; see Manager.checkNoForeignDBLock
	invalidMaps      sync.Map                         // has inodes as keys; see lockRegistry.isMapInvalid
	ledger           *ledger.Ledger
	changeMark       func() uint64 // see MountDependencies.ChangeMark
	lockedDirs       lockedDirSet

	mu              sync.Mutex
	lastRequestID   uint64 // number of the newest request
	epoch           uint64 // counts the calls of restartRequestsLocked
	ownersByFile    map[meta.Ino]map[ownerKey]*ownerState
	dataFiles       map[meta.Ino][]meta.Ino // by locked map file; see Manager.rememberDataFiles
	requests        map[uint64]*lockRequest
	unlocksInFlight map[holderKey]*pendingUnlocks
	queuedUnlocks   []meta.Unlock         // wait for the log, in order
	rangeLocked     map[meta.Ino]struct{} // files of which a range was locked here
	allRangeLocked  bool                  // rangeLocked is full: every close is reported
}

// ownerKey is an owner of locks on this mount, and whether they are flocks (whole) or range locks.
type ownerKey struct {
	id    uint64
	whole bool
}

// ownerState is the state of one owner that may have locks on a file.
type ownerState struct {
	grantCount     uint64                    // number of locks granted so far
	exclusiveSince uint64                    // CriticalSection.Since of its exclusive locks
	holdsLocks     bool                      // it was granted locks, and has not given up all
	activeRequests int                       // its requests in progress
	handles        map[Handle]*ledger.Record // open handles through which it has asked for locks
	// table has the locks on which its program counts. Their Owner.Session is 0, because they may outlive a session.
	table               lock.Table
	inLog               bool // the log may have some of them
	lockedWhileWritable bool // it got a lock while the mount accepted writes

	records    map[lock.Lock]*ledger.Record // the ledger's record of each lock in table
	converting bool                         // it has asked for the other mode of its flock, which ends the old one
}

// recordGrant adds a granted lock to the owner's table.
func (owner *ownerState) recordGrant(l lock.Lock) {
	l.Owner.Session = 0
	owner.table.TryLock(l)
	owner.grantCount++
	owner.holdsLocks = true
}

// holderKey identifies an owner of locks on one file.
type holderKey struct {
	ino meta.Ino
	ownerKey
}

// pendingUnlocks are unlocks for which no program waits. A new request of the same holder waits until they have ended.
// Otherwise they could end the new lock, too.
type pendingUnlocks struct {
	count int
	done  chan struct{} // closed when all have ended
}

// lockRequest is a request for a lock that is in progress.
type lockRequest struct {
	id            uint64
	epoch         uint64 // lockRegistry.epoch at its start; a later epoch makes it void
	session       uint64 // the session in which it was made
	offline       bool   // the mount is cut off, and decides by itself
	onDir         bool   // ino is a directory; see Manager.checkDirFlock
	ino           meta.Ino
	lock          lock.Lock
	mayQueue      atomic.Bool // it goes to the log, and may wait there
	hadLocks      bool        // its owner had locks on the file
	previousLocks []lock.Lock // the range locks that its owner had on these bytes, sorted
	// granted gets the index of the op that grants a waiting request. It is closed if the request must be repeated.
	granted chan uint64
}

func newLockRegistry() lockRegistry {
	return lockRegistry{
		sendLock:   make(chan struct{}, 1),
		lockedDirs: newLockedDirSet(),

		lastRequestID:   rand.Uint64() >> 1, // other daemons of this peer use other numbers
		ownersByFile:    map[meta.Ino]map[ownerKey]*ownerState{},
		dataFiles:       map[meta.Ino][]meta.Ino{},
		requests:        map[uint64]*lockRequest{},
		unlocksInFlight: map[holderKey]*pendingUnlocks{},
		rangeLocked:     map[meta.Ino]struct{}{},
	}
}

// hasQueuedUnlocks reports whether unlocks are queued.
func (reg *lockRegistry) hasQueuedUnlocks() bool {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	return len(reg.queuedUnlocks) > 0
}

// nextRequestID returns a number that no request has.
func (reg *lockRegistry) nextRequestID() uint64 {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	reg.lastRequestID++
	return reg.lastRequestID
}

// beginRequest registers a request for l through a handle. Until the request ends, its owner counts as one that may
// have locks. If unlocks of the same owner are pending, beginRequest returns no request, but a channel that is closed
// when they have ended.
func (reg *lockRegistry) beginRequest(
	ino meta.Ino, id Handle, l lock.Lock, offline bool,
) (req *lockRequest, unlocksDone <-chan struct{}) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	key := ownerKey{l.Owner.ID, l.Whole}
	if pending := reg.unlocksInFlight[holderKey{ino, key}]; pending != nil {
		return nil, pending.done
	}

	reg.lastRequestID++
	req = &lockRequest{
		id:      reg.lastRequestID,
		epoch:   reg.epoch,
		offline: offline,
		ino:     ino,
		lock:    l,
		granted: make(chan uint64, 1),
	}
	reg.requests[req.id] = req

	if !l.Whole && !reg.allRangeLocked {
		reg.rangeLocked[ino] = struct{}{}
		reg.allRangeLocked = len(reg.rangeLocked) > rangeLockedMax
	}

	if reg.ownersByFile[ino] == nil {
		reg.ownersByFile[ino] = map[ownerKey]*ownerState{}
	}
	owner := reg.ownersByFile[ino][key]
	if owner == nil {
		owner = &ownerState{handles: map[Handle]*ledger.Record{}}
		reg.ownersByFile[ino][key] = owner
	}

	owner.activeRequests++
	owner.inLog = owner.inLog || !offline
	if _, known := owner.handles[id]; !known {
		owner.handles[id] = reg.ledger.Add(ledger.RecordContent{
			Kind:  ledger.Locker,
			Flags: flagWholeFile.If(key.whole),
			Ino:   uint64(ino),
			ID:    key.id,
			Count: uint64(id),
		})
	}

	owner.converting = l.Whole && !owner.table.Empty() && owner.table.Held[0].Write != l.Write
	if owner.converting {
		reg.recordOwner(ino, owner)
	}

	req.hadLocks = owner.holdsLocks
	return req, nil
}

// handlesOf returns the handles through which an owner has asked for locks.
func (reg *lockRegistry) handlesOf(ino meta.Ino, key ownerKey) []Handle {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	if owner := reg.ownersByFile[ino][key]; owner != nil {
		return slices.Collect(maps.Keys(owner.handles))
	}
	return nil
}

// hasQueuedUnlock reports whether an unlock is queued that would end l.
func (reg *lockRegistry) hasQueuedUnlock(ino meta.Ino, l lock.Lock) bool {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	return slices.ContainsFunc(reg.queuedUnlocks, func(op meta.Unlock) bool {
		return op.Cancel == 0 && op.Ino == ino && op.Owner == l.Owner.ID && op.Whole == l.Whole
	})
}

// endRequest records the end of a request. It returns false if its session has ended meanwhile.
func (reg *lockRegistry) endRequest(req *lockRequest, granted bool) bool {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	delete(reg.requests, req.id)
	key := ownerKey{req.lock.Owner.ID, req.lock.Whole}

	// restartRequestsLocked has already reset the owner's count of requests, and may have removed the owner.
	if req.epoch != reg.epoch {
		return false
	}

	owner := reg.ownersByFile[req.ino][key]
	owner.activeRequests--
	if granted {
		if req.lock.Write && !slices.ContainsFunc(owner.table.Held, isExclusive) {
			owner.exclusiveSince = reg.changeMark()
		}
		owner.recordGrant(req.lock)
		owner.lockedWhileWritable = owner.lockedWhileWritable || !req.offline
		owner.converting = false
		reg.recordOwner(req.ino, owner)
	}

	reg.forgetIfIdle(req.ino, key)
	return true
}

// releaseRange records that an owner no longer counts on its locks on the bytes [from, end). It reports whether the log
// may have them, and so needs an unlock.
func (reg *lockRegistry) releaseRange(ino meta.Ino, key ownerKey, from, end uint64) (inLog bool) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	owner := reg.ownersByFile[ino][key]
	if owner == nil {
		return false
	}

	owner.table.Release(lock.Owner{ID: key.id}, key.whole, from, end)
	reg.recordOwner(ino, owner)
	if !owner.inLog && owner.table.Empty() {
		owner.holdsLocks = false
		reg.forgetIfIdle(ino, key)
	}
	return owner.inLog
}

// markHoldsNothing records that an owner has no locks. grantCount is the owner's count of grants when the caller found
// that out. If the owner has got another lock since, or has unconfirmed ones, markHoldsNothing does nothing.
func (reg *lockRegistry) markHoldsNothing(ino meta.Ino, key ownerKey, grantCount uint64) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	if owner := reg.ownersByFile[ino][key]; owner != nil && owner.activeRequests == 0 &&
		owner.grantCount == grantCount &&
		owner.table.Empty() {
		owner.holdsLocks = false
		reg.forgetIfIdle(ino, key)
	}
}

// forgetIfIdle removes an owner without locks and requests. The caller holds mu.
func (reg *lockRegistry) forgetIfIdle(ino meta.Ino, key ownerKey) {
	if owner := reg.ownersByFile[ino][key]; owner.holdsLocks || owner.activeRequests > 0 {
		return
	}

	reg.unrecordOwner(reg.ownersByFile[ino][key])
	delete(reg.ownersByFile[ino], key)
	if len(reg.ownersByFile[ino]) == 0 {
		delete(reg.ownersByFile, ino)
		delete(reg.dataFiles, ino)
		if u := reg.unconfirmed.Load(); u != nil {
			delete(u.lockedOffline, ino)
		}
	}
}

// grantState returns how often an owner was granted locks, and whether it may have some.
func (reg *lockRegistry) grantState(ino meta.Ino, key ownerKey) (grantCount uint64, mayHold bool) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	owner := reg.ownersByFile[ino][key]
	if owner == nil {
		return 0, false
	}
	return owner.grantCount, true
}

// hasLocks reports whether programs may have locks on ino.
func (m *Manager) hasLocks(ino meta.Ino) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.ownersByFile[ino]) > 0
}

// mayHold reports whether an owner may have locks on ino, or is asking for one.
func (reg *lockRegistry) mayHold(ino meta.Ino, key ownerKey) bool {
	_, has := reg.grantState(ino, key)
	return has
}

// ownerHolds reports whether an owner has a matching lock on ino.
func (reg *lockRegistry) ownerHolds(ino meta.Ino, key ownerKey, match func(lock.Lock) bool) bool {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	owner := reg.ownersByFile[ino][key]
	return owner != nil && slices.ContainsFunc(owner.table.Held, match)
}

func isExclusive(l lock.Lock) bool { return l.Write }

// closeHandle forgets a closed handle, and returns the owners that have asked for locks through no other open handle.
// The caller must give up their locks, and then call endUnlock for each.
func (reg *lockRegistry) closeHandle(ino meta.Ino, id Handle) (owners []ownerKey) {
	reg.sawForeignDBLock.Delete(id)
	reg.mu.Lock()
	defer reg.mu.Unlock()
	for key, owner := range reg.ownersByFile[ino] {
		if _, ok := owner.handles[id]; !ok {
			continue
		}
		reg.ledger.Remove(owner.handles[id])
		delete(owner.handles, id)
		if len(owner.handles) == 0 {
			reg.beginUnlockLocked(holderKey{ino, key})
			owners = append(owners, key)
		}
	}
	return owners
}

// beginUnlock records an unlock of h's locks for which no program waits. endUnlock must follow.
func (reg *lockRegistry) beginUnlock(h holderKey) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	reg.beginUnlockLocked(h)
}

func (reg *lockRegistry) beginUnlockLocked(h holderKey) {
	if reg.unlocksInFlight[h] == nil {
		reg.unlocksInFlight[h] = &pendingUnlocks{done: make(chan struct{})}
	}
	reg.unlocksInFlight[h].count++
}

// endUnlock records the end of an unlock that beginUnlock or closeHandle has announced.
func (reg *lockRegistry) endUnlock(h holderKey) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	pending := reg.unlocksInFlight[h]
	pending.count--
	if pending.count == 0 {
		delete(reg.unlocksInFlight, h)
		close(pending.done)
	}
}

// NeverRangeLocked reports whether it is certain that no program here has ever locked a range of ino.
func (m *Manager) NeverRangeLocked(ino meta.Ino) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	_, rangeLocked := m.rangeLocked[ino]
	return !rangeLocked && !m.allRangeLocked
}

// wakeGranted tells the waiting request that w names that the op at index has granted it.
func (reg *lockRegistry) wakeGranted(w meta.GrantedLockWait, index uint64) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	if req := reg.requests[w.ID]; req != nil {
		select {
		case req.granted <- index:
		default: // it knows already
		}
	}
}

// restartRequest makes a waiting request start again.
func (reg *lockRegistry) restartRequest(req *lockRequest) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	if reg.requests[req.id] == req {
		delete(reg.requests, req.id) // so that wakeGranted does not find it
		close(req.granted)
	}
}

// allRequests returns the requests in progress.
func (reg *lockRegistry) allRequests() []*lockRequest {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	return slices.Collect(maps.Values(reg.requests))
}

// restartRequestsLocked begins a new epoch, so that all running requests start again. Afterwards ownersByFile has only
// owners with locks. The caller holds mu.
func (reg *lockRegistry) restartRequestsLocked() {
	for _, req := range reg.requests {
		close(req.granted)
	}
	clear(reg.requests)
	reg.epoch++
	for ino, owners := range reg.ownersByFile {
		for key, owner := range owners {
			owner.activeRequests = 0
			reg.forgetIfIdle(ino, key)
		}
	}
}
