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

// kind is the kind of a change.
type kind uint8

const (
	opNone kind = iota // the first entry of a leader's term
	opCreate
	opUnlink
	opRename
	opLink
	opChmod
	opCommit
	opAppend
)

func (k kind) String() string {
	return [...]string{"none", "create", "unlink", "rename", "link", "chmod", "commit", "append"}[k]
}

// change is an op that is proposed to the log.
type change struct {
	kind    kind
	dir     meta.Ino
	name    string
	dir2    meta.Ino // of rename: the target directory
	name2   string
	ino     meta.Ino  // of link, chmod, commit
	writes  []*write  // of commit
	records []*record // of append
	at      int       // of append: the expected end, in records
	blind   bool      // of append: write there, whatever the end is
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

// write is one write of a block. It becomes a version when it is committed.
type write struct {
	mount int
	ino   meta.Ino
	block int
	index uint64 // 0 if it is not committed
	order uint64 // number among the writes of one mount
	by    *write // the write that replaced it before the flush
}

// last returns the write that finally replaced w, or w.
func (w *write) last() *write {
	for w != nil && w.by != nil {
		w = w.by
	}
	return w
}

// applied is an entry of the log and its effect.
type applied struct {
	*change
	failed  bool
	repeat  *applied           // the entry that this one repeats; nil if there is none
	ino     meta.Ino           // of a create, link, unlink or rename: the file
	objects []coherence.Object // changed objects
	seen    []sight            // the versions that a failure shows
	did     meta.Change
}

// version is the state of an object after an index.
type version struct {
	index uint64
	ino   meta.Ino // of an entry
	w     *write   // of a block
	text  text     // of the file for appends
	mtime uint64   // of attributes: the index of the last change of the content, or of a directory's names
}

type blockKey struct {
	ino   meta.Ino
	block int
}

// world is the complete history of the state: every version of every object. key is a coherence.Object or a blockKey.
type world struct {
	log     []*applied // log[i] has index i+1
	past    map[any][]version
	nextIno meta.Ino
	writer  map[meta.Ino]uint64 // the session that last wrote to a file
	links   map[meta.Ino]int
	first   map[proposal]*applied
	real    *machine  // lists the changes; if it is nil, the world does
	differs error     // a difference between the two
	order   []*record // in the order of their commits
	dull    bool      // the second change of a file has the same time as its first (TrustMtime)
	kept    bool      // the mount's own appends do not drop its pages (KeepOwn)
}

func newWorld() *world {
	return &world{past: map[any][]version{}, nextIno: firstIno, writer: map[meta.Ino]uint64{},
		links: map[meta.Ino]int{}, first: map[proposal]*applied{}}
}

// at returns the version of an object as of index.
func (w *world) at(key any, index uint64) version {
	all := w.past[key]
	n, _ := slices.BinarySearchFunc(all, index+1, func(v version, i uint64) int {
		if v.index < i {
			return -1
		}
		return 1
	})
	if n == 0 {
		return version{}
	}
	return all[n-1]
}

// apply appends a change to the log and to the history.
func (w *world) apply(c *change) *applied {
	index := uint64(len(w.log) + 1)
	a := &applied{change: c, did: meta.Change{Index: index, Session: c.session}}
	w.log = append(w.log, a)
	if c.kind != opNone {
		id := proposal{c.session, c.seq}
		a.repeat = w.first[id]
		if a.repeat == nil {
			w.first[id] = a
		}
	}
	if a.repeat == nil {
		w.change(a)
	}
	a.did.ShowsEarlier = a.failed || a.repeat != nil
	if w.real != nil && w.differs == nil {
		w.differs = w.real.play(a)
	}
	return a
}

// change applies a change to the world.
func (w *world) change(a *applied) {
	c := a.change
	index := a.did.Index
	here := coherence.Entry(c.dir, c.name)
	old := w.at(here, index)

	switch c.kind {
	case opCreate, opLink:
		if old.ino != 0 {
			a.fail(here, old)
			break
		}

		a.ino = c.ino
		if c.kind == opCreate {
			a.ino = w.nextIno
			w.nextIno++
		} else if gone := w.at(coherence.Attr(c.ino), index); w.links[c.ino] == 0 {
			a.fail(coherence.Attr(c.ino), gone)
			break
		}

		w.links[a.ino]++
		w.name(a, c.dir, c.name, a.ino)
		w.attr(a, a.ino)
	case opUnlink:
		if old.ino == 0 {
			a.fail(here, old)
			break
		}
		a.ino = old.ino
		w.links[a.ino]--
		w.name(a, c.dir, c.name, 0)
		w.attr(a, a.ino)
	case opRename:
		there := w.at(coherence.Entry(c.dir2, c.name2), index)
		if old.ino == 0 {
			a.fail(here, old)
			break
		}
		a.ino = old.ino
		if there.ino == old.ino { // renaming between two names of one file does nothing
			a.seen = append(a.seen, sight{here, old.index, nil},
				sight{coherence.Entry(c.dir2, c.name2), there.index, nil})
			a.failed = true
			break
		}

		w.name(a, c.dir, c.name, 0)
		w.name(a, c.dir2, c.name2, old.ino)
		w.attr(a, old.ino)
		if there.ino != 0 {
			w.links[there.ino]--
			w.attr(a, there.ino)
		}
	case opChmod:
		w.attr(a, c.ino)
	case opAppend:
		w.appended(a)
	case opCommit:
		last := w.writer[c.ino]
		a.did.Data = append(a.did.Data, meta.Data{Ino: c.ino, Merged: last != 0 && last != c.session})
		w.writer[c.ino] = c.session
		a.objects = append(a.objects, coherence.Bytes(c.ino))

		for _, one := range c.writes {
			one.index = index
			w.put(blockKey{c.ino, one.block}, version{index: index, w: one})
		}

		mtime := index
		if w.dull {
			mtime = 1
		}
		w.put(coherence.Attr(c.ino), version{index: index, mtime: mtime})
		a.objects = append(a.objects, coherence.Attr(c.ino))
		a.did.Attrs = append(a.did.Attrs, c.ino)
	}
}

// fail notes that an op changed nothing because of one version of one object.
func (a *applied) fail(key coherence.Object, v version) {
	a.failed = true
	a.seen = append(a.seen, sight{key, v.index, nil})
}

func (w *world) put(key any, v version) { w.past[key] = append(w.past[key], v) }

func (w *world) name(a *applied, dir meta.Ino, name string, ino meta.Ino) {
	index := a.did.Index
	child := w.at(coherence.Entry(dir, name), index).ino
	if child == 0 {
		child = ino
	}
	w.put(coherence.Entry(dir, name), version{index: index, ino: ino})
	a.objects = append(a.objects, coherence.Entry(dir, name))
	if len(a.did.Names) == 0 || a.did.Names[0].Dir != dir {
		w.put(coherence.List(dir), version{index: index})
		w.put(coherence.Attr(dir), version{index: index, mtime: index})
		a.objects = append(a.objects, coherence.List(dir), coherence.Attr(dir))
		a.did.Attrs = append(a.did.Attrs, dir)
	}
	a.did.Names = append(a.did.Names, meta.Name{Dir: dir, Name: name, Child: child})
}

func (w *world) attr(a *applied, ino meta.Ino) {
	index := a.did.Index
	w.put(coherence.Attr(ino), version{index: index, mtime: w.at(coherence.Attr(ino), index).mtime})
	a.objects = append(a.objects, coherence.Attr(ino))
	a.did.Attrs = append(a.did.Attrs, ino)
}
