package access

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"dfs/fs/acl"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// LinksMax is the maximal number of symbolic links in one path.
const LinksMax = 40

// ResolvePath finds the inode at the end of a path. It stops at an inode that is delegated to a mount, unless the given
// function returns true for that inode.
func ResolvePath(v meta.View, path string, passThrough func(meta.Inode) bool) (meta.Inode, error) {
	root, err := v.Stat(meta.Root)
	if err != nil {
		return root, err
	}

	ancestors := []meta.Inode{root}
	rest := strings.Split(path, "/")
	for links := 0; len(rest) > 0; {
		name := rest[0]
		rest = rest[1:]
		switch name {
		case "", ".":
			continue
		case "..":
			if len(ancestors) > 1 {
				ancestors = ancestors[:len(ancestors)-1]
			}
			continue
		}

		next, err := v.Lookup(ancestors[len(ancestors)-1].Ino, name)
		if err != nil {
			return next, pathError(path, name, err)
		}
		if next.DelegatedTo != 0 && !passThrough(next) {
			return next, nil
		}

		// A symbolic link at the end of the path is returned, not followed.
		if next.Type != meta.Symlink || len(rest) == 0 {
			ancestors = append(ancestors, next)
			continue
		}

		links++
		if links > LinksMax || strings.HasPrefix(next.Target, "/") {
			return next, fault.New(path, fault.Loop, "the symlink %s leads out of the drive, or round and round", name)
		}
		rest = append(strings.Split(next.Target, "/"), rest...)
	}
	return ancestors[len(ancestors)-1], nil
}

// pathError returns the error for a path in which the element name does not exist.
func pathError(path, name string, err error) error {
	if errors.Is(err, fault.NotExist) {
		if strings.HasSuffix(path, name) {
			return fault.New("path", fault.NotExist, "%q", path)
		}
		return fault.New("path", fault.NotExist, "%q: there is no %q", path, name)
	}
	return fault.Wrap(path, err)
}

// CheckedView is a view in which a user looks up names only in the directories that this user may search.
type CheckedView struct {
	*meta.StateView
	user User
}

// View returns v with the permission checks of u.
func (u User) View(v *meta.StateView) CheckedView { return CheckedView{v, u} }

// Lookup returns fault.Permission unless the user may search dir.
func (v CheckedView) Lookup(dir meta.Ino, name string) (meta.Inode, error) {
	d, err := v.Stat(dir)
	if err == nil && d.Type == meta.Dir {
		err = v.user.CheckAccess(v.StateView, d, acl.MaySearch, name)
	}
	if err != nil {
		return meta.Inode{}, err
	}

	n, err := v.StateView.Lookup(dir, name)
	if err == nil && n.Type == meta.Symlink && n.Ino.InSnapshot() { // following it would tell its target
		err = v.user.CheckAccess(v.StateView, n, acl.MayRead, name)
	}
	return n, err
}

// PathOrNumber returns a path of an inode, or a placeholder with its number.
func PathOrNumber(v *meta.StateView, ino meta.Ino) string {
	filePath, _ := v.Path(ino)
	return cmp.Or(filePath, fmt.Sprintf("/(inode %d)", ino))
}

// IgnoreNotExist ignores the error for a name that was removed while it was being examined.
// IgnoreNotExist returns nil if a lookup has found nothing, and otherwise err.
func IgnoreNotExist(err error) error {
	if fault.KindOf(err) == fault.NotExist {
		return nil
	}
	return err
}

// TypeName returns the name of an inode type in the documents of cluster/admin.
func TypeName(t meta.InodeType) string { return typeNames[t] }

var typeNames = map[meta.InodeType]string{
	meta.File:     "file",
	meta.Dir:      "directory",
	meta.Symlink:  "symlink",
	meta.Fifo:     "fifo",
	meta.Socket:   "socket",
	meta.CharDev:  "character device",
	meta.BlockDev: "block device",
}
