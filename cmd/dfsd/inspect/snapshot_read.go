package inspect

import (
	"context"
	"path"
	"slices"

	"dfs/cluster/admin"
	"dfs/fs/meta"
	"dfs/fs/snapshot"
	"dfs/net/fault"
)

// diffPage limits the bytes of one page of differences. Each counts as its path and diffEntry.
const diffPage, diffEntry = 4 << 20, 64

func (s *SnapshotAdminService) readAsCaller(
	ctx context.Context, op string, fn func(*snapshotCatalog) error,
) ([]string, error) {
	return s.withCatalog(ctx, op, newRequestingUser(toDriveIDs(s.IDs, admin.CallerOf(ctx)), s.Roster.Role()), fn)
}

// Snapshots implements admin.ManagedPeer.
func (s *SnapshotAdminService) Snapshots(ctx context.Context, at string) (doc admin.Snapshots, err error) {
	_, err = s.readAsCaller(ctx, "snapshot list", func(c *snapshotCatalog) (err error) {
		doc, err = c.list(path.Clean("/" + at))
		return err
	})
	return doc, err
}

func (c *snapshotCatalog) list(at string) (doc admin.Snapshots, err error) {
	doc = admin.Snapshots{Path: admin.Path(at), Snapshots: []admin.Snapshot{}, Versions: []admin.Version{}}
	live, err := c.liveInode(at)
	if err != nil {
		return doc, err
	}
	having, err := c.snapshotsWithPath(at)
	if err != nil {
		return doc, err
	}

	has := map[uint64]bool{}
	for _, f := range having {
		has[f.Number] = true
	}
	for _, f := range slices.Concat(c.unreachable, c.visible) {
		if _, below := relativePath(at, string(f.doc.Dir)); below || has[f.Number] {
			doc.Snapshots = append(doc.Snapshots, f.doc)
		}
	}

	doc.Schedules, err = c.schedules(at)
	if err != nil {
		return doc, err
	}
	doc.Excluded, err = c.exclusions(at)
	if err != nil {
		return doc, err
	}

	newest := live
	if live.Ino == 0 && len(having) > 0 {
		newest = having[len(having)-1].inode
	}
	if newest.Ino == 0 && len(doc.Snapshots) == 0 &&
		!slices.ContainsFunc(doc.Schedules, func(s admin.SnapshotSchedule) bool { return s.Gone }) {
		return doc, fault.Advise(fault.New(c.op, fault.NotExist,
			"neither the drive nor a snapshot has %q, or you may not see it", at), "dfsctl trash list")
	}
	doc.File = newest.Ino != 0 && newest.Type != meta.Dir
	if !doc.File {
		return doc, nil
	}

	// Only snapshots whose bytes differ from the live file and from all newer snapshots count as versions.
	seen := []meta.Inode{live}
	for _, f := range slices.Backward(having) {
		if !slices.ContainsFunc(seen, func(n meta.Inode) bool { return snapshot.SameBytes(n, f.inode) }) {
			seen = append(seen, f.inode)
			doc.Versions = append(doc.Versions, f.version())
		}
	}
	slices.Reverse(doc.Versions)
	return doc, nil
}

// schedules returns the schedules of a path, and of the directories above and below it.
func (c *snapshotCatalog) schedules(at string) ([]admin.SnapshotSchedule, error) {
	list := []admin.SnapshotSchedule{}
	all, err := c.view.Schedules()
	for _, s := range all {
		p, err := c.locationOf(s.Dir, s.Path)
		if err != nil {
			return nil, err
		}
		_, above := relativePath(p.path, at)
		if _, below := relativePath(at, p.path); p.visible && (above || below) {
			list = append(list, admin.SnapshotSchedule{Dir: admin.Path(p.path), Gone: p.gone, Keep: s.Text()})
		}
	}
	return list, err
}

// FindInSnapshot implements admin.ManagedPeer.
func (s *SnapshotAdminService) FindInSnapshot(ctx context.Context, at, name string) (doc admin.Version, err error) {
	_, err = s.readAsCaller(ctx, "snapshot restore", func(c *snapshotCatalog) error {
		f, err := c.find(path.Clean("/"+at), name)
		if err != nil {
			return err
		}
		doc = f.version()
		doc.Excluded, err = c.dirsKeptOnRestore(f, path.Clean("/"+at))
		if err != nil || f.inode.Type != meta.Dir {
			return err
		}
		now, err := c.liveInode(path.Clean("/" + at))
		if err != nil || now.Type != meta.Dir {
			return nil // a restore in place finds no directory to keep either
		}
		dirs, err := c.view.SettingsBelow(now.Ino)
		for _, dir := range dirs {
			doc.Anchored = append(doc.Anchored, uint64(dir))
		}
		return err
	})
	return doc, err
}

// DiffSnapshots implements admin.ManagedPeer.
func (s *SnapshotAdminService) DiffSnapshots(ctx context.Context, at, fromName, toName string, after *admin.Path) (
	doc admin.SnapshotDiff, err error,
) {
	missed, err := s.readAsCaller(ctx, "snapshot diff", func(c *snapshotCatalog) (err error) {
		doc, err = c.diff(ctx, path.Clean("/"+at), fromName, toName, (*string)(after))
		return err
	})
	doc.Missed = []string{}
	if toName == "" {
		doc.Missed = missed
	}
	return doc, err
}

func (c *snapshotCatalog) diff(
	ctx context.Context, at, fromName, toName string, after *string,
) (doc admin.SnapshotDiff, err error) {
	from, err := c.find(at, fromName)
	if err != nil {
		return doc, err
	}

	doc = admin.SnapshotDiff{Path: admin.Path(at), From: from.doc, Changes: []admin.Difference{}}
	var to snapshotCatalogEntry
	if toName == "" {
		to.inode, err = c.liveInode(at)
	} else if to, err = c.find(at, toName); err == nil {
		doc.To = &to.doc
	}
	if err != nil {
		return doc, err
	}

	budget := diffPage
	comparison := snapshot.TreeComparison{View: c.view, Excluded: append(from.Excluded(), to.Excluded()...),
		MayList: func(n meta.Inode) (bool, error) { return c.user.canAccess(c.view, n, mayList) },
		Found: func(d snapshot.Difference) bool {
			doc.More = budget <= 0
			if !doc.More {
				budget -= len(d.Path) + diffEntry
				doc.Changes = append(doc.Changes,
					admin.Difference{Change: d.Kind, Path: admin.Path(d.Path), Type: typeText[d.Type]})
			}
			return !doc.More
		}}
	err = comparison.Run(ctx, from.inode, to.inode, after)
	return doc, err
}
