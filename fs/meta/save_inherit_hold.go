package meta

import (
	"slices"

	"dfs/cluster/level"
)

// A save by rename replaces a file, and so does a restore. Since level.TrueResults the new file, called the heir,
// inherits the held versions of the replaced one. It holds them while it is shorter than the longest of them.
//
// No op can end such a hold in time: no mount reports the end of a save by rename, and in a delegated directory the
// bytes may follow the rename. So all code that reads a hold compares the sizes itself, with isOutgrown.

// isOutgrown reports whether f has only inherited versions, and its file, which has the given size, is at least as long
// as all of them. Then the hold is over.
func isOutgrown(r stateReader, f *Fallback, size int64) (bool, error) {
	if f.State != SaveInherited {
		return false, nil
	}
	longest, err := longestHeld(r, f)
	return size >= longest, err
}

// currentFallback returns the fallback of a file, or nil. It deletes an outgrown one, so that the hold does not return
// when the file shrinks.
func (a *opApplier) currentFallback(file *Inode) (*Fallback, error) {
	f, err := getFallback(a.tx, file.Ino)
	if err != nil || f == nil {
		return nil, err
	}
	outgrown, err := isOutgrown(a.tx, f, file.Size)
	if err != nil || !outgrown {
		return f, err
	}
	return nil, a.deleteFallback(f)
}

// holdToPass returns the fallback of a file that is about to lose a name, if it has held versions for an heir.
// Otherwise it returns nil. A file with further names keeps its hold.
func (a *opApplier) holdToPass(file *Inode) (*Fallback, error) {
	formatLevel, err := a.inodeFormat.levelIn(a.tx)
	if err != nil || formatLevel < level.TrueResults || a.isTry || file.Nlink != 1 {
		return nil, err
	}
	f, err := a.currentFallback(file)
	if err != nil || f == nil || len(f.Held) == 0 {
		return nil, err
	}
	return f, nil
}

// passHold moves the held versions of a replaced file to its heir.
func (a *opApplier) passHold(replaced, heir *Inode) error {
	f, err := a.holdToPass(replaced)
	if err != nil || f == nil {
		return err
	}
	return a.inheritHold(f, heir)
}

// passHoldOfBackup moves the held versions of a backup, which is about to be removed, to the file under its former
// name. A backup is a file that an editor has moved aside; for other files it does nothing. The hold is not passed
// earlier, because an editor whose write fails removes the new file and moves the backup back.
func (a *opApplier) passHoldOfBackup(backup *Inode) error {
	former := backup.Aside.Former
	if former.Name == "" {
		return nil
	}
	f, err := a.holdToPass(backup)
	if err != nil || f == nil {
		return err
	}

	dir, err := a.peekInode(former.Dir)
	if err != nil || dir.Type != Dir {
		return err
	}
	entry, found, err := findDent(a.tx, &dir, former.Name)
	if err != nil || !found || entry.typ != File {
		return err
	}
	heir, err := a.peekInode(entry.ino)
	if err != nil {
		return err
	}
	return a.inheritHold(f, &heir)
}

// passHoldInExchange is passHold for two files that exchange their names. Either may be the new one. The second is
// tried first as the replaced file, because a restore on a full drive replaces it in that way.
func (a *opApplier) passHoldInExchange(first, second *Inode) error {
	formatLevel, err := a.inodeFormat.levelIn(a.tx)
	if err != nil {
		return err
	}
	if formatLevel < level.TrueResults {
		return a.releaseAfterExchange(second.Ino)
	}

	f, err := a.holdToPass(second)
	switch {
	case err != nil:
		return err
	case f == nil:
		return a.passHold(first, second)
	}
	return a.inheritHold(f, first)
}

// inheritHold deletes old, and adds its held versions to the fallback of heir, before those that heir holds itself.
func (a *opApplier) inheritHold(old *Fallback, heir *Inode) error {
	inherited := old.Held
	if err := a.deleteFallback(old); err != nil {
		return err
	}
	f, err := a.currentFallback(heir)
	if err != nil {
		return err
	}

	var held []TrashKey
	for _, key := range inherited {
		version, found, err := getHeldVersion(a.tx, key)
		if err != nil {
			return err
		}
		if !found {
			continue
		}

		version.Heir = heir.Ino
		if err := a.tx.Set(key.encode(), version.encode()); err != nil {
			return err
		}
		held = append(held, key)
		if f == nil {
			f = &Fallback{File: heir.Ino, Key: key, Bytes: version.size, State: SaveInherited}
		}
	}
	if len(held) == 0 {
		return nil
	}

	// Only a fallback in the state SaveInherited can be outgrown. The heir's own fallback gets that state only if its
	// save has ended without a refused write. Otherwise the length of the heir proves nothing.
	if f.State == SaveDoubtful && len(f.Held) == 0 {
		f.State = SaveInherited
	}
	held = slices.Concat(held, f.Held)
	f.Held = nil
	if err := a.addHeldVersions(f, held); err != nil {
		return err
	}

	// The heir may be long enough already.
	_, err = a.currentFallback(heir)
	return err
}
