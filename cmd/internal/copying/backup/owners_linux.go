package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"dfs/cluster/people"
	"dfs/cmd/internal/cli"
	"dfs/fs/acl"
	"dfs/fs/meta"
	"dfs/net/fault"
)

const hasOwners = true

// fileRights are the attributes of a file that depend on its owners.
type fileRights struct {
	fs.FileInfo
	uid, gid int
	xattrs   map[string][]byte // the ACLs, and the capabilities, which chown removes
}

func readRights(path string) (r fileRights, err error) {
	r.FileInfo, err = os.Lstat(path)
	if err != nil {
		return r, err
	}
	st := r.Sys().(*syscall.Stat_t)
	r.uid = int(st.Uid)
	r.gid = int(st.Gid)
	r.xattrs = map[string][]byte{}
	if n, err := unix.Llistxattr(path, nil); err == nil && n == 0 {
		return r, nil
	}
	for _, name := range []string{meta.AccessACL, meta.DefaultACL, meta.Capability} {
		n, err := unix.Lgetxattr(path, name, nil)
		if err == nil {
			r.xattrs[name] = make([]byte, n)
			_, err = unix.Lgetxattr(path, name, r.xattrs[name])
		}
		if err != nil && !isNoAttribute(err) {
			return r, err
		}
	}
	return r, nil
}

func isNoAttribute(err error) bool {
	return errors.Is(err, unix.ENODATA) || errors.Is(err, errors.ErrUnsupported)
}

// addOwners adds the owners and the ACL entries of a file.
func addOwners(path string, owners map[ownerID]bool) {
	if r, err := readRights(path); err == nil {
		owners[userOf(r.uid)] = true
		owners[groupOf(r.gid)] = true
		_, _ = changedACLs(r.xattrs, func(o ownerID) uint32 { owners[o] = true; return o.Number })
	}
}

// addFileOwners is addOwners for the files with these names in dir, which ends with a slash. It asks each file for its
// ACL unless the mount says that none has one.
func addFileOwners(ctx context.Context, dir string, names []string, owners map[ownerID]bool) {
	value := make([]byte, 1)
	_, err := unix.Getxattr(dir, meta.FileACLsXattr, value)
	mayHaveACLs := err != nil || string(value) != "0"

	for _, name := range names {
		var st unix.Stat_t
		switch {
		case ctx.Err() != nil:
			return
		case mayHaveACLs:
			addOwners(dir+name, owners)
		case unix.Lstat(dir+name, &st) == nil:
			owners[userOf(int(st.Uid))] = true
			owners[groupOf(int(st.Gid))] = true
		}
	}
}

// dropDefaultACL keeps the files that restic creates anew from inheriting numbers that are translated already.
func dropDefaultACL(dir string) error {
	_, err := unix.Lgetxattr(dir, meta.DefaultACL, nil)
	if isNoAttribute(err) {
		return nil
	}
	return unix.Lremovexattr(dir, meta.DefaultACL)
}

// translateBelow translates everything in a directory that is closed to others. seen has the files with several names.
func (r *restoreRun) translateBelow(ctx context.Context, dir string, seen map[uint64]bool) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if err = errors.Join(err, ctx.Err()); err != nil {
			break
		}
		err = r.translateTree(ctx, dir+"/"+e.Name(), seen)
	}
	return err
}

func (r *restoreRun) translateTree(ctx context.Context, path string, seen map[uint64]bool) error {
	f, err := readRights(path)
	if err != nil {
		return fault.WrapKind(cli.Printable(path), fault.Other, err)
	}
	switch ino := linkedInode(f); {
	case seen[ino]:
		return nil
	case ino != 0:
		seen[ino] = true
	case f.IsDir() && f.Mode()&0o500 != 0o500:
		err = errors.Join(os.Chmod(path, f.Mode()|0o500), r.translateBelow(ctx, path, seen), os.Chmod(path, f.Mode()))
	case f.IsDir():
		err = r.translateBelow(ctx, path, seen)
	}
	if err != nil {
		return err
	}
	return fault.WrapKind(cli.Printable(path), fault.Other, r.translateFile(path, f))
}

func (r *restoreRun) translateFile(path string, rights fileRights) error {
	newXattrs, err := changedACLs(rights.xattrs, r.mapping.translate)
	if err != nil {
		return err
	}

	uid := rights.uid
	gid := rights.gid
	isRoot := os.Geteuid() == 0
	if isRoot {
		uid = int(r.mapping.translate(userOf(uid)))
		gid = int(r.mapping.translate(groupOf(gid)))
	} else if saved, ok := r.gidByPath[toListedPath(path[len(r.target()):])]; ok && saved != unknownGroup {
		gid = int(r.mapping.translate(groupOf(saved)))
	} else {
		gid = unknownGroup
	}

	if uid != rights.uid || gid != rights.gid {
		oldMode := rights.Sys().(*syscall.Stat_t).Mode & 0o7777
		mode := oldMode
		if err = os.Lchown(path, uid, gid); !isRoot && (err != nil || gid == unknownGroup) {
			maps.Copy(rights.xattrs, newXattrs)
			newXattrs, mode, err = rights.xattrs, modeForAnyGroup(mode, rights.xattrs),
				os.Lchown(path, uid, os.Getegid())
		}

		// chown clears the setuid and setgid bits, so the mode is set again.
		if err == nil && rights.Mode()&fs.ModeSymlink == 0 &&
			(mode != oldMode || mode&(unix.S_ISUID|unix.S_ISGID) != 0) {
			err = unix.Chmod(path, mode)
		}
		if value, ok := rights.xattrs[meta.Capability]; ok {
			newXattrs[meta.Capability] = value
		}
	}

	for name, value := range newXattrs {
		err = errors.Join(err, unix.Lsetxattr(path, name, value, 0))
	}
	return err
}

// modeForAnyGroup returns the mode for a file that cannot get its group, and changes its ACLs likewise. The group and
// all others keep only the rights that both had, so nobody gains any.
func modeForAnyGroup(mode uint32, xattrs map[string][]byte) uint32 {
	mode = mode&^(unix.S_ISGID|0o77) | (mode>>3&mode&7)*0o11
	for _, name := range []string{meta.AccessACL, meta.DefaultACL} {
		list, err := acl.Parse(xattrs[name])
		if err != nil { // the file has none
			continue
		}
		group, other := &list[slices.IndexFunc(list, func(e acl.Entry) bool { return e.Tag == acl.GroupObj })],
			&list[len(list)-1]
		other.Perm &= group.Perm & uint16(list.Mode()>>3)
		group.Perm = other.Perm
		xattrs[name] = list.Append(nil)
		if name == meta.AccessACL {
			mode = mode&^0o777 | list.Mode()
		}
	}
	return mode
}

// renameTrashes gives the desktop's trash folders their owners' new numbers. It must follow the removal of the mark,
// because a resumed restic would mix two people's files.
func (r *restoreRun) renameTrashes() {
	for _, prefix := range []string{r.target() + "/.Trash-", r.target() + "/.Trash/"} {
		if above, err := os.Lstat(filepath.Dir(prefix)); r.mapping == nil || err != nil || !above.IsDir() {
			continue
		}
		moves := map[string]string{}
		for _, row := range r.mapping.rows {
			old := fmt.Sprint(prefix, row.From)
			if f, err := readRights(old); err == nil && row.Kind == people.User && row.From != row.To && f.IsDir() &&
				f.uid == int(row.To) && os.Rename(old, old+".restored") == nil { // two may swap their names
				moves[old+".restored"] = fmt.Sprint(prefix, row.To)
			}
		}
		for from, to := range moves {
			if err := os.Rename(from, to); err != nil { // it replaces no directory
				r.Note("the desktop will not find a trash: " + cli.Printable(err.Error()))
			}
		}
	}
}
