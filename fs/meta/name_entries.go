package meta

import "dfs/net/fault"

// vacantEntry returns the free place for a new name in dir, as an entry without an inode. The error is fault.Exist if
// the name is taken.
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

// lookupEntry returns a directory, its entry with this name, and the inode of that entry. The error is fault.NotExist
// if there is no such name, or if want is not 0 and the name refers to another inode.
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

// addDirEntry adds the new name e to dir, and reports it as an EventCreate.
func (a *opApplier) addDirEntry(dir *loadedInode, e storedDentry, at Time) error {
	n, err := a.requireInode(e.ino)
	if err != nil {
		return err
	}
	a.addEvent(EventCreate, n, NameInDir{}, NameInDir{dir.Ino, e.name})
	dir.Size++
	return a.writeDirEntry(dir, e, e.ino, at)
}

// writeDirEntry stores the entry e in dir, and gives its inode the backlink and the quota tree of that name. previous
// is the inode that had the name before, or e.ino for a new name. The caller must have dropped the backlink of a
// previous inode, and must update the size of dir.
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
	if err == nil {
		err = a.fillVacancy(dir, e)
	}
	if err == nil {
		err = a.markReplacingDir(n, dir, e.name, previous)
	}
	if err != nil {
		return err
	}
	return a.tx.Set(dentKey(dir.Ino, e.cursor), e.encode())
}

// removeDirEntry removes the entry e from dir, and its backlink. It leaves the link count of the entry's inode to the
// caller.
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

// touchDir updates the times of a directory whose names have changed. Its mtime strictly increases.
func (a *opApplier) touchDir(dir *loadedInode, at Time) {
	dir.Mtime = MonotonicTime(dir.Mtime+1, at)
	dir.Ctime = a.nextCtime(dir.Ctime+1, at)
	a.touch(dir)
}

// dropNameToTrash puts the name e of n into the trash, if a rule keeps it, and then calls dropName.
func (a *opApplier) dropNameToTrash(n, dir *loadedInode, e TrashEntry) error {
	if err := a.putInTrash(n, dir, e); err != nil {
		return err
	}
	return a.dropName(n, dir, e)
}

// dropName lowers the link count of n, which has lost the name e in dir. A directory has only one. Without names, n
// becomes an orphan unless the trash keeps it.
func (a *opApplier) dropName(n, dir *loadedInode, e TrashEntry) error {
	n.Ctime = e.Time
	n.Nlink--
	if n.Type == Dir {
		n.Nlink = 0
	}

	a.touch(n)
	if err := a.recordHeir(n, dir, e.Name, 0); err != nil {
		return err
	}
	if n.Nlink > 0 {
		tracked, err := a.hasLineage(n)
		n.lineage.lostHardLink = tracked
		return err
	}
	if err := a.leaveTombstone(n, dir, e); err != nil {
		return err
	}
	return a.markOrphan(n)
}

// markOrphan reports in the Change that n has no name, and lists n for ReapOrphans unless the trash keeps it.
func (a *opApplier) markOrphan(n *loadedInode) error {
	a.change.Orphaned = append(a.change.Orphaned, n.Ino)
	if n.InTrash() {
		a.change.Trashed = append(a.change.Trashed, n.Ino)
		return nil
	}
	return a.tx.Set(orphanKey(n.Ino), appendUint64(nil, a.proposal.Index))
}
