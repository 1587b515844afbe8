package locking

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/net/procstat"
)

// The kernel grants a flock on a directory by itself, and tells the daemon of neither the lock nor the unlock. So the
// mount looks for such a lock when a program opens a file of the directory for writing. If there is one, it takes a
// cluster lock: an ordinary exclusive flock in the log, through the program's handle of the directory. That lock is
// inherited, reclaimed and fenced like any other. It ends with the handle, or when another mount wants it and the
// kernel's lock is gone.

// openDirTable has the open directories of a mount.
type openDirTable struct {
	mu       sync.Mutex // no other mutex is taken under it
	byIno    map[meta.Ino]*openDir
	byHandle map[Handle]*OpenFile
}

// openDir is a directory that has handles.
type openDir struct {
	changeMu clock.Mutex           // held while the kernel's lock is checked, and the cluster lock is taken or ended
	handles  map[Handle]*dirHandle // guarded by openDirTable.mu
}

// dirHandle is one handle of a directory. openDir.changeMu guards it.
type dirHandle struct {
	*OpenFile
	checkedFor []uint32 // the last processes whose writes need no cluster lock through it
	wasLocked  bool     // its program may lock it again, so a check that finds no lock is not final
}

// OpenDir registers the handle of a directory. CloseDir must follow when it ends.
func (m *Manager) OpenDir(id Handle, h *OpenFile) {
	t := &m.openDirs
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byIno[h.Ino] == nil {
		t.byIno[h.Ino] = &openDir{handles: map[Handle]*dirHandle{}}
	}
	t.byIno[h.Ino].handles[id] = &dirHandle{OpenFile: h}
	t.byHandle[id] = h
}

// CloseDir is Release for the handle of a directory. It gives up the handle's part in the cluster lock.
func (m *Manager) CloseDir(id Handle) {
	t := &m.openDirs
	t.mu.Lock()
	h := t.byHandle[id]
	delete(t.byHandle, id)
	t.mu.Unlock()
	if h == nil {
		return
	}

	_, unlock := t.lock(h.Ino) // waits for a request through this handle
	t.mu.Lock()
	delete(t.byIno[h.Ino].handles, id)
	if len(t.byIno[h.Ino].handles) == 0 {
		delete(t.byIno, h.Ino)
	}
	t.mu.Unlock()
	unlock()

	m.Release(id, h)
}

func (t *openDirTable) isEmpty() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.byIno) == 0
}

// handleCount returns the number of handles of a directory. It cannot fall while the directory's changeMu is held.
func (t *openDirTable) handleCount(ino meta.Ino) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	if dir := t.byIno[ino]; dir != nil {
		return len(dir.handles)
	}
	return 0
}

// lock takes the changeMu of a directory, and returns its handles. It returns none if the directory is not open.
func (t *openDirTable) lock(ino meta.Ino) (handles map[Handle]*dirHandle, unlock func()) {
	t.mu.Lock()
	dir := t.byIno[ino]
	t.mu.Unlock()
	if dir == nil {
		return nil, func() {}
	}

	dir.changeMu.Lock()
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(dir.handles), dir.changeMu.Unlock
}

// checkDirFlock returns nil if the caller may create a file in dir, or open one for writing. If the caller works under
// an exclusive flock on dir, it takes the cluster lock. It returns fault.Locked if another mount has that lock.
func (m *Manager) checkDirFlock(ctx context.Context, dir meta.Ino) error {
	if m.opts.Processes == nil || m.mount.Thread(ctx) == 0 {
		return nil
	}

	handles, unlock := m.openDirs.lock(dir)
	defer unlock()
	if len(handles) == 0 {
		return nil
	}

	writer := m.mount.Process(ctx, 0)
	owner, holding := m.clusterLockOf(dir)
	// The kernel does not tell the handle of a descriptor, so all handles of a locker share the cluster lock.
	for id, h := range handles {
		if slices.Contains(holding, id) || slices.Contains(h.checkedFor, writer) {
			continue
		}
		locker := m.findLocker(h, writer)
		if locker == 0 {
			continue
		}

		h.wasLocked = true
		l := lock.Lock{Owner: lock.Owner{ID: owner}, PID: locker, Whole: true, Write: true, End: lock.EndOfAll}
		err := m.lockThrough(ctx, id, h.OpenFile, l, false, nil)
		if errors.Is(err, fault.Locked) {
			m.reportDirInUse(dir, l)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// findLocker returns the process that may have locked h for writer, or 0. That is writer itself, or the opener of h if
// it is an ancestor, like flock(1). If the opener has ended, any process may have inherited h.
func (m *Manager) findLocker(h *dirHandle, writer uint32) uint32 {
	var suspects []uint32
	switch {
	case h.Opener == writer || h.openerIsGone():
		suspects = []uint32{writer}
	case slices.Contains(procstat.Lineage(writer), h.Opener):
		suspects = []uint32{h.Opener, writer}
	}
	for _, process := range suspects {
		if m.opts.Processes.HasFlock(process, uint64(h.Ino)) {
			return process
		}
	}

	if !h.wasLocked || len(suspects) == 0 {
		const checkedMax = 64 // older writers are checked again
		h.checkedFor = append(h.checkedFor[max(len(h.checkedFor)+1-checkedMax, 0):], writer)
	}
	return 0
}

func (h *dirHandle) openerIsGone() bool { return h.Opener == 0 || procstat.HasEnded(h.Opener) }

// clusterLockOf returns the owner of this mount's cluster lock on dir, and its handles. If there are none, the owner is
// a new one. One owner serves all programs, because the kernel keeps them apart. That is not true of an orphan.
func (m *Manager) clusterLockOf(dir meta.Ino) (owner uint64, handles []Handle) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for key, state := range m.ownersByFile[dir] {
		if !state.table.Empty() && len(state.handles) > 0 && !state.isOrphaned() {
			return key.id, slices.Collect(maps.Keys(state.handles))
		}
	}
	m.lastRequestID++
	return m.lastRequestID, nil
}

// endUnusedClusterLock gives up the cluster lock on ino if that is a directory whose flock has certainly ended.
func (m *Manager) endUnusedClusterLock(ino meta.Ino) {
	// Without a cluster lock, the caller may be a request of this mount that holds changeMu.
	if _, holding := m.clusterLockOf(ino); len(holding) == 0 || m.opts.Processes == nil {
		return
	}
	handles, unlock := m.openDirs.lock(ino)
	defer unlock()
	_, holding := m.clusterLockOf(ino)
	maps.DeleteFunc(handles, func(id Handle, _ *dirHandle) bool { return !slices.Contains(holding, id) })

	for _, h := range handles { // a proof is slow, and the opener usually has the lock
		if !h.openerIsGone() && m.opts.Processes.HasFlock(h.Opener, uint64(ino)) {
			return
		}
	}
	openCount := func() int { return m.openDirs.handleCount(ino) }
	if len(handles) == 0 || !m.opts.Processes.ProvesUnlocked(uint64(ino), openCount) {
		return
	}

	for id, h := range handles {
		h.wasLocked = true
		h.checkedFor = nil
		m.Release(id, h.OpenFile)
	}
}

// reportDirInUse passes the lock that has blocked l to Options.DatabaseInUse.
func (m *Manager) reportDirInUse(dir meta.Ino, l lock.Lock) {
	t, _ := m.Table(dir) // after an error it is empty
	if blockers := t.Blockers(l); len(blockers) > 0 && m.opts.DatabaseInUse != nil {
		m.opts.DatabaseInUse(dir, blockers[0])
	}
}
