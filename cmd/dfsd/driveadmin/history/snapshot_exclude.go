package history

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/driveadmin/access"
	"dfs/fs/meta"
	"dfs/net/fault"
	"dfs/net/fspath"
)

// ExcludeFromSchedules implements admin.SnapshotHandler.
func (s *SnapshotService) ExcludeFromSchedules(ctx context.Context, dir string, undo bool) (
	doc admin.SnapshotExclusion, err error,
) {
	op := "snapshot exclude"
	if undo {
		op = "snapshot include"
	}

	var inode meta.Inode
	var dirPath string
	_, err = s.withCatalog(ctx, op, access.User{}, func(c *Catalog) (err error) {
		inode, dirPath, err = liveDirectory(op, c.view, c.user, dir)
		return err
	})
	if err == nil {
		_, err = s.Store.Apply(ctx, meta.ExcludeFromSnapshots{Dir: inode.Ino, Undo: undo})
	}

	switch {
	case errors.Is(err, fault.Invalid) && inode.Ino == meta.Root:
		return doc, fault.Advise(err, "give a directory below it, or use dfsctl snapshot schedule DIR off")
	case errors.Is(err, fault.TooBig):
		return doc, fault.Advise(err, "dfsctl snapshot include some, and exclude one directory above them")
	case err != nil:
		return doc, err
	}

	doc = admin.SnapshotExclusion{Dir: admin.Path(dirPath), Excluded: !undo}
	_, err = s.withCatalog(ctx, op, access.User{}, func(c *Catalog) error {
		containing, err := c.snapshotsWithPath(dirPath)
		if err != nil {
			return err
		}
		doc.Snapshots = len(containing)
		doc.Schedules, doc.Within, err = c.schedulesCovering(dirPath)
		return err
	})
	return doc, err
}

// schedulesCovering returns the schedules whose next snapshots have a path, and the nearest excluded directory at or
// above it.
func (c *Catalog) schedulesCovering(
	targetPath string,
) (list []admin.SnapshotSchedule, excludedDir admin.Path, err error) {
	excluded, err := c.exclusions(targetPath)
	if err != nil {
		return nil, "", err
	}
	for _, dir := range excluded { // the nearest comes last
		if fspath.IsWithin(targetPath, string(dir)) {
			excludedDir = dir
		}
	}
	list, err = c.schedules(targetPath)
	list = slices.DeleteFunc(list, func(s admin.SnapshotSchedule) bool {
		return s.Gone || !fspath.IsWithin(targetPath, string(s.Dir)) || len(s.Dir) < len(excludedDir)
	})
	return list, excludedDir, err
}

// exclusions returns the sorted paths of the excluded directories at, above and below a path.
func (c *Catalog) exclusions(targetPath string) (list []admin.Path, err error) {
	dirs, err := c.view.Exclusions()
	if err != nil {
		return nil, err
	}
	paths, err := c.presentPaths(dirs)
	for _, dir := range paths {
		if fspath.IsWithin(targetPath, dir) || fspath.IsWithin(dir, targetPath) {
			list = append(list, admin.Path(dir))
		}
	}
	slices.Sort(list)
	return slices.Compact(list), err
}

// presentPaths returns the masked paths of those directories that still have one.
func (c *Catalog) presentPaths(dirs []meta.Ino) (list []string, err error) {
	paths, err := c.view.Paths(dirs...)
	for _, at := range paths {
		if at != "" {
			list = append(list, "/"+c.maskPath(meta.Root, at[1:]))
		}
	}
	return list, err
}

// maskPath returns a path below top, with "..." in place of the part that the user may not see.
func (c *Catalog) maskPath(top meta.Ino, relPath string) string {
	if c.user.UID == 0 {
		return relPath
	}
	visiblePrefix := ""
	for name := range strings.SplitSeq(relPath, "/") {
		n, err := c.user.View(c.view).Lookup(top, name)
		if err != nil && !errors.Is(err, fault.NotExist) { // a snapshot lacks the last name
			return path.Join(visiblePrefix, "...")
		}
		visiblePrefix = path.Join(visiblePrefix, name)
		top = n.Ino
	}
	return visiblePrefix
}

// excludedPaths returns the masked paths of the directories that a snapshot leaves out, relative to its top.
func (c *Catalog) excludedPaths(s meta.Snapshot) (list []admin.Path, err error) {
	paths, err := c.view.ExcludedPaths(s)
	for _, below := range paths {
		list = append(list, admin.Path(c.maskPath(s.Root(), below)))
	}
	slices.Sort(list)
	return slices.Compact(list), err
}

// dirsKeptOnRestore returns admin.Version.Excluded for entry, which was found under targetPath. These are the
// directories that entry leaves out, wherever they are now, and those that have taken their places.
func (c *Catalog) dirsKeptOnRestore(
	entry catalogEntry, targetPath string,
) (list []admin.Path, err error) {
	paths, err := c.presentPaths(entry.Excluded())
	if err != nil {
		return nil, err
	}
	for _, dir := range paths {
		if fspath.IsWithin(targetPath, dir) {
			return []admin.Path{"."}, nil
		}
		if below, ok := relativePath(targetPath, dir); ok {
			list = append(list, admin.Path(below))
		}
	}

	for _, dir := range entry.doc.Excluded {
		if below, ok := relativePath("/"+entry.relPath, "/"+string(dir)); ok {
			n, err := c.lookupBelow(meta.Root, path.Join(targetPath, below))
			if err != nil {
				return nil, err
			}
			if n.Type == meta.Dir {
				list = append(list, admin.Path(below))
			}
		}
	}

	slices.Sort(list)
	return slices.Compact(list), nil
}

// ExcludedDirs returns the excluded directories for the status, or none while the state cannot be read.
func (s *SnapshotService) ExcludedDirs(ctx context.Context) []admin.Path {
	v, err := s.Counter.View()
	if err != nil {
		return nil
	}
	defer v.Close()
	c := Catalog{view: v, user: access.Actor(ctx, s.IDs, s.Roster.Role())}
	list, _ := c.exclusions("/")
	return list
}
