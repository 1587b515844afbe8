package meta

import (
	"slices"

	"dfs/blockstore"
	"dfs/cluster/level"
)

// After a save with a refused write, the file is a fragment, and its old version is the user's only copy. Since
// level.WayBack the file's Fallback holds that version: it no longer counts as free space. The hold ends with a later
// save that has no error. Since level.TrueResults that save must also be long enough (keepsHold).
//
// Files with a hold have an index, because df needs them. A scan of all fallbacks would not do, because every file that
// a save has made shorter has one.

// heldVersionsMax is the most versions that one file holds. It is part of the format.
const heldVersionsMax = 4

func heldKey(file Ino) []byte { return appendUint64(keyPrefix('P'), uint64(file)) }

// holdVersions holds the version of f, because its save had a refused write.
func (a *opApplier) holdVersions(f *Fallback) error {
	keys := []TrashKey{f.Key}
	if f.EarlierBytes > 0 && len(f.Held) == 0 {
		keys = []TrashKey{f.Earlier, f.Key} // f.Key may be the fragment of a killed program
	}
	return a.addHeldVersions(f, keys)
}

// addHeldVersions adds versions to those that f holds, and stores f.
func (a *opApplier) addHeldVersions(f *Fallback, keys []TrashKey) error {
	for _, key := range keys {
		if slices.Contains(f.Held, key) {
			continue
		}
		if len(f.Held) == heldVersionsMax {
			if err := a.releaseOneVersion(f); err != nil {
				return err
			}
		}
		f.Held = append(f.Held, key)
	}

	if err := a.tx.Set(heldKey(f.File), nil); err != nil {
		return err
	}
	return a.putFallback(f)
}

// releaseOneVersion removes one version from f.Held to make room for another. It removes the shortest, or below
// level.TrueResults the last. The first always stays, because it is from before all failed saves.
func (a *opApplier) releaseOneVersion(f *Fallback) error {
	formatLevel, err := a.inodeFormat.levelIn(a.tx)
	if err != nil {
		return err
	}

	released := len(f.Held) - 1
	if formatLevel >= level.TrueResults {
		sizes, err := heldSizes(a.tx, f.Held[1:])
		if err != nil {
			return err
		}
		released = 1 + slices.Index(sizes, slices.Min(sizes))
	}
	f.Held = slices.Delete(f.Held, released, released+1)
	return nil
}

// keepsHold reports whether a save of the given size is too short to end the hold of f. The absence of an error proves
// too little: a program that runs again after a failure reads the fragment, and saves a short result without an error.
func (a *opApplier) keepsHold(f *Fallback, size int64) (bool, error) {
	formatLevel, err := a.inodeFormat.levelIn(a.tx)
	if err != nil || formatLevel < level.TrueResults {
		return false, err
	}
	longest, err := longestHeld(a.tx, f)
	return size < longest, err
}

// longestHeld returns the size of the longest version that f holds, or 0.
func longestHeld(r stateReader, f *Fallback) (int64, error) {
	sizes, err := heldSizes(r, f.Held)
	if err != nil || len(sizes) == 0 {
		return 0, err
	}
	return slices.Max(sizes), nil
}

// heldSizes returns the size of each version. A version that has left the trash has the size 0.
func heldSizes(r stateReader, keys []TrashKey) ([]int64, error) {
	sizes := make([]int64, len(keys))
	for i, key := range keys {
		version, _, err := getHeldVersion(r, key)
		if err != nil {
			return nil, err
		}
		sizes[i] = version.size
	}
	return sizes, nil
}

// releaseHeldVersions ends the hold of f. The caller stores or deletes f.
func (a *opApplier) releaseHeldVersions(f *Fallback) error {
	if len(f.Held) == 0 {
		return nil
	}
	f.Held = nil
	return a.tx.Delete(heldKey(f.File))
}

// replaceOrDropFallback makes another held version the fallback, because the entry f.Key leaves the trash. If there is
// none, it deletes f.
func (a *opApplier) replaceOrDropFallback(f *Fallback) error {
	for _, key := range f.Held {
		version, found, err := getHeldVersion(a.tx, key)
		if err != nil {
			return err
		}
		if found && key != f.Key {
			lost := f.Key
			f.Held = slices.DeleteFunc(f.Held, func(k TrashKey) bool { return k == lost })
			f.Key = key
			f.Bytes = version.size
			return a.putFallback(f)
		}
	}
	return a.deleteFallback(f)
}

// releaseAfterExchange ends the hold of a file that has lost its name in an exchange. It serves only levels below
// level.TrueResults, at which holds are not inherited.
func (a *opApplier) releaseAfterExchange(file Ino) error {
	if a.isTry {
		return nil
	}
	f, err := getFallback(a.tx, file)
	if err != nil || f == nil || len(f.Held) == 0 {
		return err
	}
	return a.deleteFallback(f)
}

// FailedSave is a present file whose save had a refused write, with its held versions.
type FailedSave struct {
	File     Inode
	Versions []HeldVersion // at least one, the oldest first; that one is from before all failed saves
}

// HeldVersion is a version that a Fallback holds. Unlike other entries of the trash, it does not count as free space.
type HeldVersion struct {
	TrashEntry
	Blocks uint64
	Ctime  Time // of the file, before the save
	size   int64
}

func getHeldVersion(r stateReader, key TrashKey) (HeldVersion, bool, error) {
	e, found, err := getTrashEntry(r, key)
	if err != nil || !found {
		return HeldVersion{}, false, err
	}
	inode, _, err := getInode(r, e.Ino)
	return HeldVersion{e, inode.Blocks, inode.Ctime, inode.Size}, err == nil, err
}

// HeldVersion returns the version under a key of a Fallback, and whether the trash still has it.
func (v *StateView) HeldVersion(key TrashKey) (HeldVersion, bool, error) {
	return getHeldVersion(v.r, key)
}

// FailedSaves returns the present files with held versions, in the order of their inodes. Held versions count for no
// quota, so one user could fill the drive with them. Therefore, once the held versions below a quota exceed it, further
// files there are left out.
func (v *StateView) FailedSaves() (list []FailedSave, err error) {
	heldBytesByQuota := map[Ino]int64{} // by the directory of the quota
	err = scan(v.r, keyPrefix('P'), nil, func(k, _ []byte) (bool, error) {
		s, err := v.failedSave(Ino(uint64At(k, 2)))
		if err != nil || len(s.Versions) == 0 {
			return true, err
		}

		quotas, err := v.QuotasOf(s.File)
		usedUp := func(q Quota) bool { return q.MaxBytes != NoLimit && heldBytesByQuota[q.Dir] > q.MaxBytes }
		if err != nil || slices.ContainsFunc(quotas, usedUp) {
			return true, err
		}
		for _, q := range quotas {
			for _, version := range s.Versions {
				heldBytesByQuota[q.Dir] += int64(version.Blocks) * blockstore.Size
			}
		}

		list = append(list, s)
		return true, nil
	})
	return list, err
}

// failedSave returns a file with its held versions. It has none if it was removed, or has outgrown them.
func (v *StateView) failedSave(ino Ino) (FailedSave, error) {
	file, _, err := getInode(v.r, ino)
	if err != nil || file.Nlink == 0 {
		return FailedSave{}, err
	}
	f, err := getFallback(v.r, ino)
	if err != nil || f == nil {
		return FailedSave{}, err
	}

	if outgrown, err := isOutgrown(v.r, f, file.Size); err != nil || outgrown {
		return FailedSave{}, err
	}

	s := FailedSave{File: file}
	for _, key := range f.Held {
		version, found, err := getHeldVersion(v.r, key)
		if err != nil {
			return FailedSave{}, err
		}
		if found {
			s.Versions = append(s.Versions, version)
		}
	}
	return s, nil
}
