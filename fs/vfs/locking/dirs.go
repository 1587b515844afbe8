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

// lockedDirs knows the directories of the files on which programs of this mount hold exclusive locks. It looks them up
// only when it is asked, so a lock costs no read of the state.
type lockedDirs struct {
	nonEmpty atomic.Bool // files is not empty

	mu       sync.Mutex // taken last
	files    map[meta.Ino][]meta.Ino
	counts   map[meta.Ino]int    // how often a directory occurs in files
	stale    map[meta.Ino]uint64 // files that may have other directories, each with the number of its last mark
	lastMark uint64
}

func newLockedDirs() lockedDirs {
	return lockedDirs{files: map[meta.Ino][]meta.Ino{}, counts: map[meta.Ino]int{}, stale: map[meta.Ino]uint64{}}
}

// LockedIn reports whether a program of this mount holds an exclusive lock on a file of dir. It also returns true if it
// cannot tell. It may read the newest state.
func (m *Manager) LockedIn(dir meta.Ino) bool {
	d := &m.dirs
	if !d.nonEmpty.Load() {
		return false
	}

	// The state is read without the mutex. The mark tells storeDirs whether the result is still valid.
	d.mu.Lock()
	stale := maps.Clone(d.stale)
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
	return d.counts[dir] > 0
}

// LockedBeside is LockedIn for the directories of a file.
func (m *Manager) LockedBeside(ino meta.Ino) bool {
	if !m.dirs.nonEmpty.Load() {
		return false
	}
	dirs, err := m.dirsOf(ino)
	return err != nil || slices.ContainsFunc(dirs, m.LockedIn)
}

// dirsOf returns the directories in which a file has names.
func (m *Manager) dirsOf(ino meta.Ino) (dirs []meta.Ino, err error) {
	err = m.mount.Newest(func(v meta.View) error {
		st, err := v.Stat(ino)
		if err != nil || st.Nlink == 0 {
			return err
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
func (d *lockedDirs) setLocked(ino meta.Ino, locked bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, wasLocked := d.files[ino]; wasLocked == locked {
		return
	}

	d.replaceDirsLocked(ino, nil)
	if locked {
		d.markStaleLocked(ino)
	} else {
		delete(d.files, ino)
		delete(d.stale, ino)
	}
	d.nonEmpty.Store(len(d.files) > 0)
}

// markRenamed marks the files whose names c may have changed.
func (d *lockedDirs) markRenamed(c meta.Change) {
	if !d.nonEmpty.Load() || len(c.Names) == 0 {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, ino := range c.Attrs {
		if _, locked := d.files[ino]; locked {
			d.markStaleLocked(ino)
		}
	}
}

// markAll marks all files.
func (d *lockedDirs) markAll() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for ino := range d.files {
		d.markStaleLocked(ino)
	}
}

func (d *lockedDirs) markStaleLocked(ino meta.Ino) {
	d.lastMark++
	d.stale[ino] = d.lastMark
}

// storeDirs stores the directories of a file, unless it was marked again or unlocked meanwhile.
func (d *lockedDirs) storeDirs(ino meta.Ino, mark uint64, dirs []meta.Ino) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.stale[ino] == mark {
		delete(d.stale, ino)
		d.replaceDirsLocked(ino, dirs)
	}
}

func (d *lockedDirs) replaceDirsLocked(ino meta.Ino, dirs []meta.Ino) {
	for _, dir := range d.files[ino] {
		d.counts[dir]--
		if d.counts[dir] == 0 {
			delete(d.counts, dir)
		}
	}
	d.files[ino] = dirs
	for _, dir := range dirs {
		d.counts[dir]++
	}
}

// firstDirOf returns the directory of a file, or 0 if it has no name.
func (m *Manager) firstDirOf(ino meta.Ino) (dir meta.Ino) {
	_ = m.mount.Newest(func(v meta.View) error { // it fails for a deleted file
		st, err := v.Stat(ino)
		if st.Nlink > 0 {
			dir = st.FirstDir()
		}
		return err
	})
	return dir
}
