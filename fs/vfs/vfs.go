// Package vfs implements the file system of a mount: files, directories and handles, by inode number. The packages that
// talk to the kernel (fs/mount/fuse, fs/mount/winfsp) call it for every request. Package vfs itself uses no FUSE
// library and stores nothing durable. It reads names and attributes from views. A view is a snapshot of the metadata at
// one log index, and fs/coherence chooses that index. Changes of metadata go through the log. The bytes of files go
// directly to and from the peers.
//
// Three terms recur. A change of metadata, called an op, is committed when a majority of the voters has it in their
// logs. It is released when every mount has dropped the old state from its kernel's cache; only then do other mounts
// show it (fs/coherence). An inode is delegated to a mount if only that mount may change it. Another mount that needs
// the inode must first recall the delegation (fs/delegate).
//
// The kernel may cache answers only while the mount has its lease, which it renews with the leader. A session is one
// daemon's membership in the cluster; it ends after a long silence, and takes the mount's locks and delegations with
// it. Two local stores outlive a daemon: the journal has closed files that are not committed yet (journal.go), and the
// ledger has the handles and locks that the next daemon inherits (inherit.go).
//
// Package writeback decides what happens to written bytes, and this package carries out its actions (flush_run.go). The
// handles of a file share one buffer. A flush takes bytes from the buffer, stores them at peers as extents, and enters
// them in the file's map with a Commit op. A file is flushed when it is closed or synced, when memory is short, and
// when another mount recalls it (AnswerRecall). It is also flushed before its writer changes a name (write_order.go),
// after one second without writes, or after five seconds of continued writes. The buffer is divided into aligned
// windows of 4 MiB, and a full window is flushed at once.
//
// Costs: a WRITE of 1 MiB is one copy into the buffer, without a round trip. The flush of a full window, or of a small
// file, costs one request to each peer that stores a replica, and at most one Commit op. A READ opens one view of the
// local metadata. It needs no round trip if the bytes were read ahead, or if programs read the same megabyte again and
// again (package readahead, push.go). Small files that are read in a row share their round trips (siblings.go).
//
// A flush ends when this peer has applied its Commit, which is usually before the release. Some calls promise that
// other mounts see the bytes, so they also wait for the release: close, fsync, locks, Seek, Fallocate and AnswerRecall.
// In a delegated directory that this mount has created, close does not wait for the release, because no other mount has
// the file in its cache.
//
// A new file is delegated to the mount that created it. If a program sets attributes during the delegation (as with
// chmod), they need no op of their own: they become part of the file's next Commit. What a close does depends on the
// file's directory:
//   - In an ordinary directory, close commits the file and ends its delegation.
//   - In an existing directory that is delegated to this mount, close commits the file, and the file stays delegated.
//   - In a delegated directory that this mount has created, close only writes the bytes to a journal on the local disk
//     (journal.go). The flush follows a tenth of a second later, or when another mount recalls the file. Such
//     delayed flushes of many files share their requests to the peers (flush_delayed.go, flush_batch.go). The same
//     holds in an existing directory with commit=writeback, once it is delegated (write_back_trees.go).
//
// FS has the calls of the mount. Parts with a state of their own have their own types: openFileTable (nodes and
// handles), quotaAccount, pendingAtimes, delayedFlushes and cachePusher. File locks are in package locking, which
// changes buffers and handles only through locks_buffers.go. The files of one subject have a common beginning:
//
//	names, dir, attr, xattr, open   the calls on names, attributes and handles
//	read, siblings, push            reads, and bytes that are fetched before programs ask for them
//	write, quota, space, saves      writes, and the room that they need
//	flush, sync, journal            the way of written bytes to the peers and to disk
//	barrier, writers, write_order   the flushes that keep writes in order with names, locks and snapshots
//	conflict, rescue                copies of bytes that cannot go into their file
//	inherit, spool                  what the next daemon takes over
//
// The tree shows the lock order, outer first; package locking adds its own mutexes to it. Each lock not named mu is a
// channel with one slot, so that a wait for it can be canceled. None named mu may be held during a call of meta.Store,
// BlockPool or Coherence.
//
//	quotaAccount.settleLock, fsyncGroup.lock, noWritersPromise.proposeLock
//	  node.flushLock      orders the flushes and truncations of one file
//	    node.mergeLock, delayedFlushes.mu, the mu of readahead.Sequences and then of readahead.Sequence
//	      openFileTable.mu  tables of nodes and handles
//	        node.mu         one file's state
//	          the mu of delegate.Manager, under which it calls FS.InUse
//	          readahead.Cache.mu, delegationEndQueue.mu, cachePusher.mu, siblingPrefetcher.mu
//	            the mu of pendingAtimes, flushBacklog, saveBursts, quotaAccount, readahead.Loan,
//	            saveTable, backgroundGroup, writerTable, loss; the mutex openFileTable.nodesMu
package vfs

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/hotspot"
	"dfs/blockstore/placement"
	"dfs/fs/coherence"
	"dfs/fs/extent"
	"dfs/fs/history/trash/origin"
	"dfs/fs/meta"
	"dfs/fs/vfs/locking"
	"dfs/fs/vfs/loss"
	"dfs/fs/vfs/program"
	"dfs/fs/vfs/readahead"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// BlockPool stores extents at peers and reads them.
type BlockPool interface {
	// Write stores data at peers. The length of data is a multiple of blockstore.Size. Write returns the new extents,
	// in order; their field Off is relative to the start of data. The caller may reuse data afterwards. The note is
	// stored with each extent, and names the file that the extent was written for. If withSync is true, the peers sync
	// the extents to disk before Write returns. The error is fault.NoSpace if the peers are too full for the layout w.
	Write(
		ctx context.Context, data []byte, note blockstore.ExtentOwner, w placement.Layout, withSync bool,
	) ([]extent.Extent, error)
	// WriteAll is like Write with withSync set to false, but stores several buffers. notes has one note for each
	// buffer. Each peer gets one request for all buffers. After an error, none of the buffers counts as stored.
	WriteAll(
		ctx context.Context, data [][]byte, notes []blockstore.ExtentOwner, w placement.Layout,
	) ([][]extent.Extent, error)
	// Read fills p, which is s.Bytes() long, with verified blocks. It returns fault.NotExist or fault.Damaged if there
	// is no valid replica.
	Read(ctx context.Context, s blockstore.Span, l placement.ExtentLocation, p []byte) error
	// Discard schedules the deletion of an extent that was stored but will never be committed. note is the note that
	// was passed to Write.
	Discard(s blockstore.Span, note blockstore.ExtentOwner, peers []cluster.PeerID)
	PeerExtentSyncer
}

// PeerExtentSyncer syncs extents to disk.
type PeerExtentSyncer interface {
	// Sync returns when all peers at these locations have synced their extents. If some peers do not answer, Sync still
	// succeeds as long as one peer of each location has synced. The result "failed" lists the peers that did not sync.
	// Only a patient Sync waits for a silent peer whose link may merely be full.
	Sync(ctx context.Context, at []placement.ExtentLocation, patient bool) (failed []cluster.PeerID, err error)
	// RestartMark returns the current time, as a timestamp that is never 0. Its purpose is to be passed to
	// RestartedSince later. RestartedSince reports whether a peer has restarted after that timestamp, according to the
	// peer's latest answer. A restarted peer may have lost extents that it received earlier, even if a later Sync
	// succeeds.
	RestartMark() uint64
	RestartedSince(peer cluster.PeerID, moment uint64) bool
}

// Coherence decides which state may answer a request, and whether the kernel may cache the answer.
type Coherence interface {
	// Read calls fn with a view that is recent enough to answer a request about obj. Read first waits until this mount
	// has a lease, and until a pending change of obj is released. The result "valid" is how long the kernel may cache
	// the answer; 0: not at all.
	Read(ctx context.Context, obj coherence.CachedObject, fn func(meta.View) error) (valid time.Duration, err error)
	// Hold announces a request during which the kernel holds its locks on dirs. Invalidations in these directories
	// would block until the request is answered. The caller must call the returned function when it answers the
	// request. The parameter "exclusive" is true for requests that change names, and false for look-ups.
	Hold(exclusive bool, dirs ...meta.Ino) (end func())
	// IsClean reports whether all changes of obj are released, so that Read need not wait for one.
	IsClean(obj coherence.CachedObject) bool
	// InvalidateAttrs makes the kernel drop the cached attributes and ACLs of an inode. The kernel also ignores the
	// attributes in replies that are already on their way.
	InvalidateAttrs(ino meta.Ino)
	// LeaseNumber returns the number of the current lease. If the number has changed since an answer was read, the
	// kernel must not cache that answer.
	LeaseNumber() uint64
	// Wake ends the idle state of the mount. Requests through a handle call it, unless they begin with Read.
	Wake(ctx context.Context)
	// AwaitFresh waits until this mount has a lease, and its kernel shows nothing that it has cached before that lease.
	AwaitFresh(ctx context.Context) error
}

// Proposer changes the metadata without waiting for the release. A background flush must not wait for the release,
// because that could deadlock. The release waits until the kernels have dropped their cached pages of the file. A
// kernel cannot drop a page that it has locked for a request, and that request may be waiting for the flush.
type Proposer interface {
	// ApplyUnreleased returns when op is committed and applied here.
	ApplyUnreleased(ctx context.Context, op meta.Op) (meta.Result, error)
	// ApplyUnder is like ApplyUnreleased, but applies op only within the given session of this daemon. If that session
	// has ended, it changes nothing and returns fault.Conflict. If this peer cannot learn whether the op was applied,
	// as can happen when it is cut off, the error is a *meta.UnknownOutcome. If the log has refused the op,
	// Result.Index names that entry, which is released only after all earlier ones.
	ApplyUnder(ctx context.Context, session uint64, op meta.Op) (meta.Result, error)
	// Released returns when the entry at index is released. From then on, every view from Coherence contains the entry.
	// If the entry is already released, Released returns nil even if ctx has ended.
	Released(ctx context.Context, index uint64) error
}

// Delegations manages the directories and files that only this mount may change. fs/delegate implements it.
type Delegations interface {
	// Delegated reports whether ino is delegated to this mount.
	Delegated(ino meta.Ino) bool
	// HasWriteBack reports whether ino is delegated as part of a directory that this mount has created, or of a tree
	// with commit=writeback. A close need not commit such a file, because another mount recalls it before it looks.
	HasWriteBack(ino meta.Ino) bool
	// HasWriteBackByRule reports whether only commit=writeback gives ino write-back caching, and not a new directory.
	HasWriteBackByRule(ino meta.Ino) bool
	// InOldDir reports whether ino is delegated as part of a directory that already existed when this mount got its
	// delegation. A close must commit such a file, but does not end the delegation.
	InOldDir(ino meta.Ino) bool
	// InWriteBackTree reports whether commit=writeback applies to ino, delegated or not.
	InWriteBackTree(ino meta.Ino) bool
	// IsCreationQueued reports whether this mount has created ino, and the log does not have it yet.
	IsCreationQueued(ino meta.Ino) bool
	// BeginFsync announces an fsync, so that the fsync's Commit op can travel to the log in one batch with the queued
	// ops. (Ops on delegated inodes wait in a local queue before they are sent to the log.) The caller must call the
	// returned function when the fsync returns.
	BeginFsync() (end func())
	// ReserveSlot reserves a place in the queue of ops for the next commit of ino, so that the commit reaches the log
	// before later ops. It returns 0 if it has reserved no new place. The caller must call FreeSlot when the flush has
	// ended, even after an error.
	ReserveSlot(ino meta.Ino) (slot uint64)
	FreeSlot(ino meta.Ino, slot uint64)
	// SlotPrecedesNames reports whether a change of a name is queued behind the reserved place of ino.
	SlotPrecedesNames(ino meta.Ino) bool
	// WaitLogged returns when all ops that were queued before the call are in the log.
	WaitLogged(ctx context.Context) error
	// WaitLoggedFor is WaitLogged for the ops and reserved places of some inodes. It does not report refused ops.
	WaitLoggedFor(ctx context.Context, inos ...meta.Ino) error
	// HasQueuedOps reports whether WaitLoggedFor would have to wait for ino.
	HasQueuedOps(ino meta.Ino) bool
	// MarkEnding announces that the caller will soon call GiveUp for ino. From now on, a call that changes ino waits
	// until its op is in the log.
	MarkEnding(ino meta.Ino)
	// GiveUp ends the delegation of ino. The log gets all queued ops first.
	GiveUp(ctx context.Context, ino meta.Ino) error
}

// Caller identifies the user of a request.
type Caller struct {
	UID, GID uint32
	Umask    uint32 // removed from the modes of new files; ignored in a directory with a default ACL
}

// Attr has the attributes of a file. The kernel may cache them until the time Until on the clock Options.Boot; 0: not
// at all.
type Attr struct {
	Inode meta.Inode
	Until time.Duration
}

// Entry is the answer to a look-up of a name. If there is no such name, Inode.Ino is 0. The kernel may cache the name,
// or its absence, until EntryUntil, and the attributes until AttrUntil.
type Entry struct {
	Inode      meta.Inode
	EntryUntil time.Duration
	AttrUntil  time.Duration
}

// FS is the file system of one mount. All methods are safe for concurrent use. A method returns the errors of the ops
// that it proposes. In addition, fault.Stale means that the inode is gone, and fault.Invalid that the handle is
// unknown.
type FS struct {
	store       meta.Store
	proposer    Proposer
	delegations Delegations // nil in a visit; see Options
	blocks      BlockPool
	losses      *loss.Tracker
	noWriters   noWritersPromise
	coherence   Coherence
	opts        Options

	session           atomic.Uint64 // the present session
	sessions          sync.Map      // has the present session and all earlier ones as keys
	dirtyBytes        atomic.Int64  // memory that the buffers of all files use, in bytes
	stuckBytes        atomic.Int64  // the part of dirtyBytes whose flush the drive refuses (stuck_bytes.go)
	bytesAwaitingRoom atomic.Int64  // the part of stuckBytes that is refused because the drive is full
	pendingCopies     sync.Map      // has as keys the conflict copies whose bytes are only in memory
	spooling          atomic.Bool   // set by Resume: small writes are copied into the ledger
	lastReadErrorLog  atomic.Int64  // when a failed read was last logged
	background        backgroundGroup
	// backgroundCtx is for work that a stop may cut short: atimes, ends of delegations and conflict copies. It ends
	// backgroundWaitMax after the context of Run.
	backgroundCtx    context.Context
	cancelBackground context.CancelFunc
	readAhead        *readahead.Cache
	siblings         siblingPrefetcher
	pusher           cachePusher
	delegationEnds   delegationEndQueue
	unpinnedDrafts   unpinnedDrafts
	delayedFlushes   delayedFlushes
	saveBursts       saveBursts
	saves            saveTable
	nearlyFull       nearlyFullCache
	roomClaims       roomClaims
	unlinks          unlinkCounts
	removalsInFlight atomic.Int32 // running unlinks and renames, which may still call noteRemovedHere
	quotaAccount     quotaAccount
	lastRecordNumber atomic.Uint64 // number of the newest journal record
	mergeCounts      overlayMergeCounts
	announced        announcedWrites
	writesSeen       logRange // the entries whose writes the nodes have been told of
	locks            *locking.Manager
	atimes           pendingAtimes
	removalTracker   *origin.RemovalTracker
	leaseLosses      atomic.Uint64 // counts lost leases; reset to 0 when a write finds the lease renewed
	programs         *program.Classifier
	inherited        inheritedState
	files            openFileTable
	writers          *writerTable

	writeThroughCallers atomic.Int32 // see WriteThrough
}

// New returns a file system with its metadata in store and its bytes in blocks. coh decides which state of the metadata
// may answer a request. It panics if opts lacks a required part.
func New(store meta.Store, blocks BlockPool, coh Coherence, opts Options) *FS {
	if names := opts.missingParts(); len(names) > 0 {
		panic("vfs: the options lack " + strings.Join(names, ", "))
	}

	opts.setDefaults()
	f := &FS{
		store:       store,
		proposer:    opts.Proposer,
		delegations: opts.Delegations,
		blocks:      blocks,
		coherence:   coh,
		opts:        opts,
		programs:    program.NewClassifier(time.Now, opts.Describe),
	}
	f.removalTracker = origin.New(time.Now, f.programs.Describe) // so both share one read of /proc

	f.backgroundCtx, f.cancelBackground = context.WithCancel(context.Background())
	f.atimes.fs = f
	f.delayedFlushes.fs = f
	f.pusher.fs = f
	f.pusher.readCounts = hotspot.NewCounter[fileStretch](countedStretchesMax, pushReadThreshold, pushReadThreshold)
	f.files = newOpenFileTable(f)
	f.writers = newWriterTable()
	f.quotaAccount = newQuotaAccount(f)

	f.sessions.Store(opts.Session, nil)
	f.session.Store(opts.Session)
	f.lastRecordNumber.Store(uint64(opts.Now().UnixNano())) // above the record numbers of earlier daemons

	f.readAhead = f.newReadAheadCache(opts.AheadBytes)
	f.siblings.fs = f
	f.siblings.cache = f.newReadAheadCache(siblingCacheBytes)
	f.saves.files = map[meta.Ino]*inPlaceSave{}
	f.delegationEnds.recalled = map[meta.Ino]bool{}
	f.noWriters.proposeLock = make(chan struct{}, 1)

	f.losses = openLosses(&f.opts)
	f.restoreFromLedger()
	f.announced.positionRecord, f.announced.position = opts.Ledger.TakePosition()
	f.locks = f.newLockManager()
	return f
}

func (f *FS) now() meta.Time { return meta.Time(f.opts.Now().UnixNano()) }

// withNewest calls fn with the newest applied state, even if that state is not released yet. It returns fault.Busy
// while this peer is still fetching the state from others, because until then the local state is empty, and would make
// every inode look missing.
func (f *FS) withNewest(fn func(meta.View) error) error {
	v, err := f.store.At(0)
	if err != nil {
		return err
	}
	defer v.Close()
	if v.Index() == 0 {
		return fault.New("vfs", fault.Busy, "the state is being fetched from the others")
	}
	return fn(v)
}

// statePoll is the pause between checks whether the state has been fetched.
const statePoll = 20 * time.Millisecond

// awaitNewest is like withNewest, but waits while the state is being fetched. It does not wait for the lease, because
// that could deadlock: getting the lease may need a kernel lock that the current request holds.
func (f *FS) awaitNewest(ctx context.Context, fn func(meta.View) error) error {
	for {
		err := f.withNewest(fn)
		if !errors.Is(err, fault.Busy) {
			return err
		}
		if cutOff := f.opts.CutOff(); cutOff != nil {
			return cutOff
		}
		if !clock.Sleep(ctx, statePoll) {
			return fault.WrapKind("wait for the state", fault.KindOfContext(ctx), ctx.Err())
		}
	}
}

// Writable returns the reason why nothing can be changed now, or nil. Some operating systems do not tell a program that
// its change has failed. Their mounts call Writable to refuse the change in advance.
func (f *FS) Writable() error { return cmp.Or(f.opts.CutOff(), f.opts.Leaving()) }
