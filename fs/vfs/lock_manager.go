package vfs

import (
	"context"
	"slices"
	"sync/atomic"

	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/fs/trash/origin"
)

// LockOptions are the optional parts of a Manager.
type LockOptions struct {
	// FinishCloses makes the mount with the given session call Manager.FinishCloses, and waits until the state here
	// has its unlocks. nil: only the closes of this mount are awaited.
	FinishCloses func(ctx context.Context, session uint64, ino meta.Ino) error
	// Past lets the mount regain its locks after an absence. nil: they end with their session.
	Past Past
	// Processes tells who has a descriptor that has lost a lock. nil: the processes that opened and locked it.
	Processes Processes
	// FenceRefused is called at the first refusal of a fence, unless AnnounceFenced has listed p. nil: no calls.
	FenceRefused func(p origin.Process, locked meta.Ino)
	// MayReserve reports whether the mount has a lease and may propose meta.ReserveLocks. nil: never.
	MayReserve func() bool
	// DatabaseInUse is called when a lock of another mount keeps a program out of a mapped database. nil: no calls.
	DatabaseInUse func(ino meta.Ino, holder lock.Lock)
}

// Manager has the file locks and fences of one mount. All methods are safe for concurrent use.
type Manager struct {
	locks
	o     LockOptions
	mount Mount
	data  Data

	reserved reservations
	fences   fences
	recovery recovery
	drain    atomic.Pointer[func(context.Context, meta.Ino)] // see SetCloseQueue
}

// newManager returns the Manager of a mount. The mount must have restored the handles of its ledger.
func newManager(mount Mount, data Data, o LockOptions) *Manager {
	if o.MayReserve == nil {
		o.MayReserve = func() bool { return false }
	}
	m := &Manager{locks: newLocks(), o: o, mount: mount, data: data}
	m.ledger = mount.Ledger
	m.reserved = newReservations(m)
	m.fences = fences{manager: m, mount: &m.mount, stakes: map[Handle]stake{}}
	m.readLedger()
	return m
}

// Tick starts the background work that is due: it sends queued unlocks, and ends unused reservations and the orphans
// of ended processes. Call it several times a second.
func (m *Manager) Tick() {
	if m.anyUnlocks() {
		m.mount.Go(m.sendQueuedUnlocks)
	}
	if len(m.reserved.kinds()) > 0 {
		m.mount.Go(m.reserved.expire)
	}
	if slices.ContainsFunc(m.recovery.liveOrphans(), ownerless) && m.mount.CutOff() == nil {
		m.mount.Go(func() { m.endOrphans(ownerless) })
	}
}

// Idle reports whether the mount has no locks, requests, queued unlocks or reservations.
func (m *Manager) Idle() bool {
	m.mu.Lock()
	inUse := len(m.files) + len(m.requests) + len(m.unlocks)
	m.mu.Unlock()
	return inUse == 0 && len(m.reserved.kinds()) == 0
}
