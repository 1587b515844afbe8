package meta

import (
	"path"
	"slices"

	"dfs/net/fault"
	"dfs/net/wire"
)

// A scheduled snapshot stores the list of the excluded directories below its top. Readers of the snapshot find no entry
// for these directories (snapshot_reader.go), and pruning treats them like directories outside of the top
// (snapshot_membership.go). Both use only the stored list, which never changes, so they always agree.

// ExclusionsMax is the most excluded directories of a drive. It is part of the format.
const ExclusionsMax = 256

// ExcludeFromSnapshots leaves Dir out of the later scheduled snapshots of all directories above it. With Undo, the op
// ends that exclusion.
//
// Errors: those of TakeSnapshot for Dir, Invalid (Dir is the root), TooBig (the drive has ExclusionsMax).
type ExcludeFromSnapshots struct {
	Dir  Ino
	Undo bool
}

func (ExcludeFromSnapshots) kind() *opDescriptor { return excludeFromSnapshotsOp }

var excludeFromSnapshotsOp = registerOp(opSpec[ExcludeFromSnapshots]{
	number:   76,
	name:     "exclude from schedules",
	OpTraits: upkeepTraits,
	sender:   admins,
	fields: func(f *wire.FieldCodec, o *ExcludeFromSnapshots) {
		wire.Uints(f, &o.Dir)
		wire.Bools(f, &o.Undo)
	},
	apply: withoutResult((*opApplier).excludeFromSnapshots),
})

func exclusionKey(dir Ino) []byte { return appendUint64(keyPrefix('X'), uint64(dir)) }

func (a *opApplier) excludeFromSnapshots(op ExcludeFromSnapshots) error {
	if op.Undo {
		return a.tx.Delete(exclusionKey(op.Dir))
	}
	if op.Dir == Root {
		return fault.New("exclude", fault.Invalid, "no schedule is above the root")
	}
	if _, err := a.requireSnapshotRoot(op.Dir); err != nil {
		return err
	}

	present, removed, err := readExclusions(a.tx)
	switch {
	case err != nil || slices.Contains(present, op.Dir):
		return err
	case len(present) >= ExclusionsMax:
		return fault.New("exclude", fault.TooBig, "the drive has %d excluded directories", len(present))
	case len(present)+len(removed) >= ExclusionsMax:
		if err := a.tx.Delete(exclusionKey(removed[0])); err != nil {
			return err
		}
	}
	return a.tx.Set(exclusionKey(op.Dir), nil)
}

// readExclusions returns the excluded directories in ascending order: those in the tree, and those that were removed. A
// removed directory may return from the trash, so it stays excluded until a new exclusion needs its place.
func readExclusions(r stateReader) (present, removed []Ino, err error) {
	var excluded []Ino
	err = r.Scan(keyPrefix('X'), nil, func(k, _ []byte) bool {
		excluded = append(excluded, Ino(uint64At(k, 2)))
		return true
	})

	for _, dir := range excluded {
		n, _, err := getInode(r, dir)
		switch {
		case err != nil:
			return nil, nil, err
		case n.Nlink > 0:
			present = append(present, dir)
		default:
			removed = append(removed, dir)
		}
	}
	return present, removed, err
}

// Exclusions returns the directories that are excluded now.
func (v *StateView) Exclusions() ([]Ino, error) {
	present, _, err := readExclusions(v.r)
	return present, err
}

// excludedDir is a directory that a snapshot leaves out, and the place of its entry at that moment.
type excludedDir struct {
	dir   Ino
	entry backlink
}

// excludedDirList is a list of excludedDir values in its stored form. Unlike a slice, a string keeps Snapshot
// comparable.
type excludedDirList string

const excludedDirBytes = 3 * 8

// withDir returns the list with one more directory.
func (list excludedDirList) withDir(excluded excludedDir) excludedDirList {
	b := appendUint64(nil, uint64(excluded.dir))
	b = appendUint64(b, uint64(excluded.entry.dir))
	b = appendUint64(b, uint64(excluded.entry.cursor))
	return list + excludedDirList(b)
}

// all iterates over the directories of the list.
func (list excludedDirList) all(yield func(excludedDir) bool) {
	for ; len(list) >= excludedDirBytes; list = list[excludedDirBytes:] {
		b := []byte(list[:excludedDirBytes])
		entry := backlink{Ino(uint64At(b, 8)), DirCursor(uint64At(b, 16))}
		if !yield(excludedDir{Ino(uint64At(b, 0)), entry}) {
			return
		}
	}
}

// excludedDirsBelow returns the outermost excluded directories below top.
func excludedDirsBelow(r stateReader, top Ino) (list excludedDirList, err error) {
	excluded, _, err := readExclusions(r)
	inExcluded := func(l backlink) bool { return l.dir != top && slices.Contains(excluded, l.dir) }
	for _, dir := range excluded {
		links, err := backlinksUpTo(r, dir, top)
		if err != nil {
			return "", err
		}

		// A directory inside another excluded one is left out with that one.
		if len(links) > 0 && !slices.ContainsFunc(links, inExcluded) {
			list = list.withDir(excludedDir{dir, links[0]})
		}
	}
	return list, err
}

// backlinksUpTo returns the backlinks on the way from dir up to top, beginning with that of dir. It returns none if dir
// is not below top, or if a directory on the way has no backlink yet.
func backlinksUpTo(r stateReader, dir, top Ino) (chain []backlink, err error) {
	for dir != top {
		n, found, err := getInode(r, dir)
		if err != nil || !found || len(chain) == depthMax {
			return nil, err
		}
		links, _, err := backlinks(r, &n)
		if err != nil || len(links) == 0 {
			return nil, err
		}
		chain = append(chain, links[0])
		dir = links[0].dir
	}
	return chain, nil
}

// Excluded returns the live numbers of the directories that s leaves out. Everything below them is left out too.
func (s Snapshot) Excluded() (dirs []Ino) {
	for excluded := range s.excludedDirs.all {
		dirs = append(dirs, excluded.dir)
	}
	return dirs
}

// Omits reports whether dir is one of s.Excluded.
func (s Snapshot) Omits(dir Ino) bool {
	for excluded := range s.excludedDirs.all {
		if excluded.dir == dir {
			return true
		}
	}
	return false
}

// subtractExcluded lowers the size and the link count of a directory in s by its excluded subdirectories.
func (s Snapshot) subtractExcluded(dir *Inode) {
	for excluded := range s.excludedDirs.all {
		if excluded.entry.dir == LiveIno(dir.Ino) {
			dir.Size--
			dir.Nlink--
		}
	}
}

// ExcludedPaths returns the paths that the directories of s.Excluded had when s was taken, relative to the top of s.
func (v *StateView) ExcludedPaths(s Snapshot) (paths []string, err error) {
	atSnapshot := snapshotReader{v.r.logged, s.Number}
	for excluded := range s.excludedDirs.all {
		links, err := backlinksUpTo(atSnapshot, excluded.entry.dir, s.Dir)
		if err != nil {
			return nil, err
		}

		var names []string
		for _, l := range slices.Backward(slices.Insert(links, 0, excluded.entry)) {
			e, err := l.findDentry(atSnapshot, 0, nil) // the backlink of a directory is never truncated
			if err != nil {
				return nil, err
			}
			names = append(names, e.name)
		}
		paths = append(paths, path.Join(names...))
	}
	return paths, nil
}
