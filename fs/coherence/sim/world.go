package sim

import (
	"fmt"
	"slices"

	"dfs/fs/coherence"
	"dfs/fs/meta"
)

// The world is small, so that the programs conflict all the time.
const (
	blocksPerFile = 2           // of a file; they share a page
	firstIno      = meta.Ino(3) // lower numbers are directories
)

var (
	directories = []meta.Ino{1, 2}
	names       = []string{"a", "b", "c"}
)

// changeKind is the kind of a change.
type changeKind uint8

const (
	opNone changeKind = iota // the first entry of a leader's term
	opCreate
	opUnlink
	opRename
	opLink
	opChmod
	opCommit
	opAppend
)

func (k changeKind) String() string {
	return [...]string{"none", "create", "unlink", "rename", "link", "chmod", "commit", "append"}[k]
}

// change is an op that is proposed to the log.
type change struct {
	kind        changeKind
	dir         meta.Ino
	name        string
	dir2        meta.Ino // of rename: the target directory
	name2       string
	ino         meta.Ino        // of link, chmod, commit
	writes      []*blockWrite   // of commit
	records     []*appendRecord // of append
	expectedEnd int             // of append: the expected end, in records
	blind       bool            // of append: write there, whatever the end is
	session     uint64
	seq         uint64
	low         uint64 // all lower ones have been answered
}

func (c *change) String() string {
	switch c.kind {
	case opRename:
		return fmt.Sprintf("rename %d/%s %d/%s", c.dir, c.name, c.dir2, c.name2)
	case opChmod, opCommit, opAppend:
		return fmt.Sprintf("%v %d", c.kind, c.ino)
	case opLink:
		return fmt.Sprintf("link %d at %d/%s", c.ino, c.dir, c.name)
	}
	return fmt.Sprintf("%v %d/%s", c.kind, c.dir, c.name)
}

// blockWrite is one write of a block. It becomes a version when it is committed.
type blockWrite struct {
	mount      int
	ino        meta.Ino
	block      int
	index      uint64      // 0 if it is not committed
	order      uint64      // number among the writes of one mount
	replacedBy *blockWrite // the write that replaced it before the flush
}

// last returns the write that finally replaced w, or w.
func (w *blockWrite) last() *blockWrite {
	for w != nil && w.replacedBy != nil {
		w = w.replacedBy
	}
	return w
}

// logEntry is an entry of the log and its effect.
type logEntry struct {
	*change
	failed       bool
	repeat       *logEntry                // the entry that this one repeats; nil if there is none
	ino          meta.Ino                 // of a create, link, unlink or rename: the file
	objects      []coherence.CachedObject // changed objects
	observations []observation            // the versions that a failure shows
	effect       meta.Change
}

// objectVersion is the state of an object after an index.
type objectVersion struct {
	index   uint64
	ino     meta.Ino    // of an entry
	write   *blockWrite // of a block
	records recordList  // of the file for appends
	mtime   uint64      // of attributes: the index of the last change of the content, or of a directory's names
}

type blockKey struct {
	ino   meta.Ino
	block int
}

// stateHistory is the complete history of the state: every version of every object. key is a coherence.CachedObject or
// a blockKey.
type stateHistory struct {
	log          []*logEntry // log[i] has index i+1
	versions     map[any][]objectVersion
	nextIno      meta.Ino
	lastWriter   map[meta.Ino]uint64 // the session that last wrote to a file
	links        map[meta.Ino]int
	firstEntry   map[proposalID]*logEntry
	machine      *realMachine    // lists the changes; if it is nil, the history does
	mismatchErr  error           // a difference between the two
	appendOrder  []*appendRecord // in the order of their commits
	sameMtime    bool            // the second change of a file has the same time as its first
	keepOwnPages bool            // the mount's own appends do not drop its pages (KeepOwnPages)
}

func newStateHistory() *stateHistory {
	return &stateHistory{
		versions:   map[any][]objectVersion{},
		nextIno:    firstIno,
		lastWriter: map[meta.Ino]uint64{},
		links:      map[meta.Ino]int{},
		firstEntry: map[proposalID]*logEntry{},
	}
}

// versionAt returns the version of an object as of index.
func (h *stateHistory) versionAt(key any, index uint64) objectVersion {
	versions := h.versions[key]
	n, _ := slices.BinarySearchFunc(versions, index+1, func(v objectVersion, i uint64) int {
		if v.index < i {
			return -1
		}
		return 1
	})
	if n == 0 {
		return objectVersion{}
	}
	return versions[n-1]
}

// apply appends a change to the log and to the history.
func (h *stateHistory) apply(c *change) *logEntry {
	index := uint64(len(h.log) + 1)
	entry := &logEntry{change: c, effect: meta.Change{Index: index, Session: c.session}}
	h.log = append(h.log, entry)
	if c.kind != opNone {
		id := proposalID{c.session, c.seq}
		entry.repeat = h.firstEntry[id]
		if entry.repeat == nil {
			h.firstEntry[id] = entry
		}
	}

	if entry.repeat == nil {
		h.applyChange(entry)
	}
	entry.effect.ShowsEarlier = entry.failed || entry.repeat != nil
	if h.machine != nil && h.mismatchErr == nil {
		h.mismatchErr = h.machine.applyAndCompare(entry)
	}
	return entry
}

// applyChange applies a change to the history.
func (h *stateHistory) applyChange(entry *logEntry) {
	c := entry.change
	index := entry.effect.Index
	nameObj := coherence.Entry(c.dir, c.name)
	old := h.versionAt(nameObj, index)

	switch c.kind {
	case opCreate, opLink:
		if old.ino != 0 {
			entry.fail(nameObj, old)
			break
		}

		entry.ino = c.ino
		if c.kind == opCreate {
			entry.ino = h.nextIno
			h.nextIno++
		} else if attrs := h.versionAt(coherence.Attr(c.ino), index); h.links[c.ino] == 0 {
			entry.fail(coherence.Attr(c.ino), attrs)
			break
		}

		h.links[entry.ino]++
		h.setName(entry, c.dir, c.name, entry.ino)
		h.touchAttrs(entry, entry.ino)
	case opUnlink:
		if old.ino == 0 {
			entry.fail(nameObj, old)
			break
		}
		entry.ino = old.ino
		h.links[entry.ino]--
		h.setName(entry, c.dir, c.name, 0)
		h.touchAttrs(entry, entry.ino)
	case opRename:
		target := h.versionAt(coherence.Entry(c.dir2, c.name2), index)
		if old.ino == 0 {
			entry.fail(nameObj, old)
			break
		}
		entry.ino = old.ino
		if target.ino == old.ino { // renaming between two names of one file does nothing
			entry.observations = append(entry.observations, observation{nameObj, old.index, nil},
				observation{coherence.Entry(c.dir2, c.name2), target.index, nil})
			entry.failed = true
			break
		}

		h.setName(entry, c.dir, c.name, 0)
		h.setName(entry, c.dir2, c.name2, old.ino)
		h.touchAttrs(entry, old.ino)
		if h.links[old.ino] == 1 { // no directories are renamed here, so files with one name stand in for them
			e := meta.FileChangeEvent{Kind: meta.EventRename, Type: meta.Dir, Ino: old.ino}
			e.From = meta.NameInDir{Dir: c.dir, Name: c.name}
			entry.effect.Events = append(entry.effect.Events, e)
		}
		if target.ino != 0 {
			h.links[target.ino]--
			h.touchAttrs(entry, target.ino)
		}
	case opChmod:
		h.touchAttrs(entry, c.ino)
	case opAppend:
		h.applyAppend(entry)
	case opCommit:
		lastWriter := h.lastWriter[c.ino]
		entry.effect.Data = append(entry.effect.Data, meta.DataChange{
			Ino:    c.ino,
			Merged: lastWriter != 0 && lastWriter != c.session,
		})
		h.lastWriter[c.ino] = c.session
		entry.objects = append(entry.objects, coherence.Bytes(c.ino))

		for _, write := range c.writes {
			write.index = index
			h.addVersion(blockKey{c.ino, write.block}, objectVersion{index: index, write: write})
		}

		mtime := index
		if h.sameMtime {
			mtime = 1
		}
		h.addVersion(coherence.Attr(c.ino), objectVersion{index: index, mtime: mtime})
		entry.objects = append(entry.objects, coherence.Attr(c.ino))
		entry.effect.Attrs = append(entry.effect.Attrs, c.ino)
	}
}

// fail notes that an op changed nothing because of one version of one object.
func (e *logEntry) fail(key coherence.CachedObject, v objectVersion) {
	e.failed = true
	e.observations = append(e.observations, observation{key, v.index, nil})
}

func (h *stateHistory) addVersion(key any, v objectVersion) {
	h.versions[key] = append(h.versions[key], v)
}

func (h *stateHistory) setName(entry *logEntry, dir meta.Ino, name string, ino meta.Ino) {
	index := entry.effect.Index
	child := h.versionAt(coherence.Entry(dir, name), index).ino
	if child == 0 {
		child = ino
	}
	h.addVersion(coherence.Entry(dir, name), objectVersion{index: index, ino: ino})
	entry.objects = append(entry.objects, coherence.Entry(dir, name))
	if len(entry.effect.Names) == 0 || entry.effect.Names[0].Dir != dir {
		h.addVersion(coherence.List(dir), objectVersion{index: index})
		h.addVersion(coherence.Attr(dir), objectVersion{index: index, mtime: index})
		entry.objects = append(entry.objects, coherence.List(dir), coherence.Attr(dir))
		entry.effect.Attrs = append(entry.effect.Attrs, dir)
	}
	entry.effect.Names = append(entry.effect.Names, meta.NameChange{Dir: dir, Name: name, Child: child})
}

func (h *stateHistory) touchAttrs(entry *logEntry, ino meta.Ino) {
	index := entry.effect.Index
	h.addVersion(coherence.Attr(ino), objectVersion{index: index, mtime: h.versionAt(coherence.Attr(ino), index).mtime})
	entry.objects = append(entry.objects, coherence.Attr(ino))
	entry.effect.Attrs = append(entry.effect.Attrs, ino)
}
