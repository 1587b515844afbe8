// Package trash decides what happens to the entries of the trash. fs/meta stores them, and carries out the ops.
//
//	UserView       the trash as one user sees it: paths, rights, and plans to restore or to empty
//	Past           which inode had a path at an earlier time, by the move records and the entries
//	Purger         the leader's work: expiry, and giving way when space is short, as scheduled snapshots do too
//	SizeEstimator  the space that the trash really takes
//	OpenFileMarker tells all peers which deleted files are still open, and so cannot give way
//	RoomWaiter     lets a write wait while the trash gives way
//	SpaceAlarm     tells people when they must make room
//
// An entry names its directory by the inode number, so its path follows later renames of the directories above it.
// DESIGN.md gives the reasons.
package trash

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"dfs/fs/acl"
	"dfs/fs/meta"
	"dfs/net/fault"
	"dfs/net/fspath"
)

// UserView is the trash in one view of the state, for one user. It reads the trash once, and its memory
// beyond keptBytesMax grows with the directories of the entries. It is not safe for concurrent use.
type UserView struct {
	view            *meta.StateView
	user            acl.Subject
	queues          [][]loadedPage               // nil until load
	removedDirs     map[meta.Ino]meta.TrashEntry // the directories in the trash
	dirs            map[meta.Ino]*ancestorDir
	latestSuccessor map[meta.Ino]meta.Ino      // the newest successor of each document; nil until FileOf needs it
	lastEntries     map[meta.Ino]meta.TrashKey // nil until lastEntryOf needs it
}

// ancestorDir describes a directory that has entries in the trash, or is above one that has.
type ancestorDir struct {
	path         string // without a slash at its end, so "" for the root
	inTree       bool
	access       acl.FilePerms
	sharedFolder meta.Ino // its shared folder
	reachable    bool     // the user may search all directories above it

	parent  *ancestorDir
	removal *meta.TrashEntry // its entry, if it is in the trash
}

// PathEntry is an entry of the trash with the path that it would get back.
type PathEntry struct {
	meta.TrashEntry
	Path string

	parentDir     *ancestorDir
	underLastName *PathEntry // if an editor had moved the file aside: the entry under the name that it had then
}

// asRemoved returns the entry under its last name. Only a guess tells an editor's save from the removal of a copy.
func (e PathEntry) asRemoved() PathEntry {
	if e.underLastName != nil {
		return *e.underLastName
	}
	return e
}

// isWithin reports whether the entry is at a path or below it.
func (e PathEntry) isWithin(path string) bool { return fspath.IsWithin(e.Path, path) }

// ID returns a short text that tells an entry from others with the same path.
func ID(k meta.TrashKey) string {
	return strconv.FormatUint(k.Index, 36) + "." + strconv.FormatUint(uint64(k.Op), 36)
}

// ParseID is the inverse of ID, except for the Keep. An empty text is the zero key. The error is fault.Invalid.
func ParseID(id string) (meta.TrashKey, error) {
	first, second, _ := strings.Cut(id, ".")
	index, err1 := strconv.ParseUint(first, 36, 64)
	op, err2 := strconv.ParseUint(second, 36, 32)
	if id != "" && (err1 != nil || err2 != nil) {
		return meta.TrashKey{}, fault.New("trash", fault.Invalid, "%q is no ID of an entry", id)
	}
	return meta.TrashKey{Index: index, Op: uint32(op)}, nil
}

// Open reads the trash of v. The user with the UID 0 has all rights.
func Open(ctx context.Context, v *meta.StateView, who acl.Subject) (*UserView, error) {
	view := newUserView(v, who)
	return view, view.load(ctx)
}

func newUserView(v *meta.StateView, who acl.Subject) *UserView {
	return &UserView{
		view:        v,
		user:        who,
		removedDirs: map[meta.Ino]meta.TrashEntry{},
		dirs:        map[meta.Ino]*ancestorDir{},
	}
}

func (v *UserView) newEntry(e meta.TrashEntry) (PathEntry, error) {
	known := withUserVisibleName(e)
	parent, err := v.lookupDir(e.Dir)
	entry := PathEntry{TrashEntry: known, Path: parent.path + "/" + known.Name, parentDir: parent}
	if e.SavedAs != "" && !isDisplaced(e) {
		entry.underLastName = &PathEntry{TrashEntry: e, Path: parent.path + "/" + e.Name, parentDir: parent}
	}
	return entry, err
}

// pathMax limits the paths of directories. Users can build trees of any depth, and each level has its whole path.
const pathMax = 16 << 10

const lostDirPrefix = "/(lost directory "

func lostDirPath(dir meta.Ino) string { return fmt.Sprintf("%s%d)", lostDirPrefix, dir) }

// lookupDir describes a directory. If it is gone, which takes a wrong clock or damage, or its path is beyond pathMax,
// it has a path that only root reaches.
func (v *UserView) lookupDir(ino meta.Ino) (_ *ancestorDir, err error) {
	type step struct {
		*ancestorDir
		meta.TrashEntry
		removed bool
	}

	var unresolved []step // upwards, until a directory that is known or has no name
	for at := ino; v.dirs[at] == nil && err == nil; {
		s := step{ancestorDir: &ancestorDir{
			path:      lostDirPath(at),
			reachable: v.user.UID == 0,
		}}
		v.dirs[at] = s.ancestorDir
		s.TrashEntry, s.removed = v.removedDirs[at]
		s.NameInDir, err = v.readDirInfo(at, s.ancestorDir)
		if err == nil && s.Name != "" {
			unresolved = append(unresolved, s)
			at = s.Dir
		}
	}

	for _, s := range slices.Backward(unresolved) {
		parent := v.dirs[s.Dir]
		s.parent = parent
		if s.removed {
			s.removal = new(s.TrashEntry)
		}
		if len(parent.path)+len(s.Name) >= pathMax {
			continue
		}
		s.path = parent.path + "/" + s.Name
		s.reachable = parent.reachable && v.allowed(parent.access, acl.MaySearch)
		if s.removed {
			s.reachable = s.reachable && v.allowed(accessAtRemoval(s.TrashEntry, parent), acl.MaySearch)
		}
	}
	return v.dirs[ino], err
}

// readDirInfo fills in the facts of a directory that do not depend on those above it. It returns its name, if it has
// one.
func (v *UserView) readDirInfo(ino meta.Ino, d *ancestorDir) (name meta.NameInDir, err error) {
	st, err := v.view.Stat(ino)
	if fault.KindOf(err) == fault.NotExist {
		return name, nil
	}
	if err == nil {
		d.access, err = v.view.Access(st)
		d.sharedFolder = st.Shared
	}

	d.inTree = st.Nlink > 0
	switch {
	case err != nil:
		return name, err
	case ino == meta.Root:
		d.path = ""
		d.reachable = true
		return name, nil
	case d.inTree:
		return v.nameOf(st)
	}
	return v.removedDirs[ino].NameInDir, nil
}

// PathOf returns the path of a directory, for Each.
func (v *UserView) PathOf(dir meta.Ino) (string, error) {
	d, err := v.lookupDir(dir)
	return d.path, err
}

// nameOf returns the name of a directory in the tree.
func (v *UserView) nameOf(dir meta.Inode) (meta.NameInDir, error) {
	names, _, err := v.view.Names(dir.Ino)
	if err != nil || len(names) > 0 {
		return append(names, meta.NameInDir{})[0], err
	}
	for after := meta.DirCursor(0); ; { // it has no backlink yet
		list, err := v.view.Entries(dir.Parent, after, pageSize)
		for _, e := range list {
			after = e.Cursor
			if e.Inode.Ino == dir.Ino {
				return meta.NameInDir{Dir: dir.Parent, Name: e.Name}, nil
			}
		}
		if err != nil || len(list) < pageSize {
			return meta.NameInDir{}, err
		}
	}
}

// allowed reports whether the user has all rights of want. An owner can always get them.
func (v *UserView) allowed(f acl.FilePerms, want uint32) bool {
	return v.user.UID == 0 || v.user.UID == f.UID || f.May(v.user, want)
}

// accessAtRemoval returns the owner and the mode that an entry's directory had at the removal, with its present ACL.
func accessAtRemoval(e meta.TrashEntry, dir *ancestorDir) acl.FilePerms {
	f := acl.FilePerms{UID: e.DirUID, GID: e.DirGID, Mode: e.DirMode}
	if dir.access.List != nil {
		f.List = slices.Clone(dir.access.List).Chmod(e.DirMode)
	}
	return f
}

// allowedSinceRemoval reports whether the user had rights to an entry's directory at the removal, and still has them.
func (v *UserView) allowedSinceRemoval(entry PathEntry, want uint32) bool {
	return v.user.UID == 0 ||
		(entry.parentDir.reachable && v.allowed(entry.parentDir.access, want) &&
			v.allowed(accessAtRemoval(entry.TrashEntry, entry.parentDir), want))
}

// owns reports whether the entry's file or its directory belongs to the user.
func (v *UserView) owns(entry PathEntry) (bool, error) {
	if v.user.UID == 0 || (v.user.UID == entry.DirUID && v.user.UID == entry.parentDir.access.UID) {
		return true, nil
	}
	st, err := v.view.Stat(entry.Ino)
	return err == nil && st.UID == v.user.UID, err
}

// maySee reports whether the user could list the name, or could reach it and owns the file.
func (v *UserView) maySee(entry PathEntry) (bool, error) {
	listed := v.allowedSinceRemoval(entry, acl.MayRead|acl.MaySearch)
	if listed || !v.allowedSinceRemoval(entry, acl.MaySearch) {
		return listed, nil
	}
	return v.owns(entry)
}

// mayRename reports whether the user could have renamed the file.
func (v *UserView) mayRename(entry PathEntry) (bool, error) {
	ok := v.allowedSinceRemoval(entry, acl.MayWrite|acl.MaySearch)
	if !ok || (entry.DirMode|entry.parentDir.access.Mode)&acl.Sticky == 0 {
		return ok, nil
	}
	return v.owns(entry)
}
