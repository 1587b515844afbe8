package meta

import "dfs/fs/acl"

// Access returns the owner, mode and access ACL of n, an inode of this view.
func (v *StateView) Access(n Inode) (acl.FilePerms, error) { return accessOf(v.r, &n) }

func accessOf(r stateReader, n *Inode) (acl.FilePerms, error) {
	f := acl.FilePerms{UID: n.UID, GID: n.GID, Mode: n.Mode}
	value, found, err := getXattr(r, n, AccessACL)
	if err != nil || !found {
		return f, err
	}
	f.List, err = acl.Parse(value)
	return f, wrapCorrupt("acl", err)
}
