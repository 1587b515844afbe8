package trash

import (
	"context"
	"errors"
	"strings"

	"dfs/fs/acl"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// A version is an entry whose contents a save has replaced. This file leads from versions to their files, and back.

func isOverwritten(entry PathEntry) bool { return entry.Origin.Kind == meta.Overwritten }

// BackupSuffix ends the name to which vim and Emacs move a file before they write the new one.
const BackupSuffix = "~"

// IsBackup reports whether an entry was moved to such a name. It is then a version, even without the marks of a save.
func (v *UserView) IsBackup(entry PathEntry) (bool, error) {
	if !strings.HasSuffix(entry.Name, BackupSuffix) || strings.Trim(entry.Name, "."+BackupSuffix) == "" {
		return false, nil
	}
	file, err := v.view.Stat(entry.Ino)
	return file.WasMoved(), err
}

// ignoreMissing turns a missing file into the zero inode.
func ignoreMissing(st meta.Inode, err error) (meta.Inode, error) {
	if errors.Is(err, fault.NotExist) || errors.Is(err, fault.NotDir) || errors.Is(err, fault.NameTooLong) {
		return meta.Inode{}, nil
	}
	return st, err
}

// FileOf returns the file of which an entry is a version, or the zero inode. That file may be in the trash itself.
func (v *UserView) FileOf(ctx context.Context, entry PathEntry) (meta.Inode, error) {
	if entry.Successor == 0 {
		return meta.Inode{}, nil
	}
	st, err := ignoreMissing(v.view.Stat(entry.Successor))
	if err != nil || st.Document() == entry.Document {
		return st, err
	}

	if v.latestSuccessor == nil {
		latest := map[meta.Ino]meta.Ino{}
		err := v.forEachStored(ctx, oldestFirst, decoded(func(e meta.TrashEntry) (bool, error) {
			latest[e.Document] = e.Successor
			return true, nil
		}))
		if err != nil {
			return meta.Inode{}, err
		}
		v.latestSuccessor = latest
	}
	return ignoreMissing(v.view.Stat(v.latestSuccessor[entry.Document]))
}

// MayRead reports whether the user may have the contents of an entry. The user must see it, own it or be able to take
// it, and have the right to read both it and its file, if that still exists. If the file has no name, the one that has
// the entry's name now counts too. All but its owner must also be able to follow both to where they are now.
func (v *UserView) MayRead(ctx context.Context, entry PathEntry) (bool, error) {
	if v.user.UID == 0 {
		return true, nil
	}
	if ok, err := v.maySee(entry); err != nil || !ok {
		return false, err
	}
	if ok, err := v.ownsOrMayTake(entry); err != nil || !ok {
		return false, err
	}

	version, err := v.view.Stat(entry.Ino)
	if err != nil {
		return false, err
	}
	file, err := v.FileOf(ctx, entry)
	if err != nil {
		return false, err
	}
	if version.UID != v.user.UID {
		if ok, err := v.canFollow(ctx, entry, version); err != nil || !ok {
			return false, err
		}
		if ok, err := v.canFollow(ctx, entry, file); err != nil || !ok {
			return false, err
		}
	}

	if file.Nlink > 0 {
		if ok, err := v.canReach(file); err != nil || !ok {
			return false, err
		}
		return v.mayReadAll(version, file)
	}

	namesake, err := ignoreMissing(v.view.Lookup(entry.Dir, entry.Name))
	if err != nil {
		return false, err
	}
	return v.mayReadAll(version, file, namesake)
}

// ownsOrMayTake keeps mere readers out: an entry may be from a time when they could not reach its directory.
func (v *UserView) ownsOrMayTake(entry PathEntry) (bool, error) {
	if ok, err := v.mayRename(entry); err != nil || ok {
		return ok, err
	}
	return v.owns(entry)
}

// mayReadAll reports whether the user may read those of the inodes that are files.
func (v *UserView) mayReadAll(inodes ...meta.Inode) (bool, error) {
	for _, st := range inodes {
		if st.Type != meta.File {
			continue
		}
		if f, err := v.view.Access(st); err != nil || !v.allowed(f, acl.MayRead) {
			return false, err
		}
	}
	return true, nil
}

// filesAt returns the file that has a path, and the removed ones that had it, as far as the user may see them.
func (v *UserView) filesAt(ctx context.Context, path string) (files []meta.Inode, err error) {
	st := meta.Inode{Ino: meta.Root, Type: meta.Dir}
	for name := range strings.FieldsFuncSeq(path, func(r rune) bool { return r == '/' }) {
		if st, err = ignoreMissing(v.view.Lookup(st.Ino, name)); err != nil {
			return nil, err
		}
	}

	switch st.Type {
	case meta.Dir:
		return nil, nil
	case meta.File:
		reached, err := v.canReach(st)
		if err != nil {
			return nil, err
		}
		if reached {
			files = append(files, st)
		}
	}

	err = v.Each(ctx, path, func(it PathEntry) error {
		if it.Path != path || it.Type != meta.File || it.Successor != 0 {
			return nil
		}
		st, err := v.view.Stat(it.Ino)
		if st.InTrash() {
			files = append(files, st)
		}
		return err
	})
	return files, err
}
