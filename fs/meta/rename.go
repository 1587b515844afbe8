package meta

import "dfs/net/fault"

// depthMax limits the walk from a directory to the root.
const depthMax = 1 << 16

func (a *opApplier) rename(op Rename) error {
	if op.Flags&^(RenameNoReplace|RenameWhiteout) != 0 && op.Flags != RenameExchange {
		return fault.New("rename", fault.Invalid, "flags %#x", op.Flags)
	}

	oldDir, old, n, err := a.lookupEntry(op.OldDir, op.OldName, op.Ino)
	if err != nil {
		return err
	}
	newDir, err := a.requireDir(op.NewDir)
	if err != nil {
		return err
	}

	if err := checkName(op.NewName); err != nil {
		return err
	}
	place, there, err := findDent(a.tx, &newDir.Inode, op.NewName)
	if err != nil {
		return err
	}

	if (op.Over != 0 && op.Over != Nothing && (!there || place.ino != op.Over)) || (op.Over == Nothing && there) {
		return fault.New("rename", fault.Conflict, "%q has another inode now", op.NewName)
	}
	if there && op.Flags&RenameNoReplace != 0 {
		return fault.New("rename", fault.Exist, "%q", op.NewName)
	}
	if !there && op.Flags == RenameExchange {
		return fault.New("rename", fault.NotExist, "%q", op.NewName)
	}

	var target *loadedInode
	if there {
		if target, err = a.loadInode(place.ino); err != nil {
			return err
		}
		if target == nil {
			return fault.New("rename", fault.NotExist, "%q: its inode %d is missing", op.NewName, place.ino)
		}
	}

	// The kernel's own check for loops does not see the renames of other mounts.
	a.subject = n
	if err := a.checkNoLoop(n, newDir); err != nil {
		return err
	}
	if op.Flags == RenameExchange {
		if err := a.checkNoLoop(target, oldDir); err != nil {
			return err
		}
	}

	switch {
	case target == n:
		return nil // two names of one inode, or the same name twice
	case op.Flags == RenameExchange:
		return a.exchangeEntries(op, oldDir, newDir, old, place, n, target)
	case target != nil:
		if err := a.checkReplaceable(n, target); err != nil {
			return err
		}
	}

	if err := a.moveEntry(op, oldDir, newDir, old, place, n, target); err != nil || op.Flags&RenameWhiteout == 0 {
		return err
	}
	return a.leaveWhiteout(op)
}

// checkReplaceable checks whether a rename may replace target.
func (a *opApplier) checkReplaceable(n, target *loadedInode) error {
	if n.Type == Dir {
		return a.checkEmptyDir(target)
	}
	if target.Type == Dir {
		return fault.New("rename", fault.IsDir, "inode %d", target.Ino)
	}
	return nil
}

func (a *opApplier) moveEntry(
	op Rename, oldDir, newDir *loadedInode, old, place storedDentry, n, target *loadedInode,
) error {
	if err := a.passIdentities(op, oldDir, newDir, old, place, n, target); err != nil {
		return err
	}

	if err := a.removeDirEntry(oldDir, old, op.Time); err != nil {
		return err
	}
	if target == nil {
		// If both names have the same hash, leave may have made room before the place that was found.
		var err error
		if place, _, err = findDent(a.tx, &newDir.Inode, op.NewName); err != nil {
			return err
		}
	}

	was := n.Ino
	place.ino = n.Ino
	place.typ = n.Type
	if target != nil {
		was = target.Ino
		a.addEvent(EventReplace, target, NameInDir{newDir.Ino, place.name}, NameInDir{})
		if target.Type == Dir {
			newDir.Nlink--
		}
		if err := a.dropBacklink(target, backlink{newDir.Ino, place.at}); err != nil {
			return err
		}
		if err := a.supersede(target, n, newDir, place.name, op); err != nil {
			return err
		}
	} else {
		newDir.Size++
	}

	if err := a.reparent(n, oldDir, newDir, op.Time); err != nil {
		return err
	}
	a.addEvent(EventRename, n, NameInDir{oldDir.Ino, old.name}, NameInDir{newDir.Ino, place.name})
	return a.writeDirEntry(newDir, place, was, op.Time)
}

func (a *opApplier) exchangeEntries(
	op Rename, oldDir, newDir *loadedInode, old, place storedDentry, n, target *loadedInode,
) error {
	if err := a.passIdentities(op, oldDir, newDir, old, place, n, target); err != nil {
		return err
	}

	if err := a.dropBacklink(n, backlink{oldDir.Ino, old.at}); err != nil {
		return err
	}
	if err := a.dropBacklink(target, backlink{newDir.Ino, place.at}); err != nil {
		return err
	}

	from := NameInDir{oldDir.Ino, old.name}
	to := NameInDir{newDir.Ino, place.name}
	a.addEvent(EventExchange, n, from, to)
	a.addEvent(EventExchange, target, to, from)

	old.ino = target.Ino
	old.typ = target.Type
	place.ino = n.Ino
	place.typ = n.Type
	if err := a.reparent(n, oldDir, newDir, op.Time); err != nil {
		return err
	}
	if err := a.reparent(target, newDir, oldDir, op.Time); err != nil {
		return err
	}

	if err := a.writeDirEntry(oldDir, old, n.Ino, op.Time); err != nil {
		return err
	}
	return a.writeDirEntry(newDir, place, target.Ino, op.Time)
}

// reparent updates the parents and link counts of directories, and the layout of n.
func (a *opApplier) reparent(n, from, to *loadedInode, at Time) error {
	if err := a.checkQuotaBorder(n, from, to); err != nil {
		return err
	}
	if err := a.checkSharedBorder(n, from, to); err != nil {
		return err
	}

	n.Ctime = at
	a.touch(n)
	if n.Type == Dir && from != to {
		n.Parent = to.Ino
		from.Nlink--
		to.Nlink++
	}
	return a.adaptMovedLayout(n, from, to)
}

// checkNoLoop returns fault.Loop if n is dir or an ancestor of dir.
func (a *opApplier) checkNoLoop(n, dir *loadedInode) error {
	if n.Type != Dir {
		return nil
	}

	at := dir.Inode
	for range depthMax {
		if at.Ino == n.Ino {
			return fault.New("rename", fault.Loop, "inode %d would be below itself", n.Ino)
		}
		if at.Ino == Root {
			return nil
		}
		up, ok, err := getInode(a.tx, at.Parent)
		if err != nil {
			return err
		}
		if !ok {
			return fault.New("rename", fault.Corrupt, "directory %d has no parent", at.Ino)
		}
		at = up
	}
	return fault.New("rename", fault.Loop, "more than %d directories deep", depthMax)
}
