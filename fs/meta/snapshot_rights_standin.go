package meta

import "dfs/fs/acl"

// standIn is the live inode whose present rights decide who may read an inode of a snapshot. It is the first of these
// that exists:
//   - the same inode, if it still has a name;
//   - its successor, which has taken its name, as in an editor's save;
//   - the nearest surviving directory above it.
type standIn struct {
	Inode
	right      uint32 // the right that readers need to it
	isAncestor bool   // it is the nearest surviving directory
}

// standInsOf returns the stand-ins of n. A file that is gone has one for each of its known names in the snapshot. All
// other inodes have exactly one.
func (c *closureCheck) standInsOf(n Inode) (standIns []standIn, _ error) {
	live, err := c.liveInode(LiveIno(n.Ino))
	if err != nil || live.Nlink > 0 {
		return []standIn{{Inode: live, right: acl.MayRead}}, err
	}
	if n.Ino == c.snapshot.Root() { // the root shows the snapshots of removed directories
		root, err := c.liveInode(Root)
		return []standIn{{Inode: root, right: acl.MaySearch, isAncestor: true}}, err
	}

	links, err := c.linksInSnapshot(n)
	if err != nil {
		return nil, err
	}
	for _, l := range links {
		s, err := c.standInAt(l, n)
		if err != nil {
			return nil, err
		}
		standIns = append(standIns, s)
	}
	return standIns, nil
}

// standInAt returns the stand-in of n, which is gone, for its name at l: the successor under that name, or else a
// directory.
func (c *closureCheck) standInAt(l backlink, n Inode) (standIn, error) {
	oldDir, err := c.view.Stat(l.dir)
	if err != nil {
		return standIn{}, err
	}
	dirs, err := c.standInsOf(oldDir)
	if err != nil {
		return standIn{}, err
	}
	dir := dirs[0]

	ancestor, err := c.ancestorAfterMove(n, oldDir)
	if err == nil && ancestor.Nlink == 0 {
		ancestor, err = c.asAncestor(dir, oldDir)
	}
	if err != nil {
		return standIn{}, err
	}

	// Saves replace no directories, so a directory in a deleted tree has no successor.
	if dir.isAncestor && n.Type == Dir {
		return ancestor, nil
	}

	entry, err := l.findDentry(c.view.r, n.Ino, nil)
	if err != nil || entry.ino != n.Ino {
		return ancestor, err
	}

	// The successor has the name now, or had it and has moved on.
	var successor Inode
	if !dir.isAncestor {
		successor, err = c.liveChild(dir.Inode, entry.name)
	}
	if err == nil && successor.Nlink == 0 {
		successor, err = c.movedSuccessor(LiveIno(l.dir), entry)
	}
	if successor.Nlink == 0 || successor.Type != n.Type {
		return ancestor, err
	}
	return standIn{Inode: successor, right: acl.MayRead}, err
}

// asAncestor returns the stand-in for the files that were deleted from oldDir. dir is the stand-in of oldDir itself.
// Readers must be able to search dir, and also to list it if its rights have changed since the snapshot.
func (c *closureCheck) asAncestor(dir standIn, oldDir Inode) (standIn, error) {
	if dir.isAncestor {
		return dir, nil
	}
	before, err := c.view.Access(oldDir)
	if err != nil {
		return standIn{}, err
	}
	now, err := c.view.Access(dir.Inode)

	ancestor := standIn{Inode: dir.Inode, right: acl.MaySearch, isAncestor: true}
	if !now.Equal(before) {
		ancestor.right |= acl.MayRead
	}
	return ancestor, err
}

// ancestorAfterMove returns the nearest surviving directory of the place to which n was moved from oldDir before it was
// deleted or replaced. Only later snapshots know that place. If they do not, the Nlink of the result is 0.
func (c *closureCheck) ancestorAfterMove(n, oldDir Inode) (standIn, error) {
	if n.Type != Dir && n.Nlink > 1 {
		return standIn{}, nil
	}
	dir, err := c.lastDirOf(LiveIno(n.Ino))
	if err != nil || dir == LiveIno(oldDir.Ino) {
		return standIn{}, err
	}

	for depth := 0; dir != 0 && depth <= depthMax; depth++ {
		live, err := c.liveInode(dir)
		if err != nil || live.Nlink > 0 {
			return standIn{Inode: live, right: acl.MayRead | acl.MaySearch, isAncestor: true}, err
		}
		dir, err = c.lastDirOf(dir)
		if err != nil {
			return standIn{}, err
		}
	}
	return standIn{}, nil
}

// lastDirOf returns the last directory in which the history shows an inode that is gone, or 0.
func (c *closureCheck) lastDirOf(ino Ino) (dir Ino, _ error) {
	err := c.eachLaterValue(inodeKey(ino), func(value []byte) error {
		n, err := decodeInode(ino, value)
		switch {
		case n.Nlink == 0: // it was in the trash
		case n.Type == Dir:
			dir = n.Parent
		default:
			dir = n.backlink.dir
		}
		return err
	})
	return dir, err
}

// eachLaterValue calls fn with the values that the history has of a key from c.snapshot on, the oldest first. It skips
// absent and empty values.
func (c *closureCheck) eachLaterValue(key []byte, fn func(value []byte) error) error {
	logged := c.view.r.logged
	return scan(logged, versionPrefix(key), versionKey(key, c.snapshot.Number), func(k, b []byte) (bool, error) {
		version, err := decodeVersion(logged, k, b)
		if err == nil && len(version.value) > 0 {
			err = fn(version.value)
		}
		return err == nil, err
	})
}

// liveInode returns the present state of an inode, and notes it as consulted. Its Nlink is 0 if it is gone.
func (c *closureCheck) liveInode(ino Ino) (Inode, error) {
	c.consulted = append(c.consulted, ino)
	n, _, err := getInode(c.view.r, ino)
	return n, err
}

// liveChild is liveInode for the inode that has a name in dir now.
func (c *closureCheck) liveChild(dir Inode, name string) (Inode, error) {
	entry, found, err := findDent(c.view.r, &dir, name)
	if err != nil || !found {
		return Inode{}, err
	}
	return c.liveInode(entry.ino)
}

// movedSuccessor returns the file that has replaced an entry of the snapshot, and has then left its name. Only later
// snapshots and the trash know that file. If they do not, the Nlink of the result is 0.
func (c *closureCheck) movedSuccessor(dir Ino, entry storedDentry) (Inode, error) {
	last := LiveIno(entry.ino)
	err := c.eachLaterValue(dentKey(dir, entry.cursor), func(value []byte) error {
		later, err := decodeDent(entry.cursor, value)
		if later.name == entry.name {
			last = later.ino
		}
		return err
	})
	if err != nil {
		return Inode{}, err
	}
	return c.followSaves(last)
}

// followSaves returns the present state of a file, or of its last successor if saves have put it into the trash.
func (c *closureCheck) followSaves(ino Ino) (Inode, error) {
	var previous TrashKey
	for {
		n, err := c.liveInode(ino)
		if err != nil || !n.InTrash() || n.saveTracking.documentID != Nothing {
			return n, err
		}
		entry, err := trashEntryOf(c.view.r, &n)
		if err != nil || entry.Successor == 0 || entry.Key.Compare(previous) <= 0 {
			return n, err
		}
		ino = entry.Successor
		previous = entry.Key
	}
}

// trashEntryOf returns an entry of the trash that names n, or the zero value. The trash has no index by inode. But the
// entry is usually from the last change of n, or from shortly before if a delayed atime has followed. So the search
// goes back from that change in growing steps.
func trashEntryOf(r stateReader, n *Inode) (found TrashEntry, _ error) {
	retentions, err := trashRetentions(r)
	if err != nil {
		return found, err
	}

	for end, step := n.Changed+1, uint64(1); end > 0; step *= 4 {
		begin := end - min(end, step)
		for _, keep := range retentions {
			from := TrashKey{Keep: keep, Index: begin}.encode()
			err := scan(r, keyPrefix('T'), from, func(k, b []byte) (bool, error) {
				e, err := decodeTrashEntry(readTrashKey(k), b)
				if e.Ino == n.Ino {
					found = e
				}
				return err == nil && found.Ino == 0 && e.Key.Keep == keep && e.Key.Index < end, err
			})
			if err != nil || found.Ino != 0 {
				return found, err
			}
		}
		end = begin
	}
	return found, nil
}
