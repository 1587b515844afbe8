package meta

import (
	"dfs/fs/acl"
	"dfs/net/fault"
)

// applyACL checks the ACL that op sets, and changes the mode of n to match an access ACL. It returns the value to
// store, or nil if the mode expresses the whole ACL.
func (a *opApplier) applyACL(n *loadedInode, op SetXattr) ([]byte, error) {
	list, err := acl.Parse(op.Value)
	if err != nil {
		return nil, err
	}
	if op.Name == DefaultACL {
		if n.Type != Dir {
			return nil, fault.New("extended attribute", fault.Permission, "only a directory can have a default ACL")
		}
		return list.Append(nil), nil
	}

	n.Mode = n.Mode&^0o777 | list.Mode()
	if op.KillSetgid {
		n.Mode &^= setgid
	}

	// In a shared folder, the group keeps the owner's rights whatever the ACL says.
	if n.Shared != 0 {
		n.Mode = n.SharedMode()
		list = list.ForGroup().Chmod(n.Mode)
	}
	if list.IsTrivial() {
		return nil, nil
	}
	return list.Append(nil), nil
}

// syncACLWithMode changes the access ACL of n, if it has one, to match its mode.
func (a *opApplier) syncACLWithMode(n *loadedInode) error {
	if n.Special&HasAccessACL == 0 {
		return nil
	}
	old, exists, err := a.loadXattr(n, AccessACL)
	if err != nil {
		return err
	}

	list, err := acl.Parse(old)
	if err != nil {
		return wrapCorrupt("acl", err)
	}
	if list.Mode() == n.Mode&0o777 {
		return nil
	}
	return a.putXattr(n, AccessACL, list.Chmod(n.Mode).Append(nil), len(old), exists)
}

// inheritACL gives the new inode n the ACLs that follow from the default ACL of its directory, if that has one. mode is
// the mode that the program has asked for.
func (a *opApplier) inheritACL(dir, n *loadedInode, mode uint32) error {
	if dir.Special&HasDefaultACL == 0 || n.Type == Symlink {
		return nil
	}

	value, _, err := a.loadXattr(dir, DefaultACL)
	if err != nil {
		return err
	}
	list, err := acl.Parse(value)
	if err != nil {
		return wrapCorrupt("acl", err)
	}

	if dir.Shared != 0 {
		list = list.ForGroup()
	}

	// With a default ACL, the umask does not apply, so the mode is that of the request.
	access, perm := list.Inherit(mode)
	n.Mode = n.Mode&^0o777 | perm
	if !access.IsTrivial() {
		if err := a.putXattr(n, AccessACL, access.Append(nil), 0, false); err != nil {
			return err
		}
	}

	if n.Type != Dir {
		return nil
	}
	return a.putXattr(n, DefaultACL, value, 0, false)
}

// Access returns the owner, mode and access ACL of n, an inode of this view.
func (v *StateView) Access(n Inode) (acl.FilePerms, error) { return accessOf(v.r, &n) }

func accessOf(r stateReader, n *Inode) (acl.FilePerms, error) {
	perms := acl.FilePerms{UID: n.UID, GID: n.GID, Mode: n.Mode}
	value, found, err := getXattr(r, n, AccessACL)
	if err != nil || !found {
		return perms, err
	}
	perms.List, err = acl.Parse(value)
	return perms, wrapCorrupt("acl", err)
}
