//go:build linux

package home

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"
	"time"
)

// This file is the model of TestRestoresMatchFullCopiesOfThePast. It knows nothing of the drive's records: it keeps a
// full copy of the tree after each step.

const (
	rightToRead   = 4
	rightToWrite  = 2
	rightToSearch = 1
)

var pastUsers = []uint32{annID, bobID}

// modeAllows reports whether a mode gives a user all these rights. No two users share a group.
func modeAllows(mode, owner, uid, rights uint32) bool {
	if uid == owner {
		mode >>= 6
	}
	return uid == 0 || mode&rights == rights
}

// pastInode is a file or a directory.
type pastInode struct {
	owner, mode uint32
	contents    *pastContents // nil for a directory

	formerDirs []*pastInode // from which it has lost names, the last one last
	successor  *pastInode   // the file that took its last name from it
}

func (n *pastInode) isDir() bool { return n.contents == nil }

func (n *pastInode) allows(uid, rights uint32) bool { return modeAllows(n.mode, n.owner, uid, rights) }

// pastContents are the bytes that a file had between two saves. They are unique, unless they are empty.
type pastContents struct {
	data      string
	file      *pastInode
	destroyed bool            // by a save that leaves no version in the trash
	wasOpenTo map[uint32]bool // the users whom the file and its directory have ever admitted to them
}

func (c *pastContents) String() string {
	if c == nil {
		return "a directory"
	}
	return describeSave(c.data)
}

// describeSave returns the label with which the bytes of each save begin.
func describeSave(data string) string {
	label, _, _ := strings.Cut(data, ";")
	return "<" + label + ">"
}

// treeCopy is the whole tree at one moment between two steps.
type treeCopy struct {
	step     int
	time     time.Time
	contents map[string]*pastContents // by path; nil for a directory
	dirPaths map[*pastInode]string
}

// below returns the part of the copy at and below a path, by the rest of each path.
func (c treeCopy) below(top string) map[string]*pastContents {
	part := map[string]*pastContents{}
	for p, contents := range c.contents {
		if isAtOrBelow(p, top) {
			part[p[len(top):]] = contents
		}
	}
	return part
}

func (c treeCopy) has(contents *pastContents) bool {
	return slices.Contains(slices.Collect(maps.Values(c.contents)), contents)
}

func isAtOrBelow(p, dir string) bool { return strings.HasPrefix(p+"/", dir+"/") }

// pastModel is a tree with its whole past.
type pastModel struct {
	top       string
	inodes    map[string]*pastInode    // by their present paths, with top
	saves     map[string]*pastContents // by their bytes
	copies    []treeCopy
	snapshots map[string]treeCopy

	everRestricted    map[uint32]bool // the users who have ever lacked a right to something in the tree
	dropsEntriesEarly bool            // an entry may have left the trash before an older one
}

func newPastModel(top string) *pastModel {
	return &pastModel{
		top:            top,
		inodes:         map[string]*pastInode{},
		saves:          map[string]*pastContents{},
		snapshots:      map[string]treeCopy{},
		everRestricted: map[uint32]bool{},
	}
}

// paths returns the present paths that pass a test, sorted.
func (m *pastModel) paths(wanted func(string, *pastInode) bool) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(m.inodes)), func(p string) bool { return !wanted(p, m.inodes[p]) })
}

func (m *pastModel) pathsOf(inode *pastInode) []string {
	return m.paths(func(_ string, n *pastInode) bool { return n == inode })
}

func (m *pastModel) setContents(file *pastInode, data string) {
	file.contents = &pastContents{data: data, file: file, wasOpenTo: map[uint32]bool{}}
	if data != "" {
		m.saves[data] = file.contents
	}
}

// removeName takes a name from its inode. successor is the file that gets the name, or nil.
func (m *pastModel) removeName(p string, successor *pastInode) {
	if n := m.inodes[p]; n != nil {
		n.formerDirs = append(n.formerDirs, m.inodes[path.Dir(p)])
		n.successor = successor
		delete(m.inodes, p)
	}
}

// detach removes a tree from the model, and returns the function that puts it at a path.
func (m *pastModel) detach(top string) (attach func(string)) {
	tree := map[string]*pastInode{}
	for p, n := range m.inodes {
		if isAtOrBelow(p, top) {
			tree[p[len(top):]] = n
			delete(m.inodes, p)
		}
	}
	return func(to string) {
		for rest, n := range tree {
			m.inodes[to+rest] = n
		}
	}
}

// copyTree returns a copy of the present tree, and notes who may use its parts.
func (m *pastModel) copyTree(step int) treeCopy {
	c := treeCopy{step, time.Now(), map[string]*pastContents{}, map[*pastInode]string{}}
	for p, n := range m.inodes {
		c.contents[p] = n.contents
		if n.isDir() {
			c.dirPaths[n] = p
		}
		for _, uid := range pastUsers {
			if !n.allows(uid, rightToRead) || (n.isDir() && !n.allows(uid, rightToWrite|rightToSearch)) {
				m.everRestricted[uid] = true
			}
			if !n.isDir() && n.allows(uid, rightToRead) && m.inodes[path.Dir(p)].allows(uid, rightToSearch) {
				n.contents.wasOpenTo[uid] = true
			}
		}
	}
	return c
}

func (m *pastModel) isInSnapshot(c *pastContents) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(m.snapshots)), func(s treeCopy) bool { return s.has(c) })
}

// stillExists reports whether the drive has some contents, provided that the trash has kept all that it was given.
func (m *pastModel) stillExists(c *pastContents) bool {
	return c == nil || !c.destroyed || m.isInSnapshot(c)
}

// pathsThen returns the paths that a user may mean in an earlier tree. A parent that has got its path since then stands
// for itself under its earlier path. The first result assumes the present parents, and the others deleted ones.
func (m *pastModel) pathsThen(p string, then treeCopy) (paths []string) {
	if p == m.top {
		return []string{p}
	}
	parent := path.Dir(p)
	for _, dir := range m.pathsThen(parent, then) {
		dirs := []string{dir}
		if _, existed := then.contents[dir]; !existed {
			dirs = append([]string{cmp.Or(then.dirPaths[m.inodes[parent]], dir)}, m.deletedDirsAt(parent, then)...)
		}
		for _, dir := range dirs {
			paths = append(paths, path.Join(dir, path.Base(p)))
		}
	}
	return paths
}

// deletedDirsAt returns the paths in a copy of those directories that have had p later, and have been deleted since.
func (m *pastModel) deletedDirsAt(p string, then treeCopy) (paths []string) {
	for dir, pathThen := range then.dirPaths {
		hadPath := func(later treeCopy) bool { return later.dirPaths[dir] == p }
		if !m.isLive(dir) && slices.ContainsFunc(m.copies[then.step:], hadPath) {
			paths = append(paths, pathThen)
		}
	}
	return paths
}

func (m *pastModel) isLive(n *pastInode) bool { return len(m.pathsOf(n)) > 0 }

// admits reports whether a user has a right to an inode, and may search the directories above one of its names. An
// inode that is gone counts with its last mode and in its last directory.
func (m *pastModel) admits(uid uint32, n *pastInode, right uint32) bool {
	dirs := n.formerDirs[max(0, len(n.formerDirs)-1):]
	if m.isLive(n) {
		dirs = nil
		for _, p := range m.pathsOf(n) {
			dirs = append(dirs, m.inodes[path.Dir(p)])
		}
	}
	return n.allows(uid, right) && m.admitsToOneOf(uid, dirs)
}

// admitsToOneOf reports whether a user may enter one of some directories. nil stands for the one above the tree.
func (m *pastModel) admitsToOneOf(uid uint32, dirs []*pastInode) bool {
	return slices.ContainsFunc(dirs, func(dir *pastInode) bool {
		return dir == nil || m.admits(uid, dir, rightToSearch)
	})
}

// readRoute is a way to earlier contents.
type readRoute string

const (
	inSnapshot  readRoute = "in a snapshot"
	asVersion   readRoute = "as a version"
	inOwnCopy   readRoute = "in their own copy"
	inOtherCopy readRoute = "in another user's copy"
)

// whyClosed returns the reason why a user must not read some contents, or "". The drive may deny more.
func (m *pastModel) whyClosed(uid uint32, c *pastContents, route readRoute) string {
	file := c.file
	// A copy by root keeps its owner, as with cp -a, and no mode shuts an owner out. Snapshots stay open to owners too.
	if uid == file.owner {
		isOnlyInTree := m.isLive(file) && file.contents == c && len(file.formerDirs) == 0 && !m.isInSnapshot(c)
		if route != inOtherCopy && isOnlyInTree && !m.admits(uid, file, rightToRead) {
			return "only the present file has them, and that is out of its owner's reach"
		}
		return ""
	}

	last := file
	for !m.isLive(last) && last.successor != nil {
		last = last.successor
	}
	fileIsOpen, lastIsOpen := m.admits(uid, file, rightToRead), m.admits(uid, last, rightToRead)

	// Only snapshots have tombstones, so the trash forgets a later place or successor when it drops that entry early.
	if route != inSnapshot && m.dropsEntriesEarly && !m.isLive(file) {
		fileIsOpen = file.allows(uid, rightToRead) && m.admitsToOneOf(uid, file.formerDirs)
		lastIsOpen = lastIsOpen || !m.isLive(last) || len(file.formerDirs) > 1
	}

	switch {
	case !c.wasOpenTo[uid]:
		return "they were never open to this user"
	case !fileIsOpen:
		return "their file is closed, or was when it was deleted"
	case !lastIsOpen:
		return "the successor of their file is closed, or was when it was deleted"
	}
	return ""
}
