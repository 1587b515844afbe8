package driveadmin

import (
	"cmp"
	"context"
	"slices"

	"dfs/cluster/admin"
	"dfs/fs/drive"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// Quotas implements admin.QuotaHandler.
func (svc *FileAdminService) Quotas(ctx context.Context, path string) (doc admin.DirQuotas, err error) {
	err = svc.WithInode(ctx, path, func(v *meta.StateView, i meta.Inode) (err error) {
		if path == "" {
			doc, err = allQuotas(v)
			return err
		}
		list, err := v.QuotasOf(i)
		if err == nil {
			doc, err = describeQuotas(v, list)
		}
		return err
	})
	return doc, err
}

func allQuotas(v *meta.StateView) (admin.DirQuotas, error) {
	list, err := v.Quotas()
	if err != nil {
		return admin.DirQuotas{}, err
	}
	d, err := describeQuotas(v, list)
	slices.SortFunc(d.Directories, func(a, b admin.DirQuota) int { return cmp.Compare(a.Path, b.Path) })
	return d, err
}

func describeQuotas(v *meta.StateView, list []meta.Quota) (doc admin.DirQuotas, err error) {
	dirs := make([]meta.Ino, len(list))
	for i, q := range list {
		dirs[i] = q.Dir
	}
	paths, err := v.Paths(dirs...)
	if err != nil {
		return doc, err
	}
	doc.Directories = make([]admin.DirQuota, len(list))
	for i, q := range list {
		doc.Directories[i] = admin.DirQuota{
			Path:     admin.Path(paths[i]),
			Ino:      uint64(q.Dir),
			Bytes:    q.Bytes,
			Files:    q.Files,
			MaxBytes: quotaLimit(q.MaxBytes),
			MaxFiles: quotaLimit(q.MaxFiles),
			Full:     isQuotaFull(q),
		}
	}
	uncounted, err := v.DirsAwaitingCount(0, 1)
	doc.Counting = len(uncounted) > 0
	return doc, err
}

func quotaLimit(n int64) *int64 {
	if n == meta.NoLimit {
		return nil
	}
	return &n
}

func isQuotaFull(q meta.Quota) bool {
	isNearLimit := func(used, limit int64) bool {
		return limit != meta.NoLimit && float64(used)*100 >= float64(limit)*admin.FullPercent
	}
	return isNearLimit(q.Bytes, q.MaxBytes) || isNearLimit(q.Files, q.MaxFiles)
}

// countFullQuotas returns the number of full quotas.
func countFullQuotas(s *drive.MetaStore) int {
	v := s.FullView(0)
	defer v.Close()
	list, err := v.Quotas()
	if err != nil {
		s.Log.Warn("cannot read the quotas", "err", err)
	}
	return len(slices.DeleteFunc(list, func(q meta.Quota) bool { return !isQuotaFull(q) }))
}

// SetQuota implements admin.QuotaHandler.
func (svc *FileAdminService) SetQuota(
	ctx context.Context, path string, limits admin.QuotaLimits,
) (admin.DirQuotas, error) {
	op := meta.SetQuota{MaxBytes: meta.SameLimit, MaxFiles: meta.SameLimit}
	if limits.Bytes != nil {
		op.MaxBytes = *limits.Bytes
	}
	if limits.Files != nil {
		op.MaxFiles = *limits.Files
	}

	err := svc.WithInode(ctx, path, func(_ *meta.StateView, i meta.Inode) error {
		op.Dir = i.Ino
		switch {
		case i.Type != meta.Dir:
			return fault.New(path, fault.NotDir, "only a directory can have a quota")
		case op.MaxBytes == meta.NoLimit && op.MaxFiles == meta.NoLimit && i.Tree != i.Ino:
			return fault.Advise(fault.New(path, fault.NotExist, "the directory has no quota of its own"),
				"dfsctl quota list")
		}
		return nil
	})
	if err == nil {
		_, err = svc.Store.Apply(ctx, op)
	}
	if err != nil {
		return admin.DirQuotas{}, err
	}
	return svc.Quotas(ctx, cmp.Or(path, "/"))
}
