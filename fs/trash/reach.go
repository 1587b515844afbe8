package trash

import (
	"context"

	"dfs/fs/acl"
	"dfs/fs/meta"
)

// An entry of a hard link is the very file that has other names, and a version belongs to its successor. So the places
// to which these have gone protect the entry too.

// canReach reports whether the user may search all directories above one of a file's names.
func (v *UserView) canReach(file meta.Inode) (bool, error) {
	names, _, err := v.view.Names(file.Ino)
	for _, name := range names {
		d, err := v.lookupDir(name.Dir)
		if err != nil || (d.reachable && v.allowed(d.access, acl.MaySearch)) {
			return err == nil, err
		}
	}
	return false, err
}

// canFollow reports whether the user can reach the inode or the successor of an entry: by one of its names, or else by
// the last one that it has lost. If a save has taken that name, the user must be able to read and follow its successor.
func (v *UserView) canFollow(ctx context.Context, entry PathEntry, file meta.Inode) (bool, error) {
	for seen := map[meta.Ino]bool{}; file.InTrash() && !seen[file.Ino]; {
		seen[file.Ino] = true
		last, err := v.lastEntryOf(ctx, file, entry)
		if err != nil || !v.allowedSinceRemoval(last, acl.MaySearch) || mayHideLaterName(last, file) {
			return false, err
		}

		if file, err = v.FileOf(ctx, last); err != nil {
			return false, err
		}
		if ok, err := v.mayReadAll(file); err != nil || !ok {
			return false, err
		}
	}
	if file.Nlink == 0 {
		return true, nil
	}
	return v.canReach(file)
}

// mayHideLaterName reports whether a file was written after its last entry, perhaps by a name that the trash has
// dropped. The removal sets the ctime, so an equal one shows that only the clocks differ.
func mayHideLaterName(last PathEntry, file meta.Inode) bool {
	return last.IsHardLink && file.Ctime != last.Time && file.DataTime > last.Time
}

// lastEntryOf returns the newest entry of a file in the trash. It reads no others if known is its only one.
func (v *UserView) lastEntryOf(ctx context.Context, file meta.Inode, known PathEntry) (PathEntry, error) {
	if known.Ino == file.Ino && file.TrashEntries() == 1 {
		return known, nil
	}

	if v.lastEntries == nil {
		keys := map[meta.Ino]meta.TrashKey{}
		err := v.forEachStored(ctx, oldestFirst, decoded(func(e meta.TrashEntry) (bool, error) {
			keys[e.Ino] = e.Key
			return true, nil
		}))
		if err != nil {
			return PathEntry{}, err
		}
		v.lastEntries = keys
	}

	e, err := entryAt(v.view, v.lastEntries[file.Ino])
	if err != nil {
		return PathEntry{}, err
	}
	return v.newEntry(e)
}
