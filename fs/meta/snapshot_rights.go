package meta

import (
	"slices"

	"dfs/fs/acl"
	"dfs/net/fault"
)

// A user who loses the right to read a file also loses it for that file in snapshots. The file is then called closed to
// the user. So a reader of a snapshot needs the rights that the file has there, and also those that it would take to
// read the file now. For a deleted file, both its stand-ins and its tombstone must allow that. DESIGN.md gives the
// reasons.

// May reports whether a user has all rights of want to n. It does not check the right to search the directories above
// n.
func (v *StateView) May(user acl.Subject, n Inode, want uint32) (bool, error) {
	if user.UID == 0 {
		return true, nil
	}
	perms, err := v.Access(n)
	if err != nil || !perms.May(user, want) {
		return false, err
	}
	if want&acl.MayRead == 0 {
		return true, nil
	}
	verdict, err := v.ClosedSince(user, n)
	return err == nil && !verdict.Closed, err
}

// ClosureVerdict is the result of ClosedSince.
type ClosureVerdict struct {
	Closed    bool
	Consulted []Ino // the live inodes on which the verdict depends

	// Deleted says that the file is gone. A mount's overlay has neither tombstones nor the final entries of the trash,
	// so such a verdict counts only once the mount's own ops are in the log.
	Deleted bool
}

// ClosedSince reports whether n is in a snapshot, and has been closed to a user since. It is never closed to root, or
// to its owner in the snapshot. The caller must check the rights that n and its directories have in the snapshot.
//
// A right that the snapshot requires too is not checked again, because the caller has checked it. So a user whose
// groups are unknown here loses no access as long as the rights and the place of the file stay the same.
func (v *StateView) ClosedSince(user acl.Subject, n Inode) (ClosureVerdict, error) {
	if !n.Ino.slot().isSnapshot() || user.UID == 0 || user.UID == n.UID {
		return ClosureVerdict{}, nil
	}
	return v.ClosedSinceToHolders(n, func(r acl.RequiredRight) bool { return r.HeldBy(user) })
}

// ClosedSinceToHolders is ClosedSince for users of whom it is only known which rights they all hold. n must be in a
// snapshot.
func (v *StateView) ClosedSinceToHolders(n Inode, holds func(acl.RequiredRight) bool) (ClosureVerdict, error) {
	s, found, err := v.r.snapshot(n.Ino.slot())
	if err != nil {
		return ClosureVerdict{}, err
	}
	if !found {
		return ClosureVerdict{}, fault.New("snapshot", fault.NotExist, "inode %d", n.Ino)
	}

	check := closureCheck{view: v, snapshot: s, holds: holds}
	closed, err := check.isClosed(n)
	return ClosureVerdict{Closed: closed, Consulted: check.consulted, Deleted: check.deleted}, err
}

// closureCheck is the state of one call of ClosedSince.
type closureCheck struct {
	view     *StateView
	snapshot Snapshot
	holds    func(acl.RequiredRight) bool // reports whether the user has a right

	consulted []Ino // see ClosureVerdict.Consulted
	deleted   bool  // see ClosureVerdict.Deleted
}

// isClosed reports whether the user lacks a right that n requires now, and did not require in the snapshot.
func (c *closureCheck) isClosed(n Inode) (bool, error) {
	standIns, err := c.standInsOf(n)
	if err != nil {
		return false, err
	}
	c.deleted = len(standIns) != 1 || standIns[0].Ino != LiveIno(n.Ino)

	closed, err := c.isClosedByStandIns(n, standIns)
	if err != nil || closed || !c.deleted {
		return closed, err
	}
	return c.isClosedByTombstones(n)
}

// isClosedByStandIns reports whether the present rights of all stand-ins close n to the user.
func (c *closureCheck) isClosedByStandIns(n Inode, standIns []standIn) (bool, error) {
	// A file with hard links has several paths. One that the user can read now is enough.
	var paths [][]acl.RequiredRight
	for _, standIn := range standIns {
		dirs, err := c.presentDirsOf(standIn)
		if err != nil {
			return false, err
		}
		for _, dir := range dirs {
			required, err := c.requiredRights(standIn.Inode, standIn.right, dir)
			if err != nil {
				return false, err
			}
			paths = append(paths, required)
		}
	}
	return c.isClosedOnAllPaths(n, paths)
}

// isClosedOnAllPaths reports whether each path requires a right that the user lacks, and that n did not require in the
// snapshot.
func (c *closureCheck) isClosedOnAllPaths(n Inode, paths [][]acl.RequiredRight) (bool, error) {
	var lackingByPath [][]acl.RequiredRight
	for _, required := range paths {
		lacking := slices.DeleteFunc(required, c.holds)
		if len(lacking) == 0 {
			return false, nil
		}
		lackingByPath = append(lackingByPath, lacking)
	}

	// The user has reached n by one of its paths in the snapshot, but it is unknown by which. So each of these paths
	// must require all the rights that the user seems to lack on some present path.
	links, err := c.linksInSnapshot(n)
	if err != nil {
		return false, err
	}
	for _, dir := range dirsOfLinks(links) {
		passed, err := c.requiredRights(n, acl.MayRead, dir)
		if err != nil {
			return false, err
		}
		isUnchanged := func(lacking []acl.RequiredRight) bool { return allAmong(lacking, passed) }
		if !slices.ContainsFunc(lackingByPath, isUnchanged) {
			return true, nil
		}
	}
	return false, nil
}

// allAmong reports whether each of the rights is in passed.
func allAmong(rights, passed []acl.RequiredRight) bool {
	for _, r := range rights {
		if !slices.ContainsFunc(passed, r.Equal) {
			return false
		}
	}
	return true
}

// requiredRights returns the rights that it takes to use n through dir: the given right to n itself, and the right to
// search dir and each directory above it.
func (c *closureCheck) requiredRights(n Inode, right uint32, dir Ino) ([]acl.RequiredRight, error) {
	perms, err := c.view.Access(n)
	if err != nil {
		return nil, err
	}
	required := []acl.RequiredRight{{FilePerms: perms, Right: right}}

	for depth := 0; dir != 0; depth++ {
		if depth > depthMax {
			return nil, fault.New("snapshot", fault.Corrupt, "directory %d lies within itself", dir)
		}
		d, err := c.view.Stat(dir)
		if err != nil {
			return nil, err
		}
		dir = parentOrNone(d)

		// The path into a snapshot leads through the snapshot directory and the live top. Their rights are left out
		// here, so that a change of the top's rights counts like that of any other directory.
		if d.Ino.slot() == snapshotDirSlot || (d.Ino == c.snapshot.Dir && n.Ino.InSnapshot()) {
			continue
		}
		if !d.Ino.InSnapshot() {
			c.consulted = append(c.consulted, d.Ino)
		}
		perms, err := c.view.Access(d)
		if err != nil {
			return nil, err
		}
		required = append(required, acl.RequiredRight{FilePerms: perms, Right: acl.MaySearch})
	}
	return required, nil
}

// parentOrNone returns the parent of a directory, or 0 for the root.
func parentOrNone(dir Inode) Ino {
	if dir.Ino == Root {
		return 0
	}
	return dir.Parent
}

// presentDirsOf returns the directories in which a stand-in has its names.
func (c *closureCheck) presentDirsOf(s standIn) ([]Ino, error) {
	if s.Type == Dir {
		return []Ino{parentOrNone(s.Inode)}, nil
	}
	links, _, err := backlinks(c.view.r, &s.Inode)
	return dirsOfLinks(links), err
}

// dirsOfLinks returns each directory of the links once. If no link is known, it returns the directory 0.
func dirsOfLinks(links []backlink) []Ino {
	if len(links) == 0 {
		return []Ino{0}
	}
	var dirs []Ino
	for _, l := range links {
		dirs = append(dirs, l.dir)
	}
	slices.Sort(dirs)
	return slices.Compact(dirs)
}

// linksInSnapshot returns the backlinks of the names that n has inside the snapshot. Their directories have inode
// numbers of the snapshot.
func (c *closureCheck) linksInSnapshot(n Inode) (inside []backlink, _ error) {
	if n.Type == Dir {
		return []backlink{{dir: n.Parent, cursor: n.backlink.cursor}}, nil
	}
	links, _, err := backlinks(c.view.r, &n)
	if err != nil {
		return nil, err
	}

	membership := newSnapshotMembership(c.view.r.logged, nil)
	for _, l := range links {
		// Only a file with several names can have one outside of the snapshot.
		isInside := true
		if n.Nlink > 1 {
			isInside, err = membership.containsDir(c.snapshot, l.dir)
		}
		if err != nil {
			return nil, err
		}
		if isInside {
			inside = append(inside, backlink{c.snapshot.slot.inoOf(l.dir), l.cursor})
		}
	}
	return inside, nil
}
