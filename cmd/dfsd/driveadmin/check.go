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

func (svc *FileAdminService) checker() check.Checker {
	return check.Checker{Store: svc.Store, Roster: svc.Roster, Upkeep: svc.Upkeep, Logs: svc.Logs, CatchUp: svc.catchUp}
}

// Fsck implements admin.IntegrityHandler.
func (svc *FileAdminService) Fsck(ctx context.Context, path string, quick bool) (doc admin.Fsck, err error) {
	err = svc.FsckParts(ctx, path, quick, func(p admin.FsckPart) error {
		doc.Add(p, admin.DamagedMax)
		return nil
	})
	return doc, err
}

// FsckParts implements admin.IntegrityHandler.
func (svc *FileAdminService) FsckParts(
	ctx context.Context, path string, quick bool, send func(admin.FsckPart) error,
) error {
	var top meta.Inode
	err := svc.WithInode(ctx, path, func(_ *meta.StateView, i meta.Inode) error {
		top = i
		return nil
	})
	if err != nil {
		return err
	}

	return svc.checker().Fsck(ctx, path, top, quick, func(report check.FsckReport) error {
		doc := admin.Fsck{
			Path:         path,
			Files:        report.Files,
			Extents:      report.Extents,
			Bytes:        report.Bytes,
			Bad:          report.Bad,
			DamagedFiles: report.DamagedFiles,
		}
		for _, f := range report.Damaged {
			file := admin.DamagedFile{Path: f.Path, Ino: uint64(f.Ino), InTrash: f.InTrash}
			for _, lost := range f.Ranges {
				file.Ranges = append(file.Ranges, admin.DamagedRange(lost))
			}
			doc.Damaged = append(doc.Damaged, file)
		}
		return send(admin.FsckPart{
			Fsck:      doc,
			Continues: report.Continues,
			Checked:   report.Checked,
			Total:     report.Total,
		})
	})
}

// markSafeExtents says which extents of where are safe. extents has the same extents.
func (svc *FileAdminService) markSafeExtents(
	ctx context.Context, v *meta.StateView, where *admin.Where, layout placement.Layout, extents extent.Map,
) {
	ctx, cancel := context.WithTimeout(ctx, svc.Net.ScaleTimeout(whereLogsTimeout))
	defer cancel()
	state := func(n, k int) *string { return &where.Extents[n].Replicas[k].State }
	for n, why := range svc.checker().UnsafeReasons(ctx, v, layout, extents, state) {
		where.Extents[n].Safe = why == ""
		if why != "" && where.Unsafe == "" {
			where.Unsafe = fmt.Sprintf("the extent at %d %s", extents[n].Off, why)
		}
	}
}

// Durable implements admin.ReplicaHandler.
func (svc *FileAdminService) Durable(ctx context.Context, path string) (bool, error) {
	if err := svc.checkStuck(ctx, path); err != nil {
		return false, err
	}
	return svc.checker().DurableAt(ctx, svc.Flushes, path, svc.WithInode)
}
