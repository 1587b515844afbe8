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

// lastSyncedFileState is the agreed state of a path. A Ctime of 0 makes the next scan hash that side again.
type lastSyncedFileState struct {
	info    [2]FileInfo
	hash    fileHash
	version uint64 // at which the drive's file had that hash, or 0
}

func (s *lastSyncedFileState) kind() FileKind { return s.info[local].Kind }

// lastSyncedTreeNode is an entry in the tree of the base. Paths are not stored, so a rename changes one node.
type lastSyncedTreeNode struct {
	lastSyncedFileState
	children map[string]*lastSyncedTreeNode
}

// absentNode stands for every path that the base lacks. It is never changed.
var absentNode = &lastSyncedTreeNode{}

func (n *lastSyncedTreeNode) child(name string) *lastSyncedTreeNode {
	if child := n.children[name]; child != nil {
		return child
	}
	return absentNode
}

func (n *lastSyncedTreeNode) walk(path string, visit func(string, *lastSyncedTreeNode)) {
	visit(path, n)
	for name, child := range n.children {
		child.walk(join(path, name), visit)
	}
}

// baselinePathUpdate sets the entry of a path. An absent entry removes the path with all below it.
type baselinePathUpdate struct {
	path string
	from string // if not "", this path moves to path first
	lastSyncedFileState
	phase  syncIntentStatus
	target pairSide // on which an intended change will show
}

// syncIntentStatus tells how far a change has come. Its numbers are stored.
type syncIntentStatus uint8

const (
	statusAgreed    syncIntentStatus = iota
	statusIntended                   // a step is about to make the change
	statusAbandoned                  // there is no sign that it did
)

// lastSyncedTree is the last state on which both sides agreed.
type lastSyncedTree struct {
	top     *lastSyncedTreeNode
	era     string // of the drive
	serial  uint64
	intents map[string]baselinePathUpdate // whose outcome is unknown

	fileCount          int
	nodeCount          int
	conflicts          map[string]bool // paths that are named like conflict copies
	privateOnlyLocally map[string]bool // see isPrivateOnlyLocally
	hasVersions        bool            // see addMissingVersions

	file baselineLogFile
}

func newLastSyncedTree(roots [2]FileInfo, era string) *lastSyncedTree {
	return &lastSyncedTree{
		top:                &lastSyncedTreeNode{lastSyncedFileState: lastSyncedFileState{info: roots}},
		era:                era,
		intents:            map[string]baselinePathUpdate{},
		conflicts:          map[string]bool{},
		privateOnlyLocally: map[string]bool{},
	}
}

func (l *lastSyncedTree) find(path string) *lastSyncedTreeNode {
	n := l.top
	if path != "." {
		for name := range strings.SplitSeq(path, "/") {
			n = n.child(name)
		}
	}
	return n
}

func (l *lastSyncedTree) apply(c baselinePathUpdate) {
	if c.phase == statusIntended {
		l.intents[c.path] = c
		return
	}

	delete(l.intents, c.path)
	if c.phase == statusAbandoned {
		return
	}

	if old := l.find(c.path); old == l.top || (c.from == "" && old.kind() == Dir && c.kind() == Dir) {
		old.lastSyncedFileState = c.lastSyncedFileState
		l.notePrivate(c.path, old != l.top && isPrivateOnlyLocally(c.info))
		return
	}

	n := &lastSyncedTreeNode{lastSyncedFileState: c.lastSyncedFileState}
	if c.from != "" {
		n.children = l.detach(c.from).children
	}

	l.detach(c.path)
	if dir := l.find(path.Dir(c.path)); c.kind() != Absent && dir.kind() == Dir {
		if dir.children == nil {
			dir.children = map[string]*lastSyncedTreeNode{}
		}
		dir.children[strings.Clone(path.Base(c.path))] = n
		l.countSubtree(c.path, n, 1)
	}
}

func (l *lastSyncedTree) detach(p string) *lastSyncedTreeNode {
	dir := l.find(path.Dir(p))
	n := dir.child(path.Base(p))
	if n != absentNode {
		delete(dir.children, path.Base(p))
		l.countSubtree(p, n, -1)
	}
	return n
}

// countSubtree adds a subtree to the totals, or subtracts it.
func (l *lastSyncedTree) countSubtree(top string, n *lastSyncedTreeNode, sign int) {
	n.walk(top, func(p string, n *lastSyncedTreeNode) {
		l.nodeCount += sign
		l.notePrivate(p, sign > 0 && isPrivateOnlyLocally(n.info))
		if n.kind() != Dir {
			l.fileCount += sign
		}
		if sign < 0 {
			delete(l.conflicts, p)
		} else if conflictName.MatchString(path.Base(p)) {
			l.conflicts[p] = true
		}
	})
}

func (l *lastSyncedTree) notePrivate(path string, private bool) {
	delete(l.privateOnlyLocally, path)
	if private {
		l.privateOnlyLocally[path] = true
	}
}
