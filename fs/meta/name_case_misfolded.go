package meta

import "dfs/net/frozen"

// Releases up to 0.7.0 took their folds from the compiler. Built with Go 1.27, they stored a few names under other
// keys. Such an entry is misfolded. It stays in its place, to which backlinks and snapshots lead, until its name is
// removed. DESIGN.md has the reasons.

// findMisfolded returns the misfolded entry with a name, if there is one. For most names it reads nothing.
func findMisfolded(r stateReader, dir *Inode, name string) (e storedDentry, ok bool, err error) {
	if !dir.hasFoldedKeys || !frozen.FoldsDiffer(name) {
		return storedDentry{}, false, nil
	}
	return probeDent(r, dir.Ino, cursorOf(hashFolded(oldReleaseFold(name), name)), name)
}

func oldReleaseFold(name string) string { return foldBy(frozen.Fold17, name) }

// reachableEntries is Entries without those that no look-up reaches, because a misfolded entry has the same name.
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
