package meta

import (
	"dfs/cluster/level"
	"dfs/net/fault"
	"dfs/net/wire"
)

// Rename flags, as in renameat2(2).
const (
	RenameNoReplace = 1
	RenameExchange  = 2
	RenameWhiteout  = 4 // since level.Safety
)

// Rename renames an inode, and replaces the one under the new name. The rules of rename(2) hold: files replace files,
// empty directories replace directories, two names of one inode stay as they are, and a directory never moves below
// itself.
//
// If the field Ino is not 0, the old name must refer to that inode. If the field Over is not 0, the new name must refer
// to that inode; the special value Nothing requires that the new name does not exist.
//
// With RenameWhiteout, the old name gets a new whiteout (see IsWhiteout) that belongs to UID and GID. Since
// level.Programs, UID also names the user who moves the file (see inheritVacatedName).
//
// Errors: fault.NotExist (also if the field Ino does not match), Exist (with RenameNoReplace), NotDir, IsDir, NotEmpty,
// Loop, Conflict (the field Over does not match).
type Rename struct {
	OldDir  Ino
	OldName string
	NewDir  Ino
	NewName string
	Flags   uint32
	Time    Time
	Ino     Ino
	Over    Ino
	UID     uint32
	GID     uint32
	By      Actor
}

func (Rename) kind() *opDescriptor { return renameOp }

var renameOp = registerOp(opSpec[Rename]{
	number:   5,
	name:     "rename",
	OpTraits: OpTraits{Naming, FitsAlways, Batched},
	sender:   users,
	userMay:  (*opApplier).mayRename,
	touches: func(o Rename) TouchedInodes {
		t := TouchedInodes{Old: []NameInDir{{o.OldDir, o.OldName}, {o.NewDir, o.NewName}}}
		if o.Flags&RenameExchange == 0 {
			t.Overwrites = o.Over
		}
		return t
	},
	fields: func(f *wire.FieldCodec, o *Rename) {
		entryFields(f, &o.OldDir, &o.OldName)
		entryFields(f, &o.NewDir, &o.NewName)
		wire.Uint32s(f, &o.Flags)
		wire.Ints(f, &o.Time)
		more := o.UID != 0 || o.GID != 0 || o.By != 0
		if f.More(o.Ino != 0 || o.Over != 0 || more) {
			wire.Uints(f, &o.Ino)
		}
		if f.More(o.Over != 0 || more) {
			wire.Uints(f, &o.Over)
		}
		if f.More(more) { // since level.Safety
			wire.Uint32s(f, &o.UID, &o.GID)
		}
		if f.More(o.By != 0) { // since level.WayBack
			wire.Uint32s(f, &o.By)
		}
	},
	apply: withoutResult((*opApplier).rename),
})

// Nothing is a special value of Rename.Over. It requires that the new name does not exist.
const Nothing = ^Ino(0)

// depthMax limits the walk from a directory to the root.
const depthMax = 1 << 16

func (a *opApplier) rename(op Rename) error {
	if op.Flags&^(RenameNoReplace|RenameWhiteout) != 0 && op.Flags != RenameExchange {
		return fault.New("rename", fault.Invalid, "flags %#x", op.Flags)
	}

	oldDir, oldEntry, n, err := a.lookupEntry(op.OldDir, op.OldName, op.Ino)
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
	newEntry, exists, err := findDent(a.tx, &newDir.Inode, op.NewName)
	if err != nil {
		return err
	}

	// A rename that was answered earlier must replace exactly the inode that its mount saw under the new name.
	if (op.Over != 0 && op.Over != Nothing && (!exists || newEntry.ino != op.Over)) || (op.Over == Nothing && exists) {
		return fault.New("rename", fault.Conflict, "%q has another inode now", op.NewName)
	}
	if exists && op.Flags&RenameNoReplace != 0 {
		return fault.New("rename", fault.Exist, "%q", op.NewName)
	}
	if !exists && op.Flags == RenameExchange {
		return fault.New("rename", fault.NotExist, "%q", op.NewName)
	}

	var target *loadedInode
	if exists {
		if target, err = a.loadInode(newEntry.ino); err != nil {
			return err
		}
		if target == nil {
			return fault.New("rename", fault.NotExist, "%q: its inode %d is missing", op.NewName, newEntry.ino)
		}
	}

	// The kernel's own check for loops does not see the renames of other mounts.
	a.resultInode = n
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
		return a.exchangeEntries(op, oldDir, newDir, oldEntry, newEntry, n, target)
	case target != nil:
		if err := a.checkReplaceable(n, target); err != nil {
			return err
		}
	}

	if err := a.moveEntry(op, oldDir, newDir, oldEntry, newEntry, n, target); err != nil ||
		op.Flags&RenameWhiteout == 0 {
		return err
	}
	return a.leaveWhiteout(op)
}

// checkReplaceable returns fault.NotDir, NotEmpty or IsDir if a rename of n must not replace target.
func (a *opApplier) checkReplaceable(n, target *loadedInode) error {
	if n.Type == Dir {
		return a.checkEmptyDir(target)
	}
	if target.Type == Dir {
		return fault.New("rename", fault.IsDir, "inode %d", target.Ino)
	}
	return nil
}

// moveEntry moves n from oldEntry to newEntry. target is the inode that loses the new name, or nil.
func (a *opApplier) moveEntry(
	op Rename, oldDir, newDir *loadedInode, oldEntry, newEntry storedDentry, n, target *loadedInode,
) error {
	if err := a.passIdentities(op, oldDir, newDir, oldEntry, newEntry, n, target); err != nil {
		return err
	}
	if err := a.recordHeir(n, oldDir, oldEntry.name, newDir.Ino); err != nil {
		return err
	}

	if err := a.removeDirEntry(oldDir, oldEntry, op.Time); err != nil {
		return err
	}
	if target == nil && oldEntry.nameHash() == newEntry.nameHash() {
		// removeDirEntry may have freed a place before the one that was found.
		var err error
		if newEntry, _, err = findDent(a.tx, &newDir.Inode, op.NewName); err != nil {
			return err
		}
	}

	previous := n.Ino
	newEntry.ino = n.Ino
	newEntry.typ = n.Type
	if target != nil {
		previous = target.Ino
		a.addEvent(EventReplace, target, NameInDir{newDir.Ino, newEntry.name}, NameInDir{})

		// The ".." of the replaced directory no longer counts for its parent.
		if target.Type == Dir {
			newDir.Nlink--
		}
		if err := a.dropBacklink(target, backlink{newDir.Ino, newEntry.cursor}); err != nil {
			return err
		}
		if err := a.trashRenameTarget(target, n, newDir, newEntry.name, op); err != nil {
			return err
		}
	} else {
		newDir.Size++
	}

	if err := a.reparent(n, oldDir, newDir, op.Time); err != nil {
		return err
	}
	a.addEvent(EventRename, n, NameInDir{oldDir.Ino, oldEntry.name}, NameInDir{newDir.Ino, newEntry.name})
	err := a.recordRename(oldDir, newDir, handover(oldEntry.name, n, nil), handover(newEntry.name, target, n), op.Time)
	if err != nil {
		return err
	}
	return a.writeDirEntry(newDir, newEntry, previous, op.Time)
}

// exchangeEntries gives n the name of target, and target the name of n.
func (a *opApplier) exchangeEntries(
	op Rename, oldDir, newDir *loadedInode, oldEntry, newEntry storedDentry, n, target *loadedInode,
) error {
	if err := a.passIdentities(op, oldDir, newDir, oldEntry, newEntry, n, target); err != nil {
		return err
	}
	if err := a.recordHeir(n, oldDir, oldEntry.name, newDir.Ino); err != nil {
		return err
	}
	if err := a.recordHeir(target, newDir, newEntry.name, oldDir.Ino); err != nil {
		return err
	}

	if err := a.dropBacklink(n, backlink{oldDir.Ino, oldEntry.cursor}); err != nil {
		return err
	}
	if err := a.dropBacklink(target, backlink{newDir.Ino, newEntry.cursor}); err != nil {
		return err
	}

	from := NameInDir{oldDir.Ino, oldEntry.name}
	to := NameInDir{newDir.Ino, newEntry.name}
	a.addEvent(EventExchange, n, from, to)
	a.addEvent(EventExchange, target, to, from)
	err := a.recordRename(oldDir, newDir, handover(from.Name, n, target), handover(to.Name, target, n), op.Time)
	if err != nil {
		return err
	}

	oldEntry.ino = target.Ino
	oldEntry.typ = target.Type
	newEntry.ino = n.Ino
	newEntry.typ = n.Type
	if err := a.reparent(n, oldDir, newDir, op.Time); err != nil {
		return err
	}
	if err := a.reparent(target, newDir, oldDir, op.Time); err != nil {
		return err
	}

	if err := a.writeDirEntry(oldDir, oldEntry, n.Ino, op.Time); err != nil {
		return err
	}
	return a.writeDirEntry(newDir, newEntry, target.Ino, op.Time)
}

// reparent updates n and both directories for a move of n between them: the ctime, the parent, the link counts and the
// layout. It returns fault.Cross if the move must not cross the border of a quota or a shared folder.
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
		a.change.NewWriteBackRule = true
	}
	if err := a.markMovedDir(n, at); err != nil {
		return err
	}
	return a.adaptMovedLayout(n, from, to)
}

// markMovedDir sets the MovedAt of a directory, at the only level that has no move records but that mark.
func (a *opApplier) markMovedDir(n *loadedInode, at Time) error {
	formatLevel, err := a.inodeFormat.levelIn(a.tx)
	if n.Type == Dir && formatLevel == level.SafeDefaults {
		n.MovedAt = max(n.MovedAt, at)
	}
	return err
}

// checkNoLoop returns fault.Loop if n is dir or an ancestor of dir.
func (a *opApplier) checkNoLoop(n, dir *loadedInode) error {
	if n.Type != Dir {
		return nil
	}

	// Ancestors are only read. Loading them into the op would make it use inodes that it does not change.
	ancestor := dir.Inode
	for range depthMax {
		if ancestor.Ino == n.Ino {
			return fault.New("rename", fault.Loop, "inode %d would be below itself", n.Ino)
		}
		if ancestor.Ino == Root {
			return nil
		}
		parent, ok, err := getInode(a.tx, ancestor.Parent)
		if err != nil {
			return err
		}
		if !ok {
			return fault.New("rename", fault.Corrupt, "directory %d has no parent", ancestor.Ino)
		}
		ancestor = parent
	}
	return fault.New("rename", fault.Loop, "more than %d directories deep", depthMax)
}

// mayRename reports whether a peer with the role User may propose op. It must be allowed to remove both names.
func (a *opApplier) mayRename(op Rename) (bool, error) {
	if ok, err := a.mayRemoveName(op.OldDir, op.OldName); err != nil || !ok {
		return ok, err
	}
	if op.Flags&RenameWhiteout != 0 {
		if ok, err := a.mayCreate(op.whiteout()); err != nil || !ok {
			return ok, err
		}
	}
	return a.mayRemoveName(op.NewDir, op.NewName)
}
