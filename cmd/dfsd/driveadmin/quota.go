package driveadmin

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"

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
	return reachesPercent(q.Bytes, q.MaxBytes, admin.FullPercent) ||
		reachesPercent(q.Files, q.MaxFiles, admin.FullPercent)
}

func reachesPercent(used, limit int64, percent float64) bool {
	return limit != meta.NoLimit && float64(used)*100 >= float64(limit)*percent
}

// readQuotas returns all quotas of the newest state.
func readQuotas(s *drive.MetaStore) ([]meta.Quota, error) {
	v, err := s.NewestFullView()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	return v.Quotas()
}

// readableQuotas is readQuotas for reports, which go on after an error.
func readableQuotas(s *drive.MetaStore) []meta.Quota {
	list, err := readQuotas(s)
	if err != nil && !errors.Is(err, fault.Busy) { // busy: the state is being fetched
		s.Log.Warn("cannot read the quotas", "err", err)
	}
	return list
}

// countFullQuotas returns the number of full quotas.
func countFullQuotas(s *drive.MetaStore) int {
	return len(slices.DeleteFunc(readableQuotas(s), func(q meta.Quota) bool { return !isQuotaFull(q) }))
}

// quotaMetrics returns the use and the limits of each quota. They name no path, because all users of the machine can
// read metrics. A limit that is not set has no series.
func quotaMetrics(s *drive.MetaStore) (metrics []admin.Metric) {
	for _, q := range readableQuotas(s) {
		labels := []admin.MetricLabel{{Name: "inode", Value: strconv.FormatUint(uint64(q.Dir), 10)}}
		add := func(name, help string, value int64) {
			metrics = append(metrics, admin.Metric{Name: name, Help: help, Labels: labels, Value: float64(value)})
		}

		add("dfs_quota_used_bytes", "Bytes that count against the directory's quota.", q.Bytes)
		add("dfs_quota_used_files", "Files and directories that count against the directory's quota.", q.Files)
		if q.MaxBytes != meta.NoLimit {
			add("dfs_quota_limit_bytes", "Bytes that the directory's quota allows.", q.MaxBytes)
		}
		if q.MaxFiles != meta.NoLimit {
			add("dfs_quota_limit_files", "Files and directories that the directory's quota allows.", q.MaxFiles)
		}
	}
	return metrics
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
