package meta

import "dfs/net/frozen"

// Releases up to 0.7.0 took their case folding from the Unicode tables of the compiler. If they were built with Go
// 1.27, they stored a few names under other keys than FoldCase gives. Such an entry is called misfolded. It stays under
// its key until its name is removed, because backlinks and snapshots lead there. DESIGN.md has the reasons.

// findMisfolded returns the misfolded entry with a name, if there is one. For most names it reads nothing.
func findMisfolded(r stateReader, dir *Inode, name string) (e storedDentry, ok bool, err error) {
	if !dir.hasFoldedKeys || !frozen.FoldsDiffer(name) {
		return storedDentry{}, false, nil
	}
	return probeDent(r, dir.Ino, cursorOf(hashFolded(oldReleaseFold(name), name)), name)
}

// oldReleaseFold returns the fold that those builds gave to a name.
func oldReleaseFold(name string) string { return foldBy(frozen.Fold17, name) }

// reachableEntries is Entries, but lists each name only once. It leaves out an entry that no look-up reaches, because a
// misfolded entry has the same name.
func (v *StateView) reachableEntries(dir *Inode, after DirCursor, limit int) ([]Dentry, error) {
	list, err := v.Entries(dir.Ino, after, limit)
	if err != nil {
		return nil, err
	}
	for i := range list {
		misfolded, ok, err := findMisfolded(v.r, dir, list[i].Name)
		if err != nil {
			return nil, err
		}
		if ok && misfolded.cursor != list[i].Cursor {
			rest, err := v.reachableEntries(dir, list[i].Cursor, limit-i)
			return append(list[:i], rest...), err
		}
	}
	return list, nil
}
