// Package locking is the lock manager of a mount. It implements flock and fcntl locks across machines, and fences the
// programs that have lost one. Package vfs owns the handles and buffers. buffer_control.go lists all that locks can do
// to them, and mount.go all that locks know of them. DESIGN.md has the rules for particular cases.
//
// Locks of programs on files (fs/lock) are part of the metadata. Each peer decides who has a lock, and who waits, when
// it applies the log, so all peers decide alike. Taking a free lock costs one round of the log. So does giving it up.
// Asking who holds it needs a majority's answer, but no entry. A waiting request costs one round when it begins. It
// ends as soon as the op that grants it is applied here.
//
// Whoever gets a lock sees what others wrote while they held it. Before this mount gives up a lock, or turns an
// exclusive one into a shared one, it flushes the file and waits until every mount sees the bytes. An exclusive lock
// also covers the file's mapped pages (mapped_pages.go) and other files (critical_section.go). A lock is granted only
// under a lease, and after this mount's kernel has dropped everything older than the grant.
//
// If the flush of an unlock fails, the unclosed bytes that the lock has protected are dropped. A later flush would
// write them over those of the next holder.
//
// The locks of a session end with the session. Programs may outlive it, if the daemon was frozen or cut off. The mount
// then tries to reclaim their locks (reclaim.go). If that fails, unclosed bytes that were written under the locks
// are dropped, and the handles through which the locks were taken fail with fault.Ended. The holders of exclusive
// locks are also kept from the files around them (fence.go).
//
// As in NFS, a mount reclaims its locks after an absence (the op is meta.RegainLocks), and those that it cannot reclaim
// are revoked. The next daemon of the same mount recovers the locks from the ledger (recover.go).
//
// The tree shows the lock order, outer first. It includes the mutexes of package vfs. A caller of the Manager may hold
// a channel lock of vfs, but none of its mutexes, unless the method allows that.
//
//	openDir.changeMu                   held while the cluster lock of a directory changes (dir_flock.go)
//	  lockRecovery.orphanEndMu         held while orphans are given up
//	    the channel locks of vfs
//	      lockRecovery.mu              may be held while the state is read
//	        openFileTable.mu and node.mu of vfs
//	          lockRegistry.mu
//	            fenceSet.mu, lockedDirSet.mu, openDirTable.mu, reservationTable.mu
//
// fs/delegate calls Reserved under its own mutex, so nothing may be called under reservationTable.mu but the clock.
package locking

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/net/fault"
	"dfs/net/procstat"
)

// Options are the optional parts of a Manager.
type Options struct {
	// DrainCloses makes the mount with the given session call Manager.DrainCloses, and waits until the state here
	// has its unlocks. nil: only the closes of this mount are awaited.
	DrainCloses func(ctx context.Context, session uint64, ino meta.Ino) error
	// History lets the mount reclaim its locks after an absence. nil: they end with their session.
	History SessionHistory
	// Processes tells who has a descriptor that has lost a lock, and who has a flock on a directory. nil: the processes
	// that opened and locked that descriptor, and nobody.
	Processes ProcessInspector
	// FenceRefused is called when a fence first refuses a change of p, unless ReportFenced has listed p. nil: no calls.
	FenceRefused func(p procstat.Process, locked meta.Ino)
	// MayReserve reports whether the mount has a lease and may propose meta.SwapLocksForReservation. nil: never.
	MayReserve func() bool
	// DatabaseInUse is called when a lock of another mount keeps a program out of a mapped database, or out of a
	// directory that both have locked with flock. nil: no calls.
	DatabaseInUse func(ino meta.Ino, holder lock.Lock)
	// LimitReached is called when the log refuses a request because of a limit on locks. nil: no calls.
	LimitReached func(ReachedLimit)
}

// Manager has the file locks and fences of one mount. All methods are safe for concurrent use.
type Manager struct {
	lockRegistry
	opts    Options
	mount   MountDependencies
	buffers BufferControl

	reservations reservationTable
	fences       fenceSet
	recovery     lockRecovery
	openDirs     openDirTable
	closeDrain   atomic.Pointer[func(context.Context, meta.Ino)] // see SetCloseDrain

	pageCache        atomic.Pointer[PageCache] // see SetPageCache
	postponementBans atomic.Int32              // see StopPostponingPages
}

// New returns the Manager of a mount. The mount must have restored the handles of its ledger.
func New(mount MountDependencies, buffers BufferControl, opts Options) *Manager {
	if opts.MayReserve == nil {
		opts.MayReserve = func() bool { return false }
	}

	m := &Manager{lockRegistry: newLockRegistry(), opts: opts, mount: mount, buffers: buffers}
	m.ledger = mount.Ledger
	m.changeMark = mount.ChangeMark
	m.reservations = newReservationTable(m)
	m.fences = fenceSet{manager: m, mount: &m.mount, candidates: map[Handle]fenceCandidate{}}
	m.openDirs = openDirTable{byIno: map[meta.Ino]*openDir{}, byHandle: map[Handle]*OpenFile{}}
	m.readLedger()
	return m
}

// Tick starts the background work that is due: it sends queued unlocks and postponed flushes, and ends unused
// reservations and the orphans of ended processes. Call it several times a second.
func (m *Manager) Tick() {
	if m.hasQueuedUnlocks() {
		m.mount.Go(m.sendQueuedUnlocks)
	}
	m.startOwedFlushes()
	if len(m.reservations.keys()) > 0 {
		m.mount.Go(m.reservations.expire)
	}
	if slices.ContainsFunc(m.recovery.liveOrphans(), isAbandoned) && m.mount.CutOff() == nil {
		m.mount.Go(func() { m.endOrphans(isAbandoned) })
	}
}

// Idle reports whether the mount has no locks, requests, queued unlocks or reservations.
func (m *Manager) Idle() bool {
	m.mu.Lock()
	inUse := len(m.ownersByFile) + len(m.requests) + len(m.queuedUnlocks)
	m.mu.Unlock()
	return inUse == 0 && len(m.reservations.keys()) == 0
}

// statePollInterval is the pause between two checks of a condition that gives no signal.
const statePollInterval = 20 * time.Millisecond

// awaitSignal waits until signal is closed or ctx ends.
func awaitSignal(ctx context.Context, signal <-chan struct{}) error {
	select {
	case <-signal:
		return nil
	case <-ctx.Done():
		return fault.WrapKind("wait for a flush", fault.KindOfContext(ctx), ctx.Err())
	}
}
