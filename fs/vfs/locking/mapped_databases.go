package locking

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// A mapped database, such as SQLite in WAL mode or LMDB, shares a map file between its programs through memory. The map
// describes its data files. Each program holds a presence lock on the map file while it uses the database.
//
// Memory is not shared between machines, so the log lets one mount at a time use such a database (see meta.View.Rival).
// A program that opens one first asks whether it is alone. If so, it builds the map anew; otherwise it takes a shared
// lock and trusts the map. So a program that has met another machine must not get the shared lock, not even if that
// machine's session has ended meanwhile.

// findForeignDBLock returns the lock by which another mount keeps l's program out of a mapped database, and reports
// that mount to Options.DatabaseInUse. The lock is described as exclusive, so that SQLite does not go on to the shared
// lock.
func (m *Manager) findForeignDBLock(
	ctx context.Context, ino meta.Ino, l lock.Lock,
) (foreign lock.Lock, found bool, err error) {
	lookUp := func(v meta.View) (err error) {
		l.Owner.Session = m.mount.Session()
		if foreign, found, err = v.Rival(ino, l); found {
			found = !m.mount.OwnSession(foreign.Owner.Session)
		}
		return err
	}

	err = m.mount.Newest(lookUp)
	if found && !m.grantsOffline() {
		if err = m.mount.Barrier(ctx); err == nil { // the other mount may just have left
			err = m.mount.Newest(lookUp)
		}
	}
	if err != nil || !found {
		return lock.Lock{}, false, err
	}

	if m.opts.DatabaseInUse != nil {
		m.opts.DatabaseInUse(ino, foreign)
	}
	foreign.Write = true
	foreign.PID = 0
	return foreign, true, nil
}

// isMapInvalid reports whether l is a presence lock on an invalid map: one that has lost bytes, or whose data files
// have. Nobody may trust that map until a program has got the exclusive lock, under which it builds the map anew.
func (reg *lockRegistry) isMapInvalid(ino meta.Ino, l lock.Lock) bool {
	if !meta.MayBePresenceLock(l) {
		return false
	}
	_, invalid := reg.invalidMaps.Load(ino)
	return invalid
}

// dataFilesOf returns the data files of a map file, and none for other files.
func (m *Manager) dataFilesOf(ino meta.Ino) (data []meta.Ino, err error) {
	size := m.mount.BufferedSize(ino) // the state shows a new map as empty until its first flush
	err = m.mount.Newest(func(v meta.View) (err error) {
		data, err = v.MappedData(ino, size > 0)
		return err
	})
	return data, err
}

// rememberDataFiles records the data files of the map file ino, when a program has got a presence lock on it. By the
// time that this lock is lost, another machine may have renamed or removed some of the files.
func (m *Manager) rememberDataFiles(ino meta.Ino) {
	data, err := m.dataFilesOf(ino)
	if err != nil {
		return // mappedDatabases goes by the later names
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	if len(data) > 0 && len(m.ownersByFile[ino]) > 0 {
		m.dataFiles[ino] = data
	} else {
		delete(m.dataFiles, ino)
	}
}

// MayDrop reports whether the loss of a lock could keep unflushed bytes out of a file: it has locks, or belongs to a
// mapped database that has some. A close must not delay the flush of such a file.
func (m *Manager) MayDrop(ino meta.Ino) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, data := range m.dataFiles {
		if slices.Contains(data, ino) {
			return true
		}
	}
	return len(m.ownersByFile[ino]) > 0
}

// flushMappedData flushes and returns the data files of the map file ino, if an unlock of [from, end) ends a presence
// lock. SQLite closes them only afterwards, when the next machine may already be writing to them.
func (m *Manager) flushMappedData(
	ctx context.Context, ino meta.Ino, owner ownerKey, from, end uint64,
) ([]meta.Ino, error) {
	if !m.ownerHolds(ino, owner, func(l lock.Lock) bool {
		return meta.MayBePresenceLock(l) && from < l.End && l.End <= end
	}) {
		return nil, nil
	}
	data, err := m.dataFilesOf(ino)
	for _, file := range data {
		err = cmp.Or(err, m.buffers.Flush(ctx, file))
	}
	return data, err
}

// publishBeforeUnlock makes every mount see the bytes of ino, before owner changes its locks below the offset end. On a
// full drive it spares a map file on which owner keeps a presence lock, because no other machine can use that map.
// SQLite changes its other locks there for every query, and would otherwise fail.
func (m *Manager) publishBeforeUnlock(ctx context.Context, ino meta.Ino, owner ownerKey, end uint64) error {
	if m.mount.Status(ino).WaitsForRoom && m.keepsPresenceLock(ino, owner, end) {
		return nil
	}
	err := m.buffers.Publish(ctx, ino)
	if errors.Is(err, fault.NoSpace) && m.keepsPresenceLock(ino, owner, end) {
		return nil
	}
	return err
}

// keepsPresenceLock reports whether ino is a map file on which owner has a presence lock that begins at end or later.
func (m *Manager) keepsPresenceLock(ino meta.Ino, owner ownerKey, end uint64) bool {
	if !m.ownerHolds(ino, owner, func(l lock.Lock) bool { return meta.MayBePresenceLock(l) && end <= l.From }) {
		return false
	}
	data, err := m.dataFilesOf(ino)
	return err == nil && len(data) > 0
}

// hasPresenceLock reports whether some program of this mount has a presence lock on a map file.
func (reg *lockRegistry) hasPresenceLock(ino meta.Ino) bool {
	return reg.anyOwnerHolds(ino, meta.MayBePresenceLock)
}

// anyOwnerHolds reports whether some program of this mount has a matching lock on a file.
func (reg *lockRegistry) anyOwnerHolds(ino meta.Ino, match func(lock.Lock) bool) bool {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	return reg.anyOwnerHoldsLocked(ino, match)
}

func (reg *lockRegistry) anyOwnerHoldsLocked(ino meta.Ino, match func(lock.Lock) bool) bool {
	for _, owner := range reg.ownersByFile[ino] {
		if slices.ContainsFunc(owner.table.Held, match) {
			return true
		}
	}
	return false
}

// checkNoForeignDBLock returns fault.Locked if the request would let its program trust the map of another machine, or a
// map that is invalid. LMDB tries an exclusive lock, and then waits for a shared one.
func (m *Manager) checkNoForeignDBLock(ctx context.Context, id Handle, ino meta.Ino, l lock.Lock, wait bool) error {
	if !meta.MayBePresenceLock(l) {
		return nil
	}
	_, sawForeignLock := m.sawForeignDBLock.LoadAndDelete(id)
	if l.Write && wait {
		return nil
	}

	_, found, err := m.findForeignDBLock(ctx, ino, l)
	if found && l.Write {
		m.sawForeignDBLock.Store(id, nil)
	}
	// A program that waits for the shared lock after it has met another machine would trust that machine's map.
	if found || (sawForeignLock && wait) || (!l.Write && m.isMapInvalid(ino, l)) {
		return fault.New("vfs lock", fault.Locked, "the database of inode %d is in use", ino)
	}
	return err
}

// invalidateMaps marks the selected map files as invalid, and returns the handles that can write to their databases.
// The caller must make them fail: their programs count on the presence lock, and would overwrite whatever the next
// machine writes.
func (m *Manager) invalidateMaps(selected func(meta.Ino) bool) map[meta.Ino][]Handle {
	var files []meta.Ino
	for _, database := range m.mappedDatabases() {
		if selected(database[0]) {
			m.invalidMaps.Store(database[0], nil)
			files = append(files, database...)
		}
	}

	handles := map[meta.Ino][]Handle{}
	for id, h := range m.mount.Writers() {
		if slices.Contains(files, h.Ino) {
			handles[h.Ino] = append(handles[h.Ino], id)
		}
	}
	return handles
}

// mappedDatabases returns the files of each mapped database that has locks here, the map file first.
func (m *Manager) mappedDatabases() (databases [][]meta.Ino) {
	m.mu.Lock()
	locked := slices.Collect(maps.Keys(m.ownersByFile))
	knownDataFiles := maps.Clone(m.dataFiles)
	m.mu.Unlock()

	for _, ino := range locked {
		data, err := m.dataFilesOf(ino)
		if err != nil {
			m.mount.Log.Error("cannot tell whether a lock protects a database", "ino", ino, "err", err)
		}
		data = append(data, knownDataFiles[ino]...)
		if len(data) > 0 {
			databases = append(databases, slices.Insert(data, 0, ino))
		}
	}
	return databases
}

// WritesLost reports that written bytes of ino are lost, and that its handles are about to fail. The holders of its
// exclusive locks are fenced. The files of a mapped database fail together, because its map describes the others.
func (m *Manager) WritesLost(ino meta.Ino) {
	m.fenceHolders(ino)
	for _, files := range m.mappedDatabases() {
		if slices.Contains(files, ino) {
			m.invalidMaps.Store(files[0], nil)
			for _, file := range files {
				m.buffers.FailFile(file)
			}
		}
	}
}
