package meta

import "dfs/fs/acl"

// Access returns the owner, mode and access ACL of n, an inode of this view.
func (v *Image) Access(n Inode) (acl.File, error) { return accessOf(v.r, &n) }

func accessOf(r reader, n *Inode) (acl.File, error) {
	f := acl.File{UID: n.UID, GID: n.GID, Mode: n.Mode}
	value, there, err := getXattr(r, n, AccessACL)
	if err != nil || !there {
		return f, err
	}
	f.List, err = acl.Parse(value)
	return f, corrupt("acl", err)
}
