package meta

import (
	"slices"

	"dfs/net/fault"
	"dfs/net/wire"
)

// An inode has the tree number of its directory, unless it is the top of a quota tree, or also has names in other
// trees. When a directory gets another number, it is listed for a walk that passes the number on to its entries
// (CountQuotaTrees). Each new name takes the present number of its directory, so programs may change anything during a
// walk.

// parentQuotaTree returns the tree number of dir's parent.
func (a *opApplier) parentQuotaTree(dir *loadedInode) (Ino, error) {
	if dir.Ino == Root {
		return 0, nil
	}
	parent, err := a.peekInode(dir.Parent)
	return parent.Tree, err
}

// hasQuota reports whether n is a directory with a quota, and so the top of a tree.
func (a *opApplier) hasQuota(n *Inode) (bool, error) {
	if n.Tree != n.Ino {
		return false, nil
	}
	t, err := a.loadTree(n.Ino)
	return t.hasLimit(), err
}

// joinQuotaTree makes n count for the tree of dir, in which it has a name. A directory with a quota keeps its own tree,
// which is nested instead. A file with further names may stay in another tree.
func (a *opApplier) joinQuotaTree(n, dir *loadedInode) error {
	if isTop, err := a.hasQuota(&n.Inode); err != nil {
		return err
	} else if isTop {
		return a.nestQuotaTree(n, dir.Tree)
	}
	if n.Type != Dir && n.Nlink > 1 && n.Tree != 0 && n.Tree != dir.Tree {
		return a.chooseTreeForHardLinks(n, dir.Ino)
	}
	return a.setQuotaTree(n, dir.Tree)
}

// setQuotaTree gives n a tree number, and lists a directory with entries for the walk.
func (a *opApplier) setQuotaTree(n *loadedInode, newTree Ino) error {
	if n.Tree == newTree {
		return nil
	}
	n.Tree = newTree
	n.dirty = true
	if n.DelegatedTo != 0 && n.nlinkBefore > 0 {
		a.change.QuotaChanged = append(a.change.QuotaChanged, n.Ino)
	}

	// The entries of a directory get the number later, from a walk.
	if n.Type != Dir || n.Size == 0 {
		return nil
	}
	return a.tx.Set(treeWalkKey(n.Ino), nil)
}

// chooseTreeForHardLinks chooses the tree of a file that has, or has just had, several names. The file stays in its
// tree while it has a name there. Otherwise it takes the first tree in which it has one. namedIn is a directory with a
// name of the file, or 0 if the file has just lost a name.
func (a *opApplier) chooseTreeForHardLinks(n *loadedInode, namedIn Ino) error {
	var dirs []Ino
	if n.backlink.dir != 0 {
		dirs = append(dirs, n.backlink.dir)
	}
	if len(dirs) < n.nameCount() {
		err := a.tx.Scan(backlinkPrefix(n.Ino), nil, func(k, _ []byte) bool {
			dirs = append(dirs, Ino(uint64At(k, 10)))
			return len(dirs) < treeNamesMax
		})
		if err != nil {
			return err
		}
	}

	// If some names are unknown, one of them may still be in the file's present tree.
	if namedIn != 0 {
		dirs = append(dirs, namedIn)
	} else if len(dirs) < n.nameCount() {
		return nil
	}

	newTree := Ino(0)
	for _, ino := range slices.Compact(dirs) {
		dir, err := a.peekInode(ino)
		if err != nil || dir.Tree == n.Tree {
			return err
		}
		if newTree == 0 {
			newTree = dir.Tree
		}
	}
	return a.setQuotaTree(n, newTree)
}

// nestQuotaTree puts the tree of the directory top inside the tree outer, and moves its usage there. During a walk,
// outdated numbers may say that outer lies inside top's tree. Nesting would then form a loop. So top is listed for the
// walk instead, whose end tries again.
func (a *opApplier) nestQuotaTree(top *loadedInode, outer Ino) error {
	t, err := a.loadTree(top.Ino)
	if err != nil || t.parent == outer {
		return err
	}

	loop := false
	if err := a.eachEnclosingTree(outer, func(o *loadedQuotaTree) { loop = loop || o == t }); err != nil {
		return err
	}
	if loop {
		if _, listed, err := a.tx.Get(treeWalkKey(top.Ino)); err != nil || listed {
			return err
		}

		// The cursor is beyond all entries, so the walk goes straight to its end.
		return a.tx.Set(treeWalkKey(top.Ino), wire.AppendUint(nil, 1<<62))
	}

	from := quotaUsage{t.parent, t.blocks, t.files}
	t.parent = outer
	return a.moveUsage(from, quotaUsage{outer, t.blocks, t.files})
}

// nestInParentTree puts the tree of the directory top inside that of its parent directory.
func (a *opApplier) nestInParentTree(top *loadedInode) error {
	outer, err := a.parentQuotaTree(top)
	if err != nil {
		return err
	}
	return a.nestQuotaTree(top, outer)
}

// checkQuotaBorder returns fault.Cross if a rename would take a directory, or one of a file's several names, to another
// tree. A move that a mount has answered already is accepted, and a walk corrects the usage.
func (a *opApplier) checkQuotaBorder(n, from, to *loadedInode) error {
	if a.inBatch || from.Tree == to.Tree || (n.Type != Dir && n.Nlink < 2) {
		return nil
	}
	oldTree, err := a.treeAfterWalks(from.Inode)
	if err != nil {
		return err
	}
	if newTree, err := a.treeAfterWalks(to.Inode); err != nil || newTree == oldTree {
		return err
	}
	return fault.New("rename", fault.Cross, "inode %d would count for another quota", n.Ino)
}

// treeAfterWalks returns the tree number that dir will have when all walks have ended: the nearest directory with a
// quota, from dir upwards, or 0.
func (a *opApplier) treeAfterWalks(dir Inode) (Ino, error) {
	for range depthMax {
		if isTop, err := a.hasQuota(&dir); err != nil || isTop {
			return dir.Ino, err
		}
		if dir.Ino <= Root {
			break
		}
		var err error
		if dir, err = a.peekInode(dir.Parent); err != nil {
			return 0, err
		}
	}
	return 0, nil
}

// checkLinkBorder returns fault.Cross if a further name of n in dir would be in another tree. It accepts a link that a
// mount has answered already, and any link during a walk, because the numbers may be outdated then.
func (a *opApplier) checkLinkBorder(n, dir *loadedInode) error {
	if a.inBatch || n.Nlink == 0 || n.Tree == dir.Tree {
		return nil
	}
	walking := false
	err := a.tx.Scan(keyPrefix('y'), nil, func(_, _ []byte) bool {
		walking = true
		return false
	})
	if err != nil || walking {
		return err
	}
	return fault.New("link", fault.Cross, "inode %d counts for another quota", n.Ino)
}
