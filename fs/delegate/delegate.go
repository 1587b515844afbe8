// Package delegate lets a mount change files without waiting for other mounts, as long as no other mount uses them.
//
// Normally a change waits twice. First the log must commit it. Then the leader must release it, which the leader does
// when all mounts have dropped the old state from their kernels' caches (fs/coherence). Neither wait is needed for an
// inode that only one mount uses. Such an inode can be delegated to that mount, which is then its holder
// (meta.Inode.DelegatedTo).
//
// A new directory is delegated to the mount that created it, and so are the new files in it. An op that touches only
// delegated inodes is a local op: the holder carries it out, queues it, and answers at once. The queued ops travel to
// the log in order, one batch at a time.
//
// An existing directory can be delegated, too. If a mount changes the directory often and no other mount looks into it,
// the mount takes the delegation with the op meta.AcquireDelegations (acquire.go). This package calls such a directory
// "acquired" or "old". The mount uses the delegation only once the leader has released the AcquireDelegations op,
// because until then other kernels may have the directory in their caches. In an acquired directory only removals are
// answered at once. Other ops there wait for the log, but need no release. Beside a locked file, all changes of names
// wait (awaited.go). In a tree with commit=writeback, an acquired directory behaves like a new one (writeback.go).
//
// Before another mount reads a delegated inode, it recalls the delegation. The holder then sends its queued ops and
// ends the delegation (end.go). So programs on other mounts see all changes, unless the holder's machine crashes.
//
// A crash of only the daemon loses nothing: the queued ops are in a journal, and the next daemon sends them (Redo). A
// crash of the machine loses the queued ops, which are at most the ops of the last second. To prevent that loss, fsync
// sends all queued ops and waits for them.
//
// Ops reach the log in their order, so a crash loses only the newest ones. But the Commit op of a closed file can be
// queued only when peers have stored the file's bytes. Until then a placeholder, called a slot, keeps its place in the
// queue and holds back the later ops (slot.go). The slot is given up within a second, or if the file is changed
// again. After that, a crash may lose the Commit op although later ops survive.
//
// The ops are those of package meta. The holder first "tries" a local op: it runs the op on the newest state, but puts
// the op's writes into an overlay in memory. The log will later compute the same result, because no other mount changes
// delegated inodes. Later tries, and reads of delegated inodes, see the state together with the overlay. When the log
// has applied a batch, the state contains its writes, and they leave the overlay.
//
// An op may touch both delegated and ordinary inodes, such as a rename from a delegated directory to an ordinary one.
// Such an op goes through the log as usual, after the queued ops on its inodes. While it is in progress, its inodes are
// marked busy, and other ops on them go through the log too. Ops also go through the log if the delegation of their
// inode is about to end.
//
// A try costs about 5 reads of the state, or 50 us. In a batch of 500 ops, messages and syncs add a few microseconds
// for each op.
package delegate

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/kv"
	"dfs/fs/coherence"
	"dfs/fs/delegate/journal"
	"dfs/fs/meta"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/latency"
)

const (
	batchKeys    = 4096                   // limit on the keys that the ops of a batch write, as estimated here
	batchBytes   = 256 << 10              // maximum bytes of a batch's ops, or of their writes
	batchDelay   = 100 * time.Millisecond // an op waits this long for more ops, unless a caller waits for it
	fsyncWaitMax = 500 * time.Millisecond // longest wait of a batch for an fsync that is still storing bytes
	queueMax     = 16384                  // maximum ops that are not applied yet; further ones wait
	bytesMax     = 16 << 20               // maximum bytes of those ops
	queueAgeMax  = time.Second            // if the oldest op that is not applied is older, new ones wait
	delegatedMax = 1 << 17                // maximum delegated inodes, some 100 bytes each
	reserveCount = 8192                   // inode numbers reserved at once
	beginOp      = 1                      // op number in the empty batch of Manager.BeginJournal; real ops follow it
)

// Metadata is the replicated metadata below the Manager. All its ops go through the log, and its views have no overlay.
type Metadata interface {
	meta.Store
	// ApplyUnreleased returns when op is committed and this peer has applied it. It does not wait for the release.
	ApplyUnreleased(ctx context.Context, op meta.Op) (meta.Result, error)
	// ApplyUnder is like ApplyUnreleased, but applies op only if the given session has not ended. Otherwise it returns
	// fault.Conflict.
	ApplyUnder(ctx context.Context, session uint64, op meta.Op) (meta.Result, error)
	// Released returns when the entry at index is released.
	Released(ctx context.Context, index uint64) error
	// Newest returns the newest applied state.
	Newest() (kv.Reader, uint64)
	// ApplyBatch is like ApplyUnreleased, for a batch. It retries until ctx ends.
	ApplyBatch(ctx context.Context, b meta.Batch) ([]meta.BatchFailure, error)
	// Admit returns an error if op must not be proposed, for example because the disks are nearly full.
	Admit(op meta.Op) error
	// Wait returns nil when the channel is closed. It returns an error when ctx ends or this mount is cut off.
	Wait(ctx context.Context, done <-chan struct{}) error
}

// CoherenceDriver is the part of coherence.Driver that this package uses. The methods are documented there.
type CoherenceDriver interface {
	Read(ctx context.Context, obj coherence.CachedObject, fn func(meta.View) error) (valid time.Duration, err error)
	ReadDelegated(ctx context.Context, obj coherence.CachedObject, fn func() error) (valid time.Duration, err error)
	Ready(ctx context.Context) error
	LeaseUntil() (until time.Duration, ok bool)
	LeaseNumber() uint64
	Wake(ctx context.Context)
	AwaitFresh(ctx context.Context) error
	// InvalidateAttrs makes the kernel drop an inode's attributes, including those in replies that are on their way.
	InvalidateAttrs(ino meta.Ino)
	// ForgetAll makes the kernel drop all names and attributes.
	ForgetAll()
	Hold(exclusive bool, dirs ...meta.Ino) (end func())
	IsClean(obj coherence.CachedObject) bool
}

// Options are the options of a Manager. Session is required.
type Options struct {
	Session uint64
	Log     *slog.Logger
	Now     func() time.Time
	Journal *journal.Journal // nil: a crash of the daemon loses the ops that are not in the log
	// Refused is called for each inode of a local op that the log refused later. It may be nil.
	Refused func(ino meta.Ino, err error)
	// AnsweredEarly is called when op has changed ino, and its caller does not wait for the log. It is not called for
	// commits and access times, which the mount sends by itself. It may be nil.
	AnsweredEarly func(request context.Context, op meta.Op, ino meta.Ino)
	// LateLoss is called with that inode if the log has refused such an op, or a commit. It may be nil.
	LateLoss func(ino meta.Ino)
	// Undone is called with the paths of refused changes that programs saw succeed. It may be nil.
	Undone func(paths []string)
	// LockedIn reports whether a program here holds an exclusive lock on a file in dir. nil means never.
	LockedIn func(dir meta.Ino) bool
	// NotRedone is called when Redo leaves out a change of ino; 0: of any file. It may be nil.
	NotRedone func(ino meta.Ino)
	// TooLate is called instead if the changes of other mounts are the cause. It may be nil.
	TooLate  func(ino meta.Ino)
	Peer     cluster.PeerID // the owner of the journal
	UID, GID uint32         // own a rescued file whose owner nobody knows any more
	// Overtaken makes a copy from the late commits of a file that another mount has written to or removed. Unless wait
	// is set, it must not block. It calls done when a later daemon need not try again. nil: there are no copies.
	Overtaken func(ctx context.Context, file meta.LastKnownFileAttrs, commits []meta.Commit, wait bool, done func())
	// Rescued is called for an inode that is kept under another name than programs have given it. It may be nil.
	Rescued func(ino meta.Ino, partial bool)
	// InUse reports whether an inode may need a flush before its delegation ends, as an open file does. Only GiveUp of
	// that very inode then ends it. InUse must not call the Manager, nor wait for a caller of it. nil means never.
	InUse func(meta.Ino) bool
	// BeforeGiveUp is called when GiveUp has marked a delegation as ending. It flushes the writes that other mounts
	// must see together with the changes of a directory. It may be nil.
	BeforeGiveUp func(meta.Ino)
	// IsTaskFile reports whether only tasks have made the unlogged contents of a file. nil means never.
	IsTaskFile func(meta.Ino) bool
	// Promoted is called when an inode gets write-back caching by a rule. It must not block, and may be nil.
	Promoted func()
	// DelegatedMax limits the number of delegated inodes. Near the limit, the least recently used delegations end.
	// Inodes that are created beyond the limit are not delegated. Default 131,072.
	DelegatedMax int
	// Recall asks the mount of another session to end its delegation of an inode. nil: there is no other mount.
	Recall func(ctx context.Context, session uint64, ino meta.Ino) error
	// FlushClosed starts the delayed flushes of all closed files. The queue has a placeholder (a slot) for the commit
	// of each closed file, and the ops behind it are held back until the commit arrives. FlushClosed is called when a
	// caller, such as an fsync, waits for ops that are held back. It may be nil.
	FlushClosed func()
	// LogClosedIn returns when the log has the closed files that include selects. It may be nil.
	LogClosedIn func(ctx context.Context, include func(meta.Ino) bool) error

	Stretch func(time.Duration) time.Duration // lengthens time limits on slow machines and links; may be nil
}

// Manager manages the delegations of one mount. fs/vfs sends all its ops and reads of metadata through the Manager,
// which passes them on to the log and to fs/coherence if they concern ordinary inodes. It is safe for concurrent use.
type Manager struct {
	metadata     Metadata
	coherence    CoherenceDriver
	opts         Options
	startedAt    time.Time
	rescuedFiles rescuedFileLocations
	// unfinishedRescueErr says why the sender has left a rescue to the next daemon. It must not send that batch again.
	unfinishedRescueErr error

	mu          sync.Mutex
	session     uint64 // the current session; the journal and the batches always use the first one, Options.Session
	replaying   bool   // an earlier daemon's journal is being replayed; nothing counts as delegated
	delegations map[meta.Ino]*delegation
	lostFiles   map[meta.Ino]meta.LastKnownFileAttrs // of files whose delegations were taken away; see last_known.go
	opsViaLog   map[meta.Ino]int                     // number of ops that go through the log, by inode
	overlay     *meta.Overlay                        // writes of the ops that the log has not applied yet
	// for each key of the overlay: number of the newest op that wrote it
	lastWriteOf     map[string]uint64
	lastOpOn        map[meta.Ino]uint64 // for each inode with unapplied ops: number of the newest one
	queue           []queuedOp          // ops that must be sent, in order
	undecidedOps    []undecidedOp       // awaited ops that are not applied yet, in order
	queuedOpBytes   int                 // size of the ops that are not applied yet
	queuedFileBytes int64               // that these ops commit
	lastOp          uint64              // number of the newest op
	lastNameOp      uint64              // number of the newest op that changes a name
	lastAppliedOp   uint64              // the log has applied all ops up to this number
	// the overlay is outdated until this op is applied; see noteQuotaChange
	outdatedUntil     uint64
	oldestQueuedAt    time.Time               // time of the oldest op that is not applied yet
	progress          clock.ChangeBroadcaster // sent when the field lastAppliedOp has grown
	waiters           map[*opWaiter]bool      // callers that wait for ops
	delegationEnds    endingDelegationTracker
	slots             queuedCommitPlaceholders
	tryCount          uint64 // number of ops that were tried here
	acquirePlanner    dirAcquisitionPlanner
	nextIno           meta.Ino // reserved inode numbers are [nextIno, endIno)
	endIno            meta.Ino
	journaledSessions []uint64      // sessions for which BeginJournal has succeeded
	recalledAt        time.Duration // time of the last recall (see Manager.now); 0: never
	ruleChanges       uint64        // counts the entries that may have ended write-back caching somewhere

	carriedExtents []*blockstore.Extent // see carried.go; guarded by mu

	incomingMu      sync.Mutex
	incomingChanges []meta.Change // applied changes, until Manager.lock processes them; guarded by incomingMu

	opsQueued     chan struct{} // capacity 1: there are ops to send
	sendNow       chan struct{} // capacity 1: a caller waits for queued ops
	activeFsyncs  atomic.Int32  // fsyncs in progress
	writeThrough  atomic.Int32  // callers of WriteThrough
	owedCopyCount atomic.Int32  // conflict copies that wait in the journal
	nearLimit     chan struct{} // capacity 1: there are nearly too many delegations
	acquireWanted chan struct{} // capacity 1: there is a directory to take
}

// delegation is the state of one delegated inode.
type delegation struct {
	typ          meta.InodeType // 0 if it is not known yet
	hasWriteBack bool           // see Manager.HasWriteBack
	// inOldDir is set for an inode that existed before it was delegated (by an AcquireDelegations op). It is also set
	// for a file that was created in such a directory, or moved into one. Most ops on these inodes are answered only
	// when they are in the log; removals and changes of the atime are answered at once.
	inOldDir bool
	// byRule says that hasWriteBack is set only because of commit=writeback. rulesSeen is Manager.ruleChanges at the
	// last check of that rule.
	byRule       bool
	rulesSeen    uint64
	unreleased   bool   // its AcquireDelegations op is not known to be released, so other kernels may still cache it
	confirmed    bool   // the state contains the delegation
	ending       bool   // the end of the delegation was requested
	recalled     bool   // GiveUp has requested it, so it stays requested
	removed      bool   // a queued removal ends the delegation; see trashed.go
	attrsCached  bool   // the kernel may have cached its attributes since the newest op
	harmlessUpTo uint64 // the queued ops on it up to this number only create it or set its atime
	// directory in which this mount created the inode, or to which it moved the inode; 0 if that is not known
	dir       meta.Ino
	lastUsed  time.Duration           // time of the last op on it (see Manager.now)
	lastKnown meta.LastKnownFileAttrs // of a file in a new directory
}

// queuedOp is a local op that the log has not applied yet.
type queuedOp struct {
	number           uint64
	op               meta.Op
	opWithConditions meta.Op // op with its conditions, as the journal and the log get it
	callerWaits      bool    // its caller was not answered early
	bytes            int
	queuedAt         time.Time
	keys             []string
	inos             []meta.Ino
	ticket           journal.Ticket
	placeholderFor   meta.Ino       // if not 0, op is a placeholder for the next commit of this file
	replacedTicket   journal.Ticket // an earlier record with the same number: a placeholder, or op without its mark
}

// isAwaited reports whether q is marked as awaited; see awaited.go.
func (q *queuedOp) isAwaited() bool { return meta.AsConditional(q.opWithConditions).IsAwaited() }

// New returns the Manager of a mount.
func New(metadata Metadata, coh CoherenceDriver, opts Options) *Manager {
	if opts.Log == nil {
		opts.Log = slog.New(slog.DiscardHandler)
	}
	if opts.Now == nil {
		opts.Now = time.Now
	}
	if opts.Stretch == nil {
		opts.Stretch = latency.Unscaled
	}

	opts.DelegatedMax = cmp.Or(opts.DelegatedMax, delegatedMax)
	m := &Manager{
		metadata:      metadata,
		coherence:     coh,
		opts:          opts,
		startedAt:     opts.Now(),
		opsQueued:     make(chan struct{}, 1),
		sendNow:       make(chan struct{}, 1),
		nearLimit:     make(chan struct{}, 1),
		acquireWanted: make(chan struct{}, 1),
		slots:         queuedCommitPlaceholders{byFile: map[meta.Ino]uint64{}, flushWanted: make(chan struct{}, 1)},
		delegationEnds: endingDelegationTracker{
			inFlight:        map[meta.Ino]int{},
			backgroundQueue: make(chan []meta.Ino, 1),
		},
		session:       opts.Session,
		waiters:       map[*opWaiter]bool{},
		lastOp:        beginOp,
		lastAppliedOp: beginOp,
	}
	m.delegationEnds.anyTrashed = make(chan struct{}, 1)
	m.initTables()
	return m
}

func (m *Manager) initTables() {
	m.lostFiles = map[meta.Ino]meta.LastKnownFileAttrs{}
	m.delegations = map[meta.Ino]*delegation{}
	m.opsViaLog = map[meta.Ino]int{}
	m.overlay = new(meta.Overlay)
	m.lastWriteOf = map[string]uint64{}
	m.lastOpOn = map[meta.Ino]uint64{}
}

// Applied notes the changes of a log entry; the next call of Manager.lock processes them. Call it in log order, after
// the replica has applied the entry. Applied must not block, because that would stall the log. So it does not take mu,
// which may be held during a write to the journal.
func (m *Manager) Applied(c meta.Change) {
	newRule := c.NewWriteBackRule || c.NewLayout
	if len(c.Delegated)+len(c.Acquired)+len(c.Ended)+len(c.Gone)+len(c.QuotaChanged)+len(c.Trashed) == 0 && !newRule {
		return
	}

	// The lists are used after this call has returned, so they are copied.
	c = meta.Change{
		Session:      c.Session,
		Delegated:    slices.Clone(c.Delegated),
		Acquired:     slices.Clone(c.Acquired),
		Ended:        slices.Clone(c.Ended),
		Gone:         slices.Clone(c.Gone),
		QuotaChanged: slices.Clone(c.QuotaChanged),
		Trashed:      slices.Clone(c.Trashed),

		NewWriteBackRule: newRule,
	}

	m.incomingMu.Lock()
	defer m.incomingMu.Unlock()
	m.incomingChanges = append(m.incomingChanges, c)
	if len(c.Trashed) > 0 {
		clock.Wake(m.delegationEnds.anyTrashed)
	}
}

// lock locks mu. It then updates the table of delegations with the changes that Manager.Applied has noted.
func (m *Manager) lock() {
	m.mu.Lock()
	m.incomingMu.Lock()
	incoming := m.incomingChanges
	m.incomingChanges = nil
	m.incomingMu.Unlock()
	for _, c := range incoming {
		m.processChange(c)
	}
}

func (m *Manager) processChange(c meta.Change) {
	if c.NewWriteBackRule {
		m.ruleChanges++
	}
	if c.Session == m.session {
		for _, ino := range c.Delegated {
			if m.delegations[ino] == nil {
				m.addDelegation(ino, &delegation{lastUsed: m.now()})
			}
			m.delegations[ino].confirmed = true
		}
		for _, t := range c.Acquired {
			m.addDelegation(t.Ino, m.acquirePlanner.newDelegation(t, m.now()))
		}
	}

	m.noteQuotaChange(c.QuotaChanged)
	for _, ino := range c.Ended {
		if held := m.delegations[ino]; held != nil && !((held.ending || held.removed) && c.Session == m.session) {
			m.keepLastKnown(ino, held)
		}
		delete(m.delegations, ino)
	}
	for _, ino := range c.Gone {
		delete(m.delegations, ino)
	}

	for _, ino := range c.Trashed {
		if m.delegations[ino] != nil {
			m.delegationEnds.trashedInodes = append(m.delegationEnds.trashedInodes, ino)
		}
	}
}

// addDelegation adds a delegation. The caller holds mu.
func (m *Manager) addDelegation(ino meta.Ino, held *delegation) {
	m.delegations[ino] = held
	if len(m.delegations) > m.opts.DelegatedMax/8*7 {
		clock.Wake(m.nearLimit)
	}
}

// now returns the time since the mount began.
func (m *Manager) now() time.Duration { return m.opts.Now().Sub(m.startedAt) }

// Reset reports that a snapshot has replaced the state. It reads the delegations of this mount from the new state.
func (m *Manager) Reset() error {
	m.lock()
	session := m.session
	m.mu.Unlock()

	r, index := m.metadata.Newest()
	v := meta.NewView(r, index)
	defer v.Close()
	inos, err := v.DelegatedTo(session, 0, math.MaxInt)
	if err != nil {
		return err
	}

	m.lock()
	defer m.mu.Unlock()
	now := m.now()
	old := m.delegations
	m.outdatedUntil = m.lastOp
	m.ruleChanges++
	m.delegations = map[meta.Ino]*delegation{}
	for _, ino := range inos {
		held := old[ino]
		if held == nil { // an AcquireDelegations op in the snapshot may have delegated it, and may not be released yet
			held = &delegation{lastUsed: now, unreleased: true}
		}
		held.confirmed = true
		m.delegations[ino] = held
	}

	for ino, held := range old {
		m.keepLastKnown(ino, held)
		if m.lastOpOn[ino] == 0 || m.delegations[ino] != nil {
			continue
		}
		if _, err := v.Stat(ino); errors.Is(err, fault.NotExist) { // created here, and not in the log yet
			held.confirmed = false
			m.delegations[ino] = held
		}
	}
	return nil
}

// BeginJournal records in the state that session has a journal. Normally, when a session ends, the extents that it has
// stored but not committed are deleted. But a commit in the journal may still need them. So after BeginJournal the
// extents are kept until this daemon has no more use for the journal (EndJournal), or a later daemon has replayed it
// (Redo). Call BeginJournal before the first op, and again for each new session.
func (m *Manager) BeginJournal(ctx context.Context, session uint64) error {
	_, err := m.metadata.ApplyBatch(ctx, meta.Batch{For: session, Upto: beginOp, Peer: m.opts.Peer, In: m.opts.Session})
	if err != nil {
		return err
	}
	m.lock()
	defer m.mu.Unlock()
	m.journaledSessions = append(m.journaledSessions, session)
	return nil
}

// HasJournal reports whether BeginJournal has succeeded for session.
func (m *Manager) HasJournal(session uint64) bool {
	m.lock()
	defer m.mu.Unlock()
	return slices.Contains(m.journaledSessions, session)
}

// EndJournal undoes BeginJournal for all sessions of this daemon. It does nothing if a later daemon would still have
// work to redo: an op is not applied yet, or a record of the journal is still needed.
func (m *Manager) EndJournal(ctx context.Context) error {
	m.lock()
	begun := m.journaledSessions
	unapplied := m.lastOp - m.lastAppliedOp
	m.mu.Unlock()
	if unapplied > 0 || (m.opts.Journal != nil && m.opts.Journal.Live() > 0) {
		return nil
	}
	for _, s := range begun {
		if _, err := m.metadata.ApplyBatch(ctx, meta.Batch{For: s}); err != nil {
			return err
		}
	}
	return nil
}

// SetSession switches to a new session after the old one has ended. The old session's delegations have ended with it.
// Ops that are still queued will be sent nevertheless.
func (m *Manager) SetSession(session uint64) {
	m.lock()
	defer m.mu.Unlock()
	for ino, h := range m.delegations {
		m.keepLastKnown(ino, h)
	}
	m.session = session
	m.delegations = map[meta.Ino]*delegation{}
}

// Delegated reports whether ino is delegated to this mount.
func (m *Manager) Delegated(ino meta.Ino) bool {
	m.lock()
	defer m.mu.Unlock()
	return m.isDelegatedLocked(ino)
}

func (m *Manager) isDelegatedLocked(ino meta.Ino) bool {
	h := m.delegations[ino]
	return h != nil && !h.ending && !h.removed && !h.unreleased && !m.replaying
}

// HasWriteBack reports whether ino has write-back caching: it is delegated, and was created in a new directory of this
// mount or lies in a tree with commit=writeback. A close need not commit such a file. It is false without a lease.
func (m *Manager) HasWriteBack(ino meta.Ino) bool {
	m.lock()
	defer m.mu.Unlock()
	return m.isDelegatedLocked(ino) && m.checkRule(ino).hasWriteBack && m.hasLease()
}

// HasWriteBackByRule implements vfs.Delegations.
func (m *Manager) HasWriteBackByRule(ino meta.Ino) bool {
	m.lock()
	defer m.mu.Unlock()
	return m.isDelegatedLocked(ino) && m.checkRule(ino).byRule
}

// InOldDir reports whether ino is delegated and belongs to a directory that existed before this mount took it. A close
// must commit such a file, but does not end the delegation.
func (m *Manager) InOldDir(ino meta.Ino) bool {
	m.lock()
	defer m.mu.Unlock()
	return m.isDelegatedLocked(ino) && m.checkRule(ino).inOldDir
}

// hasLease reports whether the mount may answer now.
func (m *Manager) hasLease() bool {
	_, ok := m.coherence.LeaseUntil()
	return ok
}

// MarkEnding notes that the delegation of ino is about to end. From now on ops on ino go through the log. The caller
// must then call GiveUp, which ends the delegation.
func (m *Manager) MarkEnding(ino meta.Ino) {
	m.lock()
	defer m.mu.Unlock()
	if h := m.delegations[ino]; h != nil {
		h.ending = true
	}
}

// Status is the number of delegations and waiting ops.
type Status struct {
	Held  int   // delegated inodes
	Queue int   // ops that are not applied yet
	Bytes int64 // of files, which these ops commit
}

// Status returns the current numbers.
func (m *Manager) Status() Status {
	m.lock()
	defer m.mu.Unlock()
	return Status{Held: len(m.delegations), Queue: int(m.lastOp - m.lastAppliedOp), Bytes: m.queuedFileBytes}
}
