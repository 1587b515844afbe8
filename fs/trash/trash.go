// Package trash decides what happens to the entries of the trash. fs/meta stores them, and carries out the ops.
//
//	Bin     the trash as one user sees it: paths, rights, and plans to restore or to empty
//	Purger  the leader's work: expiry, and giving way when space is short, which scheduled snapshots do too
//	Size    the space that the trash really takes
//	Waiter  lets a write wait while the trash gives way
//	Alarm   tells people when they must make room
//
// An entry names its directory by the inode number, so its path follows later renames of the directories above it.
// DESIGN.md gives the reasons.
package trash

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"dfs/fs/acl"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// page is the number of entries that are read at once.
const page = 256

// Bin is the trash in one view of the state, for one user. Its memory grows with the directories of the entries. It is
// not safe for concurrent use.
type Bin struct {
	v       *meta.Image
	who     acl.Subject
	removed map[meta.Ino]meta.Trashed // the directories in the trash
	dirs    map[meta.Ino]*directory
	latest  map[meta.Ino]meta.Ino // the newest successor of each document; nil until FileOf needs it
}

// directory is one that has entries in the trash, or is above such a one.
type directory struct {
	path    string // without a slash at its end, so "" for the root
	live    bool
	access  acl.File
	shared  meta.Ino // its shared folder
	reached bool     // the user may search all directories above it

	up      *directory
	removal *meta.Trashed // its entry, if it is in the trash
}

// Item is an entry of the trash with the path that it would get back.
type Item struct {
	meta.Trashed
	Path string

	in      *directory
	removed *Item // if an editor had moved the file aside: the entry under the name that it had then
}

// asRemoved returns the entry under its last name. Only a guess tells an editor's save from the removal of a copy.
func (it Item) asRemoved() Item {
	if it.removed != nil {
		return *it.removed
	}
	return it
}

// within reports whether the entry is at a path or below it.
func (it Item) within(path string) bool {
	rest, below := strings.CutPrefix(it.Path, path)
	return below && (rest == "" || rest[0] == '/')
}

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
func Open(ctx context.Context, v *meta.Image, who acl.Subject) (*Bin, error) {
	b := &Bin{v: v, who: who, removed: map[meta.Ino]meta.Trashed{}, dirs: map[meta.Ino]*directory{}}
	return b, oldestFirst(ctx, v, 0, func(e meta.Trashed) (bool, error) {
		if e.Type == meta.Dir {
			b.removed[e.Ino] = e
		}
		return true, nil
	})
}

// oldestFirst calls fn for the entries of the trash from a log index on, in the order of their removal, until it
// returns false.
func oldestFirst(ctx context.Context, v *meta.Image, from uint64, fn func(meta.Trashed) (more bool, err error)) error {
	keeps, err := v.TrashKeeps()
	var queues [][]meta.Trashed // for each Keep its next entries

	read := func(after meta.TrashKey) {
		var list []meta.Trashed
		if list, err = v.TrashAfter(after, page); len(list) > 0 {
			queues = append(queues, list)
		}
		if err == nil && ctx.Err() != nil {
			err = fault.Because("trash", fault.EndOf(ctx), ctx.Err())
		}
	}

	for i := 0; i < len(keeps) && err == nil; i++ {
		read(meta.TrashKey{Keep: keeps[i], Index: max(from, 1) - 1, Op: math.MaxUint32})
	}

	for err == nil && len(queues) > 0 {
		first := 0
		for i, q := range queues {
			if q[0].Key.Compare(queues[first][0].Key) < 0 {
				first = i
			}
		}

		e := queues[first][0]
		if more, err := fn(e); err != nil || !more {
			return err
		}

		queues[first] = queues[first][1:]
		if len(queues[first]) == 0 {
			queues = slices.Delete(queues, first, first+1)
			read(e.Key)
		}
	}
	return err
}

// Each calls fn for the entries at a path and below it that the user may see, the oldest first. The path is clean and
// absolute.
func (b *Bin) Each(ctx context.Context, path string, fn func(Item) error) error {
	return b.all(ctx, path, nil, func(it Item, visible bool) error {
		if !visible {
			return nil
		}
		return fn(it)
	})
}

// all is Each with the entries that the user may not see, and with all versions of some files.
func (b *Bin) all(ctx context.Context, path string, files []meta.Inode, fn func(it Item, visible bool) error) error {
	path = strings.TrimSuffix(path, "/")
	return oldestFirst(ctx, b.v, 0, func(e meta.Trashed) (bool, error) {
		it, err := b.item(e)
		if !it.within(path) {
			it = it.asRemoved()
		}
		wanted := it.within(path) || slices.ContainsFunc(files, e.VersionOf)
		if err == nil && !wanted && len(files) > 0 && it.Path == path+BackupSuffix {
			wanted, err = b.IsBackup(it)
		}
		if err != nil || !wanted {
			return true, err
		}
		visible, err := b.maySee(it)
		if err == nil {
			err = fn(it, visible)
		}
		return true, err
	})
}

func (b *Bin) item(e meta.Trashed) (Item, error) {
	known := asKnown(e)
	in, err := b.directory(e.Dir)
	it := Item{Trashed: known, Path: in.path + "/" + known.Name, in: in}
	if e.SavedAs != "" && !displaced(e) {
		it.removed = &Item{Trashed: e, Path: in.path + "/" + e.Name, in: in}
	}
	return it, err
}

// pathMax limits the paths of directories. Users can build trees of any depth, and each level has its whole path.
const pathMax = 16 << 10

// directory describes a directory. If it is gone, which takes a wrong clock or damage, or its path is beyond pathMax,
// it has a path that only root reaches.
func (b *Bin) directory(ino meta.Ino) (_ *directory, err error) {
	type step struct {
		*directory
		meta.Trashed
		removed bool
	}

	var way []step // upwards, until a directory that is known or has no name
	for at := ino; b.dirs[at] == nil && err == nil; {
		s := step{directory: &directory{path: fmt.Sprintf("/(lost directory %d)", at), reached: b.who.UID == 0}}
		b.dirs[at] = s.directory
		s.Trashed, s.removed = b.removed[at]
		s.Entry, err = b.read(at, s.directory)
		if err == nil && s.Name != "" {
			way = append(way, s)
			at = s.Dir
		}
	}

	for _, s := range slices.Backward(way) {
		up := b.dirs[s.Dir]
		s.up = up
		if s.removed {
			s.removal = new(s.Trashed)
		}
		if len(up.path)+len(s.Name) >= pathMax {
			continue
		}
		s.path = up.path + "/" + s.Name
		s.reached = up.reached && b.allowed(up.access, acl.MaySearch)
		if s.removed {
			s.reached = s.reached && b.allowed(accessAtRemoval(s.Trashed, up), acl.MaySearch)
		}
	}
	return b.dirs[ino], err
}

// read fills in the facts of a directory that do not depend on those above it. It returns its name, if it has one.
func (b *Bin) read(ino meta.Ino, d *directory) (name meta.Entry, err error) {
	st, err := b.v.Stat(ino)
	if fault.KindOf(err) == fault.NotExist {
		return name, nil
	}
	if err == nil {
		d.access, err = b.v.Access(st)
		d.shared = st.Shared
	}

	d.live = st.Nlink > 0
	switch {
	case err != nil:
		return name, err
	case ino == meta.Root:
		d.path = ""
		d.reached = true
		return name, nil
	case d.live:
		return b.nameOf(st)
	}
	return b.removed[ino].Entry, nil
}

// PathOf returns the path of a directory, for Each.
func (b *Bin) PathOf(dir meta.Ino) (string, error) {
	d, err := b.directory(dir)
	return d.path, err
}

// nameOf returns the name of a directory in the tree.
func (b *Bin) nameOf(dir meta.Inode) (meta.Entry, error) {
	names, _, err := b.v.Names(dir.Ino)
	if err != nil || len(names) > 0 {
		return append(names, meta.Entry{})[0], err
	}
	for after := meta.Cursor(0); ; { // it has no backlink yet
		list, err := b.v.Entries(dir.Parent, after, page)
		for _, e := range list {
			after = e.Cursor
			if e.Inode.Ino == dir.Ino {
				return meta.Entry{Dir: dir.Parent, Name: e.Name}, nil
			}
		}
		if err != nil || len(list) < page {
			return meta.Entry{}, err
		}
	}
}

// allowed reports whether the user has all rights of want. An owner can always get them.
func (b *Bin) allowed(f acl.File, want uint32) bool {
	return b.who.UID == 0 || b.who.UID == f.UID || f.May(b.who, want)
}

// accessAtRemoval returns the owner and the mode that an entry's directory had at the removal, with its present ACL.
func accessAtRemoval(e meta.Trashed, in *directory) acl.File {
	f := acl.File{UID: e.DirUID, GID: e.DirGID, Mode: e.DirMode}
	if in.access.List != nil {
		f.List = slices.Clone(in.access.List).Chmod(e.DirMode)
	}
	return f
}

// allowedSinceRemoval reports whether the user had rights to an entry's directory at the removal, and still has them.
func (b *Bin) allowedSinceRemoval(it Item, want uint32) bool {
	return b.who.UID == 0 ||
		(it.in.reached && b.allowed(it.in.access, want) && b.allowed(accessAtRemoval(it.Trashed, it.in), want))
}

// owns reports whether the entry's file or its directory belongs to the user.
func (b *Bin) owns(it Item) (bool, error) {
	if b.who.UID == 0 || (b.who.UID == it.DirUID && b.who.UID == it.in.access.UID) {
		return true, nil
	}
	st, err := b.v.Stat(it.Ino)
	return err == nil && st.UID == b.who.UID, err
}

// maySee reports whether the user could list the name, or could reach it and owns the file.
func (b *Bin) maySee(it Item) (bool, error) {
	listed := b.allowedSinceRemoval(it, acl.MayRead|acl.MaySearch)
	if listed || !b.allowedSinceRemoval(it, acl.MaySearch) {
		return listed, nil
	}
	return b.owns(it)
}

// mayTake reports whether the user could have renamed the file.
func (b *Bin) mayTake(it Item) (bool, error) {
	ok := b.allowedSinceRemoval(it, acl.MayWrite|acl.MaySearch)
	if !ok || (it.DirMode|it.in.access.Mode)&acl.Sticky == 0 {
		return ok, nil
	}
	return b.owns(it)
}
