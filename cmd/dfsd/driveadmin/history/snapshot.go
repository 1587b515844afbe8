package history

import (
	"cmp"
	"context"
	"errors"
	"path"
	"slices"
	"strings"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/people"
	"dfs/cluster/roster"
	"dfs/cmd/dfsd/driveadmin/access"
	"dfs/fs/drive"
	"dfs/fs/history/snapshot"
	"dfs/fs/history/trash"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// SnapshotService answers requests about snapshots.
type SnapshotService struct {
	Store   *drive.MetaStore
	Roster  *roster.Roster
	Flushes *drive.ClusterFlusher
	Taker   *snapshot.Taker
	Counter *snapshot.SizeCounter
	IDs     people.IDs
}

// withCatalog calls fn with a state that has the changes of all mounts, apart from those of the peers in the result.
// It recalls no delegation.
func (s *SnapshotService) withCatalog(
	ctx context.Context, op string, user access.User, fn func(*Catalog) error,
) ([]string, error) {
	unflushedPeers, err := s.Flushes.FlushAll(ctx)
	if err != nil {
		return nil, fault.Wrap(op, err)
	}
	v, err := s.Store.NewestFullView()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	c, err := NewCatalog(op, v, user, s.IDs.Users)
	if err != nil {
		return nil, err
	}
	return append([]string{}, unflushedPeers...), fn(c)
}

// checkSnapshotName refuses names that cannot be typed, shown or told from an ID.
func checkSnapshotName(op, name string) error {
	why := ""
	switch {
	case len(name) > meta.NameMax:
		why = "is too long"
	case name == "." || name == ".." || strings.Contains(name, "/"):
		why = "cannot be the name of a directory"
	case admin.Printable(name) != name:
		why = "has characters that cannot be printed"
	case strings.HasPrefix(name, "@") || strings.HasPrefix(name, "-"):
		why = "begins with " + name[:1]
	default:
		return nil
	}
	return fault.Advise(fault.New(op, fault.Invalid, "the name %.300q %s", name, why),
		"a name such as before-upgrade, or none for the present time")
}

// checkUserMayTake returns an error if an ordinary user cannot take a snapshot of this name.
func checkUserMayTake(op string, user access.User, name string) error {
	_, parseErr := time.Parse(snapshot.NameFormat, name)
	if user.UID != 0 && (parseErr == nil || strings.HasPrefix(name, "backup-")) {
		return fault.Advise(fault.New(op, fault.Permission, "names like %q are for schedules and backups", name),
			"another name, or none for the present time")
	}
	return nil
}

// CreateSnapshot implements admin.SnapshotHandler.
func (s *SnapshotService) CreateSnapshot(ctx context.Context, dir, name string, replace bool) (
	doc admin.SnapshotTaken, err error,
) {
	const op = "snapshot create"
	user := access.Actor(ctx, s.IDs, s.Roster.Role())
	if err := cmp.Or(checkSnapshotName(op, name), checkUserMayTake(op, user, name)); err != nil {
		return doc, err
	}

	taken, err := s.Taker.Take(ctx, func(v *meta.StateView) (meta.TakeSnapshot, error) {
		top, dirPath, err := snapshotTop(op, v, user, dir)
		return meta.TakeSnapshot{Dir: top, Name: name, Path: dirPath, Replace: replace, Owner: user.UID}, err
	})

	switch {
	case errors.Is(err, fault.Exist):
		return doc, fault.Advise(fault.New(op, fault.Exist, "%q has a snapshot %q", dir, name),
			"another name, or the same command with --replace")
	case errors.Is(err, fault.TooBig):
		return doc, fault.Advise(err, "dfsctl snapshot list, and delete some")
	case errors.Is(err, fault.Permission) && user.UID != 0 && fault.NextStep(err) == "":
		return doc, fault.Advise(err, "another name, or the same command with sudo")
	case err != nil:
		return doc, err
	}
	return admin.SnapshotTaken{
		Snapshot: describeSnapshot(taken.Snapshot, taken.Path, false, s.IDs.Users),
		Missed:   append([]string{}, taken.Missed...),
		Stable:   taken.Stable,
	}, nil
}

// liveDirectory returns the directory at a path outside of snapshots, and its path in the drive.
func liveDirectory(
	op string, v *meta.StateView, user access.User, dir string,
) (meta.Inode, string, error) {
	n, err := access.ResolvePath(user.View(v), dir, func(meta.Inode) bool { return true })
	switch {
	case err != nil:
		return n, "", err
	case n.Ino.InSnapshot():
		return n, "", errInSnapshot(op, dir)
	case n.Type != meta.Dir:
		return n, "", fault.Advise(fault.New(op, fault.NotDir, "%q: a snapshot is a directory's", dir),
			"the same command with the directory of that file")
	}
	dirPath, err := v.Path(n.Ino)
	return n, cmp.Or(dirPath, path.Clean(dir)), err
}

// snapshotTop is liveDirectory for a directory of which the user can take snapshots.
func snapshotTop(op string, v *meta.StateView, user access.User, dir string) (meta.Ino, string, error) {
	n, dirPath, err := liveDirectory(op, v, user, dir)
	if err != nil {
		return 0, "", err
	}
	if err := user.CheckOwner(op, dir, n.UID); err != nil {
		return 0, "", err
	}
	if shadowing, err := v.Lookup(n.Ino, meta.SnapshotsName); err == nil && !shadowing.Ino.InSnapshot() {
		return 0, "", fault.Advise(fault.New(op, fault.Refused, "%q has an entry %s, which would hide its snapshots",
			dir, meta.SnapshotsName), "rename that entry")
	}
	return n.Ino, dirPath, nil
}

func errInSnapshot(op, path string) error {
	return fault.Advise(fault.New(op, fault.Invalid, "%q lies in a snapshot", path),
		"the same command with the path that it has outside of %s", meta.SnapshotsName)
}

// DeleteSnapshots implements admin.SnapshotHandler.
func (s *SnapshotService) DeleteSnapshots(ctx context.Context, dir string, names []string, dryRun bool) (
	doc admin.SnapshotsDeleted, err error,
) {
	doc = admin.SnapshotsDeleted{Snapshots: []admin.Snapshot{}, DryRun: dryRun}
	var toDelete []meta.Snapshot

	_, err = s.withCatalog(ctx, "snapshot remove", access.Actor(ctx, s.IDs, s.Roster.Role()),
		func(c *Catalog) error {
			dirSnapshots, err := c.snapshotsOfDir(dir)
			for _, name := range names {
				var entry catalogEntry
				if err == nil {
					entry, err = c.pickByName(dirSnapshots, dir, name)
				}
				if err == nil {
					err = c.user.CheckOwner(c.op, name, entry.Owner)
				}
				if err == nil && !slices.Contains(toDelete, entry.Snapshot) {
					toDelete = append(toDelete, entry.Snapshot)
					doc.Snapshots = append(doc.Snapshots, entry.doc)
				}
			}

			if err != nil || !dryRun {
				return err
			}
			freed, inTrash, err := trash.FreedBy(ctx, c.view, toDelete)
			doc.FreedBytes = &freed
			doc.TrashBytes = inTrash
			return err
		})

	for _, snap := range toDelete {
		if err == nil && !dryRun {
			err = access.IgnoreNotExist(s.Taker.Remove(ctx, snap, time.Now()))
		}
	}
	return doc, err
}

// ScheduleSnapshots implements admin.SnapshotHandler.
func (s *SnapshotService) ScheduleSnapshots(
	ctx context.Context, dir, text string,
) (doc admin.SnapshotSchedule, err error) {
	const op = "snapshot schedule"
	schedule, err := meta.ParseSchedule(text)
	if err != nil {
		return doc, fault.Advise(err, "dfsctl snapshot schedule DIR hourly=24,daily=7, or off")
	}

	var ops []meta.SnapshotSchedule
	_, err = s.withCatalog(ctx, op, access.User{}, func(c *Catalog) error {
		top, dirPath, topErr := snapshotTop(op, c.view, c.user, dir)
		if topErr == nil {
			schedule.Dir = top
			schedule.Path = dirPath
			schedule.Time = meta.Time(time.Now().UnixNano())
			ops = append(ops, schedule)
		}

		doc = admin.SnapshotSchedule{Dir: admin.Path(cmp.Or(dirPath, path.Clean(dir))), Keep: schedule.Text()}
		if schedule.Keep == (meta.SnapshotRetention{}) && topErr == nil {
			activeSchedules, _, err := c.schedulesCovering(dirPath)
			if err != nil {
				return err
			}
			doc.Above = slices.DeleteFunc(activeSchedules, func(s admin.SnapshotSchedule) bool {
				return s.Dir == doc.Dir
			})
		}

		schedules, err := c.view.Schedules()
		for _, old := range schedules { // a directory that was at this path has no further use for its schedule
			location, err := c.locationOf(old.Dir, old.Path)
			if err != nil {
				return err
			}
			if location.path == string(doc.Dir) && (location.isRemoved || topErr != nil) {
				ops = append(ops, meta.SnapshotSchedule{Dir: old.Dir})
			}
		}
		if schedule.Keep == (meta.SnapshotRetention{}) && len(ops) > 0 {
			return err
		}
		return cmp.Or(topErr, err)
	})

	for _, op := range ops {
		if err == nil {
			_, err = s.Store.Apply(ctx, op)
		}
	}
	return doc, err
}

// SnapshotStatus returns the part of the status that concerns snapshots. It is zero while the state cannot be read.
func (s *SnapshotService) SnapshotStatus() admin.SnapshotStatus {
	t, _ := s.Counter.Totals(time.Now())
	return admin.SnapshotStatus{
		Count:     t.Count,
		HeldBytes: t.Held,
		Schedules: t.Schedules,
		Resting:   t.Resting,
		Overdue:   t.Overdue,
	}
}

// CountByOwner counts the snapshots of each user, the one with the most first. It returns nil while the state cannot be
// read.
func (s *SnapshotService) CountByOwner() (owners []admin.SnapshotOwner) {
	v := s.Store.FullView(0)
	defer v.Close()
	all, err := v.Snapshots()
	if err != nil {
		return nil
	}

	counts := map[uint32]int{}
	for _, snap := range all {
		counts[s.IDs.Users.Here(snap.Owner)]++
	}
	for owner, count := range counts {
		owners = append(owners, admin.SnapshotOwner{Owner: owner, Count: count})
	}
	slices.SortFunc(owners, func(a, b admin.SnapshotOwner) int {
		return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Owner, b.Owner))
	})
	return owners
}

// SnapshotMetrics returns a status as metrics.
func SnapshotMetrics(s admin.SnapshotStatus) []admin.Metric {
	out := []admin.Metric{
		{Name: "dfs_snapshots", Help: "Snapshots of the drive.", Value: float64(s.Count)},
		{Name: "dfs_snapshot_schedules", Help: "Schedules of snapshots.", Value: float64(s.Schedules)},
		{
			Name:  "dfs_snapshot_schedules_behind",
			Help:  "Schedules that are overdue, or whose directory is gone.",
			Value: float64(s.Overdue + s.Resting),
		},
	}
	if s.HeldBytes != nil {
		out = append(out, admin.Metric{
			Name:  "dfs_snapshot_held_bytes",
			Help:  "Bytes that only snapshots hold, copies not counted.",
			Value: float64(*s.HeldBytes),
		})
	}
	return out
}
