package coherence

import (
	"maps"
	"slices"
	"sync"
	"time"

	"dfs/fs/meta"
)

// A long name is a name that the kernel may cache for minutes, together with the attributes of its file. No change can
// wait until such a name has timed out. So its file has a mark, and whoever relies on the timeout of names must also
// deal with the marks. DESIGN.md has all rules.

const (
	// LongValidity is the validity of a long name.
	LongValidity = 4 * time.Minute
	// MarkLifetime is the life of a mark. It is longer, because a validity begins only when its reply arrives, and a
	// lease may survive a freeze of the daemon before that reply.
	MarkLifetime = LongValidity + 30*time.Second

	marksSweepInterval = 10 * time.Second // between two searches for marks that have timed out
)

// LongNameMarks has the files of which the kernel may have a long name. The zero value works. It is safe for concurrent
// use. Its lock comes after all others, except those of Record.
type LongNameMarks struct {
	// Record notes a new mark for other processes, and returns the function that erases the note. If it returns nil,
	// there is no room for the mark. Record may be nil.
	Record func(meta.Ino) (erase func())

	mu      sync.Mutex
	files   map[meta.Ino]*longNameMark
	names   map[meta.Ino]map[string]meta.Ino // the marked files by directory and name
	revoked map[meta.Ino]bool                // see Revoke
	swept   time.Duration
}

// longNameMark describes the long name of one file.
type longNameMark struct {
	name    meta.NameInDir
	granted time.Duration
	sweeps  int  // since then
	ending  bool // the name is about to be expired; a new grant or a rename calls that off
	erase   func()
}

// set marks a file, and reports whether there was room.
func (m *LongNameMarks) set(ino meta.Ino, name meta.NameInDir, now time.Duration) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.files == nil {
		m.files = map[meta.Ino]*longNameMark{}
		m.names = map[meta.Ino]map[string]meta.Ino{}
		m.revoked = map[meta.Ino]bool{}
	}

	if m.files[ino] == nil {
		erase := func() {}
		if m.Record != nil {
			erase = m.Record(ino)
		}
		if erase == nil {
			return false
		}
		m.files[ino] = &longNameMark{erase: erase}
	}

	m.files[ino].granted = now
	m.files[ino].sweeps = 0
	m.setName(ino, name)
	return true
}

// setName sets the name of a marked file. The caller holds mu.
func (m *LongNameMarks) setName(ino meta.Ino, name meta.NameInDir) {
	m.unsetName(ino)
	m.files[ino].name = name
	m.files[ino].ending = false
	if m.names[name.Dir] == nil {
		m.names[name.Dir] = map[string]meta.Ino{}
	}
	m.names[name.Dir][name.Name] = ino
}

// unsetName removes a marked file from m.names, unless another file has taken its place. The caller holds mu.
func (m *LongNameMarks) unsetName(ino meta.Ino) {
	name := m.files[ino].name
	inDir := m.names[name.Dir]
	if inDir[name.Name] == ino {
		delete(inDir, name.Name)
	}
	if len(inDir) == 0 {
		delete(m.names, name.Dir)
	}
}

// remove removes the mark of a file, if it has one. The caller holds mu.
func (m *LongNameMarks) remove(ino meta.Ino) {
	if mark := m.files[ino]; mark != nil {
		m.unsetName(ino)
		mark.erase()
		delete(m.files, ino)
		delete(m.revoked, ino)
	}
}

// Forget reports that the kernel has no name of a file any more, and that no reply with one is on its way.
func (m *LongNameMarks) Forget(ino meta.Ino) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.remove(ino)
}

// Renamed must precede the reply to a successful rename, after which the kernel moves a name with its validity.
func (m *LongNameMarks) Renamed(from, to meta.NameInDir, exchange bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	source := m.names[from.Dir][from.Name]
	target := m.names[to.Dir][to.Name]
	if source != 0 {
		m.setName(source, to)
	}
	if target != 0 && exchange {
		m.setName(target, from)
	}
}

// Has reports whether a file is marked.
func (m *LongNameMarks) Has(ino meta.Ino) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.files[ino] != nil
}

// fileAt returns the marked file that last had this long name, or 0. The kernel may have dropped the name since.
func (m *LongNameMarks) fileAt(name meta.NameInDir) meta.Ino {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.names[name.Dir][name.Name]
}

// Any reports whether any file is marked.
func (m *LongNameMarks) Any() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.files) > 0
}

// All returns the marked files.
func (m *LongNameMarks) All() []meta.Ino {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Keys(m.files))
}

// Until returns the end of the validity of a file's long name. It returns 0 if there is none, or if it is ending.
func (m *LongNameMarks) Until(ino meta.Ino) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	if mark := m.files[ino]; mark != nil && !mark.ending {
		return mark.granted + LongValidity
	}
	return 0
}

// Revoke makes the driver end the long names in a directory, as it ends those of open files. It returns their files.
func (m *LongNameMarks) Revoke(dir meta.Ino) (files []meta.Ino) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, ino := range m.names[dir] {
		m.revoked[ino] = true
		files = append(files, ino)
	}
	return files
}

// beginEnding returns the long names of the given files and of the revoked ones, and notes that they are ending.
func (m *LongNameMarks) beginEnding(inos []meta.Ino) (names []meta.NameChange) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, ino := range slices.AppendSeq(slices.Clip(inos), maps.Keys(m.revoked)) {
		if mark := m.files[ino]; mark != nil {
			mark.ending = true
			names = append(names, meta.NameChange{Dir: mark.name.Dir, Name: mark.name.Name, Child: ino})
		}
	}
	return names
}

// finishEnding reports that the kernel has expired a name that the last call of beginEnding has returned.
func (m *LongNameMarks) finishEnding(ino meta.Ino) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if mark := m.files[ino]; mark != nil && mark.ending {
		m.remove(ino)
	}
}

// sweep removes the marks that have timed out. It counts its own runs, because the kernel's validities stand still
// while the machine is suspended.
func (m *LongNameMarks) sweep(now time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if now-m.swept < marksSweepInterval {
		return
	}
	m.swept = now
	for ino, mark := range m.files {
		mark.sweeps++
		if mark.sweeps > int(MarkLifetime/marksSweepInterval) {
			m.remove(ino)
		}
	}
}
