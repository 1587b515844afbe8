package synced

import (
	"crypto/sha256"
	"encoding/hex"
	"path"
	"strings"
)

// fileHash is the hash of a file. Its zero value means that the hash is unknown.
type fileHash [sha256.Size]byte

func (h fileHash) equals(o fileHash) bool { return h == o && h != fileHash{} }
func (h fileHash) tag() string            { return hex.EncodeToString(h[:tagBytes]) }

// baseEntry is the agreed state of a path. A Ctime of 0 makes the next scan hash that side again.
type baseEntry struct {
	info    [2]FileInfo
	hash    fileHash
	version uint64 // at which the drive's file had that hash, or 0
}

func (e *baseEntry) kind() FileKind { return e.info[local].Kind }

// baseNode is an entry in the tree of the base. Paths are not stored, so a rename changes one node.
type baseNode struct {
	baseEntry
	children map[string]*baseNode
}

// absentNode stands for every path that the base lacks. It is never changed.
var absentNode = &baseNode{}

func (n *baseNode) child(name string) *baseNode {
	if child := n.children[name]; child != nil {
		return child
	}
	return absentNode
}

func (n *baseNode) walk(path string, visit func(string, *baseNode)) {
	visit(path, n)
	for name, child := range n.children {
		child.walk(join(path, name), visit)
	}
}

// baseChange sets the entry of a path. An absent entry removes the path with all below it.
type baseChange struct {
	path string
	from string // if not "", this path moves to path first
	baseEntry
	phase  changePhase
	target pairSide // on which an intended change will show
}

// changePhase tells how far a change has come. Its numbers are stored.
type changePhase uint8

const (
	agreed    changePhase = iota
	intended              // a step is about to make the change
	abandoned             // there is no sign that it did
)

// baseState is the last state on which both sides agreed.
type baseState struct {
	top     *baseNode
	era     string // of the drive
	serial  uint64
	intents map[string]baseChange // whose outcome is unknown

	files     int
	nodes     int
	conflicts map[string]bool // paths that are named like conflict copies
	closed    map[string]bool // see closedOnlyHere
	versioned bool            // see addMissingVersions

	file baseFile
}

func newBase(roots [2]FileInfo, era string) *baseState {
	return &baseState{top: &baseNode{baseEntry: baseEntry{info: roots}}, era: era,
		intents: map[string]baseChange{}, conflicts: map[string]bool{}, closed: map[string]bool{}}
}

func (b *baseState) find(path string) *baseNode {
	n := b.top
	if path != "." {
		for name := range strings.SplitSeq(path, "/") {
			n = n.child(name)
		}
	}
	return n
}

func (b *baseState) apply(c baseChange) {
	if c.phase == intended {
		b.intents[c.path] = c
		return
	}

	delete(b.intents, c.path)
	if c.phase == abandoned {
		return
	}

	if old := b.find(c.path); old == b.top || (c.from == "" && old.kind() == Dir && c.kind() == Dir) {
		old.baseEntry = c.baseEntry
		b.noteClosed(c.path, old != b.top && closedOnlyHere(c.info))
		return
	}

	n := &baseNode{baseEntry: c.baseEntry}
	if c.from != "" {
		n.children = b.detach(c.from).children
	}

	b.detach(c.path)
	if dir := b.find(path.Dir(c.path)); c.kind() != Absent && dir.kind() == Dir {
		if dir.children == nil {
			dir.children = map[string]*baseNode{}
		}
		dir.children[strings.Clone(path.Base(c.path))] = n
		b.countSubtree(c.path, n, 1)
	}
}

func (b *baseState) detach(p string) *baseNode {
	dir := b.find(path.Dir(p))
	n := dir.child(path.Base(p))
	if n != absentNode {
		delete(dir.children, path.Base(p))
		b.countSubtree(p, n, -1)
	}
	return n
}

// countSubtree adds a subtree to the totals, or subtracts it.
func (b *baseState) countSubtree(top string, n *baseNode, sign int) {
	n.walk(top, func(p string, n *baseNode) {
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

func (b *baseState) noteClosed(path string, closed bool) {
	delete(b.closed, path)
	if closed {
		b.closed[path] = true
	}
}
