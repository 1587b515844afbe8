package coherence

import (
	"slices"
	"sync/atomic"
	"time"

	"dfs/cluster/lease"
	"dfs/fs/meta"
)

// NotifyKind is the kind of a notify to the kernel.
type NotifyKind uint8

const (
	InvalAttr  NotifyKind = iota // drop the inode's attributes; never waits
	InvalBytes                   // drop attributes and pages; waits for pages that a read has locked
	InvalEntry                   // drop a name; waits for requests that lock the directory
	InvalNames                   // drop nothing, but wait until no request locks the directory (core_acquire.go)
	// Evict drops the long name of a file without the lock of its directory (driver_long.go).
	Evict
)

// needsDirLock reports whether a notify of this kind needs the kernel's lock of the directory. Such a notify waits for
// the requests that hold the lock.
func (k NotifyKind) needsDirLock() bool { return k == InvalEntry || k == InvalNames }

// Notify is one message for the kernel. The driver may send notifies in any order, and the kernel may take any time.
// The driver calls Core.NotifyBegun just before it sends a notify, and Core.NotifyDone
// when the kernel has handled it.
type Notify struct {
	ID   uint64
	Kind NotifyKind
	Ino  meta.Ino // for InvalEntry, the directory
	Own  bool     // for InvalEntry: this mount has made the change
	Name string

	files    [2]meta.Ino // for InvalEntry: the files whose long name this may be; 0: none
	replaces uint64      // for Evict: the ID of the blocked InvalEntry
}

// ReadDecision says how to answer about one object now.
type ReadDecision struct {
	At    uint64 // answer from the view at this log index
	Wait  bool   // no answer now: ask again after the next release
	Cache bool   // the kernel may cache the answer
}

// Core records which changes one mount's kernel has acknowledged. It is not safe for concurrent use.
type Core struct {
	session uint64
	// cacheEmpty is true from the moment at which the kernel has dropped its cache until the mount gets its next lease.
	// In that time the kernel has nothing to answer from without a request.
	cacheEmpty bool
	kept       keptCache
	applied    uint64
	acked      lease.LogIndexSet // changes that the kernel has acknowledged
	released   lease.LogIndexSet
	// barrier is the log index at which Core started, or at which a snapshot replaced the state (Reset).
	// Core does not know which objects changed up to that index, so it answers nothing until all those changes are
	// released. Then barrier becomes 0.
	barrier uint64

	prepared *pendingChange // the prepared log entry, whose index is applied+1; nil if there is none

	// changes that are prepared, not acknowledged, or not known to be released
	changes          map[uint64]*pendingChange
	order            []uint64                  // their indexes, ascending
	objects          map[CachedObject][]uint64 // per object, the indexes of the ops that changed it, ascending
	revealingChanges []uint64                  // unacknowledged ops that have showsEarlier set, by ascending index
	notifies         map[uint64]*pendingNotify // notifies that are not done
	dirs             map[meta.Ino]*kernelDir
	lastID           uint64
	queued           []Notify
	settledRenames   []meta.Ino // see TakeSettledRenames

	marks        *LongTTLDentryTable
	nameRequests map[meta.Ino][]meta.NameChange // by directory, with the marked file of each name; see BeginNameChange
	nameChanges  atomic.Uint64
}

// pendingChange is a log entry whose changes are not released yet, or not acknowledged yet.
type pendingChange struct {
	index        uint64
	objects      []CachedObject
	openNotifies int        // number of notifies that must be done before the op is acknowledged
	staleFiles   []meta.Ino // files whose pages the kernel must drop
	shownInodes  []meta.Ino // inodes whose change this mount shows without a release, as their holder
	showsEarlier bool       // the op's reply may reveal any earlier change, so it is acknowledged after all of them
	acquires     bool       // it delegates existing inodes to a mount
	acked        bool
	prepared     bool // it is prepared, and perhaps will never be applied

	oldNames map[CachedObject]*oldName // of the renames that may still be settled (core_rename.go)
}

// pendingNotify is the state of a Notify that is not done yet.
type pendingNotify struct {
	Notify
	change      *pendingChange
	begun       bool
	resend      bool          // a request has read old bytes since the notify was sent, so it must be sent again
	seenByTick  bool          // Core.Tick has seen it unfinished at least once
	firstSeenAt time.Duration // when Core.Tick first saw it unfinished
	obsolete    bool          // the op no longer waits for it
	returned    bool          // InvalNames only: the kernel has handled it, but the names must still time out
}

// kernelDir is a directory that the kernel has locked for a request in progress, or whose names the kernel
// may have cached.
type kernelDir struct {
	lockHolders     int           // number of requests in the daemon for which the kernel locks it exclusively
	validUntil      time.Duration // latest end of a validity given for one of its names
	pendingNotifies int           // number of name notifies that are neither done nor obsolete

	conflict       bool          // since the last Sweep, a name notify was blocked here (core_contended.go)
	contendedUntil time.Duration // the directory is contended until this time; 0 if it is not

	dirBarrier
}

// NewCore returns the state of a mount with an empty kernel cache and a replica at index applied.
// session identifies the mount's own changes.
func NewCore(session, applied uint64) *Core {
	core := &Core{
		session:      session,
		cacheEmpty:   true,
		marks:        new(LongTTLDentryTable),
		nameRequests: map[meta.Ino][]meta.NameChange{},
	}
	core.restartAt(applied)
	return core
}

// Reset restarts Core at index, with an empty kernel cache. Core does not learn what the changes up to
// index were.
func (m *Core) Reset(index uint64) {
	m.DistrustPages()
	m.restartAt(index)
}

func (m *Core) restartAt(index uint64) {
	m.applied = index
	m.barrier = index
	m.acked = lease.NewLogIndexSet(index, nil)
	m.changes = map[uint64]*pendingChange{}
	m.order = nil
	m.revealingChanges = nil
	m.prepared = nil
	m.objects = map[CachedObject][]uint64{}
	m.notifies = map[uint64]*pendingNotify{}
	if m.dirs == nil {
		m.dirs = map[meta.Ino]*kernelDir{}
	}
	for ino, d := range m.dirs {
		d.pendingNotifies = 0
		m.pruneDir(ino)
	}
	m.queued = nil
}

// Apply records the changes of the next log entry, after the replica has applied it. An entry may have ops of several
// sessions, so there may be several changes with the same index.
func (m *Core) Apply(changes ...meta.Change) {
	index := changes[0].Index
	pending := m.prepared
	if pending != nil && pending.index != index {
		m.Unprepare()
		pending = nil
	}

	for i := m.applied + 1; i < index; i++ {
		m.acked = withIndex(m.acked, i) // these entries changed nothing
	}
	m.applied = index

	// The entry was prepared, so its notifies are queued already.
	if pending != nil {
		m.prepared = nil
		pending.prepared = false
		m.acknowledgeIfReady(pending)
		return
	}
	m.beginChange(&pendingChange{index: index}, changes)
}

// Prepare records the changes of the next log entry before that entry is committed. Apply must follow, or Unprepare if
// another entry replaces it. Once the changes are acknowledged, requests about their objects wait until the entry is
// applied.
func (m *Core) Prepare(changes ...meta.Change) {
	m.Unprepare()
	if changes[0].Index != m.applied+1 {
		return
	}
	m.prepared = &pendingChange{index: changes[0].Index, prepared: true}
	m.beginChange(m.prepared, changes)
}

// AckedPrepared reports whether the prepared entry, and everything before it, is acknowledged.
func (m *Core) AckedPrepared() bool {
	return m.prepared != nil && m.prepared.acked && m.acked.Prefix+1 == m.prepared.index
}

// Unprepare reports that the prepared entry will not be applied.
func (m *Core) Unprepare() {
	pending := m.prepared
	if pending == nil {
		return
	}
	m.prepared = nil
	for _, n := range m.notifies {
		if n.change == pending && !n.obsolete {
			n.obsolete = true
			if n.returned {
				delete(m.notifies, n.ID)
			}
			if n.Kind.needsDirLock() {
				m.dirOf(n.Ino).pendingNotifies--
				m.pruneDir(n.Ino)
			}
		}
	}
	m.revealingChanges = slices.DeleteFunc(m.revealingChanges, func(i uint64) bool { return i == pending.index })
	m.removeChange(pending)
}

// beginChange records the changes of a log entry and queues their notifies.
func (m *Core) beginChange(pending *pendingChange, changes []meta.Change) {
	for _, c := range changes {
		m.addChange(pending, c)
	}

	if len(pending.objects) > 0 || pending.showsEarlier {
		m.changes[pending.index] = pending
		m.order = append(m.order, pending.index)
		for _, obj := range pending.objects {
			if indexes := m.objects[obj]; len(indexes) == 0 || indexes[len(indexes)-1] != pending.index {
				m.objects[obj] = append(indexes, pending.index)
			}
		}
	} else {
		pending.acked = true
	}

	if pending.showsEarlier {
		m.revealingChanges = append(m.revealingChanges, pending.index)
	}
	m.acknowledgeIfReady(pending)
	m.skipUncached()
}

// addChange records one change and queues its notifies.
func (m *Core) addChange(pending *pendingChange, c meta.Change) {
	pending.showsEarlier = pending.showsEarlier || c.ShowsEarlier
	own := c.Session == m.session
	if own && (c.Local || c.Batched) {
		pending.shownInodes = append(pending.shownInodes, c.Attrs...)
	}

	if len(c.Names) > 0 {
		m.nameChanges.Add(1)
	}

	if m.cacheEmpty {
		for _, d := range c.Data { // also this mount's own changes, which cause no notify
			m.kept.outdatePages(d.Ino)
		}
	}

	affectsLongName := m.outdatesLongName(c)

	// No other kernel has cached a delegated inode, unless it has a long name or was acquired just now.
	if c.Local && !affectsLongName && !m.isBeingAcquired(c.Attrs) {
		if own {
			m.addLocal(pending, c)
		}
		return
	}
	if len(c.Acquired) > 0 {
		m.addAcquired(pending, c.Acquired, own)
	}

	pagesDropped := map[meta.Ino]bool{}
	for _, d := range c.Data {
		pending.objects = append(pending.objects, Bytes(d.Ino))

		// This kernel has its own writes in its pages, unless they were merged with those of another mount.
		if !own || d.Merged {
			pagesDropped[d.Ino] = true
			pending.staleFiles = append(pending.staleFiles, d.Ino)
			m.queueNotify(pending, Notify{Kind: InvalBytes, Ino: d.Ino})
		}
	}

	for _, ino := range c.Attrs {
		pending.objects = append(pending.objects, Attr(ino))

		// InvalBytes drops the attributes too.
		if !pagesDropped[ino] {
			m.queueNotify(pending, Notify{Kind: InvalAttr, Ino: ino})
		}
	}

	if own {
		m.carryValidity(c.Names)
	} else if !c.Local {
		pending.addRenames(c.Events)
	}

	for _, n := range c.Names {
		pending.objects = append(pending.objects, Entry(n.Dir, n.Name), List(n.Dir))
		if own && !affectsLongName && m.dirOf(n.Dir).lockHolders > 0 {
			continue // this mount made the change, and the kernel learns of it from the reply
		}
		drop := Notify{Kind: InvalEntry, Ino: n.Dir, Name: n.Name, Own: own}
		if affectsLongName {
			drop.files = [2]meta.Ino{n.Child, m.markedBeforeRequest(n)}
		}
		m.queueNotify(pending, drop)
	}
}

// addLocal records a change that this mount made under a delegation. No other kernel has cached its objects, and this
// mount's kernel already knows the new names and bytes. But this kernel may have old attributes of inodes that changed
// as a side effect, such as the parent directory.
func (m *Core) addLocal(pending *pendingChange, c meta.Change) {
	m.carryValidity(c.Names)
	handled := make(map[meta.Ino]bool, len(c.Delegated))
	for _, ino := range c.Delegated {
		// This mount has created the inode, so no notify is needed. The kernel got the attributes in the reply to the
		// creation, and has itself requested every later change of them.
		handled[ino] = true
	}

	for _, ino := range c.Attrs {
		if !handled[ino] {
			handled[ino] = true
			pending.objects = append(pending.objects, Attr(ino))
			m.queueNotify(pending, Notify{Kind: InvalAttr, Ino: ino})
		}
	}
}

// carryValidity handles a rename by this mount. The kernel moves the cached name to the new directory, where it stays
// valid as long as it would have in the old one. So carryValidity copies what Core knows about cached
// names from each of the two directories to the other.
func (m *Core) carryValidity(names []meta.NameChange) {
	var validUntil, lateUntil time.Duration
	for _, n := range names {
		if d := m.dirs[n.Dir]; d != nil {
			validUntil = max(validUntil, d.validUntil)
			lateUntil = max(lateUntil, d.lateUntil)
		}
	}
	for _, n := range names {
		if validUntil > 0 || lateUntil > 0 {
			d := m.dirOf(n.Dir)
			d.validUntil = validUntil
			d.lateUntil = lateUntil
		}
	}
}
