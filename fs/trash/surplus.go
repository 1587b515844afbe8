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

// surplusSnapshots returns the snapshots of ordinary users whose bytes would not fit into their quota, beside its
// present files and its newer such snapshots. The oldest comes first.
func (o *evictionOrder) surplusSnapshots(ctx context.Context) ([]meta.Snapshot, error) {
	all, err := o.view.Snapshots()
	if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(s meta.Snapshot) bool { return s.Owner == 0 })
	byQuota := map[meta.Quota][]meta.Snapshot{}
	for _, s := range all {
		quotas, err := quotasOf(o.view, s)
		if err != nil {
			return nil, err
		}
		for _, q := range quotas {
			if q.MaxBytes != meta.NoLimit {
				byQuota[q] = append(byQuota[q], s)
			}
		}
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

// quotasOf returns the quotas that limit the directory of a snapshot, or did so before its removal.
func quotasOf(v *meta.MaintenanceQueryView, s meta.Snapshot) ([]meta.Quota, error) {
	dir, err := v.Stat(s.Dir)
	if errors.Is(err, fault.NotExist) {
		dir, err = v.Stat(s.Root())
	}
	if err != nil {
		return nil, err
	}
	return v.QuotasOf(dir)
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
	return o.view.HeldWith(snapshots, files)
}
