package trash

import (
	"cmp"
	"context"
	"slices"

	"dfs/fs/meta"
)

// smallTreeInodes is the size up to which the trees of snapshots are read although the trash has fewer entries.
const smallTreeInodes = 4096

// FreedBy returns the room that the removal of snapshots would give, without copies. The part inTrash belongs to files
// in the trash, which can then give way.
//
// It compares two forecasts, with and without the snapshots. Files outside of the snapshots add the same to both,
// unless they share blocks with files inside. So it begins with the files inside, adds their versions if blocks are
// shared, and reads the whole drive only for other clones and for large snapshots.
func FreedBy(
	ctx context.Context, v *meta.StateView, snapshots []meta.Snapshot,
) (bytes, inTrash int64, err error) {
	state, err := v.Trash()
	held, heldErr := countHeld(v)
	if err := cmp.Or(err, heldErr); err != nil {
		return 0, 0, err
	}
	inos, small, err := v.InodesIn(snapshots, smallTreeInodes+int(state.Entries))
	if err != nil {
		return 0, 0, err
	}

	c := snapshotRemovalForecaster{view: v, snapshots: snapshots, held: held.files, inos: inos}
	for try := 0; small && try < 2; try++ {
		if try > 0 {
			err = c.addVersions()
		}
		exact := false
		if err == nil {
			bytes, inTrash, exact, err = c.compare(ctx, c.deleteListed)
		}
		if err != nil || exact {
			return bytes, inTrash, err
		}
	}

	bytes, inTrash, _, err = c.compare(ctx, c.deleteAll)
	return bytes, inTrash, err
}

// snapshotRemovalForecaster does the work of FreedBy.
type snapshotRemovalForecaster struct {
	view      *meta.StateView
	snapshots []meta.Snapshot
	held      map[meta.Ino]bool // files that cannot give way
	inos      []meta.Ino        // for deleteListed, in ascending order
}

// forecastFiller adds shadows and files without a name to a forecast, and returns the part of its Size in the trash.
type forecastFiller func(context.Context, *meta.FreeingForecast) (inTrash int64, err error)

// compare returns the results of FreedBy for the files of fill. exact reports that no other file can change them.
func (c *snapshotRemovalForecaster) compare(
	ctx context.Context, fill forecastFiller,
) (bytes, inTrash int64, exact bool, err error) {
	base, err := c.view.NewFreeingForecast(nil)
	without, withoutErr := c.view.NewFreeingForecast(c.snapshots)
	if err := cmp.Or(err, withoutErr); err != nil {
		return 0, 0, false, err
	}

	baseInTrash, err := fill(ctx, base)
	if err == nil {
		inTrash, err = fill(ctx, without)
	}
	if err != nil {
		return 0, 0, false, err
	}

	shared, err := without.LeavesSharedBlocks(base)
	return without.Size - base.Size, max(0, inTrash-baseInTrash), !shared, err
}

// deleteAll is the forecastFiller for the whole drive.
func (c *snapshotRemovalForecaster) deleteAll(ctx context.Context, f *meta.FreeingForecast) (inTrash int64, err error) {
	if err := f.DeleteShadows(); err != nil {
		return 0, err
	}
	if err := eachUnreaped(c.view, c.held, f.DeleteFile); err != nil {
		return 0, err
	}
	outsideTrash := f.Size
	err = forEachTrashedFile(ctx, c.view, 0, c.held, f.DeleteFile)
	return f.Size - outsideTrash, err
}

// deleteListed is the forecastFiller for c.inos.
func (c *snapshotRemovalForecaster) deleteListed(
	ctx context.Context, f *meta.FreeingForecast,
) (inTrash int64, err error) {
	for _, ino := range c.inos {
		if err := cmp.Or(contextError(ctx), f.DeleteShadowsOf(ino)); err != nil {
			return 0, err
		}
	}

	var orphans, trashed []meta.Inode
	err = c.view.StatEach(c.inos, func(_ int, n meta.Inode) {
		switch {
		case c.held[n.Ino]:
		case n.InTrash():
			trashed = append(trashed, n)
		case n.IsOrphan() && !n.IsNewTmpfile():
			orphans = append(orphans, n)
		}
	})
	deleteFiles := func(files []meta.Inode) {
		for i := 0; i < len(files) && err == nil; i++ {
			err = cmp.Or(contextError(ctx), f.DeleteFile(files[i]))
		}
	}

	deleteFiles(orphans)
	outsideTrash := f.Size
	deleteFiles(trashed)
	return f.Size - outsideTrash, err
}

// addVersions adds the versions in the trash of the files in c.inos to that list.
func (c *snapshotRemovalForecaster) addVersions() error {
	documents := map[meta.Ino]bool{}
	for _, ino := range c.inos {
		documents[ino] = true
	}
	if err := c.view.StatEach(c.inos, func(_ int, n meta.Inode) { documents[n.Document()] = true }); err != nil {
		return err
	}

	err := c.view.EachVersion(func(version meta.TrashVersion) (bool, error) {
		if documents[version.Document] {
			c.inos = append(c.inos, version.Ino)
		}
		return true, nil
	})
	slices.Sort(c.inos)
	c.inos = slices.Compact(c.inos)
	return err
}
