package meta

import (
	"slices"

	"dfs/blockstore"
	"dfs/cluster/level"
)

// After a save with a refused write, the file is a fragment, and its old text is the user's only copy. Since
// level.WayBack the file's Fallback holds that text until a later save has no error. Since
// level.TrueResults that save must also be long enough (keepsHold). Such files have an index, because df needs them,
// and every file that has become shorter has a Fallback too.

// heldVersionsMax is the most texts that one file holds. It is part of the format.
const heldVersionsMax = 4

func heldKey(file Ino) []byte { return appendUint64(keyPrefix('P'), uint64(file)) }

// holdVersions notes that the save of f had a refused write.
func (a *opApplier) holdVersions(f *Fallback) error {
	keys := []TrashKey{f.Key}
	if f.EarlierBytes > 0 && len(f.Held) == 0 {
		keys = []TrashKey{f.Earlier, f.Key} // f.Key may be the fragment of a killed program
	}
	return a.addHeldVersions(f, keys)
}

// addHeldVersions adds texts to those that f holds, and stores f.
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

// releaseOneVersion makes room for another held text. The first one always stays. The shortest of the others goes, or
// below level.TrueResults the last.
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

// keepsHold reports whether a save of the given size is too short to end the hold of f. A program that runs again
// after a failure reads the fragment, and saves its result without an error.
func (a *opApplier) keepsHold(f *Fallback, size int64) (bool, error) {
	formatLevel, err := a.inodeFormat.levelIn(a.tx)
	if err != nil || formatLevel < level.TrueResults {
		return false, err
	}
	longest, err := longestHeld(a.tx, f)
	return size < longest, err
}

// longestHeld returns the size of the longest text that f holds, or 0.
func longestHeld(r stateReader, f *Fallback) (int64, error) {
	sizes, err := heldSizes(r, f.Held)
	if err != nil || len(sizes) == 0 {
		return 0, err
	}
	return slices.Max(sizes), nil
}

// heldSizes returns the size of each text. A text that has left the trash has the size 0.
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

// replaceOrDropFallback is called when the entry f.Key leaves the trash. Another held text takes its place, if there is
// one.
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

// releaseAfterExchange ends the hold of a file whose name another one has taken by an exchange, below
// level.TrueResults.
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

// FailedSave is a present file whose save had a refused write.
type FailedSave struct {
	File     Inode
	Versions []HeldVersion // at least one, the oldest first; that one is from before all incomplete saves
}

// HeldVersion is a version that is no spare room.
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

// HeldVersion returns the text that a Fallback names, and whether the trash still has it.
func (v *StateView) HeldVersion(key TrashKey) (HeldVersion, bool, error) {
	return getHeldVersion(v.r, key)
}

// FailedSaves returns the present files whose old texts the trash holds, in the order of their inodes. Texts count for
// no quota, and could fill everybody's drive. So once the texts below a quota exceed it, further files there hold none.
func (v *StateView) FailedSaves() (list []FailedSave, err error) {
	heldBytesByQuota := map[Ino]int64{} // bytes, by the directory of a quota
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
