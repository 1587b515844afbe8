package meta

import (
	"dfs/net/fault"
)

// Mode bits that the machine uses itself.
const (
	modeBits  = 07777
	setuid    = 04000
	setgid    = 02000
	groupExec = 00010
)

func (a *opApplier) formatDrive(op FormatDrive) error {
	if n, err := a.loadInode(Root); err != nil {
		return err
	} else if n != nil {
		return fault.New("format", fault.Exist, "the drive has a root")
	}
	n := &loadedInode{Inode: Inode{
		Ino:           Root,
		Type:          Dir,
		Mode:          op.Mode & modeBits,
		UID:           op.UID,
		GID:           op.GID,
		Nlink:         2,
		Parent:        Root,
		hasFoldedKeys: true,
		Atime:         op.Time,
		Mtime:         op.Time,
		Ctime:         op.Time,
		Btime:         op.Time,
	}}
	if err := a.skipBacklinkWalk(); err != nil {
		return err
	}
	return a.addInode(n)
}

// addInode adds a new inode to the state.
func (a *opApplier) addInode(n *loadedInode) error {
	c, err := a.editCounters()
	if err != nil {
		return err
	}
	c.inodes++
	a.inodes = append(a.inodes, n)
	a.resultInode = n
	a.touch(n)
	return nil
}

func (a *opApplier) create(op Create) error {
	dir, err := a.requireDir(op.Dir)
	if err != nil {
		return err
	}

	nameless := op.Name == Nameless && op.Type == File
	var entry storedDentry
	if !nameless {
		if entry, err = a.vacantEntry(dir, op.Name); err != nil {
			return err
		}
	}

	if op.Type < File || op.Type > BlockDev {
		return fault.New("create", fault.Invalid, "type %d", op.Type)
	}
	if len(op.Target) > TargetMax {
		return fault.New("create", fault.NameTooLong, "a target of %d bytes", len(op.Target))
	}
	if (op.Type == Symlink) != (op.Target != "") {
		return fault.New("create", fault.Invalid, "a symlink needs a target, and other types must not have one")
	}

	// A mount that has answered the op already brings a reserved number.
	c, err := a.editCounters()
	if err != nil {
		return err
	}
	ino := op.Ino
	if ino == 0 {
		ino = c.nextIno
		c.nextIno++
	} else if err := a.checkReserved(ino, c.nextIno); err != nil {
		return err
	}

	n := a.allocInode(Inode{
		Ino:    ino,
		Type:   op.Type,
		Mode:   op.Mode & modeBits &^ (op.Umask & 0o777),
		UID:    op.UID,
		GID:    op.GID,
		Nlink:  1,
		Rdev:   op.Rdev,
		Size:   int64(len(op.Target)),
		Target: op.Target,
		Atime:  op.Time,
		Mtime:  op.Time,
		Ctime:  op.Time,
		Btime:  op.Time,
		Layout: dir.Layout,
		Tree:   dir.Tree,
	})
	if n.Type != CharDev && n.Type != BlockDev {
		n.Rdev = 0
	}

	// As on Linux, a setgid directory passes on its group, and to subdirectories also the bit.
	if dir.Mode&setgid != 0 {
		n.GID = dir.GID
		if n.Type == Dir {
			n.Mode |= setgid
		}
	}

	// A directory counts its own ".", and its ".." counts for the parent.
	if n.Type == Dir {
		n.Nlink = 2
		n.Parent = dir.Ino
		n.hasFoldedKeys = true
		dir.Nlink++
	}

	if err := a.inheritACL(dir, n, op.Mode); err != nil {
		return err
	}
	if err := a.applySharingToNew(n, dir, op.Name); err != nil {
		return err
	}

	if op.Delegate && a.proposal.Session != 0 && (n.Type != Dir || !n.Layout.CommitClose) {
		n.DelegatedTo = a.proposal.Session
		a.change.Delegated = append(a.change.Delegated, n.Ino)
		if err := a.delegateNew(n.Ino, op); err != nil {
			return err
		}
	}

	// A file without a name remembers its directory. That tells it from a file that has lost its last name.
	if nameless {
		n.Nlink = 0
		n.Parent = dir.Ino
	}
	if err := a.addInode(n); err != nil {
		return err
	}
	if nameless {
		return a.markOrphan(n)
	}

	entry.ino = n.Ino
	entry.typ = n.Type
	if err := a.inheritVacatedName(dir, n, entry, n.UID, op.Time); err != nil {
		return err
	}
	return a.addDirEntry(dir, entry, op.Time)
}

// checkReserved returns fault.Invalid unless ino was reserved and is unused.
func (a *opApplier) checkReserved(ino, next Ino) error {
	if ino <= Root || ino >= next {
		return fault.New("create", fault.Invalid, "inode %d is not reserved", ino)
	}
	if _, found, err := getInode(a.tx, ino); err != nil || !found {
		return err
	}
	return fault.New("create", fault.Invalid, "inode %d exists already", ino)
}

func (a *opApplier) reserveInos(op ReserveInos) (Result, error) {
	if op.Count == 0 || op.Count > ReserveMax {
		return Result{}, fault.New("reserve", fault.Invalid, "%d inodes", op.Count)
	}
	c, err := a.editCounters()
	if err != nil {
		return Result{}, err
	}
	first := c.nextIno
	c.nextIno += Ino(op.Count)
	return Result{Inode: Inode{Ino: first, Type: File}}, nil
}

func (a *opApplier) link(op Link) error {
	// Of the inodes without a name, only a file that never had one still has a Parent. It may get its first name.
	n, err := a.loadInode(op.Ino)
	switch {
	case err != nil:
		return err
	case n == nil || (n.Nlink == 0 && (n.Type == Dir || n.Parent == 0)):
		return fault.New("link", fault.NotExist, "inode %d", op.Ino)
	case n.Type == Dir:
		return fault.New("link", fault.IsDir, "inode %d", op.Ino)
	}

	dir, err := a.requireDir(op.Dir)
	if err != nil {
		return err
	}
	entry, err := a.vacantEntry(dir, op.Name)
	if err != nil {
		return err
	}

	if err := a.checkLinkBorder(n, dir); err != nil {
		return err
	}
	if err := a.checkSharedLink(n, dir, op.Time); err != nil {
		return err
	}
	if n.Nlink >= LinkMax {
		return fault.New("link", fault.TooManyLinks, "%d", n.Nlink)
	}

	// The file gets its first name, and so is no orphan any more.
	if n.Nlink == 0 {
		n.Parent = 0
		if err := a.tx.Delete(orphanKey(n.Ino)); err != nil {
			return err
		}
	}

	n.Nlink++
	n.Ctime = op.Time
	a.touch(n)
	a.resultInode = n

	if err := a.adaptMovedLayout(n, nil, dir); err != nil {
		return err
	}
	if err := a.renewIdentity(n); err != nil {
		return err
	}

	entry.ino = n.Ino
	entry.typ = n.Type
	if err := a.inheritVacatedName(dir, n, entry, n.UID, op.Time); err != nil {
		return err
	}
	return a.addDirEntry(dir, entry, op.Time)
}

func (a *opApplier) unlink(op Unlink) error {
	dir, e, n, err := a.lookupEntry(op.Dir, op.Name, op.Ino)
	if err != nil {
		return err
	}
	if n.Type == Dir {
		return fault.New("unlink", fault.IsDir, "%q", op.Name)
	}
	if op.NotLast && n.Nlink == 1 {
		return fault.New("unlink", fault.Conflict, "%q has become the last name of its file", op.Name)
	}

	a.resultInode = n
	a.addEvent(EventRemove, n, NameInDir{dir.Ino, e.name}, NameInDir{})
	if err := a.removeDirEntry(dir, e, op.Time); err != nil {
		return err
	}

	// A new file that has no committed bytes and has replaced no other leaves nothing worth keeping in the trash.
	if op.Unflushed && n.DataGen == 0 && n.Nlink == 1 && n.trash.entries == 0 && !n.saveTracking.replacedAnother {
		return a.dropName(n, op.Time)
	}

	if err := a.noteRemoval(dir, n, e, op); err != nil {
		return err
	}
	if err := a.passHoldOfBackup(&n.Inode); err != nil {
		return err
	}
	save, err := a.endMoveAsideSave(n, dir, op.Time)
	if err != nil {
		return err
	}
	err = a.dropNameToTrash(n, dir, TrashEntry{
		NameInDir:          NameInDir{dir.Ino, e.name},
		Time:               op.Time,
		Origin:             op.Origin,
		By:                 Remover{User: op.By},
		TrashSuccessorLink: save,
	})
	if err != nil || !op.EndDelegation {
		return err
	}
	return a.undelegateTrashed(n)
}

func (a *opApplier) rmdir(op Rmdir) error {
	dir, e, n, err := a.lookupEntry(op.Dir, op.Name, op.Ino)
	if err != nil {
		return err
	}
	if err := a.checkEmptyDir(n); err != nil {
		return err
	}

	a.resultInode = n
	a.addEvent(EventRemove, n, NameInDir{dir.Ino, e.name}, NameInDir{})
	dir.Nlink--
	if err := a.removeDirEntry(dir, e, op.Time); err != nil {
		return err
	}
	err = a.dropNameToTrash(n, dir, TrashEntry{
		NameInDir: NameInDir{dir.Ino, e.name},
		Time:      op.Time,
		Origin:    op.Origin,
		By:        Remover{User: op.By},
	})
	if err != nil || !op.EndDelegation {
		return err
	}
	return a.undelegateTrashed(n)
}

// checkEmptyDir returns fault.NotDir or NotEmpty if rmdir and rename must not remove n.
func (a *opApplier) checkEmptyDir(n *loadedInode) error {
	if n.Type != Dir {
		return fault.New("directory", fault.NotDir, "inode %d", n.Ino)
	}
	if n.Size != 0 {
		return fault.New("directory", fault.NotEmpty, "inode %d has %d entries", n.Ino, n.Size)
	}
	return nil
}

// vacantEntry returns the entry for a new name, or fault.Exist.
func (a *opApplier) vacantEntry(dir *loadedInode, name string) (storedDentry, error) {
	if err := checkName(name); err != nil {
		return storedDentry{}, err
	}
	e, ok, err := findDent(a.tx, &dir.Inode, name)
	if err == nil && ok {
		err = fault.New("name", fault.Exist, "%q", name)
	}
	return e, err
}

// lookupEntry returns a directory, one of its entries, and the entry's inode. If the number "want" is not 0, the inode
// must have that number. Otherwise the error is fault.NotExist.
func (a *opApplier) lookupEntry(dir Ino, name string, want Ino) (*loadedInode, storedDentry, *loadedInode, error) {
	d, err := a.requireDir(dir)
	if err != nil {
		return nil, storedDentry{}, nil, err
	}

	if err := checkName(name); err != nil {
		return nil, storedDentry{}, nil, err
	}
	e, ok, err := findDent(a.tx, &d.Inode, name)
	if err != nil {
		return nil, storedDentry{}, nil, err
	}
	if !ok || (want != 0 && e.ino != want) {
		return nil, storedDentry{}, nil, fault.New("name", fault.NotExist, "%q", name)
	}

	n, err := a.loadInode(e.ino)
	if err == nil && n == nil {
		err = fault.New("name", fault.NotExist, "%q: its inode %d is missing", name, e.ino)
	}
	return d, e, n, err
}

// addDirEntry adds an entry to dir.
func (a *opApplier) addDirEntry(dir *loadedInode, e storedDentry, at Time) error {
	n, err := a.requireInode(e.ino)
	if err != nil {
		return err
	}
	a.addEvent(EventCreate, n, NameInDir{}, NameInDir{dir.Ino, e.name})
	dir.Size++
	return a.writeDirEntry(dir, e, e.ino, at)
}

// writeDirEntry writes an entry. The parameter previous is the previous inode of the name, or the new one if the name
// is new. The caller has dropped the backlink of the previous inode.
func (a *opApplier) writeDirEntry(dir *loadedInode, e storedDentry, previous Ino, at Time) error {
	a.touchDir(dir, at)
	a.change.Names = append(a.change.Names, NameChange{Dir: dir.Ino, Name: e.name, Child: previous})

	n, err := a.requireInode(e.ino)
	if err == nil {
		err = a.addBacklink(n, backlink{dir.Ino, e.cursor})
	}
	if err == nil {
		err = a.joinQuotaTree(n, dir)
	}
	if err != nil {
		return err
	}
	return a.tx.Set(dentKey(dir.Ino, e.cursor), e.encode())
}

// removeDirEntry removes an entry from dir.
func (a *opApplier) removeDirEntry(dir *loadedInode, e storedDentry, at Time) error {
	dir.Size--
	a.touchDir(dir, at)
	a.change.Names = append(a.change.Names, NameChange{Dir: dir.Ino, Name: e.name, Child: e.ino})

	n, err := a.requireInode(e.ino)
	if err == nil {
		err = a.dropBacklink(n, backlink{dir.Ino, e.cursor})
	}
	if err != nil {
		return err
	}
	return a.deleteEntryKey(dir, e)
}

// deleteEntryKey deletes the key of an entry, and the empty values before it that are no longer needed.
func (a *opApplier) deleteEntryKey(dir *loadedInode, e storedDentry) error {
	// A look-up stops at the first absent key, so an empty value must stay while a later name has the same hash.
	if e.cursor&0xff != 0xff {
		if _, more, err := a.tx.Get(dentKey(dir.Ino, e.cursor+1)); err != nil {
			return err
		} else if more {
			return a.tx.Set(dentKey(dir.Ino, e.cursor), nil)
		}
	}

	// This was the last key with its hash, so the empty values before it have no purpose any more.
	for {
		if err := a.tx.Delete(dentKey(dir.Ino, e.cursor)); err != nil || e.cursor&0xff == 0 {
			return err
		}
		e.cursor--
		if b, _, err := a.tx.Get(dentKey(dir.Ino, e.cursor)); err != nil || len(b) != 0 {
			return err
		}
	}
}

// touchDir updates a directory's times. mtime strictly increases.
func (a *opApplier) touchDir(dir *loadedInode, at Time) {
	dir.Mtime = MonotonicTime(dir.Mtime+1, at)
	dir.Ctime = a.nextCtime(dir.Ctime+1, at)
	a.touch(dir)
}

// dropNameToTrash is dropName for a name that the trash may keep.
func (a *opApplier) dropNameToTrash(n, dir *loadedInode, e TrashEntry) error {
	if err := a.putInTrash(n, dir, e); err != nil {
		return err
	}
	return a.dropName(n, e.Time)
}

// dropName removes one name from n. Without names, n becomes an orphan unless the trash keeps it; a directory has only
// one name.
func (a *opApplier) dropName(n *loadedInode, at Time) error {
	n.Ctime = at
	n.Nlink--
	if n.Type == Dir {
		n.Nlink = 0
	}

	a.touch(n)
	if n.Nlink > 0 {
		has, err := a.hasLineage(n)
		n.lineage.lostHardLink = has
		return err
	}
	return a.markOrphan(n)
}

// markOrphan records that n has no name.
func (a *opApplier) markOrphan(n *loadedInode) error {
	a.change.Orphaned = append(a.change.Orphaned, n.Ino)
	if n.InTrash() {
		a.change.Trashed = append(a.change.Trashed, n.Ino)
		return nil
	}
	return a.tx.Set(orphanKey(n.Ino), appendUint64(nil, a.proposal.Index))
}
