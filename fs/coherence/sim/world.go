package sim

import (
	"fmt"
	"slices"

	"dfs/fs/coherence"
	"dfs/fs/meta"
)

// The world is small, so that the programs conflict all the time.
const (
	blocks   = 2           // of a file; they share a page
	firstIno = meta.Ino(3) // lower numbers are directories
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
	kind    changeKind
	dir     meta.Ino
	name    string
	dir2    meta.Ino // of rename: the target directory
	name2   string
	ino     meta.Ino        // of link, chmod, commit
	writes  []*blockWrite   // of commit
	records []*appendRecord // of append
	at      int             // of append: the expected end, in records
	blind   bool            // of append: write there, whatever the end is
	session uint64
	seq     uint64
	low     uint64 // all lower ones have been answered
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
	failed  bool
	repeat  *logEntry                // the entry that this one repeats; nil if there is none
	ino     meta.Ino                 // of a create, link, unlink or rename: the file
	objects []coherence.CachedObject // changed objects
	seen    []observation            // the versions that a failure shows
	effect  meta.Change
}

// objectVersion is the state of an object after an index.
type objectVersion struct {
	index uint64
	ino   meta.Ino    // of an entry
	w     *blockWrite // of a block
	text  recordList  // of the file for appends
	mtime uint64      // of attributes: the index of the last change of the content, or of a directory's names
}

type blockKey struct {
	ino   meta.Ino
	block int
}

// stateHistory is the complete history of the state: every version of every object. key is a coherence.CachedObject or
// a blockKey.
type stateHistory struct {
	log          []*logEntry // log[i] has index i+1
	past         map[any][]objectVersion
	nextIno      meta.Ino
	writer       map[meta.Ino]uint64 // the session that last wrote to a file
	links        map[meta.Ino]int
	first        map[proposalID]*logEntry
	real         *realMachine    // lists the changes; if it is nil, the world does
	differs      error           // a difference between the two
	order        []*appendRecord // in the order of their commits
	sameMtime    bool            // the second change of a file has the same time as its first (TrustMtime)
	keepOwnPages bool            // the mount's own appends do not drop its pages (KeepOwn)
}

func newWorld() *stateHistory {
	return &stateHistory{
		past:    map[any][]objectVersion{},
		nextIno: firstIno,
		writer:  map[meta.Ino]uint64{},
		links:   map[meta.Ino]int{},
		first:   map[proposalID]*logEntry{},
	}
}

// at returns the version of an object as of index.
func (h *stateHistory) at(key any, index uint64) objectVersion {
	all := h.past[key]
	n, _ := slices.BinarySearchFunc(all, index+1, func(v objectVersion, i uint64) int {
		if v.index < i {
			return -1
		}
		return 1
	})
	if n == 0 {
		return objectVersion{}
	}
	return all[n-1]
}

// apply appends a change to the log and to the history.
func (h *stateHistory) apply(c *change) *logEntry {
	index := uint64(len(h.log) + 1)
	a := &logEntry{change: c, effect: meta.Change{Index: index, Session: c.session}}
	h.log = append(h.log, a)
	if c.kind != opNone {
		id := proposalID{c.session, c.seq}
		a.repeat = h.first[id]
		if a.repeat == nil {
			h.first[id] = a
		}
	}

	if a.repeat == nil {
		h.applyChange(a)
	}
	a.effect.ShowsEarlier = a.failed || a.repeat != nil
	if h.real != nil && h.differs == nil {
		h.differs = h.real.applyAndCompare(a)
	}
	return a
}

// applyChange applies a change to the world.
func (h *stateHistory) applyChange(a *logEntry) {
	c := a.change
	index := a.effect.Index
	here := coherence.Entry(c.dir, c.name)
	old := h.at(here, index)

	switch c.kind {
	case opCreate, opLink:
		if old.ino != 0 {
			a.fail(here, old)
			break
		}

		a.ino = c.ino
		if c.kind == opCreate {
			a.ino = h.nextIno
			h.nextIno++
		} else if gone := h.at(coherence.Attr(c.ino), index); h.links[c.ino] == 0 {
			a.fail(coherence.Attr(c.ino), gone)
			break
		}

		h.links[a.ino]++
		h.setName(a, c.dir, c.name, a.ino)
		h.touchAttrs(a, a.ino)
	case opUnlink:
		if old.ino == 0 {
			a.fail(here, old)
			break
		}
		a.ino = old.ino
		h.links[a.ino]--
		h.setName(a, c.dir, c.name, 0)
		h.touchAttrs(a, a.ino)
	case opRename:
		target := h.at(coherence.Entry(c.dir2, c.name2), index)
		if old.ino == 0 {
			a.fail(here, old)
			break
		}
		a.ino = old.ino
		if target.ino == old.ino { // renaming between two names of one file does nothing
			a.seen = append(a.seen, observation{here, old.index, nil},
				observation{coherence.Entry(c.dir2, c.name2), target.index, nil})
			a.failed = true
			break
		}

		h.setName(a, c.dir, c.name, 0)
		h.setName(a, c.dir2, c.name2, old.ino)
		h.touchAttrs(a, old.ino)
		if target.ino != 0 {
			h.links[target.ino]--
			h.touchAttrs(a, target.ino)
		}
	case opChmod:
		h.touchAttrs(a, c.ino)
	case opAppend:
		h.applyAppend(a)
	case opCommit:
		last := h.writer[c.ino]
		a.effect.Data = append(a.effect.Data, meta.DataChange{Ino: c.ino, Merged: last != 0 && last != c.session})
		h.writer[c.ino] = c.session
		a.objects = append(a.objects, coherence.Bytes(c.ino))

		for _, one := range c.writes {
			one.index = index
			h.addVersion(blockKey{c.ino, one.block}, objectVersion{index: index, w: one})
		}

		mtime := index
		if h.sameMtime {
			mtime = 1
		}
		h.addVersion(coherence.Attr(c.ino), objectVersion{index: index, mtime: mtime})
		a.objects = append(a.objects, coherence.Attr(c.ino))
		a.effect.Attrs = append(a.effect.Attrs, c.ino)
	}
}

// fail notes that an op changed nothing because of one version of one object.
func (e *logEntry) fail(key coherence.CachedObject, v objectVersion) {
	e.failed = true
	e.seen = append(e.seen, observation{key, v.index, nil})
}

func (h *stateHistory) addVersion(key any, v objectVersion) { h.past[key] = append(h.past[key], v) }

func (h *stateHistory) setName(a *logEntry, dir meta.Ino, name string, ino meta.Ino) {
	index := a.effect.Index
	child := h.at(coherence.Entry(dir, name), index).ino
	if child == 0 {
		child = ino
	}
	h.addVersion(coherence.Entry(dir, name), objectVersion{index: index, ino: ino})
	a.objects = append(a.objects, coherence.Entry(dir, name))
	if len(a.effect.Names) == 0 || a.effect.Names[0].Dir != dir {
		h.addVersion(coherence.List(dir), objectVersion{index: index})
		h.addVersion(coherence.Attr(dir), objectVersion{index: index, mtime: index})
		a.objects = append(a.objects, coherence.List(dir), coherence.Attr(dir))
		a.effect.Attrs = append(a.effect.Attrs, dir)
	}
	a.effect.Names = append(a.effect.Names, meta.NameChange{Dir: dir, Name: name, Child: child})
}

func (h *stateHistory) touchAttrs(a *logEntry, ino meta.Ino) {
	index := a.effect.Index
	h.addVersion(coherence.Attr(ino), objectVersion{index: index, mtime: h.at(coherence.Attr(ino), index).mtime})
	a.objects = append(a.objects, coherence.Attr(ino))
	a.effect.Attrs = append(a.effect.Attrs, ino)
}
