package driveadmin

import (
	"context"
	"errors"
	"slices"

	"golang.org/x/sync/errgroup"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/driveadmin/access"
	"dfs/fs/meta"
	"dfs/net/fault"
)

const unmetPage = 4 << 10 // extents or inodes per view

// FitLayouts implements admin.UnmetLayoutHandler.
func (svc *FileAdminService) FitLayouts(ctx context.Context, yes bool) (admin.UnmetLayouts, error) {
	if _, err := svc.Flushes.FlushAll(ctx); err != nil {
		return admin.UnmetLayouts{}, err
	}
	if !yes {
		return svc.previewFit(ctx)
	}

	lowered, err := svc.lowerLayouts(ctx)
	if err != nil {
		return admin.UnmetLayouts{}, err
	}
	if err := svc.lowerGoals(ctx); err != nil {
		return admin.UnmetLayouts{}, err
	}

	doc, err := svc.UnmetLayouts(ctx, 0)
	doc.Lowered = lowered
	return doc, err
}

// previewFit counts the layouts that FitLayouts would lower. They include those of directories without data.
func (svc *FileAdminService) previewFit(ctx context.Context) (admin.UnmetLayouts, error) {
	doc, err := svc.UnmetLayouts(ctx, 0)
	if err != nil {
		return doc, err
	}

	for after := meta.Ino(0); ; {
		err := svc.withPageView(ctx, func(v *meta.StateView) (err error) {
			var inodes []meta.Inode
			inodes, after, err = v.UnmetLayouts(after, unmetPage)
			doc.Pending += len(inodes)
			return err
		})
		if err != nil || after == 0 {
			return doc, err
		}
	}
}

// withPageView runs one step of a long walk on the newest state.
func (svc *FileAdminService) withPageView(ctx context.Context, fn func(*meta.StateView) error) error {
	if err := ctx.Err(); err != nil {
		return fault.WrapKind("layout", fault.KindOfContext(ctx), err)
	}
	v, err := svc.Store.NewestFullView()
	if err != nil {
		return err
	}
	defer v.Close()
	return fn(v)
}

// lowerLayouts makes the layouts of all inodes fit the members, and counts those that it has changed.
func (svc *FileAdminService) lowerLayouts(ctx context.Context) (count int, err error) {
	for after := meta.Ino(0); ; {
		var ops []meta.Op
		err := svc.withPageView(ctx, func(v *meta.StateView) (err error) {
			var inodes []meta.Inode
			if inodes, after, err = v.UnmetLayouts(after, unmetPage); err == nil {
				ops, err = planLowering(v, inodes)
			}
			return err
		})
		if err != nil {
			return count, err
		}

		var changes errgroup.Group
		changes.SetLimit(layoutChangesMax)
		for _, op := range ops {
			changes.Go(func() (err error) {
				if set, ok := op.(meta.SetAttr); ok {
					_, err = svc.setAttr(ctx, set)
				} else {
					_, err = svc.Store.Apply(ctx, op)
				}
				if errors.Is(err, fault.Stale) { // the inode is gone
					return nil
				}
				return access.IgnoreNotExist(err)
			})
		}
		count += len(ops)
		if err := changes.Wait(); err != nil || after == 0 {
			return count, err
		}
	}
}

// planLowering returns for each inode the op that makes its layout fit the members.
func planLowering(v *meta.StateView, inodes []meta.Inode) (ops []meta.Op, _ error) {
	checker, err := v.RedundancyChecker()
	if err != nil {
		return nil, err
	}
	for _, n := range inodes {
		layout := checker.Fit(n.Layout)
		if !n.Ino.IsShadow() {
			ops = append(ops, meta.SetAttr{Ino: n.Ino, Mask: meta.SetLayout, Layout: layout})
			continue
		}

		plan, err := v.PlanShadowLayout(n.Ino, layout)
		if err != nil {
			return nil, err
		}
		ops = append(ops, meta.PruneHistory{Shadows: []meta.ShadowMerge{plan}})
	}
	return ops, nil
}

// lowerGoals makes the extents that ask for too much follow the layouts of their files. The leader would do that only
// later, and not for versions in the trash.
func (svc *FileAdminService) lowerGoals(ctx context.Context) error {
	var after meta.ExtentScanCursor
	var lastFirst meta.FileOffset
	for {
		var spots []meta.FileOffset
		var next meta.ExtentScanCursor
		var done bool
		err := svc.withPageView(ctx, func(v *meta.StateView) (err error) {
			var unmet []meta.UnderReplicated
			if unmet, next, done, err = v.UnmetExtents(after, unmetPage); err == nil {
				spots, err = outdatedGoals(v, unmet)
			}
			return err
		})

		// An op is bounded, so a page is read again until it has no work left, or an op has achieved nothing.
		switch {
		case err != nil:
			return err
		case len(spots) > 0 && spots[0] != lastFirst:
			lastFirst = spots[0]
			if _, err := svc.Store.Apply(ctx, meta.UpdateReplicaGoals{Spots: spots}); err != nil {
				return err
			}
		case done:
			return nil
		default:
			after = next
		}
	}
}

// outdatedGoals returns the first of the given extents in each file whose layout fits the members.
func outdatedGoals(v *meta.StateView, unmet []meta.UnderReplicated) (spots []meta.FileOffset, _ error) {
	checker, err := v.RedundancyChecker()
	if err != nil {
		return nil, err
	}
	for _, e := range slices.CompactFunc(unmet, isSameFile) {
		file, err := v.Stat(e.Ino)
		if err != nil {
			return nil, err
		}
		if !checker.IsBeyondMembers(file.Layout.Replicas()) && len(spots) < meta.ListMax {
			spots = append(spots, meta.FileOffset{Ino: e.Ino, Off: e.Extent.Off})
		}
	}
	return spots, nil
}
