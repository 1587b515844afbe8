package meta

import (
	"math"
	"slices"
)

// snapshotMembership finds out which snapshots contain an inode. It follows the inode's backlinks, as they were in a
// snapshot, up to the top directory of that snapshot.
//
// The history of inodes outside of a snapshot may be pruned, so their backlinks in that snapshot can be wrong. A step
// up therefore counts only if the directory really has the entry. The history of an inode inside the snapshot is
// complete, so such an inode is never taken for one outside.
type snapshotMembership struct {
	state     stateReader
	snapshots []Snapshot
	cache     map[dirInSnapshot]bool // the answers of containsDir
}

// dirInSnapshot is a directory as it was in the snapshot with the given number.
type dirInSnapshot struct {
	snapshot uint64
	dir      Ino
}

// membershipCacheMax bounds the answers that a snapshotMembership remembers.
const membershipCacheMax = 1 << 16

func newSnapshotMembership(r stateReader, snapshots []Snapshot) *snapshotMembership {
	return &snapshotMembership{state: r, snapshots: snapshots, cache: map[dirInSnapshot]bool{}}
}

// newestContaining returns the highest number in (after, upto] of a snapshot that contains ino, or 0.
func (sm *snapshotMembership) newestContaining(ino Ino, after, upto uint64) (uint64, error) {
	if len(sm.cache) > membershipCacheMax {
		clear(sm.cache)
	}

	var n Inode
	var found bool
	validAfter := uint64(math.MaxUint64) // n is the inode's value in the snapshots after this number
	for _, s := range slices.Backward(sm.snapshots) {
		if s.Number <= after || s.Number > upto {
			continue
		}

		// Read the inode again only if this snapshot has another version of it.
		var err error
		if s.Number <= validAfter {
			if n, found, err = getInode(snapshotReader{sm.state, s.Number}, ino); err == nil {
				validAfter, err = sm.lastVersionBefore(inodeKey(ino), s.Number)
			}
		}

		contained := false
		if err == nil && found {
			contained, err = sm.contains(s, &n)
		}
		if err != nil || contained {
			return s.Number, err
		}
	}
	return 0, nil
}

// lastVersionBefore returns the highest number below snapshot with which the history has a version of key, or 0.
func (sm *snapshotMembership) lastVersionBefore(key []byte, snapshot uint64) (last uint64, err error) {
	err = sm.state.Scan(versionPrefix(key), nil, func(k, _ []byte) bool {
		_, n := splitVersionKey(k)
		if n < snapshot {
			last = n
		}
		return n < snapshot
	})
	return last, err
}

// contains reports whether s contains n, which was read from s. If a file has names without backlinks, the answer is
// true, so that history is never pruned on a guess.
func (sm *snapshotMembership) contains(s Snapshot, n *Inode) (bool, error) {
	if n.Ino == s.Dir {
		return true, nil
	}
	if n.Type == Dir && s.Omits(n.Ino) {
		return false, nil
	}
	name, complete, err := sm.nameIn(s, n)
	switch {
	case err != nil || name.Dir != 0 || complete || s.allBacklinked:
		return name.Dir != 0, err
	case n.Type == Dir:
		return sm.containsDir(s, n.Parent)
	}
	return true, nil
}

// nameIn returns a name that n has below the top of s, or the zero value if it finds none. complete reports whether all
// names of n have backlinks.
func (sm *snapshotMembership) nameIn(s Snapshot, n *Inode) (name NameInDir, complete bool, err error) {
	atSnapshot := snapshotReader{sm.state, s.Number}
	links, complete, err := backlinks(atSnapshot, n)
	for _, l := range links {
		var contained bool
		var e storedDentry
		if err == nil {
			contained, err = sm.containsDir(s, l.dir)
		}
		if err == nil && contained {
			e, err = l.findDentry(atSnapshot, n.Ino, links)
		}
		if err == nil && e.ino == n.Ino {
			return NameInDir{l.dir, e.name}, complete, nil
		}
	}
	return NameInDir{}, complete, err
}

// containsDir is contains for the directory with a live number. It caches its answers.
func (sm *snapshotMembership) containsDir(s Snapshot, dir Ino) (in bool, err error) {
	key := dirInSnapshot{s.Number, dir}
	if in, known := sm.cache[key]; known {
		return in, nil
	}
	sm.cache[key] = false // ends the recursion if wrong backlinks form a cycle
	n, found, err := getInode(snapshotReader{sm.state, s.Number}, dir)
	if found {
		in, err = sm.contains(s, &n)
	}
	sm.cache[key] = in
	return in, err
}

// InodesIn returns the live numbers of all inodes in the snapshots, in ascending order. complete is false, and the list
// empty, if there are more than limit, or if a snapshot may count as containing further ones (see contains).
func (v *StateView) InodesIn(snapshots []Snapshot, limit int) (inos []Ino, complete bool, err error) {
	for _, s := range snapshots {
		if !s.allBacklinked {
			return nil, false, nil
		}

		inos = append(inos, s.Dir)
		for dirs := []Ino{s.Dir}; len(dirs) > 0; dirs = dirs[1:] {
			err := scan(snapshotReader{v.r, s.Number}, dirPrefix(dirs[0]), nil, func(_, b []byte) (bool, error) {
				e, err := decodeDent(0, b)
				if e.ino == 0 || (e.typ == Dir && s.Omits(e.ino)) {
					return true, err
				}
				if e.typ == Dir {
					dirs = append(dirs, e.ino)
				}
				inos = append(inos, e.ino)
				return len(inos) <= limit, err
			})
			if err != nil || len(inos) > limit {
				return nil, false, err
			}
		}
	}
	slices.Sort(inos)
	return slices.Compact(inos), true, nil
}
