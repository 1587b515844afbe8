package synced

import (
	"crypto/sha256"
	"encoding/hex"
	"path"
	"strings"
)

// digest is the hash of a file. Its zero value means that the hash is unknown.
type digest [sha256.Size]byte

func (d digest) equals(o digest) bool { return d == o && d != digest{} }
func (d digest) tag() string          { return hex.EncodeToString(d[:tagBytes]) }

// entry is the agreed state of a path. A Ctime of 0 makes the next scan hash that side again.
type entry struct {
	info    [2]Info
	hash    digest
	version uint64 // at which the drive's file had that hash, or 0
}

func (e *entry) kind() Kind { return e.info[local].Kind }

// node is an entry in the tree of the base. Paths are not stored, so a rename changes one node.
type node struct {
	entry
	kids map[string]*node
}

// nothing stands for every path that the base lacks. It is never changed.
var nothing = &node{}

func (n *node) kid(name string) *node {
	if kid := n.kids[name]; kid != nil {
		return kid
	}
	return nothing
}

func (n *node) walk(path string, visit func(string, *node)) {
	visit(path, n)
	for name, kid := range n.kids {
		kid.walk(join(path, name), visit)
	}
}

// change sets the entry of a path. An absent entry removes the path with all below it.
type change struct {
	path string
	from string // if not "", this path moves to path first
	entry
	phase  phase
	target side // on which an intended change will show
}

// phase tells how far a change has come. Its numbers are stored.
type phase uint8

const (
	agreed    phase = iota
	intended        // a step is about to make the change
	abandoned       // there is no sign that it did
)

// base is the last state on which both sides agreed.
type base struct {
	top     *node
	era     string // of the drive
	serial  uint64
	intents map[string]change // whose outcome is unknown

	files     int
	nodes     int
	conflicts map[string]bool // paths that are named like conflict copies
	closed    map[string]bool // see closedOnlyHere
	versioned bool            // see addMissingVersions

	file baseFile
}

func newBase(roots [2]Info, era string) *base {
	return &base{top: &node{entry: entry{info: roots}}, era: era,
		intents: map[string]change{}, conflicts: map[string]bool{}, closed: map[string]bool{}}
}

func (b *base) find(path string) *node {
	n := b.top
	if path != "." {
		for name := range strings.SplitSeq(path, "/") {
			n = n.kid(name)
		}
	}
	return n
}

func (b *base) apply(c change) {
	if c.phase == intended {
		b.intents[c.path] = c
		return
	}

	delete(b.intents, c.path)
	if c.phase == abandoned {
		return
	}

	if old := b.find(c.path); old == b.top || (c.from == "" && old.kind() == Dir && c.kind() == Dir) {
		old.entry = c.entry
		b.noteClosed(c.path, old != b.top && closedOnlyHere(c.info))
		return
	}

	n := &node{entry: c.entry}
	if c.from != "" {
		n.kids = b.detach(c.from).kids
	}

	b.detach(c.path)
	if dir := b.find(path.Dir(c.path)); c.kind() != Absent && dir.kind() == Dir {
		if dir.kids == nil {
			dir.kids = map[string]*node{}
		}
		dir.kids[strings.Clone(path.Base(c.path))] = n
		b.count(c.path, n, 1)
	}
}

func (b *base) detach(p string) *node {
	dir := b.find(path.Dir(p))
	n := dir.kid(path.Base(p))
	if n != nothing {
		delete(dir.kids, path.Base(p))
		b.count(p, n, -1)
	}
	return n
}

// count adds a subtree to the totals, or subtracts it.
func (b *base) count(top string, n *node, sign int) {
	n.walk(top, func(p string, n *node) {
		b.nodes += sign
		b.noteClosed(p, sign > 0 && closedOnlyHere(n.info))
		if n.kind() != Dir {
			b.files += sign
		}
		if sign < 0 {
			delete(b.conflicts, p)
		} else if conflictName.MatchString(path.Base(p)) {
			b.conflicts[p] = true
		}
	})
}

func (b *base) noteClosed(path string, closed bool) {
	delete(b.closed, path)
	if closed {
		b.closed[path] = true
	}
}
