package meta

import (
	"slices"
	"strings"

	"dfs/fs/acl"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// The log checks what the machine of a member may change. It knows the machine's role, but not the user: the mount
// there decides which user a program belongs to. So for the role User, an op is permitted only if some user other than
// root could make it. Nothing that belongs to root alone changes, and nothing new belongs to root. An op that names
// something that is gone is permitted, and then fails by itself.

// checkRole returns fault.Permission, or fault.ReadOnly for a reader, unless the proposer's role permits op.
func (a *opApplier) checkRole(op Op) error {
	switch {
	case a.proposal.Role == cluster.Admin || op.kind().readerMay(op, a.proposal):
		return nil
	case a.proposal.Role != cluster.User:
		return fault.New("change", fault.ReadOnly, "this peer has the role %s", a.proposal.Role)
	}
	ok, err := op.kind().userMay(a, op)
	if err == nil && !ok {
		err = fault.New("change", fault.Permission, "only root of an admin's machine may do that")
	}
	return err
}

// reportsLostReplica reports whether op only removes peer from the holders of one piece. Every peer may report that of
// itself, whatever its role.
func reportsLostReplica(op ReplaceExtents, peer cluster.PeerID) bool {
	if len(op.Old) != 1 || len(op.New) != 1 {
		return false
	}
	expected := op.Old[0]
	expected.Location.Peers = slices.DeleteFunc(slices.Clone(expected.Location.Peers),
		func(id cluster.PeerID) bool { return id == peer })
	return expected.Same(op.New[0])
}

// nonRootMay reports whether some user other than root has all the rights in want on an inode. That holds for every
// inode that root does not own, because its owner can change the mode.
func (a *opApplier) nonRootMay(ino Ino, want uint32) (bool, error) {
	n, err := a.loadInode(ino)
	if err != nil || n == nil || n.UID != 0 {
		return err == nil, err
	}

	// The inode belongs to root, so only the rights of others, of its group or of an ACL entry can permit the op.
	if n.Mode&want == want || (n.GID != 0 && n.Mode>>3&want == want) {
		return true, nil
	}
	if n.Special&HasAccessACL == 0 {
		return false, nil
	}

	value, _, err := a.loadXattr(n, AccessACL)
	if err != nil {
		return false, err
	}
	list, err := acl.Parse(value)
	if err != nil {
		return false, wrapCorrupt("acl", err)
	}

	mask := n.Mode >> 3 // the mask equals the group bits
	return slices.ContainsFunc(list, func(e acl.Entry) bool {
		named := e.Tag == acl.User || e.Tag == acl.Group
		return named && e.ID != 0 && uint32(e.Perm)&mask&want == want
	}), nil
}

// isOwnedByNonRoot reports whether an inode belongs to a user other than root, or is gone.
func (a *opApplier) isOwnedByNonRoot(ino Ino) (bool, error) {
	n, err := a.loadInode(ino)
	return n == nil || n.UID != 0, err
}

// mayRemoveName reports whether a user other than root could remove a name, or give it to another inode.
func (a *opApplier) mayRemoveName(dir Ino, name string) (bool, error) {
	if ok, err := a.nonRootMay(dir, acl.MayWrite|acl.MaySearch); err != nil || !ok {
		return ok, err
	}

	// Only a sticky directory of root limits the removal further, to names whose inodes do not belong to root.
	d, err := a.loadInode(dir)
	if err != nil || d == nil || d.Type != Dir || d.UID != 0 || d.Mode&acl.Sticky == 0 {
		return err == nil, err
	}
	e, found, err := findDent(a.tx, &d.Inode, name)
	if err != nil || !found {
		return err == nil, err
	}
	return a.isOwnedByNonRoot(e.ino)
}

// mayChangeXattr reports whether a user other than root could set or remove the extended attribute with this name.
func (a *opApplier) mayChangeXattr(ino Ino, name string) (bool, error) {
	switch {
	case IsACL(name):
		return a.isOwnedByNonRoot(ino)
	case strings.HasPrefix(name, "user."):
		return a.nonRootMay(ino, acl.MayWrite)
	}
	return false, nil
}
