package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/net/fault"
)

// After the loss of a machine, the repository may have files that the drive lacks. A new run would hide them behind
// the older drive, so a backup that takes over a repository first offers to restore them.

// takeOver precedes the first run to a repository that exists, and a person's run while data is unreadable.
func (r *backupRun) takeOver(ctx context.Context) error {
	wanted := !r.knownToCluster.Load() || (r.Ask != nil && r.status.Cluster.Unreadable != "")
	if r.RestoreMissing != nil {
		wanted = *r.RestoreMissing
	}
	if !wanted || r.result.Created {
		return nil
	}
	err := r.offerMissingFiles(ctx)
	if err == nil || ctx.Err() != nil {
		return err
	}
	if r.cannotAskUser() {
		r.Note("the earlier runs cannot be compared with the drive: " + fault.Text(err))
		return nil
	}
	r.Note("No new backup was made. To make one without restoring, add --restore-missing=false, " +
		"or --restore no to dfsd setup.")
	// Without its cause, because a full drive is no full repository.
	plain := fault.WrapKind("backup", fault.KindOf(err), errors.New(fault.Text(err)))
	return cli.Hint(plain, "%s", cmp.Or(fault.NextStep(err), "repeat the command"))
}

// cannotAskUser reports whether nobody can agree to a restore.
func (r *backupRun) cannotAskUser() bool { return r.RestoreMissing == nil && r.Ask == nil }

func (r *backupRun) offerMissingFiles(ctx context.Context) error {
	restic := *r.restic // a restore changes it
	records, err := r.Client.Backups(ctx)
	if err != nil {
		return err
	}

	var snapshots []resticSnapshot
	if err := restic.readJSON(ctx, &snapshots, "snapshots"); err != nil {
		return err
	}
	restic.readSources(ctx, snapshots, "")
	snapshot, found := r.newestRun(snapshots, records)
	if !found {
		return nil
	}

	folder, folderExisted := r.missingFilesFolder(ctx, snapshot)
	// The usual name shows that an earlier offer was taken. Outside of Dir, it may be from another backup.
	if folderExisted && isWithin(folder, r.Dir) && r.knownToCluster.Load() && r.RestoreMissing == nil {
		return nil
	}

	restore := newRestoreRun(RestoreJob{
		Client:      r.Client,
		Dir:         folder,
		MissingFrom: r.Dir,
		Repository:  r.Repository,
		Progress:    r.Restoring,
		Note:        r.Note,
		Ask:         r.Ask,
	}, r.status)
	restore.backedUpDriveSettings, restore.sameRun, err = restic.settingsOf(ctx, snapshots, snapshot)
	if err != nil {
		return err
	}
	damaged, err := findDamage(ctx, r.Client, r.Dir)
	if err != nil {
		return err
	}
	if err := restore.checkTarget(); err != nil {
		return err
	}

	record, _ := Find(records, snapshot.backupID())
	isLastGoodRun := restore.sameRun && record.LastGood != nil && record.LastGood.Equal(restore.Taken)
	mayBeNewer := r.wasRecovered() && !isLastGoodRun && !failedSince(record, snapshot)
	if !mayBeNewer && !r.mayHaveLostFiles(ctx, snapshot, damaged) && r.status.Shortened.Count == 0 &&
		restore.resumedSnapshot == "" {
		return nil
	}

	if snapshot.hasTag(incompleteTag) {
		r.Note("The newest backup lacks the files that it could not read. An earlier one may have them.")
	}
	anyMissing, err := restore.planMissing(ctx, &restic, snapshot, damaged)
	if anyMissing {
		err = r.restoreIfAgreed(ctx, restore, &restic, snapshot)
	}
	if err != nil {
		return err
	}

	if damaged.hasLiveFiles {
		r.Note("Backups are incomplete until you replace or remove the unreadable files. To list them: dfsctl fsck " +
			cli.ShellQuote(filepath.Join(r.status.Self.Mount, r.Dir)))
	}
	return nil
}

// mayHaveLostFiles reports whether a run may have files that the drive cannot read. Snapshots and the trash keep such
// files long after their removal, so for a run of this backup its own snapshot decides.
func (r *backupRun) mayHaveLostFiles(ctx context.Context, snapshot resticSnapshot, damage unreadableDriveFiles) bool {
	if !damage.anyDamaged {
		return false
	}
	if damage.hasLiveFiles || snapshot.backupID() != r.result.ID {
		return true
	}
	snapshotDamage, err := findDamage(ctx, r.Client,
		filepath.ToSlash(strings.TrimPrefix(snapshot.Paths[0], r.status.Self.Mount)))
	return err != nil || snapshotDamage.anyDamaged
}

func (r *backupRun) restoreIfAgreed(
	ctx context.Context, restore *restoreRun, restic *resticRunner, snapshot resticSnapshot,
) (err error) {
	agreed := r.RestoreMissing != nil
	if !agreed && r.Ask != nil {
		if agreed, err = restore.askRestoreMissing(ctx); err != nil {
			return err
		}
	}
	if !agreed {
		r.Note("They stay in the backup. To get them: dfsctl " + restore.commandLine(snapshot))
		return nil
	}
	if err := restore.restore(ctx, restic, snapshot); err != nil {
		return err
	}
	r.result.Restored = admin.Path(restore.Dir)
	r.Note(MissingText(restore.missingFiles.Files, restore.target()))
	return nil
}

// MissingText tells people where their missing files are now.
func MissingText(files int64, folder string) string {
	return fmt.Sprintf("Restored %s into %s. Move those that you want to their old places, and remove the rest.",
		cli.Count(int(files), "file"), cli.Printable(folder))
}

// wasRecovered reports whether the drive may have gone back to an earlier state.
func (r *backupRun) wasRecovered() bool { return r.status.Cluster.Epoch != "0" }

// newestRun returns the last run of this directory. An incomplete one counts only if it may be newer than the drive.
func (r *backupRun) newestRun(snapshots []resticSnapshot, records admin.Backups) (resticSnapshot, bool) {
	runs := slices.DeleteFunc(slices.Clone(snapshots), func(s resticSnapshot) bool {
		record, _ := Find(records, s.backupID())
		ours := s.hasTag("dfs") && (s.source == r.source() || string(record.Path) == r.Dir)
		return !ours || (s.hasTag(incompleteTag) && (!r.wasRecovered() || failedSince(record, s)))
	})
	if len(runs) == 0 {
		return resticSnapshot{}, false
	}
	return slices.MinFunc(runs, newestFirst), true
}

// failedSince reports whether the drive knows of a failure after the start of a run. Both times are from one clock.
func failedSince(record admin.Backup, s resticSnapshot) bool {
	return record.FailedAt != nil && record.FailedAt.After(s.Time)
}

// missingFilesFolder returns a new folder for the missing files of a run, or the one in which their restore was
// interrupted. nameTaken says that the usual name is taken.
func (r *backupRun) missingFilesFolder(ctx context.Context, snapshot resticSnapshot) (_ string, nameTaken bool) {
	parent := r.Dir
	shared, _ := r.Client.SharedFolders(ctx) // after an error, the restore itself refuses a shared folder
	for _, f := range shared.Folders {
		if isWithin(r.Dir, string(f.Path)) { // nothing in it can be closed to its group during a restore
			parent = path.Dir(string(f.Path))
		}
	}
	baseName := path.Join(parent, "from-backup-"+snapshot.Time.Local().Format(time.DateOnly))
	for dir, n := baseName, 2; ; dir, n = fmt.Sprint(baseName, "-", n), n+1 {
		at := filepath.Join(r.status.Self.Mount, dir)
		if _, err := os.Lstat(at); err != nil || isRestoreOf(at, snapshot) {
			return dir, dir != baseName
		}
	}
}

// isRestoreOf reports whether a folder has an interrupted restore of a run.
func isRestoreOf(folder string, snapshot resticSnapshot) bool {
	_, err := os.Lstat(markPath(folder, snapshot.ID))
	return err == nil
}
