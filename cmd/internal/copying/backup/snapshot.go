package backup

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/mounttab"
	"dfs/fs/meta"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
)

// sourceSnapshot is the snapshot that a run copies.
type sourceSnapshot struct {
	admin.Snapshot
	dir *os.File // the backup's directory in it
}

// snapshotName is the name of a backup's snapshot. Each backup has its own, so that no run replaces that of another.
func snapshotName(id string) string { return "backup-" + id }

// checkDir returns an error unless the mount shows the directory, and can show its snapshots.
func (r *backupRun) checkDir() error {
	if self := r.status.Self; !self.Ready {
		return cli.Hint(fault.New("backup", fault.Unreachable, "the mount does not serve: %s", self.Reason),
			"dfsctl wait ready")
	}
	dir, ino, err := mounttab.OpenInDrive(r.status.Self.Mount, r.Dir, false)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return cli.Hint(fault.New("backup", fault.NotExist, "%s", cli.Printable(r.Dir)), "check the name")
	case oserr.Is(err, syscall.ENOTDIR):
		return cli.Hint(fault.New("backup", fault.NotDir, "%s is not a directory", cli.Printable(r.Dir)),
			"give a directory")
	case err != nil:
		return fault.WrapKind("backup", fault.Other, err)
	}
	dir.Close()
	if meta.Ino(ino).InSnapshot() {
		return cli.Hint(fault.New("backup", fault.Invalid, "%s is in a snapshot", cli.Printable(r.Dir)),
			"give the directory itself: each run takes its own snapshot")
	}
	return nil
}

// takeSnapshot replaces the backup's snapshot, and opens it.
func (r *backupRun) takeSnapshot(ctx context.Context) (s sourceSnapshot, err error) {
	name := snapshotName(r.result.ID)
	all, err := r.Client.Snapshots(ctx, "/")
	if err != nil {
		return s, err
	}

	top := versionsDir(all.Snapshots, r.Dir)
	if top != r.Dir && r.result.EverySeconds == 0 {
		r.Note("the snapshot " + name + " keeps the present files of " + cli.Printable(top) +
			" until the next run, or until dfsctl backup remove")
	}

	taken, err := r.Client.CreateSnapshot(ctx, top, name, true)
	if err != nil {
		return s, err
	}
	r.result.Missed = taken.Missed
	if len(taken.Missed) > 0 {
		r.Note("the backup may lack the newest changes of peers that did not answer: " +
			strings.Join(taken.Missed, ", "))
	}

	// Another directory may have had this path at the last run.
	if err := deleteSnapshots(ctx, r.Client, name, taken.ID); err != nil {
		r.Note("an older snapshot of this backup is left: " + fault.Text(err))
	}

	snapshotsDir := path.Join(top, meta.SnapshotsName)
	below := strings.TrimPrefix(r.Dir, top)
	dir, ino, err := mounttab.OpenInDrive(r.status.Self.Mount, path.Join(snapshotsDir, name, below), false)
	if err == nil && (ino == 0 || meta.Ino(ino).InSnapshot()) {
		return sourceSnapshot{taken.Snapshot, dir}, nil
	}
	if err == nil {
		dir.Close()
	} else if !errors.Is(err, fs.ErrNotExist) && !oserr.Is(err, syscall.ENOTDIR) {
		return s, fault.WrapKind("backup", fault.Other, err)
	}
	return s, cli.Hint(fault.New("backup", fault.Conflict, "a real entry %s hides the snapshots",
		cli.Printable(snapshotsDir)),
		"rename it")
}

// checkUnchanged returns an error if somebody has replaced or deleted the snapshot.
func (r *backupRun) checkUnchanged(ctx context.Context, s sourceSnapshot) error {
	all, err := r.Client.Snapshots(ctx, "/")
	if err != nil || slices.ContainsFunc(all.Snapshots, func(snap admin.Snapshot) bool { return snap.ID == s.ID }) {
		return err
	}
	return cli.Hint(fault.New("backup", fault.Conflict, "its snapshot was deleted while restic read it"), "try again")
}

// DeleteSnapshots deletes the snapshots of a backup in the drive, wherever their directories are now.
func DeleteSnapshots(ctx context.Context, client *admin.Client, id string) error {
	return deleteSnapshots(ctx, client, snapshotName(id), "")
}

// deleteSnapshots deletes the snapshots with a name, except the one whose id is keep.
func deleteSnapshots(ctx context.Context, client *admin.Client, name, keep string) error {
	all, err := client.Snapshots(ctx, "/")
	for _, s := range all.Snapshots {
		if err == nil && s.Name == name && s.ID != keep {
			_, err = client.DeleteSnapshots(ctx, string(s.Dir), []string{s.ID}, false)
		}
	}
	return err
}
