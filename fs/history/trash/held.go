package trash

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"dfs/fs/acl"
	"dfs/fs/meta"
)

// After a save with a refused write, the trash holds the old version (meta.FailedSave). That version is no spare room.

// readHeldVersions returns the held versions by their keys.
func readHeldVersions(v *meta.StateView) (map[meta.TrashKey]meta.HeldVersion, error) {
	saves, err := v.FailedSaves()
	if err != nil {
		return nil, err
	}
	versions := map[meta.TrashKey]meta.HeldVersion{}
	for _, s := range saves {
		for _, version := range s.Versions {
			versions[version.Key] = version
		}
	}
	return versions, nil
}

// heldCount describes the part of the trash that cannot give way to a write: held versions, and files that are still
// open. It never changes.
type heldCount struct {
	files  map[meta.Ino]bool
	blocks uint64
}

func countHeld(v *meta.StateView) (*heldCount, error) {
	versions, err := readHeldVersions(v)
	open, openErr := OpenFiles(v)

	count := &heldCount{files: map[meta.Ino]bool{}}
	for _, version := range versions {
		count.files[version.Ino] = true
		count.blocks += version.Blocks
	}
	for _, f := range open {
		if f.Inode.InTrash() && !count.files[f.Ino] {
			count.blocks += f.Inode.Blocks
		}
		count.files[f.Ino] = true
	}
	return count, cmp.Or(err, openErr)
}

// heldReadMax is the most files of a heldCount that are read while a program waits.
const heldReadMax = 16

// recountHeld counts the held versions and open files, and remembers the count if they are many.
func (s *SizeEstimator) recountHeld(v *meta.StateView) error {
	count, err := countHeld(v)
	if err != nil || len(count.files) <= heldReadMax {
		count = nil
	}
	s.manyHeld.Store(count)
	return err
}

// held returns the heldCount of v. If its files are many, it returns the count that the job has made a moment ago.
func (s *SizeEstimator) held(v *meta.StateView) (*heldCount, error) {
	if count := s.manyHeld.Load(); count != nil {
		return count, nil
	}
	return countHeld(v)
}

// spareTrash is SpareTrash with the files of s.held.
func (s *SizeEstimator) spareTrash(v *meta.StateView) (meta.TrashState, error) {
	t, err := v.Trash()
	if err != nil || t.Blocks == 0 {
		return t, err
	}
	held, err := s.held(v)
	t.Blocks -= min(t.Blocks, held.blocks)
	return t, err
}

// SpareTrash returns the state of the trash without the blocks of held versions and open files. It reads all of them.
func SpareTrash(v *meta.StateView) (meta.TrashState, error) {
	return new(SizeEstimator).spareTrash(v)
}

// HeldTextPath returns the path of a held version in the trash, or false unless the user may read that version. Unlike
// Open, it reads no other entries, so only root reaches a version in a removed directory.
func HeldTextPath(
	ctx context.Context, v *meta.StateView, who acl.Subject, version meta.HeldVersion,
) (path string, ok bool) {
	view := &UserView{view: v, user: who, dirs: map[meta.Ino]*ancestorDir{}}
	entry, err := view.newEntry(version.TrashEntry)
	if err != nil {
		return "", false
	}
	if ok, err := view.MayRead(ctx, entry); err != nil || !ok {
		return "", false
	}
	return entry.Path, true
}

// chooseWithHeld is the last choice for a repair. It makes room only for the missing copies of present files, and takes
// held versions after all other entries.
func (c *evictionChooser) chooseWithHeld(
	ctx context.Context, need roomNeed, snapshots []meta.Snapshot,
) (*evictionTrial, error) {
	all, err := c.view.Snapshots()
	if err != nil {
		return nil, err
	}
	liveForecast, err := c.predictWithout(all)
	if err != nil {
		return nil, err
	}
	if err := forEachTrashedFile(ctx, c.view, 0, nil, liveForecast.DeleteFile); err != nil {
		return nil, err
	}

	forPresent := enoughSpacePredicate(func(o predictedFreedSpace) bool {
		return need.goal(predictedFreedSpace{o.freed, liveForecast.Missing})
	})
	t, err := c.runTrial(ctx, forPresent.ignoringPeers(c.noYieldPeers), snapshots, depthWithHeld)
	if err != nil || !t.reached {
		return nil, err
	}
	return t, nil
}

// eachHeld calls fn for the held versions whose files are not being saved, the oldest first, until it returns false.
func (o *evictionOrder) eachHeld(fn func(entryRef) (more bool, err error)) error {
	for _, key := range slices.SortedFunc(maps.Keys(o.heldVersions), meta.TrashKey.Compare) {
		if more, err := fn(entryRef{key, o.heldVersions[key].Ino}); err != nil || !more {
			return err
		}
	}
	return nil
}
