// Package access identifies the user who has sent a request to the control socket, and resolves paths with that user's
// permissions. The kernel checks nothing for such requests, so their handlers must.
package access

import (
	"context"
	"slices"

	"dfs/cluster/admin"
	"dfs/cluster/people"
	"dfs/fs/acl"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// MayList has the rights that are needed to list a directory.
const MayList = acl.MayRead | acl.MaySearch

// Nobody is the user and the group that root is on a machine without the role admin.
const Nobody = 65534

// User is the user who has sent a request, with the rights that this user has in the mount. The zero value is
// root.
type User struct{ acl.Subject }

// Caller returns the user who has sent a request, on a machine with this ID mapping and role.
func Caller(ctx context.Context, ids people.IDs, role cluster.Role) User {
	return NewUser(ToDriveIDs(ids, admin.CallerOf(ctx)), role)
}

// Actor returns the user whose rights limit an administrative request. The daemon's own user counts as root.
func Actor(ctx context.Context, ids people.IDs, role cluster.Role) User {
	if c := admin.CallerOf(ctx); c.IsOrdinary() {
		return NewUser(ToDriveIDs(ids, c), role)
	}
	return User{}
}

// Viewer returns the user whose rights limit the paths that a report names. It is Actor, except that root and the
// daemon's user have no more rights than in the mount unless this peer is an admin.
func Viewer(ctx context.Context, ids people.IDs, role cluster.Role) User {
	if role == cluster.Admin {
		return Actor(ctx, ids, role)
	}
	return Caller(ctx, ids, role)
}

// ToDriveIDs returns a user of this machine with the numbers of the drive.
func ToDriveIDs(ids people.IDs, c admin.CallerCredentials) admin.CallerCredentials {
	mapped := admin.CallerCredentials{UID: ids.Users.Drive(c.UID)}
	for _, g := range c.Groups {
		mapped.Groups = append(mapped.Groups, ids.Groups.Drive(g))
	}
	return mapped
}

// NewUser returns c as a user of a machine with this role.
func NewUser(c admin.CallerCredentials, role cluster.Role) User {
	groups := slices.Clone(c.Groups)
	if role != cluster.Admin {
		if c.UID == 0 {
			c.UID = Nobody
			groups = []uint32{Nobody}
		}
		groups = slices.DeleteFunc(groups, func(g uint32) bool { return g == 0 })
	}
	return User{acl.Subject{UID: c.UID, In: func(g uint32) bool { return slices.Contains(groups, g) }}}
}

// HasRights reports whether u has all rights of want.
func (u User) HasRights(perms acl.FilePerms, want uint32) bool {
	return u.UID == 0 || perms.May(u.Subject, want)
}

// CanAccess is HasRights for an inode of v, which may be in a snapshot.
func (u User) CanAccess(v *meta.StateView, inode meta.Inode, want uint32) (bool, error) {
	return v.May(u.Subject, inode, want)
}

// CheckAccess returns fault.Permission unless u has all rights of want to inode, the inode of path.
func (u User) CheckAccess(v *meta.StateView, inode meta.Inode, want uint32, path string) error {
	ok, err := u.CanAccess(v, inode, want)
	if err == nil && !ok {
		err = fault.Advise(fault.New("path", fault.Permission, "%q", path), "ask its owner for the right")
	}
	return err
}

// List is v.List, or returns fault.Permission unless u may read and search the directory.
func (u User) List(
	v *meta.StateView, dir meta.Ino, after meta.DirCursor, limit int,
) ([]meta.Dentry, error) {
	d, err := v.Stat(dir)
	if err == nil {
		err = u.CheckAccess(v, d, acl.MayRead|acl.MaySearch, ".")
	}
	if err != nil {
		return nil, err
	}
	return v.List(dir, after, limit)
}

// CheckOwner returns fault.Permission unless u is root or the owner of the thing with this name.
func (u User) CheckOwner(op, name string, owner uint32) error {
	if u.UID == 0 || u.UID == owner {
		return nil
	}
	return fault.Advise(fault.New(op, fault.Permission, "%q is not yours", name), "the same command with sudo")
}

// MaySeeFileName reports whether a report may name the file n at a path to u.
func (u User) MaySeeFileName(v *meta.StateView, n meta.Inode, filePath string) bool {
	if u.UID == 0 {
		return true
	}
	_, err := ResolvePath(u.View(v), filePath, func(meta.Inode) bool { return true })
	return err == nil && u.UID == n.UID
}

// VisiblePath returns a path of a live file, or "" if it has none that a report may name to u.
func (u User) VisiblePath(v *meta.StateView, ino meta.Ino) string {
	n, statErr := v.Stat(ino)
	filePath, pathErr := v.Path(ino)
	if statErr != nil || pathErr != nil || !u.MaySeeFileName(v, n, filePath) {
		return ""
	}
	return filePath
}
