package synced

import (
	"cmp"
	"iter"
	"slices"
)

// item is a path at which the two sides and the base are not all the same, or a directory above such a path.
type item struct {
	name     string
	parent   *item
	kids     []*item // by name
	base     *node
	now      [2]Info
	hashes   *[2]digest // of the sides that were read
	version  uint64     // of the drive's bytes, if they needed a hash
	held     error      // the reason to leave it alone, with all below it
	git      bool       // it is a git directory
	inGit    bool       // it is below one
	withheld uint16     // the rights that its old name lacks on the other side, in case its rename becomes a copy

	open      [2]bool // it is a document that a program has open there
	successor *item   // its new name, if it may have been renamed
}

func (it *item) path() string {
	if it.parent == nil {
		return it.name
	}
	return join(it.parent.path(), it.name)
}

// kid returns nil for a name that has no item.
func (it *item) kid(name string) *item {
	i, found := slices.BinarySearchFunc(it.kids, name, func(k *item, n string) int { return cmp.Compare(k.name, n) })
	if !found {
		return nil
	}
	return it.kids[i]
}

// all yields the item and those below it, parents first. It does not enter held items.
func (it *item) all() iter.Seq[*item] {
	return func(yield func(*item) bool) { it.has(func(it *item) bool { return !yield(it) }) }
}

// has reports whether an item of all passes the test.
func (it *item) has(test func(*item) bool) bool {
	return test(it) || (it.held == nil && slices.ContainsFunc(it.kids, func(k *item) bool { return k.has(test) }))
}

// within reports whether the item or one above it passes the test.
func (it *item) within(test func(*item) bool) bool {
	return it != nil && (test(it) || it.parent.within(test))
}

func (it *item) isHeld() bool { return it.held != nil }

// blocked reports whether the item is held although it should travel.
func (it *item) blocked() bool { return it.held != nil && !skipped(it.held) }

func (it *item) untouchedOn(s side) bool { return it.now[s].same(it.base.info[s]) }
func (it *item) hasBytes() bool          { return it.now[local].hasBytes() || it.now[drive].hasBytes() }

func (it *item) untouched() bool {
	return it.untouchedOn(local) && it.untouchedOn(drive) && !it.chmodded(local) && !it.chmodded(drive)
}

func (it *item) hash(s side) digest {
	switch {
	case it.untouchedOn(s):
		return it.base.hash
	case it.hashes != nil:
		return it.hashes[s]
	}
	return digest{}
}

// needsHash reports whether only the bytes can tell if a side is equal to the base or to the other side.
func (it *item) needsHash(s side) bool {
	now := it.now[s]
	alike := func(o Info) bool {
		return o.Kind == now.Kind && (o.Size == now.Size || (it.inGit && it.name == gitIndex))
	}
	return now.hasBytes() && !it.untouchedOn(s) && (alike(it.base.info[s]) || alike(it.now[s.other()]))
}

// changed reports whether a side has another kind or other bytes than the base.
func (it *item) changed(s side) bool {
	return it.now[s].Kind != it.base.kind() || (it.now[s].hasBytes() && !it.hash(s).equals(it.base.hash))
}

// equal reports whether both sides have the same kind and the same bytes.
func (it *item) equal() bool {
	return it.now[local].Kind == it.now[drive].Kind && (!it.hasBytes() || it.hash(local).equals(it.hash(drive)))
}

// dirOn returns the nearest directory above the item that a side has.
func (it *item) dirOn(s side) string {
	dir := it.parent
	for dir.now[s].Kind != Dir {
		dir = dir.parent
	}
	return dir.path()
}
