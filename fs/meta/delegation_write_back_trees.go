package meta

import (
	"errors"

	"dfs/net/fault"
)

// HomeDir returns the directory whose rules apply to n: n itself, or the directory of its first name. It is 0 if there
// is none.
func (n *Inode) HomeDir() Ino {
	switch {
	case n.Nlink == 0:
		return 0
	case n.Type == Dir:
		return n.Ino
	}
	return n.FirstDir()
}

// HasWriteBackRules reports whether any directory may have write-back caching.
func (v *StateView) HasWriteBackRules() (bool, error) {
	count, err := readWriteBackCount(v.r)
	return count > 0, err
}

// InWriteBackTree reports whether commit=writeback applies to the HomeDir of ino. It is false if ino is gone.
func (v *StateView) InWriteBackTree(ino Ino) (bool, error) {
	if hasRules, err := v.HasWriteBackRules(); err != nil || !hasRules {
		return false, err
	}
	n, found, err := getInode(v.r, ino)
	if err != nil || !found {
		return false, err
	}
	root, err := writeBackRoot(v.r, n.HomeDir())
	return root != 0, err
}

// WriteBackTop is WriteBackRoot, but continues upwards while the root's parent has write-back caching too. So nested
// trees count as one.
func (v *StateView) WriteBackTop(dir Ino) (top Ino, err error) {
	for range depthMax {
		root, err := writeBackRoot(v.r, dir)
		if err != nil || root == 0 {
			return top, err
		}

		n, _, err := getInode(v.r, root)
		if err != nil || root == Root {
			return root, err
		}
		top, dir = root, n.Parent
	}
	return top, nil
}

// MayChangeTrees reports whether TreesChangedBy can return anything for op, whatever the state is.
func MayChangeTrees(op Op) bool {
	switch o := op.(type) {
	case SetWriteBack:
		return true
	case SetAttr:
		return o.Mask&SetLayout != 0 && o.Layout.CommitClose
	case Rename:
		return o.OldDir != o.NewDir
	}
	return false
}

// TreesChangedBy returns the directories in and below which op may switch write-back caching on or off. MayChangeTrees
// must be true for op.
func (v *StateView) TreesChangedBy(op Op) (dirs []Ino, err error) {
	switch o := op.(type) {
	case SetWriteBack:
		if o.On {
			return []Ino{o.Dir}, nil
		}
		return v.dirIfWriteBack(o.Dir)
	case SetAttr:
		return v.dirIfWriteBack(o.Ino)
	case Rename:
		return v.dirsMovedAcrossBorder(o)
	}
	return nil, nil
}

// dirIfWriteBack returns dir if it has write-back caching, and otherwise nothing.
func (v *StateView) dirIfWriteBack(dir Ino) ([]Ino, error) {
	if root, err := v.WriteBackRoot(dir); err != nil || root == 0 {
		return nil, err
	}
	return []Ino{dir}, nil
}

// dirsMovedAcrossBorder returns the directories that op moves into or out of a write-back tree.
func (v *StateView) dirsMovedAcrossBorder(op Rename) (dirs []Ino, err error) {
	from, fromErr := v.WriteBackRoot(op.OldDir)
	to, toErr := v.WriteBackRoot(op.NewDir)
	if err := errors.Join(fromErr, toErr); err != nil || from == to {
		return nil, err
	}

	for _, name := range Touches(op).Old { // an exchange moves both
		n, err := v.Lookup(name.Dir, name.Name)
		switch kind := fault.KindOf(err); {
		case err == nil && n.Type == Dir:
			dirs = append(dirs, n.Ino)
		case err != nil && kind != fault.NotExist && kind != fault.NotDir && kind != fault.NameTooLong:
			return nil, err
		}
	}
	return dirs, nil
}

// noteKeepsVersion sets Change.KeepsVersion in the try of an op that empties n.
func (a *opApplier) noteKeepsVersion(n *loadedInode, shortLived bool) error {
	if root, err := writeBackRoot(a.tx, n.HomeDir()); err != nil || root == 0 {
		return err
	}
	dir, err := a.peekInode(n.HomeDir())
	if err != nil {
		return err
	}
	if retention, err := a.retentionIn(&dir, shortLived); err != nil || retention == 0 {
		return err
	}
	_, a.change.KeepsVersion, err = a.clonableRecords(n)
	return err
}
