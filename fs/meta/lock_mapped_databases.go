package meta

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/lock"
	"dfs/net/fault"
)

// A mapped database, such as SQLite in WAL mode or LMDB, has a map file. Its programs coordinate through a shared
// memory map of that file, which cannot work between two kernels. So only one machine at a time may use the database.
//
// Each of its programs holds a shared lock that ends at a known byte of the map file: its presence lock. Since
// level.Programs, a presence lock conflicts with all locks of other sessions on that byte. Such a lock of another
// session is called a rival.

// mappedDBKind describes the map file of one kind of database.
type mappedDBKind struct {
	suffix       string // of the name of the map file
	presenceEnd  uint64 // the End of the presence lock
	dataSuffix   string // replaces suffix in the name of the data file, which programs write without locking it
	commonSuffix bool   // ordinary lock files have this suffix too, but they are empty
}

// mappedDBKinds lists the databases that the log recognizes. It is part of the format.
var mappedDBKinds = []mappedDBKind{
	{suffix: "-shm", presenceEnd: 129, dataSuffix: "-wal"},       // SQLite in WAL mode
	{suffix: "lock.mdb", presenceEnd: 1, dataSuffix: "data.mdb"}, // LMDB
	{suffix: "-lock", presenceEnd: 1, commonSuffix: true},        // LMDB with MDB_NOSUBDIR
}

// MayBePresenceLock reports whether l would be a presence lock on some kind of map file.
func MayBePresenceLock(l lock.Lock) bool {
	return slices.ContainsFunc(mappedDBKinds, func(db mappedDBKind) bool { return l.End == db.presenceEnd })
}

// conflicts reports whether two locks on a map file of this kind conflict, whatever their modes are. They do if they
// belong to different sessions, and one is a presence lock whose last byte the other covers. If b is a reservation, it
// stands for a presence lock.
func (db mappedDBKind) conflicts(a, b lock.Lock) bool {
	if b.Owner.ID == lock.Reservation {
		b.End = db.presenceEnd
	}
	return a.Owner.Session != b.Owner.Session && !a.Whole && !b.Whole &&
		min(a.End, b.End) == db.presenceEnd && max(a.From, b.From) < db.presenceEnd
}

// dataFileName returns the name of the database's data file, or the zero value if ino is no map file of this kind.
func (db mappedDBKind) dataFileName(v *StateView, ino Ino) (NameInDir, error) {
	st, found, err := getInode(v.r, ino)
	if err != nil || !found || (db.commonSuffix && st.Size == 0) {
		return NameInDir{}, err
	}

	names, _, err := v.Names(ino)
	for _, e := range names {
		if stem, ok := strings.CutSuffix(e.Name, db.suffix); ok && stem+db.dataSuffix != "" {
			return NameInDir{e.Dir, stem + db.dataSuffix}, nil
		}
	}
	return NameInDir{}, err
}

// HasMapFileName implements View.
func (v *StateView) HasMapFileName(ino Ino) (bool, error) {
	for _, db := range mappedDBKinds {
		db.commonSuffix = false // an empty file may get its bytes at any time
		if data, err := db.dataFileName(v, ino); err != nil || data.Dir != 0 {
			return err == nil, err
		}
	}
	return false, nil
}

// Rival implements View.
func (v *StateView) Rival(ino Ino, l lock.Lock) (lock.Lock, bool, error) {
	t, err := v.Locks(ino)
	if err != nil {
		return lock.Lock{}, false, err
	}
	return findRivalLock(v.r, ino, &t, l)
}

// findRivalLock returns a rival of l in t, the table of ino. It reads the names of ino only if the ranges fit a
// presence lock, so ordinary locks cost nothing more.
func findRivalLock(r stateReader, ino Ino, t *lock.Table, l lock.Lock) (rival lock.Lock, found bool, err error) {
	others := slices.Clip(t.Held)
	for _, w := range t.Waits {
		if !w.Write { // the queue would grant it beside l
			others = append(others, w.Lock)
		}
	}

	for _, db := range mappedDBKinds {
		i := slices.IndexFunc(others, func(o lock.Lock) bool { return db.conflicts(l, o) })
		if i < 0 || ino.InSnapshot() {
			continue
		}
		if formatLevel, err := state.NewView(r).Level(); err != nil || formatLevel < level.Programs {
			return lock.Lock{}, false, err
		}
		if data, err := db.dataFileName(newStateView(r, 0), ino); err != nil || data.Dir != 0 {
			return others[i], err == nil, err
		}
	}
	return lock.Lock{}, false, nil
}

// checkRivalLocks returns fault.Locked if l is shared and has a rival. Such a request must fail rather than wait: its
// program would later take the map for one that is in use, and trust contents that the other machine has left.
func (t *lockTable) checkRivalLocks(l lock.Lock) error {
	if l.Write {
		return nil
	}
	_, found, err := findRivalLock(t.applier.tx, t.ino, &t.Table, l)
	if found {
		return fault.New("lock", fault.Locked, "another machine uses the database of inode %d", t.ino)
	}
	return err
}

// MappedData implements View.
func (v *StateView) MappedData(ino Ino, written bool) (files []Ino, err error) {
	for _, db := range mappedDBKinds {
		db.commonSuffix = db.commonSuffix && !written
		data, err := db.dataFileName(v, ino)
		if err != nil {
			return nil, err
		}
		if data.Dir == 0 {
			continue
		}
		// A checkpoint of SQLite also writes the database itself, under a shared lock.
		for _, name := range slices.Compact([]string{data.Name, strings.TrimSuffix(data.Name, "-wal")}) {
			if st, err := v.Lookup(data.Dir, cmp.Or(name, data.Name)); err == nil {
				files = append(files, st.Ino)
			} else if !errors.Is(err, fault.NotExist) {
				return nil, err
			}
		}
	}
	return files, nil
}
