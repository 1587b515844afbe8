package synced

import (
	"cmp"
	"iter"
	"slices"
)

// diffItem is a path at which the two sides and the base are not all the same, or a directory above such a path.
type diffItem struct {
	name       string
	parent     *diffItem
	children   []*diffItem // by name
	base       *lastSyncedTreeNode
	current    [2]FileInfo
	hashes     *[2]fileHash // of the sides that were read
	version    uint64       // of the drive's bytes, if they needed a hash
	holdReason error        // the reason to leave it alone, with all below it
	isGitDir   bool         // it is a git directory
	inGit      bool         // it is below one
	// the rights that its old name lacks on the other side, in case its rename becomes a copy
	withheldPerms uint16

	openAsDocument [2]bool   // it is a document that a program has open there
	successor      *diffItem // its new name, if it may have been renamed
}

func (it *diffItem) path() string {
	if it.parent == nil {
		return it.name
	}
	return join(it.parent.path(), it.name)
}

// child returns nil for a name that has no item.
func (it *diffItem) child(name string) *diffItem {
	i, found := slices.BinarySearchFunc(it.children, name, func(k *diffItem, n string) int {
		return cmp.Compare(k.name, n)
	})
	if !found {
		return nil
	}
	return it.children[i]
}

// subtree yields the item and those below it, parents first. It does not enter held items.
func (it *diffItem) subtree() iter.Seq[*diffItem] {
	return func(yield func(*diffItem) bool) { it.anyBelow(func(it *diffItem) bool { return !yield(it) }) }
}

// anyBelow reports whether an item of subtree passes the test.
func (it *diffItem) anyBelow(test func(*diffItem) bool) bool {
	return test(it) || (it.holdReason == nil && slices.ContainsFunc(it.children, func(k *diffItem) bool {
		return k.anyBelow(test)
	}))
}

// anyAbove reports whether the item or one above it passes the test.
func (it *diffItem) anyAbove(test func(*diffItem) bool) bool {
	return it != nil && (test(it) || it.parent.anyAbove(test))
}

func (it *diffItem) isHeld() bool { return it.holdReason != nil }

// isBlocked reports whether the item is held although it should travel.
func (it *diffItem) isBlocked() bool { return it.holdReason != nil && !isSkipped(it.holdReason) }

func (it *diffItem) untouchedOn(s pairSide) bool { return it.current[s].same(it.base.info[s]) }
func (it *diffItem) hasBytes() bool {
	return it.current[local].hasBytes() || it.current[drive].hasBytes()
}

func (it *diffItem) isUntouched() bool {
	return it.untouchedOn(local) && it.untouchedOn(drive) && !it.modeChanged(local) && !it.modeChanged(drive)
}

func (it *diffItem) hash(s pairSide) fileHash {
	switch {
	case it.untouchedOn(s):
		return it.base.hash
	case it.hashes != nil:
		return it.hashes[s]
	}
	return fileHash{}
}

// needsHash reports whether only the bytes can tell if a side is equal to the base or to the other side.
func (it *diffItem) needsHash(s pairSide) bool {
	now := it.current[s]
	mayEqual := func(o FileInfo) bool {
		return o.Kind == now.Kind && (o.Size == now.Size || (it.inGit && it.name == gitIndex))
	}
	return now.hasBytes() && !it.untouchedOn(s) && (mayEqual(it.base.info[s]) || mayEqual(it.current[s.other()]))
}

// changed reports whether a side has another kind or other bytes than the base.
func (it *diffItem) changed(s pairSide) bool {
	return it.current[s].Kind != it.base.kind() || (it.current[s].hasBytes() && !it.hash(s).equals(it.base.hash))
}

// sidesEqual reports whether both sides have the same kind and the same bytes.
func (it *diffItem) sidesEqual() bool {
	return it.current[local].Kind == it.current[drive].Kind && (!it.hasBytes() || it.hash(local).equals(it.hash(drive)))
}

// dirOn returns the nearest directory above the item that a side has.
func (it *diffItem) dirOn(s pairSide) string {
	dir := it.parent
	for dir.current[s].Kind != Dir {
		dir = dir.parent
	}
	return dir.path()
}
