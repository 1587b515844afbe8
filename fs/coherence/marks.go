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

// LongTTLDentryTable has the files of which the kernel may have a long name. The zero value works. It is safe for
// concurrent use. Its lock comes after all others, except those of Record.
type LongTTLDentryTable struct {
	// Record notes a new mark for other processes, and returns the function that erases the note. If it returns nil,
	// there is no room for the mark. Record may be nil.
	Record func(meta.Ino) (erase func())

	mu      sync.Mutex
	files   map[meta.Ino]*longTTLDentry
	names   map[meta.Ino]map[string]meta.Ino // the marked files by directory and name
	revoked map[meta.Ino]bool                // see Revoke
	sweptAt time.Duration
}

// longTTLDentry describes the long name of one file.
type longTTLDentry struct {
	name             meta.NameInDir
	grantedAt        time.Duration
	sweepsSinceGrant int  // since then
	isExpiring       bool // the name is about to be expired; a new grant or a rename calls that off
	erase            func()
}

// set marks a file, and reports whether there was room.
func (t *LongTTLDentryTable) set(ino meta.Ino, name meta.NameInDir, now time.Duration) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.files == nil {
		t.files = map[meta.Ino]*longTTLDentry{}
		t.names = map[meta.Ino]map[string]meta.Ino{}
		t.revoked = map[meta.Ino]bool{}
	}

	if t.files[ino] == nil {
		erase := func() {}
		if t.Record != nil {
			erase = t.Record(ino)
		}
		if erase == nil {
			return false
		}
		t.files[ino] = &longTTLDentry{erase: erase}
	}

	t.files[ino].grantedAt = now
	t.files[ino].sweepsSinceGrant = 0
	t.setName(ino, name)
	return true
}

// setName sets the name of a marked file. The caller holds mu.
func (t *LongTTLDentryTable) setName(ino meta.Ino, name meta.NameInDir) {
	t.unsetName(ino)
	t.files[ino].name = name
	t.files[ino].isExpiring = false
	if t.names[name.Dir] == nil {
		t.names[name.Dir] = map[string]meta.Ino{}
	}
	t.names[name.Dir][name.Name] = ino
}

// unsetName removes a marked file from t.names, unless another file has taken its place. The caller holds mu.
func (t *LongTTLDentryTable) unsetName(ino meta.Ino) {
	name := t.files[ino].name
	inDir := t.names[name.Dir]
	if inDir[name.Name] == ino {
		delete(inDir, name.Name)
	}
	if len(inDir) == 0 {
		delete(t.names, name.Dir)
	}
}

// remove removes the mark of a file, if it has one. The caller holds mu.
func (t *LongTTLDentryTable) remove(ino meta.Ino) {
	if mark := t.files[ino]; mark != nil {
		t.unsetName(ino)
		mark.erase()
		delete(t.files, ino)
		delete(t.revoked, ino)
	}
}

// Forget reports that the kernel has no name of a file any more, and that no reply with one is on its way.
func (t *LongTTLDentryTable) Forget(ino meta.Ino) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.remove(ino)
}

// Renamed must precede the reply to a successful rename, after which the kernel moves a name with its validity.
func (t *LongTTLDentryTable) Renamed(from, to meta.NameInDir, exchange bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	source := t.names[from.Dir][from.Name]
	target := t.names[to.Dir][to.Name]
	if source != 0 {
		t.setName(source, to)
	}
	if target != 0 && exchange {
		t.setName(target, from)
	}
}

// Has reports whether a file is marked.
func (t *LongTTLDentryTable) Has(ino meta.Ino) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.files[ino] != nil
}

// fileAt returns the marked file that last had this long name, or 0. The kernel may have dropped the name since.
func (t *LongTTLDentryTable) fileAt(name meta.NameInDir) meta.Ino {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.names[name.Dir][name.Name]
}

// Any reports whether any file is marked.
func (t *LongTTLDentryTable) Any() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.files) > 0
}

// All returns the marked files.
func (t *LongTTLDentryTable) All() []meta.Ino {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Keys(t.files))
}

// Until returns the end of the validity of a file's long name. It returns 0 if there is none, or if it is ending.
func (t *LongTTLDentryTable) Until(ino meta.Ino) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if mark := t.files[ino]; mark != nil && !mark.isExpiring {
		return mark.grantedAt + LongValidity
	}
	return 0
}

// Revoke makes the driver end the long names in a directory, as it ends those of open files. It returns their files.
func (t *LongTTLDentryTable) Revoke(dir meta.Ino) (files []meta.Ino) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, ino := range t.names[dir] {
		t.revoked[ino] = true
		files = append(files, ino)
	}
	return files
}

// beginEnding returns the long names of the given files and of the revoked ones, and notes that they are ending.
func (t *LongTTLDentryTable) beginEnding(inos []meta.Ino) (names []meta.NameChange) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, ino := range slices.AppendSeq(slices.Clip(inos), maps.Keys(t.revoked)) {
		if mark := t.files[ino]; mark != nil {
			mark.isExpiring = true
			names = append(names, meta.NameChange{Dir: mark.name.Dir, Name: mark.name.Name, Child: ino})
		}
	}
	return names
}

// finishEnding reports that the kernel has expired a name that the last call of beginEnding has returned.
func (t *LongTTLDentryTable) finishEnding(ino meta.Ino) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if mark := t.files[ino]; mark != nil && mark.isExpiring {
		t.remove(ino)
	}
}

// sweep removes the marks that have timed out. It counts its own runs, because the kernel's validities stand still
// while the machine is suspended.
func (t *LongTTLDentryTable) sweep(now time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if now-t.sweptAt < marksSweepInterval {
		return
	}
	t.sweptAt = now
	for ino, mark := range t.files {
		mark.sweepsSinceGrant++
		if mark.sweepsSinceGrant > int(MarkLifetime/marksSweepInterval) {
			t.remove(ino)
		}
	}
}
