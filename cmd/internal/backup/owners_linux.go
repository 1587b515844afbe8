package backup

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"dfs/cmd/internal/cli"
	"dfs/fs/meta"
	"dfs/net/fault"
)

const hasOwners = true

// rights are the attributes of a file that depend on its owners.
type rights struct {
	fs.FileInfo
	uid, gid int
	xattrs   map[string][]byte // the ACLs, and the capabilities, which chown removes
}

func rightsOf(path string) (r rights, err error) {
	if r.FileInfo, err = os.Lstat(path); err != nil {
		return r, err
	}
	st := r.Sys().(*syscall.Stat_t)
	r.uid, r.gid, r.xattrs = int(st.Uid), int(st.Gid), map[string][]byte{}
	if n, err := unix.Llistxattr(path, nil); err == nil && n == 0 {
		return r, nil
	}
	for _, name := range []string{meta.AccessACL, meta.DefaultACL, meta.Capability} {
		n, err := unix.Lgetxattr(path, name, nil)
		if err == nil {
			r.xattrs[name] = make([]byte, n)
			_, err = unix.Lgetxattr(path, name, r.xattrs[name])
		}
		if err != nil && !noAttribute(err) {
			return r, err
		}
	}
	return r, nil
}

func noAttribute(err error) bool {
	return errors.Is(err, unix.ENODATA) || errors.Is(err, errors.ErrUnsupported)
}

// visitOwners visits the owners and the ACL entries of a file, and of some levels below it. restic reports the errors.
func visitOwners(path string, levels int, visit func(owner)) {
	r, err := rightsOf(path)
	if err != nil {
		return
	}
	visit(userOf(r.uid))
	visit(groupOf(r.gid))
	_, _ = changedACLs(r.xattrs, func(o owner) uint32 { visit(o); return o.Number })
	if r.IsDir() && levels > 0 {
		entries, _ := os.ReadDir(path)
		for _, e := range entries {
			visitOwners(path+"/"+e.Name(), levels-1, visit)
		}
	}
}

// dropDefaultACL keeps the files that restic creates anew from inheriting numbers that are translated already.
func dropDefaultACL(dir string) error {
	_, err := unix.Lgetxattr(dir, meta.DefaultACL, nil)
	if noAttribute(err) {
		return nil
	}
	return unix.Lremovexattr(dir, meta.DefaultACL)
}

// translateBelow translates everything in a directory that is closed to others. seen has the files with several names.
func (m *mapping) translateBelow(ctx context.Context, dir string, seen map[uint64]bool) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if err = errors.Join(err, ctx.Err()); err != nil {
			break
		}
		err = m.translateTree(ctx, dir+"/"+e.Name(), seen)
	}
	return err
}

func (m *mapping) translateTree(ctx context.Context, path string, seen map[uint64]bool) error {
	r, err := rightsOf(path)
	if err != nil {
		return fault.Because(cli.Printable(path), fault.Other, err)
	}
	switch ino := linkedInode(r); {
	case seen[ino]:
		return nil
	case ino != 0:
		seen[ino] = true
	case r.IsDir() && r.Mode()&0o500 != 0o500:
		err = errors.Join(os.Chmod(path, r.Mode()|0o500), m.translateBelow(ctx, path, seen), os.Chmod(path, r.Mode()))
	case r.IsDir():
		err = m.translateBelow(ctx, path, seen)
	}
	if err != nil {
		return err
	}
	return fault.Because(cli.Printable(path), fault.Other, m.translateFile(path, r))
}

func (m *mapping) translateFile(path string, r rights) error {
	set, err := changedACLs(r.xattrs, m.number)
	if err != nil {
		return err
	}
	uid, gid, root := r.uid, r.gid, os.Geteuid() == 0
	if root {
		uid = int(m.number(userOf(uid)))
	}
	if root || gid != os.Getegid() { // without root, restic has restored only the user's further groups
		gid = int(m.number(groupOf(gid)))
	}
	if uid != r.uid || gid != r.gid {
		if err = os.Lchown(path, uid, gid); !root && errors.Is(err, fs.ErrPermission) {
			err = os.Lchown(path, uid, os.Getegid())
		}
		if err == nil && r.Mode()&(fs.ModeSetuid|fs.ModeSetgid) != 0 {
			err = os.Chmod(path, r.Mode())
		}
		if value, ok := r.xattrs[meta.Capability]; ok {
			set[meta.Capability] = value
		}
	}
	for name, value := range set {
		err = errors.Join(err, unix.Lsetxattr(path, name, value, 0))
	}
	return err
}
