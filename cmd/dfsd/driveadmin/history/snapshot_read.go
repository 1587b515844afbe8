package history

import (
	"context"
	"path"
	"slices"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/driveadmin/access"
	"dfs/fs/history/snapshot"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// diffPageBytes limits the bytes of one page of differences. Each counts as its path and diffEntryBytes.
const diffPageBytes, diffEntryBytes = 4 << 20, 64

func (s *SnapshotService) readAsCaller(
	ctx context.Context, op string, fn func(*Catalog) error,
) ([]string, error) {
	return s.withCatalog(ctx, op, access.Caller(ctx, s.IDs, s.Roster.Role()), fn)
}

// Snapshots implements admin.SnapshotReadHandler.
func (s *SnapshotService) Snapshots(ctx context.Context, targetPath string) (doc admin.Snapshots, err error) {
	_, err = s.readAsCaller(ctx, "snapshot list", func(c *Catalog) (err error) {
		doc, err = c.list(path.Clean("/" + targetPath))
		return err
	})
	return doc, err
}

func (c *Catalog) list(targetPath string) (doc admin.Snapshots, err error) {
	doc = admin.Snapshots{Path: admin.Path(targetPath), Snapshots: []admin.Snapshot{}, Versions: []admin.Version{}}
	live, err := c.liveInode(targetPath)
	if err != nil {
		return doc, err
	}
	containing, err := c.snapshotsWithPath(targetPath)
	if err != nil {
		return doc, err
	}

	containsPath := map[uint64]bool{}
	for _, f := range containing {
		containsPath[f.Number] = true
	}
	for _, f := range slices.Concat(c.unreachableEntries, c.visibleEntries) {
		if _, below := relativePath(targetPath, string(f.doc.Dir)); below || containsPath[f.Number] {
			doc.Snapshots = append(doc.Snapshots, f.doc)
		}
	}

	doc.Schedules, err = c.schedules(targetPath)
	if err != nil {
		return doc, err
	}
	doc.Excluded, err = c.exclusions(targetPath)
	if err != nil {
		return doc, err
	}

	newest := live
	if live.Ino == 0 && len(containing) > 0 {
		newest = containing[len(containing)-1].inode
	}
	if newest.Ino == 0 && len(doc.Snapshots) == 0 &&
		!slices.ContainsFunc(doc.Schedules, func(s admin.SnapshotSchedule) bool { return s.Gone }) {
		return doc, fault.Advise(fault.New(c.op, fault.NotExist,
			"neither the drive nor a snapshot has %q, or you may not see it", targetPath), "dfsctl trash list")
	}
	doc.File = newest.Ino != 0 && newest.Type != meta.Dir
	if !doc.File {
		return doc, nil
	}

	// Only snapshots whose bytes differ from the live file and from all newer snapshots count as versions.
	distinctInodes := []meta.Inode{live}
	for _, f := range slices.Backward(containing) {
		if !slices.ContainsFunc(distinctInodes, func(n meta.Inode) bool { return snapshot.SameBytes(n, f.inode) }) {
			distinctInodes = append(distinctInodes, f.inode)
			doc.Versions = append(doc.Versions, f.version())
		}
	}
	slices.Reverse(doc.Versions)
	return doc, nil
}

// schedules returns the schedules of a path, and of the directories above and below it.
func (c *Catalog) schedules(targetPath string) ([]admin.SnapshotSchedule, error) {
	list := []admin.SnapshotSchedule{}
	all, err := c.view.Schedules()
	for _, s := range all {
		p, err := c.locationOf(s.Dir, s.Path)
		if err != nil {
			return nil, err
		}
		_, above := relativePath(p.path, targetPath)
		if _, below := relativePath(targetPath, p.path); p.isVisible && (above || below) {
			list = append(list, admin.SnapshotSchedule{Dir: admin.Path(p.path), Gone: p.isRemoved, Keep: s.Text()})
		}
	}
	return list, err
}

// FindInSnapshot implements admin.SnapshotReadHandler.
func (s *SnapshotService) FindInSnapshot(
	ctx context.Context, targetPath, name string,
) (doc admin.Version, err error) {
	_, err = s.readAsCaller(ctx, "snapshot restore", func(c *Catalog) error {
		f, err := c.find(path.Clean("/"+targetPath), name)
		if err != nil {
			return err
		}
		doc = f.version()
		doc.Excluded, err = c.dirsKeptOnRestore(f, path.Clean("/"+targetPath))
		if err != nil || f.inode.Type != meta.Dir {
			return err
		}
		liveDir, err := c.liveInode(path.Clean("/" + targetPath))
		if err != nil || liveDir.Type != meta.Dir {
			return nil // a restore in place finds no directory to keep either
		}
		dirs, err := c.view.SettingsBelow(liveDir.Ino)
		for _, dir := range dirs {
			doc.Anchored = append(doc.Anchored, uint64(dir))
		}
		return err
	})
	return doc, err
}

// DiffSnapshots implements admin.SnapshotReadHandler.
func (s *SnapshotService) DiffSnapshots(
	ctx context.Context, targetPath, fromName, toName string, after *admin.Path,
) (
	doc admin.SnapshotDiff, err error,
) {
	unflushedPeers, err := s.readAsCaller(ctx, "snapshot diff", func(c *Catalog) (err error) {
		doc, err = c.diff(ctx, path.Clean("/"+targetPath), fromName, toName, (*string)(after))
		return err
	})
	doc.Missed = []string{}
	if toName == "" {
		doc.Missed = unflushedPeers
	}
	return doc, err
}

func (c *Catalog) diff(
	ctx context.Context, targetPath, fromName, toName string, after *string,
) (doc admin.SnapshotDiff, err error) {
	from, err := c.find(targetPath, fromName)
	if err != nil {
		return doc, err
	}

	doc = admin.SnapshotDiff{Path: admin.Path(targetPath), From: from.doc, Changes: []admin.Difference{}}
	var to catalogEntry
	if toName == "" {
		to.inode, err = c.liveInode(targetPath)
	} else if to, err = c.find(targetPath, toName); err == nil {
		doc.To = &to.doc
	}
	if err != nil {
		return doc, err
	}

	bytesLeft := diffPageBytes
	comparison := snapshot.TreeComparison{
		View:     c.view,
		Excluded: append(from.Excluded(), to.Excluded()...),
		MayList:  func(n meta.Inode) (bool, error) { return c.user.CanAccess(c.view, n, access.MayList) },
		Found: func(d snapshot.Difference) bool {
			doc.More = bytesLeft <= 0
			if !doc.More {
				bytesLeft -= len(d.Path) + diffEntryBytes
				doc.Changes = append(doc.Changes,
					admin.Difference{Change: d.Kind, Path: admin.Path(d.Path), Type: access.TypeName(d.Type)})
			}
			return !doc.More
		},
	}
	err = comparison.Run(ctx, from.inode, to.inode, after)
	return doc, err
}
