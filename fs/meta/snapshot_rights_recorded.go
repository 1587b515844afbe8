package meta

import (
	"slices"

	"dfs/fs/acl"
)

// inodeRight is a right to an inode, which may be gone.
type inodeRight struct {
	ino   Ino
	right uint32
}

// isClosedByTombstones reports whether the tombstone of n, which is gone, closes it to the user. A reader needs the
// recorded right to read n, the right to search its last directory, and the right to read its successors. If one of
// these is gone too, its tombstone counts in the same way. An inode without a tombstone requires nothing. The
// heirs of n and of its deleted directories in the snapshot count like successors.
func (c *closureCheck) isClosedByTombstones(n Inode) (bool, error) {
	queue := []inodeRight{{LiveIno(n.Ino), acl.MayRead}}
	if _, err := c.heirsOf(n, acl.MayRead, &queue); err != nil {
		return false, err
	}

	checked := map[inodeRight]bool{}
	for ; len(queue) > 0; queue = queue[1:] {
		need := queue[0]
		if checked[need] {
			continue
		}
		checked[need] = true

		survivor, err := c.survivor(need.ino)
		if err != nil {
			return false, err
		}
		if survivor.Nlink > 0 {
			closed, err := c.isClosedByStandIns(n, []standIn{{Inode: survivor, right: need.right}})
			if err != nil || closed {
				return closed, err
			}
			continue
		}

		t, err := getTombstone(c.view.r.logged, need.ino)
		if err != nil {
			return false, err
		}
		if t == nil {
			continue
		}
		for _, s := range t.lastStates {
			recorded := acl.RequiredRight{FilePerms: s.perms, Right: need.right}
			closed, err := c.isClosedOnAllPaths(n, [][]acl.RequiredRight{{recorded}})
			if err != nil || closed {
				return closed, err
			}
			queue = append(queue, inodeRight{s.dir, acl.MaySearch})
		}
		for _, successor := range t.successors {
			queue = append(queue, inodeRight{successor, need.right})
		}
	}
	return false, nil
}

// heirsOf returns the live inodes that have the place of n, which is in the snapshot. That is n itself if it survives.
// Otherwise they are its surviving successors, and the inodes with its name in the heirs of its directories. In that
// case heirsOf adds to needs the given right to n and its heirs, and the right to search for the directories.
func (c *closureCheck) heirsOf(n Inode, right uint32, needs *[]inodeRight) ([]Inode, error) {
	heirs, err := c.survivorsOf(LiveIno(n.Ino))
	if err != nil || (len(heirs) == 1 && heirs[0].Ino == LiveIno(n.Ino)) {
		return heirs, err
	}
	*needs = append(*needs, inodeRight{LiveIno(n.Ino), right})
	if n.Ino == c.snapshot.Root() {
		return heirs, nil
	}

	links, err := c.linksInSnapshot(n)
	if err != nil {
		return nil, err
	}
	for _, l := range links {
		oldDir, err := c.view.Stat(l.dir)
		if err != nil {
			return nil, err
		}
		dirs, err := c.heirsOf(oldDir, acl.MaySearch, needs)
		if err != nil {
			return nil, err
		}
		entry, err := l.findDentry(c.view.r, n.Ino, nil)
		if err != nil {
			return nil, err
		}
		if entry.ino != n.Ino {
			continue
		}

		for _, dir := range dirs {
			heir, err := c.liveChild(dir, entry.name)
			if err != nil {
				return nil, err
			}
			isKnown := slices.ContainsFunc(heirs, func(other Inode) bool { return other.Ino == heir.Ino })
			if heir.Nlink > 0 && heir.Type == n.Type && !isKnown {
				heirs = append(heirs, heir)
				*needs = append(*needs, inodeRight{heir.Ino, right})
			}
		}
	}
	return heirs, nil
}

// survivorsOf returns an inode if it survives, and otherwise the surviving inodes to which its successors lead.
func (c *closureCheck) survivorsOf(ino Ino) (survivors []Inode, _ error) {
	seen := map[Ino]bool{}
	for queue := []Ino{ino}; len(queue) > 0; queue = queue[1:] {
		if seen[queue[0]] {
			continue
		}
		seen[queue[0]] = true

		n, err := c.survivor(queue[0])
		if err != nil {
			return nil, err
		}
		if n.Nlink > 0 {
			survivors = append(survivors, n)
			continue
		}

		t, err := getTombstone(c.view.r.logged, queue[0])
		if err != nil {
			return nil, err
		}
		if t != nil {
			queue = append(queue, t.successors...)
		}
	}
	return survivors, nil
}

// survivor is liveInode, but an inode that only a mount's overlay has deleted still counts as it is in the log, because
// it has no tombstone yet.
func (c *closureCheck) survivor(ino Ino) (Inode, error) {
	n, err := c.liveInode(ino)
	if err == nil && n.Nlink == 0 {
		n, _, err = getInode(c.view.r.logged, ino)
	}
	return n, err
}
