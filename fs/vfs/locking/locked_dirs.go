package locking

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"dfs/fs/meta"
	"dfs/net/fault"
)

// lockedDirSet knows the directories of the files on which programs of this mount hold exclusive locks. A newly locked
// or renamed file is only marked as stale. LockedIn looks up its directories later, so a lock costs no read of the
// state.
type lockedDirSet struct {
	nonEmpty atomic.Bool // dirsByFile is not empty

	mu             sync.Mutex              // no other mutex is taken under it
	dirsByFile     map[meta.Ino][]meta.Ino // has all files with exclusive locks
	fileCountByDir map[meta.Ino]int        // how often a directory occurs in dirsByFile
	staleFiles     map[meta.Ino]uint64     // files whose directories may have changed, each with its last mark
	lastMark       uint64                  // number of the newest mark
}

func newLockedDirSet() lockedDirSet {
	return lockedDirSet{
		dirsByFile:     map[meta.Ino][]meta.Ino{},
		fileCountByDir: map[meta.Ino]int{},
		staleFiles:     map[meta.Ino]uint64{},
	}
}

// LockedIn reports whether a program of this mount holds an exclusive lock on a file of dir. It also returns true if it
// cannot tell. It may read the newest state.
func (m *Manager) LockedIn(dir meta.Ino) bool {
	d := &m.lockedDirs
	if !d.nonEmpty.Load() {
		return false
	}

	// The state is read without the mutex. The mark tells storeDirs whether the result is still valid.
	d.mu.Lock()
	stale := maps.Clone(d.staleFiles)
	d.mu.Unlock()
	for ino, mark := range stale {
		dirs, err := m.dirsOf(ino)
		if err != nil {
			return true
		}
		d.storeDirs(ino, mark, dirs)
		if slices.Contains(dirs, dir) {
			return true
		}
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	return d.fileCountByDir[dir] > 0
}

// LockedBeside reports whether LockedIn is true for a directory in which the file ino has a name.
func (m *Manager) LockedBeside(ino meta.Ino) bool {
	if !m.lockedDirs.nonEmpty.Load() {
		return false
	}
	dirs, err := m.dirsOf(ino)
	return err != nil || slices.ContainsFunc(dirs, m.LockedIn)
}

// dirsOf returns the directories in which a file has names. For a directory it returns that one itself.
func (m *Manager) dirsOf(ino meta.Ino) (dirs []meta.Ino, err error) {
	err = m.mount.Newest(func(v meta.View) error {
		st, err := v.Stat(ino)
		if err != nil || st.Nlink == 0 {
			return err
		}
		if st.Type == meta.Dir {
			dirs = []meta.Ino{ino}
			return nil
		}
		if st.Nlink == 1 && st.FirstDir() != 0 {
			dirs = []meta.Ino{st.FirstDir()}
			return nil
		}

		names, _, err := v.Names(ino)
		for _, n := range names {
			dirs = append(dirs, n.Dir)
		}
		return err
	})
	if errors.Is(err, fault.NotExist) {
		return nil, nil
	}
	return dirs, err
}

// setLocked records whether a file has an exclusive lock.
func (d *lockedDirSet) setLocked(ino meta.Ino, locked bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, wasLocked := d.dirsByFile[ino]; wasLocked == locked {
		return
	}

	d.replaceDirsLocked(ino, nil)
	if locked {
		d.markStaleLocked(ino)
	} else {
		delete(d.dirsByFile, ino)
		delete(d.staleFiles, ino)
	}
	d.nonEmpty.Store(len(d.dirsByFile) > 0)
}

// markRenamed marks as stale the locked files whose names c may have changed.
func (d *lockedDirSet) markRenamed(c meta.Change) {
	if !d.nonEmpty.Load() || len(c.Names) == 0 {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, ino := range c.Attrs {
		if _, locked := d.dirsByFile[ino]; locked {
			d.markStaleLocked(ino)
		}
	}
}

// markAllStale marks all locked files as stale.
func (d *lockedDirSet) markAllStale() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for ino := range d.dirsByFile {
		d.markStaleLocked(ino)
	}
}

func (d *lockedDirSet) markStaleLocked(ino meta.Ino) {
	d.lastMark++
	d.staleFiles[ino] = d.lastMark
}

// storeDirs stores the directories that were looked up for a stale file. It does nothing if the file has got a newer
// mark or was unlocked meanwhile.
func (d *lockedDirSet) storeDirs(ino meta.Ino, mark uint64, dirs []meta.Ino) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.staleFiles[ino] == mark {
		delete(d.staleFiles, ino)
		d.replaceDirsLocked(ino, dirs)
	}
}

// replaceDirsLocked sets the directories of a file, and updates their counts. The caller holds mu.
func (d *lockedDirSet) replaceDirsLocked(ino meta.Ino, dirs []meta.Ino) {
	for _, dir := range d.dirsByFile[ino] {
		d.fileCountByDir[dir]--
		if d.fileCountByDir[dir] == 0 {
			delete(d.fileCountByDir, dir)
		}
	}
	d.dirsByFile[ino] = dirs
	for _, dir := range dirs {
		d.fileCountByDir[dir]++
	}
}

// firstDirOf returns the directory of a file's first name, or 0 if it has no name. For a directory it returns that
// one itself.
func (m *Manager) firstDirOf(ino meta.Ino) (dir meta.Ino) {
	_ = m.mount.Newest(func(v meta.View) error { // it fails for a deleted file
		st, err := v.Stat(ino)
		if st.Type == meta.Dir {
			dir = ino
		} else if st.Nlink > 0 {
			dir = st.FirstDir()
		}
		return err
	})
	return dir
}
