package meta

import "dfs/net/wire"

// ReapOrphans deletes the listed orphans; the leader lists those that no mount has open. It skips inodes that have a
// name, and files that were created without a name and are still delegated. One op drops a limited number of extents,
// so the leader repeats it while Result.More is true.
type ReapOrphans struct{ Inos []Ino }

func (ReapOrphans) kind() *opDescriptor { return reapOrphansOp }

var reapOrphansOp = registerOp(opSpec[ReapOrphans]{
	number:   9,
	name:     "reap",
	OpTraits: upkeepTraits,
	sender:   admins,
	fields:   func(f *wire.FieldCodec, o *ReapOrphans) { inosFields(f, &o.Inos) },
	apply:    (*opApplier).reapOrphans,
})

// IsNewTmpfile reports whether a file was created without a name and is still delegated to its creator. Such a file
// must not be reaped, because the creator may not have had time to report that it has the file open.
func (n *Inode) IsNewTmpfile() bool {
	return n.Type == File && n.Nlink == 0 && n.Parent != 0 && n.DelegatedTo != 0
}

// reapOrphans deletes as many of the listed orphans as one op may. A large one may take several ops.
func (a *opApplier) reapOrphans(op ReapOrphans) (r Result, err error) {
	budget, err := a.history.dropLimit()
	if err != nil {
		return Result{}, err
	}

	for _, ino := range op.Inos {
		n, err := a.loadInode(ino)
		if err != nil {
			return Result{}, err
		}

		// The leader has made the list from an earlier state, so each inode is checked again.
		if n == nil || !n.IsOrphan() || n.IsNewTmpfile() {
			continue
		}
		if budget <= 0 || a.history.isOverBudget() {
			return Result{More: true}, nil
		}

		a.history.chargeInode(n)
		dropped, err := a.dropOrphanRecords(n, budget)
		if err != nil {
			return Result{}, err
		}
		budget -= dropped
		if n.Xattrs > 0 && budget > 0 {
			if dropped, err = a.dropXattrs(n, budget); err != nil {
				return Result{}, err
			}
			budget -= dropped
		}

		// The inode goes only when none of its records and attributes are left.
		if n.Blocks+n.doomedBlocks > 0 || n.Xattrs > 0 {
			r.More = true
			continue
		}
		if err := a.deleteInode(n); err != nil {
			return Result{}, err
		}
	}
	return r, nil
}

// dropOrphanRecords truncates an orphan to 0 bytes, and returns the number of dropped records. It drops at most limit
// of them, and the others become doomed.
func (a *opApplier) dropOrphanRecords(n *loadedInode, limit int) (int, error) {
	if n.Blocks+n.doomedBlocks == 0 {
		return 0, nil
	}
	dropped, err := a.truncateRecords(n, 0, limit)
	n.Size = 0
	a.noteWrite(n, 0, false)
	a.touch(n)
	return dropped, err
}

// deleteInode deletes an inode and the keys that belong to it, such as its delegation and its locks. Its records and
// extended attributes must be gone already.
func (a *opApplier) deleteInode(n *loadedInode) error {
	keys, _, err := a.firstKeys(truncationPrefix(n.Ino), nil, func([]byte) bool { return true })
	if err := a.deleteAll(append(keys, orphanKey(n.Ino)), err); err != nil {
		return err
	}

	if n.DelegatedTo != 0 {
		if err := a.undelegate(n); err != nil {
			return err
		}
	}
	if n.Type == Dir {
		if err := a.setTrashRule(n.Ino, 0); err != nil {
			return err
		}
		if err := a.setWriteBackRule(n.Ino, NoWriteBackRule); err != nil {
			return err
		}
	}

	if err := a.setLossStatus(&n.Inode, ""); err != nil {
		return err
	}
	if err := a.deleteLocks(n.Ino); err != nil {
		return err
	}

	c, err := a.editCounters()
	if err != nil {
		return err
	}
	c.inodes--
	n.deleted = true
	a.change.Gone = append(a.change.Gone, n.Ino)
	return nil
}
