package trash

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sort"

	"dfs/fs/meta"
	"dfs/net/fault"
)

// surplusSnapshots returns the snapshots of ordinary users whose bytes would not fit into their own quota, beside its
// present files and their newer such snapshots. The oldest comes first. A full drive deletes no other snapshot of a
// user.
func (o *evictionOrder) surplusSnapshots(ctx context.Context) ([]meta.Snapshot, error) {
	all, byQuota, err := snapshotsUnderOwnQuota(o.view)
	if err != nil {
		return nil, err
	}

	isSurplus := map[uint64]bool{}
	for q, list := range byQuota {
		n, err := o.countExcess(ctx, list, max(0, q.MaxBytes-q.Bytes))
		if err != nil {
			return nil, err
		}
		for _, s := range list[:n] {
			isSurplus[s.Number] = true
		}
	}
	return slices.DeleteFunc(all, func(s meta.Snapshot) bool { return !isSurplus[s.Number] }), nil
}

// snapshotsUnderOwnQuota returns the snapshots of ordinary users that have one of ownQuotas, in one list and by quota.
// The oldest comes first.
func snapshotsUnderOwnQuota(
	v *meta.StateView,
) (limited []meta.Snapshot, byQuota map[meta.Quota][]meta.Snapshot, err error) {
	all, err := v.Snapshots()
	if err != nil {
		return nil, nil, err
	}

	byQuota = map[meta.Quota][]meta.Snapshot{}
	for _, s := range all {
		if s.Owner == 0 {
			continue
		}
		quotas, err := ownQuotas(v, s)
		if err != nil {
			return nil, nil, err
		}
		for _, q := range quotas {
			byQuota[q] = append(byQuota[q], s)
		}
		if len(quotas) > 0 {
			limited = append(limited, s)
		}
	}
	return limited, byQuota, nil
}

// ownQuotas returns the quotas that limit the bytes in the directory of a snapshot, or did so before its removal. It
// leaves out those of directories that the snapshot's user does not own, because other people can fill these.
func ownQuotas(v *meta.StateView, s meta.Snapshot) (own []meta.Quota, err error) {
	dir, err := v.Stat(s.Dir)
	if errors.Is(err, fault.NotExist) {
		dir, err = v.Stat(s.Root())
	}
	if err != nil {
		return nil, err
	}
	quotas, err := v.QuotasOf(dir)
	if err != nil {
		return nil, err
	}

	for _, q := range quotas {
		quotaDir, err := ignoreMissing(v.Stat(q.Dir))
		if err != nil {
			return nil, err
		}
		if q.MaxBytes != meta.NoLimit && quotaDir.UID == s.Owner {
			own = append(own, q)
		}
	}
	return own, nil
}

// countExcess returns how many snapshots at the start of a list must go, so that the bytes of the others fit into room.
func (o *evictionOrder) countExcess(ctx context.Context, list []meta.Snapshot, room int64) (int, error) {
	totalBytes, err := o.freedBy(ctx, list)
	if err != nil || totalBytes <= room {
		return 0, err
	}
	n := sort.Search(len(list), func(n int) bool {
		part, partErr := o.freedBy(ctx, list[:n])
		err = cmp.Or(err, partErr)
		return totalBytes-part <= room
	})
	return n, err
}

// freedBy returns the bytes, without copies, that nothing needs once some snapshots and the first entries are deleted.
func (o *evictionOrder) freedBy(ctx context.Context, snapshots []meta.Snapshot) (int64, error) {
	if err := cmp.Or(ctx.Err(), o.findPriorityEntries(ctx)); err != nil {
		return 0, err
	}
	files := map[meta.Ino]bool{}
	for _, e := range o.priorityEntries {
		files[e.ino] = true
	}
	return o.view.BytesHeldWith(snapshots, files)
}
