package meta

import "dfs/net/fault"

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
		tracked, err := a.hasLineage(n)
		n.lineage.lostHardLink = tracked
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
