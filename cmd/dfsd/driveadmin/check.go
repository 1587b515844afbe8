package driveadmin

import (
	"context"
	"fmt"

	"dfs/blockstore/placement"
	"dfs/cluster/admin"
	"dfs/fs/check"
	"dfs/fs/extent"
	"dfs/fs/meta"
)

func (fas *FileAdminService) checker() check.Checker {
	return check.Checker{Store: fas.Store, Roster: fas.Roster, Upkeep: fas.Upkeep, Logs: fas.Logs, CatchUp: fas.catchUp}
}

// Fsck implements admin.ManagedPeer.
func (fas *FileAdminService) Fsck(ctx context.Context, path string, quick bool) (doc admin.Fsck, err error) {
	err = fas.FsckParts(ctx, path, quick, func(p admin.FsckPart) error {
		doc.Add(p, admin.DamagedMax)
		return nil
	})
	return doc, err
}

// FsckParts implements admin.ManagedPeer.
func (fas *FileAdminService) FsckParts(
	ctx context.Context, path string, quick bool, send func(admin.FsckPart) error,
) error {
	var top meta.Inode
	err := fas.WithInode(ctx, path, func(_ *meta.MaintenanceQueryView, i meta.Inode) error {
		top = i
		return nil
	})
	if err != nil {
		return err
	}

	return fas.checker().Fsck(ctx, path, top, quick, func(report check.FsckReport) error {
		doc := admin.Fsck{Path: path, Files: report.Files, Extents: report.Extents, Bytes: report.Bytes,
			Bad:          report.Bad,
			DamagedFiles: report.DamagedFiles}
		for _, f := range report.Damaged {
			file := admin.DamagedFile{Path: f.Path, Ino: uint64(f.Ino), InTrash: f.InTrash}
			for _, lost := range f.Ranges {
				file.Ranges = append(file.Ranges, admin.DamagedRange(lost))
			}
			doc.Damaged = append(doc.Damaged, file)
		}
		return send(admin.FsckPart{Fsck: doc, Continues: report.Continues, Checked: report.Checked,
			Total: report.Total})
	})
}

// markSafeExtents says which extents of where are safe. extents has the same extents.
func (fas *FileAdminService) markSafeExtents(
	ctx context.Context, v *meta.MaintenanceQueryView, where *admin.Where, layout placement.Layout, extents extent.Map,
) {
	ctx, cancel := context.WithTimeout(ctx, fas.Net.ScaleTimeout(whereLogsTimeout))
	defer cancel()
	state := func(n, k int) *string { return &where.Extents[n].Replicas[k].State }
	for n, why := range fas.checker().UnsafeReasons(ctx, v, layout, extents, state) {
		where.Extents[n].Safe = why == ""
		if why != "" && where.Unsafe == "" {
			where.Unsafe = fmt.Sprintf("the extent at %d %s", extents[n].Off, why)
		}
	}
}

// Durable implements admin.ManagedPeer.
func (fas *FileAdminService) Durable(ctx context.Context, path string) (bool, error) {
	if err := fas.checkStuck(ctx, path); err != nil {
		return false, err
	}
	return fas.checker().DurableAt(ctx, fas.Flushes, path, fas.WithInode)
}
