package meta

import (
	"math"
	"slices"
)

// reach finds out which snapshots contain an inode, by following its backlinks up to their top directories.
//
// The history of inodes outside of a snapshot may be pruned, so their values in that snapshot can be wrong. A step up
// therefore counts only if the directory has the entry. The history of an inode inside is whole, so no wrong value
// makes it look like one outside.
type reach struct {
	r    reader
	all  []Snapshot
	dirs map[reached]bool
}

type reached struct {
	snapshot uint64
	dir      Ino
}

// reachDirs bounds the answers that a reach remembers.
const reachDirs = 1 << 16

func newReach(r reader, all []Snapshot) *reach {
	return &reach{r: r, all: all, dirs: map[reached]bool{}}
}

// newest returns the highest number in (after, upto] of a snapshot that contains ino, or 0.
func (r *reach) newest(ino Ino, after, upto uint64) (uint64, error) {
	if len(r.dirs) > reachDirs {
		clear(r.dirs)
	}

	var n Inode
	var there bool
	since := uint64(math.MaxUint64) // n holds for the snapshots after this number
	for _, s := range slices.Backward(r.all) {
		if s.Number <= after || s.Number > upto {
			continue
		}
		var err error
		if s.Number <= since {
			if n, there, err = getInode(past{r.r, s.Number}, ino); err == nil {
				since, err = r.changedBefore(inodeKey(ino), s.Number)
			}
		}

		in := false
		if err == nil && there {
			in, err = r.contains(s, &n)
		}
		if err != nil || in {
			return s.Number, err
		}
	}
	return 0, nil
}

// changedBefore returns the number of the last version of a key before a snapshot, or 0.
func (r *reach) changedBefore(key []byte, snapshot uint64) (last uint64, err error) {
	err = r.r.Scan(versionsOf(key), nil, func(k, _ []byte) bool {
		_, n := splitVersionKey(k)
		if n < snapshot {
			last = n
		}
		return n < snapshot
	})
	return last, err
}

// contains reports whether s contains n, which was read from s. If the names of a file are not known, it may.
func (r *reach) contains(s Snapshot, n *Inode) (bool, error) {
	if n.Ino == s.Dir {
		return true, nil
	}
	if n.Type == Dir && s.Omits(n.Ino) {
		return false, nil
	}
	name, complete, err := r.nameIn(s, n)
	switch {
	case err != nil || name.Dir != 0 || complete || s.backlinked:
		return name.Dir != 0, err
	case n.Type == Dir:
		return r.containsDir(s, n.Parent)
	}
	return true, nil
}

// nameIn returns a name that n has in s, or the zero value if it finds none. complete says that it knows all names.
func (r *reach) nameIn(s Snapshot, n *Inode) (name Entry, complete bool, err error) {
	then := past{r.r, s.Number}
	links, complete, err := backlinks(then, n)
	for _, l := range links {
		var in bool
		var e dent
		if err == nil {
			in, err = r.containsDir(s, l.dir)
		}
		if err == nil && in {
			e, err = l.follow(then, n.Ino, links)
		}
		if err == nil && e.ino == n.Ino {
			return Entry{l.dir, e.name}, complete, nil
		}
	}
	return Entry{}, complete, err
}

func (r *reach) containsDir(s Snapshot, dir Ino) (in bool, err error) {
	key := reached{s.Number, dir}
	if in, known := r.dirs[key]; known {
		return in, nil
	}
	r.dirs[key] = false // wrong values may form a cycle
	n, there, err := getInode(past{r.r, s.Number}, dir)
	if there {
		in, err = r.contains(s, &n)
	}
	r.dirs[key] = in
	return in, err
}
