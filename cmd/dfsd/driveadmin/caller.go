package driveadmin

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

const mayList = acl.MayRead | acl.MaySearch

// nobody is the user and the group that root is on a machine without the role admin.
const nobody = 65534

// requestingUser is the user who has sent a request, with the rights that this user has in the mount. The zero value is
// root.
type requestingUser struct{ acl.Subject }

// callerOf returns the user who has sent a request.
func (svc *FileAdminService) callerOf(ctx context.Context) requestingUser {
	return newRequestingUser(toDriveIDs(svc.IDs, admin.CallerOf(ctx)), svc.Roster.Role())
}

// actorOf returns the user whose rights limit an administrative request. The daemon's own user counts as root.
func actorOf(ctx context.Context, ids people.IDs, role cluster.Role) requestingUser {
	if c := admin.CallerOf(ctx); c.IsOrdinary() {
		return newRequestingUser(toDriveIDs(ids, c), role)
	}
	return requestingUser{}
}

// viewerOf returns the user whose rights limit the paths that a report names. It is actorOf, except that root and the
// daemon's user have no more rights than in the mount unless this peer is an admin.
func (svc *FileAdminService) viewerOf(ctx context.Context) requestingUser {
	return reportViewer(ctx, svc.IDs, svc.Roster.Role())
}

// reportViewer is viewerOf on a machine with this ID mapping and role.
func reportViewer(ctx context.Context, ids people.IDs, role cluster.Role) requestingUser {
	if role == cluster.Admin {
		return actorOf(ctx, ids, role)
	}
	return newRequestingUser(toDriveIDs(ids, admin.CallerOf(ctx)), role)
}

// toDriveIDs returns a user of this machine with the numbers of the drive.
func toDriveIDs(ids people.IDs, c admin.CallerCredentials) admin.CallerCredentials {
	mapped := admin.CallerCredentials{UID: ids.Users.Drive(c.UID)}
	for _, g := range c.Groups {
		mapped.Groups = append(mapped.Groups, ids.Groups.Drive(g))
	}
	return mapped
}

// newRequestingUser returns c as a user of a machine with this role.
func newRequestingUser(c admin.CallerCredentials, role cluster.Role) requestingUser {
	groups := slices.Clone(c.Groups)
	if role != cluster.Admin {
		if c.UID == 0 {
			c.UID = nobody
			groups = []uint32{nobody}
		}
		groups = slices.DeleteFunc(groups, func(g uint32) bool { return g == 0 })
	}
	return requestingUser{acl.Subject{UID: c.UID, In: func(g uint32) bool { return slices.Contains(groups, g) }}}
}

// hasRights reports whether u has all rights of want.
func (u requestingUser) hasRights(perms acl.FilePerms, want uint32) bool {
	return u.UID == 0 || perms.May(u.Subject, want)
}

// canAccess is hasRights for an inode of v, which may be in a snapshot.
func (u requestingUser) canAccess(v *meta.StateView, inode meta.Inode, want uint32) (bool, error) {
	return v.May(u.Subject, inode, want)
}

// checkAccess returns fault.Permission unless u has all rights of want to inode, the inode of path.
func (u requestingUser) checkAccess(v *meta.StateView, inode meta.Inode, want uint32, path string) error {
	ok, err := u.canAccess(v, inode, want)
	if err == nil && !ok {
		err = fault.Advise(fault.New("path", fault.Permission, "%q", path), "ask its owner for the right")
	}
	return err
}

// list is v.List, or returns fault.Permission unless u may read and search the directory.
func (u requestingUser) list(
	v *meta.StateView, dir meta.Ino, after meta.DirCursor, limit int,
) ([]meta.Dentry, error) {
	d, err := v.Stat(dir)
	if err == nil {
		err = u.checkAccess(v, d, acl.MayRead|acl.MaySearch, ".")
	}
	if err != nil {
		return nil, err
	}
	return v.List(dir, after, limit)
}

// checkOwner returns fault.Permission unless u is root or the owner of the thing with this name.
func (u requestingUser) checkOwner(op, name string, owner uint32) error {
	if u.UID == 0 || u.UID == owner {
		return nil
	}
	return fault.Advise(fault.New(op, fault.Permission, "%q is not yours", name), "the same command with sudo")
}

// permissionCheckedView is a view in which a user looks up names only in the directories that this user may search.
type permissionCheckedView struct {
	*meta.StateView
	user requestingUser
}

func (v permissionCheckedView) Lookup(dir meta.Ino, name string) (meta.Inode, error) {
	d, err := v.Stat(dir)
	if err == nil && d.Type == meta.Dir {
		err = v.user.checkAccess(v.StateView, d, acl.MaySearch, name)
	}
	if err != nil {
		return meta.Inode{}, err
	}

	n, err := v.StateView.Lookup(dir, name)
	if err == nil && n.Type == meta.Symlink && n.Ino.InSnapshot() { // following it would tell its target
		err = v.user.checkAccess(v.StateView, n, acl.MayRead, name)
	}
	return n, err
}
