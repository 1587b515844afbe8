package meta

import "dfs/fs/acl"

// inodeRight is a right to an inode, which may be gone.
type inodeRight struct {
	ino   Ino
	right uint32
}

// isClosedByTombstones reports whether the tombstone of n, which is gone, closes it to the user. A reader needs the
// recorded right to read n, the right to search its last directory, and the right to read its successors. If one of
// these is gone too, its tombstone counts in the same way. An inode without a tombstone requires nothing.
func (c *closureCheck) isClosedByTombstones(n Inode) (bool, error) {
	queue := []inodeRight{{LiveIno(n.Ino), acl.MayRead}}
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

// survivor is liveInode, but an inode that only a mount's overlay has deleted still counts as it is in the log, because
// it has no tombstone yet.
func (c *closureCheck) survivor(ino Ino) (Inode, error) {
	n, err := c.liveInode(ino)
	if err == nil && n.Nlink == 0 {
		n, _, err = getInode(c.view.r.logged, ino)
	}
	return n, err
}
