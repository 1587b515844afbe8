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

// Place is where a file is now, or where it has lost its last name.
type Place struct {
	File  meta.Inode
	Entry *PathEntry // of that name; nil unless the file is in the trash
}

// TrailOf returns the place of the inode or of the successor of an entry. If a save has taken its last name, the places
// of its successors follow.
func (v *UserView) TrailOf(ctx context.Context, entry PathEntry, file meta.Inode) (trail []Place, _ error) {
	for seen := map[meta.Ino]bool{}; file.Ino != 0 && !seen[file.Ino]; {
		seen[file.Ino] = true
		if !file.InTrash() {
			return append(trail, Place{File: file}), nil
		}

		last, err := v.lastEntryOf(ctx, file, entry)
		if err != nil {
			return nil, err
		}
		trail = append(trail, Place{file, &last})
		if file, err = v.FileOf(ctx, last); err != nil {
			return nil, err
		}
	}
	return trail, nil
}

// canFollow reports whether the user can reach all places of a trail, and may read the successors in it.
func (v *UserView) canFollow(ctx context.Context, entry PathEntry, file meta.Inode) (bool, error) {
	trail, err := v.TrailOf(ctx, entry, file)
	for i, place := range trail {
		ok := true
		if place.Entry != nil {
			ok = v.allowedSinceRemoval(*place.Entry, acl.MaySearch) && !mayHideLaterName(*place.Entry, place.File)
		} else if place.File.Nlink > 0 {
			ok, err = v.canReach(place.File)
		}
		if ok && i > 0 {
			ok, err = v.mayReadAll(place.File)
		}
		if !ok {
			return false, err
		}
	}
	return err == nil, err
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
