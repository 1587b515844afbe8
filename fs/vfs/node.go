package vfs

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"dfs/blockstore/placement"
	"dfs/fs/delegate/journal"
	"dfs/fs/ledger"
	"dfs/fs/meta"
	"dfs/fs/vfs/program"
	"dfs/fs/vfs/refill"
	"dfs/fs/writeback"
	"dfs/net/clock"
	"dfs/net/fault"
)

// node is this mount's state of one inode that is open, has uncommitted changes, is delegated to this mount, or is in
// use by a request. Other inodes have no node; all their state is in the metadata.
type node struct {
	ino       meta.Ino
	flushLock chan struct{} // a lock that orders the file's flushes and truncations; see lockFlush
	mergeLock chan struct{} // a lock for the merges of mapped pages; see mergePages
	pins      int           // handles, requests and flushes that use the node; guarded by openFileTable.mu

	// rescueOnly marks the private node of a rescue (see storeRescuedBytes). Neither openFileTable, the ledger nor the
	// counters of FS know such a node.
	rescueOnly bool

	quotas       atomic.Pointer[knownQuotas]      // cached result of quotaAccount.byteQuotas
	loggedLayout atomic.Pointer[placement.Layout] // layout of the last bytes that travelled in the log; nil: none did
	lastName     atomic.Pointer[lastKnownName]    // nil if it is unknown, or if this mount has removed the file
	fsyncs       fsyncGroup
	changes      dataChanges
	openCount    atomic.Int32 // number of handles

	creatorHasOpen atomic.Bool // this mount has created the file, and no handle of it was closed since
	adopted        atomic.Bool // FS.adoptDelegation has marked the buffer as delegated

	truncatesInFlight atomic.Int32 // running truncations to size 0, whose save may have no handle yet

	lastRetryAt time.Time   // when FS.Run last repeated a failed flush; only its goroutine uses this
	nameless    atomic.Bool // the file was seen without a name while the log had all locks of this mount

	mu           sync.Mutex
	file         writeback.File          // uncommitted writes; lock with FS.lockNode to change them
	activeWrites int                     // write calls in progress
	becameBusy   clock.ChangeBroadcaster // see node.untilBusy
	mappers      program.Kind            // kinds of the programs whose handles could ever map the file for writing
	countedUsage bufferUsage             // what the counters of FS include for this file
	// flushProgress is signalled when a flush ends, begins to wait, or gets the answer to its op.
	flushProgress    clock.ChangeBroadcaster
	journalRefs      []journalRecordRef           // the file's journal records that are still needed, in order
	lastRead         meta.Time                    // when uncommitted bytes were last read
	writers          int                          // handles open for writing
	refills          *refill.ReadWriteRaceTracker // nil without writers
	mappable         mappableState
	extentsPerWindow map[int64]int // by the window's offset; see countFragmentsLocked
	pushes           filePushes
	createdInode     *meta.Inode    // the new inode, if this mount created the file; nil after the last close
	ledgerRecord     *ledger.Record // nil until the file is written
	spool            writeSpool

	// lastCtime is the last result of timeAfterCtime, and is guarded by mu. The buffer cannot keep it, because a write
	// drops an uncommitted change of the mtime together with its ctime.
	lastCtime meta.Time
}

func newNode(ino meta.Ino) *node {
	n := &node{ino: ino, flushLock: make(chan struct{}, 1), file: writeback.File{Ino: ino}}
	n.mergeLock = make(chan struct{}, 1)
	n.fsyncs.lock = make(chan struct{}, 1)
	return n
}

// addHandle counts a new handle. The caller holds n.mu.
func (n *node) addHandle(h *openHandle) {
	n.openCount.Add(1)
	if h.mode.Write {
		n.countWriters(1)
	}
	if h.mode.allowsWritableMap() {
		n.mappable.handles++
		n.mappers |= h.writerKind()
	}
}

// countWriters adds delta to the number of handles that can write, and keeps n.refills only while there is one. The
// caller holds n.mu.
func (n *node) countWriters(delta int) {
	n.writers += delta
	if n.writers == 0 {
		n.refills = nil
	} else if n.refills == nil {
		n.refills = new(refill.ReadWriteRaceTracker)
	}
}

// bufferUsage is one file's share of the counters of FS that have the same names.
type bufferUsage struct{ dirtyBytes, stuckBytes, bytesAwaitingRoom int64 }

// usageOf returns the share that file has in those counters now.
func usageOf(file *writeback.File) bufferUsage {
	u := bufferUsage{dirtyBytes: file.Cost()}
	if file.Stuck() {
		u.stuckBytes = u.dirtyBytes
	}
	if file.WaitsForRoom() {
		u.bytesAwaitingRoom = u.dirtyBytes
	}
	return u
}

// journalRecordRef refers to one of a file's records in the journal.
type journalRecordRef struct {
	number uint64
	journal.Ticket
}

// lockNode locks n for a change of n.file, and returns the time, session and record number that the methods of n.file
// take as an argument. unlockNode must follow.
func (f *FS) lockNode(n *node) writeback.EventContext {
	applied := f.appliedIndex()
	n.mu.Lock()
	return writeback.EventContext{
		Now:     f.opts.Now(),
		Session: f.session.Load(),
		Record:  f.lastRecordNumber.Add(1),
		Applied: applied,
	}
}

// unlockNode ends a change of n.file. It passes a new flush error to the handles, writes the pending journal records,
// updates the ledger and the counts of dirty bytes, and unlocks n.
func (f *FS) unlockNode(n *node) {
	if n.rescueOnly {
		n.mu.Unlock()
		return
	}

	if err := n.file.TakeError(); err != nil {
		f.recordFlushError(n.ino, err)
	}

	f.writeJournalRecords(n)
	f.updateLedgerRecord(n)

	usage := usageOf(&n.file)
	f.dirtyBytes.Add(usage.dirtyBytes - n.countedUsage.dirtyBytes)
	if usage.stuckBytes > 0 || n.countedUsage.stuckBytes > 0 {
		f.stuckBytes.Add(usage.stuckBytes - n.countedUsage.stuckBytes)
		f.bytesAwaitingRoom.Add(usage.bytesAwaitingRoom - n.countedUsage.bytesAwaitingRoom)
	}
	n.countedUsage = usage
	n.mu.Unlock()
}

// waitUntil waits until cond returns true. It calls cond with n.mu locked: first at once, and then whenever a flush
// makes progress.
func (n *node) waitUntil(ctx context.Context, cond func() bool) error {
	for {
		n.mu.Lock()
		if cond() {
			n.mu.Unlock()
			return nil
		}

		// The channel is taken under the lock, so that no signal after the check is missed.
		progressed := n.flushProgress.C()
		n.mu.Unlock()
		if err := await(ctx, progressed); err != nil {
			return err
		}
	}
}

// await waits until signal is closed or ctx ends.
func await(ctx context.Context, signal <-chan struct{}) error {
	select {
	case <-signal:
		return nil
	case <-ctx.Done():
		return fault.WrapKind("wait for a flush", fault.KindOfContext(ctx), ctx.Err())
	}
}

// hasUnflushed reports whether n has uncommitted changes.
func (n *node) hasUnflushed() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.file.Unflushed()
}

// wasEdited reports whether a program has changed the file's buffer since the node was created.
func (n *node) wasEdited() bool { return n.editCount() > 0 }

func (n *node) editCount() uint64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.file.EditCount()
}

// lockFlush locks n.flushLock, which the caller needs to begin a flush or to truncate the file. Unless it fails,
// unlockFlush must follow.
func (n *node) lockFlush(ctx context.Context) error {
	select {
	case n.flushLock <- struct{}{}:
		return nil
	case <-ctx.Done():
		return fault.WrapKind("wait for a flush", fault.Timeout, ctx.Err())
	}
}

// tryLockFlush locks n.flushLock if that needs no waiting, and reports whether it did.
func (n *node) tryLockFlush() bool {
	select {
	case n.flushLock <- struct{}{}:
		return true
	default:
		return false
	}
}

func (n *node) unlockFlush() { <-n.flushLock }

// lockFlushAndDrain locks n.flushLock, and waits until no flush is in progress. No new flush begins until unlockFlush.
func (n *node) lockFlushAndDrain(ctx context.Context) error {
	if err := n.lockFlush(ctx); err != nil {
		return err
	}

	// A flush that waits for later ones would wait in vain while the caller holds the flush lock.
	n.mu.Lock()
	n.expediteFlushLocked()
	n.mu.Unlock()
	err := n.waitUntil(ctx, func() bool { return !n.file.Flushing() })
	if err != nil {
		n.unlockFlush()
	}
	return err
}
