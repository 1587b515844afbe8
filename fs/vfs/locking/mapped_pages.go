package locking

import (
	"context"
	"slices"

	"dfs/fs/meta"
	"dfs/net/fault"
)

// A store to a shared memory map only dirties a page in the kernel, which writes it back at msync, munmap and close,
// but not at an unlock. So before an exclusive lock on a mapped file ends or becomes shared, the mount makes the kernel
// write the file's pages back, and the usual flush then publishes them. A delegated or tied reservation postpones that
// until its end. DESIGN.md explains which requests may wait for the kernel.

// PageCache is the kernel's cache of the mount's files.
type PageCache interface {
	// MayMapForWriting returns false if a process certainly has no shared, writable mapping of a file.
	MayMapForWriting(process uint32, ino meta.Ino) bool
	// WriteBack returns when the mount has answered a write for each page of a file that was dirty before the call. It
	// also waits for the running reads, writes and truncations of the file.
	WriteBack(ino meta.Ino)
}

// SetPageCache makes unlocks cover mapped pages. Call it when the mount is about to answer requests.
func (m *Manager) SetPageCache(cache PageCache) { m.pageCache.Store(&cache) }

// pageState says whether the kernel may have dirty pages from before an unlock.
type pageState bool

const (
	pagesMayBeDirty pageState = true
	pagesWritten    pageState = false
)

// mayHaveDirtyPages reports whether a program here can store to a file through a memory map.
func (m *Manager) mayHaveDirtyPages(ino meta.Ino) bool {
	return m.pageCache.Load() != nil && m.mount.Status(ino).Mappable
}

// writeBackBeforeUnlock moves the dirty pages of a file into its buffer if owner has an exclusive lock in [from, end),
// or leaves that to the end of a reservation. Call it before the file is published. It fails only if ctx ends.
func (m *Manager) writeBackBeforeUnlock(ctx context.Context, ino meta.Ino, owner ownerKey, from, end uint64) error {
	if !m.mayHaveDirtyPages(ino) {
		return nil
	}
	section := m.sectionOf(ino, owner, from, end)
	if section.isZero() || m.isDatabaseMap(ino) {
		return nil
	}
	section.addHolder(m.mount.Process(ctx, section.Holders[0]))

	postponed := false
	m.reservations.updateIfGranting(reservationKey{ino, owner.whole}, func(reservation *fileReservation) {
		postponed = reservation.postponesFlushes() && m.postponementBans.Load() == 0
		if postponed {
			reservation.unwrittenPages.include(section)
		}
	})
	if postponed {
		return nil
	}
	return m.writeBackIfMapped(ctx, ino, section)
}

// isDatabaseMap reports whether ino is the map file of a mapped database that is open here. No other machine can use
// that map, and its next user builds it anew.
func (m *Manager) isDatabaseMap(ino meta.Ino) bool {
	m.mu.Lock()
	known := len(m.dataFiles[ino]) > 0
	m.mu.Unlock()
	if known || !m.hasPresenceLock(ino) {
		return known
	}

	data, _ := m.dataFilesOf(ino) // LMDB's NAME-lock is empty at its first lock, and is recognized only later
	return len(data) > 0
}

// writeBackIfMapped moves the dirty pages of a file into its buffer, if a holder of section may have mapped it. It
// fails only if ctx ends.
func (m *Manager) writeBackIfMapped(ctx context.Context, ino meta.Ino, section CriticalSection) error {
	if !m.mayHaveDirtyPages(ino) {
		return nil
	}
	cache := *m.pageCache.Load()
	mayMap := func(process uint32) bool { return cache.MayMapForWriting(process, ino) }
	if !slices.ContainsFunc(section.Holders, mayMap) {
		return nil
	}

	done := make(chan struct{})
	m.mount.Go(func() {
		defer close(done)
		cache.WriteBack(ino)
	})
	return awaitSignal(ctx, done)
}

// writeBackPostponed moves the mapped pages of the locks that have ended under a reservation into the file's buffer,
// and adds them to the reservation's postponed flush.
func (m *Manager) writeBackPostponed(ctx context.Context, ino meta.Ino, reservation *fileReservation) error {
	// Writes would wait until the locks are reclaimed, which needs this handover. The lost lease has dropped all pages.
	if reservation.unwrittenPages.isZero() || !m.Confirmed() {
		return nil
	}
	// The kernel may have dirty pages from before this daemon, and can write them only once the mount is served.
	if m.pageCache.Load() == nil && m.mount.Status(ino).Mappable && m.mount.HasOldPages() {
		return fault.New("vfs lock", fault.Busy, "this daemon is starting")
	}
	if err := m.writeBackIfMapped(ctx, ino, reservation.unwrittenPages); err != nil {
		return err
	}

	m.reservations.mu.Lock()
	defer m.reservations.mu.Unlock()
	reservation.unflushedSection.include(reservation.unwrittenPages)
	reservation.unwrittenPages = CriticalSection{}
	return nil
}

// StopPostponingPages ends the reservations that have postponed a write-back, and keeps others from postponing one
// until resume is called. Call it before the mount stops reading requests, because the kernel cannot write pages back
// afterwards.
func (m *Manager) StopPostponingPages(ctx context.Context) (resume func()) {
	m.postponementBans.Add(1)
	for _, k := range m.reservations.keys() {
		if !m.reservations.hasUnwrittenPages(k) {
			continue
		}
		if err := m.reservations.handOver(ctx, k); err != nil {
			m.mount.Log.Info("cannot write the locks of a mapped file to the log yet", "ino", k.ino, "err", err)
		}
	}
	return func() { m.postponementBans.Add(-1) }
}

// hasUnwrittenPages reports whether the reservation of k has postponed a write-back.
func (r *reservationTable) hasUnwrittenPages(k reservationKey) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	reservation := r.byKey[k]
	return reservation != nil && !reservation.unwrittenPages.isZero()
}
