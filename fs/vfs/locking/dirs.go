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

// lockedFileParents knows the directories of the files on which programs of this mount hold exclusive locks. It looks
// them up only when it is asked, so a lock costs no read of the state.
type lockedFileParents struct {
	nonEmpty atomic.Bool // dirsByFile is not empty

	mu             sync.Mutex // taken last
	dirsByFile     map[meta.Ino][]meta.Ino
	fileCountByDir map[meta.Ino]int    // how often a directory occurs in dirsByFile
	staleFiles     map[meta.Ino]uint64 // files that may have other directories, each with the number of its last mark
	lastMark       uint64
}

func newLockedFileParents() lockedFileParents {
	return lockedFileParents{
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

// LockedBeside is LockedIn for the directories of a file.
func (m *Manager) LockedBeside(ino meta.Ino) bool {
	if !m.lockedDirs.nonEmpty.Load() {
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
func (p *lockedFileParents) setLocked(ino meta.Ino, locked bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, wasLocked := p.dirsByFile[ino]; wasLocked == locked {
		return
	}

	p.replaceDirsLocked(ino, nil)
	if locked {
		p.markStaleLocked(ino)
	} else {
		delete(p.dirsByFile, ino)
		delete(p.staleFiles, ino)
	}
	p.nonEmpty.Store(len(p.dirsByFile) > 0)
}

// markRenamed marks the files whose names c may have changed.
func (p *lockedFileParents) markRenamed(c meta.Change) {
	if !p.nonEmpty.Load() || len(c.Names) == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, ino := range c.Attrs {
		if _, locked := p.dirsByFile[ino]; locked {
			p.markStaleLocked(ino)
		}
	}
}

// markAllStale marks all files.
func (p *lockedFileParents) markAllStale() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for ino := range p.dirsByFile {
		p.markStaleLocked(ino)
	}
}

func (p *lockedFileParents) markStaleLocked(ino meta.Ino) {
	p.lastMark++
	p.staleFiles[ino] = p.lastMark
}

// storeDirs stores the directories of a file, unless it was marked again or unlocked meanwhile.
func (p *lockedFileParents) storeDirs(ino meta.Ino, mark uint64, dirs []meta.Ino) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.staleFiles[ino] == mark {
		delete(p.staleFiles, ino)
		p.replaceDirsLocked(ino, dirs)
	}
}

func (p *lockedFileParents) replaceDirsLocked(ino meta.Ino, dirs []meta.Ino) {
	for _, dir := range p.dirsByFile[ino] {
		p.fileCountByDir[dir]--
		if p.fileCountByDir[dir] == 0 {
			delete(p.fileCountByDir, dir)
		}
	}
	p.dirsByFile[ino] = dirs
	for _, dir := range dirs {
		p.fileCountByDir[dir]++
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
