package vfs

import (
	"context"
	"maps"
	"slices"

	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// The log lets one mount at a time use a mapped database (fs/meta, lock_mapped.go). A program that opens one first asks
// whether it is alone. If so, it builds the map anew; otherwise it takes a shared lock and trusts the map. So a program
// that has met another machine must not get the shared lock, not even if that machine's session has ended meanwhile.

// rivalOf returns the lock by which another mount keeps l's program out of a mapped database, and reports that mount to
// Options.DatabaseInUse. The lock is described as exclusive, so that SQLite does not go on to the shared lock.
func (lk *locker) rivalOf(ctx context.Context, ino meta.Ino, l lock.Lock) (rival lock.Lock, found bool, err error) {
	look := func(v meta.View) (err error) {
		l.Owner.Session = lk.fs.session.Load()
		if rival, found, err = v.Rival(ino, l); found {
			_, own := lk.fs.sessions.Load(rival.Owner.Session)
			found = !own
		}
		return err
	}
	if err = lk.fs.newest(look); found && lk.fs.o.Barrier != nil && !lk.grantsOffline() {
		if err = lk.fs.o.Barrier(ctx); err == nil { // the rival may just have left
			err = lk.fs.newest(look)
		}
	}
	if err != nil || !found {
		return lock.Lock{}, false, err
	}
	if lk.fs.o.DatabaseInUse != nil {
		lk.fs.o.DatabaseInUse(ino, rival)
	}
	rival.Write, rival.PID = true, 0
	return rival, true, nil
}

// checkRivals returns fault.Locked if the request would let its program trust the map of another machine. LMDB tries an
// exclusive lock, and then waits for a shared one.
func (lk *locker) checkRivals(ctx context.Context, id Handle, ino meta.Ino, l lock.Lock, wait bool) error {
	if !meta.MayBePresence(l) {
		return nil
	}
	_, met := lk.metRival.LoadAndDelete(id)
	if l.Write && wait {
		return nil
	}
	_, found, err := lk.rivalOf(ctx, ino, l)
	if found && l.Write {
		lk.metRival.Store(id, nil)
	}
	if found || met && wait {
		return fault.New("vfs lock", fault.Locked, "another machine uses the database of inode %d", ino)
	}
	return err
}

// addMappedWriters adds the handles that can write to the data files of this mount's mapped databases. Their programs
// count on the presence lock, and would overwrite whatever the next machine writes.
func (lk *locker) addMappedWriters(handles map[meta.Ino][]Handle) {
	lk.mu.Lock()
	locked := slices.Collect(maps.Keys(lk.files))
	lk.mu.Unlock()
	data := map[meta.Ino]bool{}
	for _, ino := range locked {
		err := lk.fs.newest(func(v meta.View) error {
			file, err := v.MappedData(ino)
			data[file] = true
			return err
		})
		if err != nil {
			lk.fs.o.Log.Error("cannot tell whether a lost lock has protected a database", "ino", ino, "err", err)
		}
	}
	for id, h := range lk.fs.files.writers() {
		if data[h.n.ino] {
			handles[h.n.ino] = append(handles[h.n.ino], id)
		}
	}
}
