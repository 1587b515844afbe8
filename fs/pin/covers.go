package pin

import "dfs/fs/meta"

// pinIndex says where the pins are. The values tell whether a pin there fits. It never changes.
type pinIndex struct {
	roots map[meta.Ino]bool
	// parentDirs has the directories of pinned files. Editors save a new file there, and rename it to the pinned name.
	parentDirs map[meta.Ino]bool
}

func (set *Set) publishIndex() {
	if len(set.trees) == 0 {
		set.pinIndex.Store(nil)
		return
	}
	index := &pinIndex{roots: map[meta.Ino]bool{}, parentDirs: map[meta.Ino]bool{}}
	for _, t := range set.trees {
		index.roots[t.root] = index.roots[t.root] || t.fitsInCache
		index.parentDirs[t.parentDir] = index.parentDirs[t.parentDir] || t.fitsInCache
	}
	set.pinIndex.Store(index)
}

// ancestorsMax limits the directories that Covers reads.
const ancestorsMax = 256

// Covers reports whether a pin will probably hold the bytes that are now written to a file, and whether that pin fits
// into the cache. It does not wait for the trees, which lag behind, and lack the files that are not in the log yet.
// Instead it looks for a pin above the file, in a view of the writer.
func (set *Set) Covers(view func() (meta.View, error), ino meta.Ino) (covered, fits bool) {
	index := set.pinIndex.Load()
	if index == nil {
		return false, false
	}

	v, err := view()
	if err != nil {
		return false, false
	}
	defer v.Close()

	checkPin := func(pins map[meta.Ino]bool, ino meta.Ino) {
		fitting, found := pins[ino]
		covered = covered || found
		fits = fits || fitting
	}
	dirs, complete := directoriesOf(v, ino)
	checkPin(index.roots, ino)

	ancestorsLeft := ancestorsMax
	for _, dir := range dirs {
		for checkPin(index.parentDirs, dir); dir != 0 && !fits && ancestorsLeft > 0; ancestorsLeft-- {
			checkPin(index.roots, dir)
			st, err := v.Stat(dir)
			if err != nil || dir == meta.Root {
				break
			}
			dir = st.Parent
		}
	}

	// If the search was cut short, the file counts as covered.
	return covered || !complete || ancestorsLeft == 0, fits
}

// directoriesOf returns the directories that name a file, or the one in which it was created without a name.
func directoriesOf(v meta.View, ino meta.Ino) (dirs []meta.Ino, complete bool) {
	names, complete, _ := v.Names(ino) // not complete after an error
	for _, name := range names {
		dirs = append(dirs, name.Dir)
	}
	if len(dirs) == 0 {
		if st, err := v.Stat(ino); err == nil && st.Parent != 0 {
			dirs = append(dirs, st.Parent)
		}
	}
	return dirs, complete
}
