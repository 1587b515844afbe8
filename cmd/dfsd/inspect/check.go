package inspect

import (
	"context"
	"fmt"

	"dfs/blockstore/placement"
	"dfs/cluster/admin"
	"dfs/fs/check"
	"dfs/fs/extent"
	"dfs/fs/meta"
)

func (in *Inspector) checker() check.Checker {
	return check.Checker{Store: in.Store, Roster: in.Roster, Upkeep: in.Upkeep, Logs: in.Logs, CatchUp: in.catchUp}
}

// Fsck implements admin.Node.
func (in *Inspector) Fsck(ctx context.Context, path string, quick bool) (doc admin.Fsck, err error) {
	err = in.FsckParts(ctx, path, quick, func(p admin.FsckPart) error {
		doc.Add(p, admin.DamagedMax)
		return nil
	})
	return doc, err
}

// FsckParts implements admin.Node.
func (in *Inspector) FsckParts(ctx context.Context, path string, quick bool, send func(admin.FsckPart) error) error {
	var top meta.Inode
	err := in.WithInode(ctx, path, func(_ *meta.FullView, i meta.Inode) error {
		top = i
		return nil
	})
	if err != nil {
		return err
	}

	return in.checker().Fsck(ctx, path, top, quick, func(r check.FsckReport) error {
		doc := admin.Fsck{Path: path, Files: r.Files, Extents: r.Extents, Bytes: r.Bytes, Bad: r.Bad,
			DamagedFiles: r.DamagedFiles}
		for _, f := range r.Damaged {
			file := admin.DamagedFile{Path: f.Path, Ino: uint64(f.Ino), InTrash: f.InTrash}
			for _, lost := range f.Ranges {
				file.Ranges = append(file.Ranges, admin.DamagedRange(lost))
			}
			doc.Damaged = append(doc.Damaged, file)
		}
		return send(admin.FsckPart{Fsck: doc, Continues: r.Continues, Checked: r.Checked, Total: r.Total})
	})
}

// markSafeExtents says which extents of w are safe. m has the same extents.
func (in *Inspector) markSafeExtents(
	ctx context.Context, v *meta.FullView, w *admin.Where, layout placement.Layout, m extent.Map,
) {
	ctx, cancel := context.WithTimeout(ctx, in.Net.ScaleTimeout(whereLogsTimeout))
	defer cancel()
	state := func(n, k int) *string { return &w.Extents[n].Replicas[k].State }
	for n, why := range in.checker().UnsafeReasons(ctx, v, layout, m, state) {
		w.Extents[n].Safe = why == ""
		if why != "" && w.Unsafe == "" {
			w.Unsafe = fmt.Sprintf("the extent at %d %s", m[n].Off, why)
		}
	}
}

// Durable implements admin.Node.
func (in *Inspector) Durable(ctx context.Context, path string) (bool, error) {
	if err := in.checkStuck(ctx, path); err != nil {
		return false, err
	}
	return in.checker().DurableAt(ctx, in.Flushes, path, in.WithInode)
}
