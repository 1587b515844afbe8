package history

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"dfs/blockstore"
	"dfs/cluster/admin"
	"dfs/cmd/dfsd/driveadmin/access"
	"dfs/fs/drive"
	"dfs/fs/history/trash"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// withTrash runs fn on the trash as the caller sees it. The state has all removals that any mount has answered.
func (svc *RestoreService) withTrash(
	ctx context.Context, fn func(*meta.StateView, *trash.UserView) error,
) error {
	if err := svc.Mounts.RequireQuorum("trash"); err != nil {
		return err
	}
	if _, err := svc.Flushes.FlushAll(ctx); err != nil {
		return err
	}
	v, err := svc.Store.NewestFullView()
	if err != nil {
		return err
	}
	defer v.Close()
	userTrash, err := trash.Open(ctx, v, svc.callerOf(ctx).Subject)
	if err != nil {
		return err
	}
	return fn(v, userTrash)
}

// trashBytes returns the bytes that only the trash keeps of an inode.
func trashBytes(inode meta.Inode) int64 {
	if !inode.InTrash() {
		return 0
	}
	return int64(inode.Blocks) * blockstore.Size
}

// RestoreTrash implements admin.TrashHandler.
func (svc *RestoreService) RestoreTrash(ctx context.Context, req admin.TrashAsk) (result admin.Restored, err error) {
	query := trash.RestoreRequest{Path: cleanPath(req.Path), ID: req.ID, All: req.All}
	if req.To != "" {
		query.To = cleanPath(req.To)
	}
	if req.Within > 0 {
		query.Since = metaNow() - meta.Time(req.Within)
	}

	var plan trash.RestorePlan
	if err := svc.withTrash(ctx, func(_ *meta.StateView, userTrash *trash.UserView) (err error) {
		plan, err = userTrash.PlanRestore(ctx, query)
		return err
	}); err != nil {
		return result, err
	}

	result = admin.Restored{
		Path:     plan.Path,
		Earlier:  plan.Earlier,
		Missing:  plan.Missing,
		Examples: []admin.SkippedName{},
	}
	for _, left := range plan.Left {
		if left.Cause == fault.Exist {
			result.Skip(left.Path, admin.SkippedExists)
		} else {
			result.Skip(left.Path, admin.SkippedDenied)
		}
	}

	if plan.Narrowing != nil {
		if err := svc.narrowMode(ctx, *plan.Narrowing); err != nil {
			return result, fault.Advise(err, "the same command again")
		}
		result.Narrowed = true
	}

	for steps := range slices.Chunk(plan.Steps, meta.RestoreMax) {
		names, size, err := svc.restoreSteps(ctx, steps)
		if err != nil {
			next := "the same command again"
			if result.Files+result.Directories > 0 {
				next = fmt.Sprintf("a part is back; for the rest, restore %q", result.Path)
			}
			if errors.Is(err, fault.Quota) {
				err = fault.New("restore", fault.Quota, "%q does not fit into its quota", result.Path)
				next = "free up space, or raise the limit that dfsctl quota list shows; then " + next
			}
			return result, fault.Advise(err, "%s", next)
		}

		if names == len(steps) {
			countAllRestored(&result, steps, size)
		} else if err := svc.countRestored(&result, steps); err != nil {
			return result, err
		}
	}
	return result, nil
}

// narrowMode changes the mode of an inode in the trash.
func (svc *RestoreService) narrowMode(ctx context.Context, op meta.SetAttr) error {
	if err := svc.Mounts.Undelegate(ctx, op.Ino); err != nil {
		return err
	}
	op.Time = metaNow()
	_, err := svc.Store.Apply(ctx, op)
	return err
}

// restoreSteps carries out steps of a plan. Before that it ends the delegations of their inodes. The results are those
// of meta.Result.Restored.
func (svc *RestoreService) restoreSteps(
	ctx context.Context, steps []trash.RestoreStep,
) (names int, size int64, err error) {
	op := meta.RestoreFromTrash{Time: metaNow()}
	for _, s := range steps {
		op.Names = append(op.Names, meta.RestoreTarget{Key: s.Key, To: s.To})
	}
	for {
		r, err := svc.Store.Apply(ctx, op)
		if !errors.Is(err, fault.Delegated) {
			n, bytes := r.RestoreCounts()
			names += n
			size += bytes
			if err != nil || !r.More {
				return names, size, err
			}
			continue
		}
		for _, s := range steps {
			if err := svc.Mounts.Undelegate(ctx, s.To.Dir, s.Dir, s.Ino); err != nil {
				return names, size, err
			}
		}
	}
}

// countAllRestored adds steps to r that have all succeeded.
func countAllRestored(r *admin.Restored, steps []trash.RestoreStep, size int64) {
	r.Bytes += size
	for _, s := range steps {
		if s.Type == meta.Dir {
			r.Directories++
		} else {
			r.Files++
		}
	}
}

// countRestored adds the outcome of steps to r. It looks up each name.
func (svc *RestoreService) countRestored(r *admin.Restored, steps []trash.RestoreStep) error {
	v := svc.Store.FullView(0)
	defer v.Close()
	for _, s := range steps {
		inode, err := v.Lookup(s.To.Dir, s.To.Name)
		switch {
		case access.IgnoreNotExist(err) != nil:
			return err
		case err != nil || inode.Ino != s.Ino:
			r.Skip(s.Path, admin.SkippedChanged)
			if st, err := v.Stat(s.Ino); access.IgnoreNotExist(err) == nil && st.IsOrphan() { // dropped since the plan
				r.Missing++
			}
		case inode.Type == meta.Dir:
			r.Directories++
		default:
			r.Files++
			r.Bytes += inode.Size
		}
	}
	return nil
}

// EmptyTrash implements admin.TrashHandler.
func (svc *RestoreService) EmptyTrash(ctx context.Context, req admin.TrashAsk) (result admin.Emptied, err error) {
	result.Path = cleanPath(req.Path)
	var entriesToDrop []meta.TrashEntry
	err = svc.withTrash(ctx, func(v *meta.StateView, userTrash *trash.UserView) error {
		plan, err := userTrash.PlanEmpty(ctx, result.Path)
		if err != nil {
			return err
		}
		entriesToDrop = plan.Drop
		result.Left = plan.Left
		result.Held, err = svc.describeHeldSaves(ctx, v, plan.Held)

		counted := map[meta.Ino]bool{}
		inFarState := v.InFarStates()
		for i := 0; i < len(entriesToDrop) && err == nil; i++ {
			var inode meta.Inode
			if inode, err = v.Stat(entriesToDrop[i].Ino); !counted[inode.Ino] {
				counted[inode.Ino] = true
				result.Bytes += trashBytes(inode)
				if inFarState(inode) {
					result.FarBytes += trashBytes(inode)
				}
			}
		}
		return err
	})

	result.Entries = len(entriesToDrop)
	if err != nil || !req.Yes {
		return result, err
	}
	result.Done = true
	return result, trash.ProposeFunc(svc.Store.Apply).Drop(ctx, entriesToDrop, meta.Emptied, metaNow())
}

// TrashStatus describes the trash. It is empty while the state cannot be read.
func TrashStatus(store *drive.MetaStore, members cluster.View) (status admin.TrashStatus) {
	v := store.FullView(0)
	defer v.Close()
	root, err := v.Stat(meta.Root)
	t, terr := v.Trash()
	retention, _, rerr := v.TrashRule(root)
	if errors.Join(err, terr, rerr) != nil {
		return status
	}
	status = admin.TrashStatus{
		Keep:    trash.FormatRetention(retention),
		Entries: t.Entries,
		Bytes:   store.TrashSize.Bytes(t),
	}
	status.LimitBytes = store.TrashSize.Limit(members, v, root.Layout)
	if t.OverLimitAt != 0 {
		status.OverLimit = new(timeOf(t.OverLimitAt))
	}
	if t.GaveWayAt != 0 {
		status.GaveWay = new(timeOf(t.GaveWayAt))
	}
	return status
}

// TrashMetrics returns the size of the trash.
func TrashMetrics(store *drive.MetaStore) []admin.Metric {
	t := store.Trash()
	return []admin.Metric{
		{
			Name:  "dfs_trash_bytes",
			Help:  "Bytes of removed files in the trash, copies not counted.",
			Value: float64(store.TrashSize.Bytes(t)),
		},
		{Name: "dfs_trash_entries", Help: "Removed names in the trash.", Value: float64(t.Entries)},
	}
}
