package meta

import (
	"dfs/fs/acl"
	"dfs/net/fault"
	"dfs/net/wire"
)

// RestoreFromTrash gives names to the inodes of entries of the trash, in order. It skips an entry that is gone, whose
// new name is taken, or whose new directory is not in the tree. The op is bounded: repeat it while Result.More is true.
//
// A restored inode joins the shared folder of its new directory. It is skipped if it has a name in another shared
// folder.
//
// Errors: fault.Delegated (one of the inodes is delegated to any session), NameTooLong, Invalid (a name).
type RestoreFromTrash struct {
	Names []RestoreTarget // at most RestoreMax
	Time  Time
}

// RestoreTarget is an entry of the trash, and its new name.
type RestoreTarget struct {
	Key TrashKey
	To  NameInDir
}

// RestoreCounts returns how many names a RestoreFromTrash has restored, and the total size of those that are not
// directories.
func (r Result) RestoreCounts() (names int, size int64) { return int(r.Inode.Nlink), r.Inode.Size }

// RestoreMax is the most names in a RestoreFromTrash. It is part of the format.
const RestoreMax = 512

func (RestoreFromTrash) kind() *opDescriptor { return restoreFromTrashOp }

var restoreFromTrashOp = registerOp(opSpec[RestoreFromTrash]{
	number:   61,
	name:     "restore",
	OpTraits: OpTraits{Naming, FitsAlways, Proposed},
	sender:   users,
	userMay:  (*opApplier).mayRestore,
	touches: func(o RestoreFromTrash) (t TouchedInodes) {
		for _, r := range o.Names {
			t.Inos = append(t.Inos, r.To.Dir)
		}
		return t
	},
	fields: func(f *wire.FieldCodec, o *RestoreFromTrash) {
		wire.List(f, &o.Names, RestoreMax, func(r *RestoreTarget) {
			trashKeyFields(f, &r.Key)
			entryFields(f, &r.To.Dir, &r.To.Name)
		})
		wire.Ints(f, &o.Time)
	},
	apply: (*opApplier).restoreFromTrash,
})

func (a *opApplier) restoreFromTrash(op RestoreFromTrash) (Result, error) {
	// No kernel has asked for these names, so the proposer's kernel must be notified like all others.
	a.change.Session = 0

	if err := a.prefetchRestoreTargets(op.Names); err != nil {
		return Result{}, err
	}

	bytes := 0
	markBudget := DropMax

	// The inode of the result only carries the counts; see Result.RestoreCounts.
	result := Result{Inode: Inode{Ino: Root, Type: File}}
	for _, r := range op.Names {
		e, n, err := a.loadTrashEntry(r.Key)
		if err != nil {
			return Result{}, err
		}
		if n == nil || n.Nlink >= LinkMax {
			continue
		}

		bytes += n.storedBytes() + len(r.To.Name)
		if bytes > opBytesMax {
			result.More = true
			break
		}

		// A file loses its version marks before it gets a name, so that no snapshot sees a marked record.
		result.More, err = a.clearVersionMarks(e, n, &markBudget)
		if err != nil || result.More {
			return result, err
		}

		entriesBefore := n.trash.entries
		if err := a.restoreOne(e, n, r.To, op.Time); err != nil {
			return Result{}, err
		}

		// A skipped entry does not count for the limit, or a repeated op might never get past it.
		if n.trash.entries == entriesBefore {
			bytes -= n.storedBytes() + len(r.To.Name)
			continue
		}

		result.Inode.Nlink++
		if n.Type != Dir {
			result.Inode.Size += min(n.Size, SizeMax-result.Inode.Size)
		}
	}
	return result, nil
}

// prefetchTrashEntries prefetches entries of the trash, and their inodes.
func (a *opApplier) prefetchTrashEntries(entries []TrashKey) error {
	keys := make([][]byte, len(entries))
	for i, key := range entries {
		keys[i] = key.encode()
	}
	if err := a.prefetch(keyPrefix('T'), keys); err != nil {
		return err
	}

	inos := make([]Ino, 0, len(entries))
	for _, key := range entries {
		e, found, err := getTrashEntry(a.tx, key)
		if err != nil {
			return err
		}
		if found {
			inos = append(inos, e.Ino)
		}
	}

	// The inodes of different directories may lie far apart, so one scan would not reach them all.
	tx, err := prefetchInodes(a.history.Tx, inos)
	if err != nil {
		return err
	}
	a.history.Tx = tx
	return nil
}

// prefetchRestoreTargets prefetches the entries and their inodes. In directories that are still small, it also
// prefetches the keys of the new names.
func (a *opApplier) prefetchRestoreTargets(names []RestoreTarget) error {
	entries := make([]TrashKey, len(names))
	byDir := map[Ino][]string{}
	for i, r := range names {
		entries[i] = r.Key
		byDir[r.To.Dir] = append(byDir[r.To.Dir], r.To.Name)
	}

	for ino, list := range byDir {
		if len(list) < prefetchKeysMin {
			continue
		}
		dir, found, err := getInode(a.tx, ino)
		if err == nil && found && dir.Size < int64(prefetchSkipMax*len(list)) {
			keys := make([][]byte, len(list))
			for i, name := range list {
				keys[i] = dentKey(ino, firstCursor(dir.hasFoldedKeys, name))
			}
			err = a.prefetch(dirPrefix(ino), keys)
		}
		if err != nil {
			return err
		}
	}
	return a.prefetchTrashEntries(entries)
}

// restoreOne takes the entry e of n from the trash, and gives n the name "to". If the entry must be skipped, it changes
// nothing and returns nil.
func (a *opApplier) restoreOne(e TrashEntry, n *loadedInode, to NameInDir, at Time) error {
	dir, err := a.requireDir(to.Dir)
	var entry storedDentry
	if err == nil {
		entry, err = a.vacantEntry(dir, to.Name)
	}
	if kind := fault.KindOf(err); kind == fault.NotExist || kind == fault.Exist {
		return nil
	} else if err != nil {
		return err
	}

	if n.StaysInside(dir.Shared) {
		return nil
	}
	// A mount changes its delegated inodes without asking the log, so it might take the name at the same moment.
	if n.DelegatedTo != 0 || dir.DelegatedTo != 0 {
		return fault.New("restore", fault.Delegated, "inode %d or its directory", n.Ino)
	}

	if err := a.takeFromTrash(n, e); err != nil {
		return err
	}
	n.Nlink++
	if n.Type == Dir {
		n.Nlink = 2
		n.Parent = dir.Ino
		n.trash.restores++
		dir.Nlink++
	}
	n.Ctime = at
	a.touch(n)

	if to != e.NameInDir {
		if err := a.markMovedDir(n, at); err != nil {
			return err
		}
	}
	if err := a.renewIdentity(n); err != nil {
		return err
	}
	if err := a.renewDocument(n); err != nil {
		return err
	}
	if e.isOverwritten() {
		if err := a.restrictToOwner(n, e, at); err != nil {
			return err
		}
	}
	if err := a.matchDirSharing(n, dir, at); err != nil {
		return err
	}

	// If n had the redundancy of its directory, the restore is like a move from a directory with n's layout. The real
	// directory would not do: no PropagateLayout has reached n in the trash.
	var from *loadedInode
	if e.inheritedLayout {
		from = &loadedInode{Inode: Inode{Ino: e.Dir, Layout: n.Layout}}
	}
	if err := a.adaptMovedLayout(n, from, dir); err != nil {
		return err
	}

	if err := a.recordRestore(e, n, dir, entry.name, at); err != nil {
		return err
	}

	entry.ino = n.Ino
	entry.typ = n.Type
	return a.addDirEntry(dir, entry, at)
}

// mayRestore reports whether a peer with the role User may propose op. Each restore needs the rights of a rename from
// the old name to the new one. Overwritten contents, and a restore into a shared folder, also need the right to read
// the inode.
func (a *opApplier) mayRestore(op RestoreFromTrash) (bool, error) {
	intoShared := false
	for _, r := range op.Names {
		e, n, err := a.loadTrashEntry(r.Key)
		if err != nil {
			return false, err
		}
		if n == nil {
			continue
		}

		// In a sticky directory of root, no other user could have moved a file of root.
		if e.DirUID == 0 && e.DirMode&acl.Sticky != 0 && n.UID == 0 {
			return false, nil
		}
		if e.isOverwritten() {
			if ok, err := a.nonRootMay(n.Ino, acl.MayRead); err != nil || !ok {
				return false, err
			}
		}

		if dir, err := a.peekInode(r.To.Dir); err != nil {
			return false, err
		} else if dir.Shared != 0 || (dir.Nlink == 0 && intoShared) { // an earlier name may bring that directory in
			intoShared = true
			if ok, err := a.nonRootMay(n.Ino, acl.MayRead); err != nil || !ok {
				return false, err
			}
		}

		for _, dir := range []Ino{e.Dir, r.To.Dir} {
			if ok, err := a.nonRootMay(dir, acl.MayWrite|acl.MaySearch); err != nil || !ok {
				return false, err
			}
		}
	}
	return true, nil
}
