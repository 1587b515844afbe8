package backup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"dfs/blockstore/disk"
	"dfs/cluster/admin"
	"dfs/cluster/backups"
	"dfs/cmd/internal/cli"
	"dfs/net/fault"
)

const (
	// KeepMax is the largest retention.
	KeepMax = 10_000

	recordsMax     = 2 * KeepMax // older runs stay in the repository
	forgetBatchMax = 100         // runs in one command line

	causeHalved         = "the directory has lost half of its files or bytes"
	causeRemovalRefused = "the repository refuses to remove runs"
)

// retentionRunRecord is a complete run of a schedule. Retention removes only snapshots that a record names.
type retentionRunRecord struct {
	Snapshot string `json:"snapshot"` // old versions of restic give only the beginning of an id
	Settings string `json:"settings"`
	Files    int64  `json:"files"`
	Bytes    int64  `json:"bytes"`
	Resumed  bool   `json:"resumed,omitempty"` // a person has accepted its size
}

// hasHalved reports whether a run has at most half the size of an earlier one, and nobody has accepted that.
func hasHalved(runs []retentionRunRecord) (found bool) {
	var files, bytes int64
	for _, r := range runs {
		if r.Resumed {
			files = 0
			bytes = 0
			found = false
		}
		found = found || (files > 0 && r.Files <= files/2) || (bytes > 0 && r.Bytes <= bytes/2)
		files = max(files, r.Files)
		bytes = max(bytes, r.Bytes)
	}
	return found
}

// surplusRuns returns the runs beyond the newest ones to keep, and the whole ids of their two snapshots. Only runs that
// are complete in this repository count, because people remove runs by hand and take turns with several disks.
func surplusRuns(
	runs []retentionRunRecord, snapshots []resticSnapshot, backup string, keep int,
) (old []retentionRunRecord, ids []string) {
	snapshots = slices.DeleteFunc(slices.Clone(snapshots), func(s resticSnapshot) bool {
		return s.backupID() != backup
	})
	slices.SortFunc(snapshots, func(a, b resticSnapshot) int { return strings.Compare(a.ID, b.ID) })

	fullID := func(prefix, tag string) string {
		i, _ := slices.BinarySearchFunc(snapshots, prefix, func(s resticSnapshot, p string) int {
			return strings.Compare(s.ID, p)
		})
		fits := func(i int) bool { return i < len(snapshots) && strings.HasPrefix(snapshots[i].ID, prefix) }
		if prefix == "" || !fits(i) || fits(i+1) || !slices.Equal(snapshots[i].Tags, []string{tag}) {
			return ""
		}
		return snapshots[i].ID
	}

	for _, r := range slices.Backward(runs) {
		files := fullID(r.Snapshot, "dfs")
		settings := fullID(r.Settings, settingsTag)
		if files == "" || settings == "" {
			continue
		}
		keep--
		if keep < 0 {
			old = append(old, r)
			ids = append(ids, files, settings)
		}
	}
	return old, ids
}

// applyRetention follows a run that the cluster has recorded as good. Only a failed check fails the backup. After other
// errors the schedule would repeat the run within minutes, and the repetitions would push out the runs of earlier days.
func (r *backupRun) applyRetention(ctx context.Context) error {
	runs, err := r.addRecord()
	if r.result.Keep == 0 || r.result.Paused != "" {
		return nil
	}

	report := admin.BackupReport{ID: r.result.ID, Retention: true}
	if hasHalved(append(slices.Clip(runs), r.record)) {
		r.result.Paused = causeHalved
		report.Pause = causeHalved
	} else if err == nil {
		err = r.runWithProgress(ctx, func(ctx context.Context) error { return r.removeOldRuns(ctx, runs) })
	}

	switch {
	case err == errRemoved || ctx.Err() != nil:
		return nil
	case causeOf(err) == causeCheck:
		return r.finish(ctx, err)
	case err != nil:
		report.Cause = cmp.Or(causeOf(err), "the list of its runs cannot be used")
		r.Note("old runs stay in the repository: " + fault.Text(err))
	}
	_ = r.sendReport(ctx, report) // the next run meets the same cause
	return nil
}

// addRecord records this run if it belongs to the schedule, and returns all records.
func (r *backupRun) addRecord() ([]retentionRunRecord, error) {
	runs, err := r.loadRecords()
	if err != nil || (!r.IfDue && !r.newSchedule && !r.Resume) {
		return runs, err
	}
	runs = append(runs[max(0, len(runs)-recordsMax):], r.record)
	return runs, r.saveRecords(runs)
}

// removeOldRuns removes the runs beyond the retention.
func (r *backupRun) removeOldRuns(ctx context.Context, runs []retentionRunRecord) error {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	var snapshots []resticSnapshot
	if err := r.restic.readJSON(ctx, &snapshots, "snapshots"); err != nil {
		return err
	}

	old, ids := surplusRuns(runs, snapshots, r.result.ID, r.result.Keep)
	if len(old) == 0 {
		return nil
	}

	r.Note("checking the repository, to remove " + cli.Count(len(old), "old run"))
	if err := r.restic.check(ctx); err != nil { // an old run may be the only sound one
		return err
	}

	removedRuns, forgetErr := r.forgetRuns(ctx, old, ids)
	r.result.Removed = len(removedRuns)
	if len(removedRuns) == 0 {
		return forgetErr
	}
	if err := r.saveRecords(withoutRuns(runs, removedRuns)); err != nil {
		return err
	}

	_, err := r.restic.callLocking(ctx, nil, nil, "prune")
	return cmp.Or(forgetErr, err)
}

// forgetRuns removes the snapshots of old runs, and returns the runs that are gone. The exit code does not tell: if the
// storage refuses, restic ends with 0, 1 or 3, depending on its version.
func (r *backupRun) forgetRuns(
	ctx context.Context, old []retentionRunRecord, ids []string,
) (removedRuns []retentionRunRecord, err error) {
	var out *resticOutput
	for batch := range slices.Chunk(ids, 2*forgetBatchMax) {
		if out, err = r.restic.callLocking(ctx, nil, nil, append([]string{"forget", "--"}, batch...)...); err != nil {
			break
		}
	}

	var remaining []resticSnapshot
	if err := r.restic.readJSON(ctx, &remaining, "snapshots"); err != nil {
		return nil, err
	}
	removedRuns = slices.DeleteFunc(slices.Clone(old), func(run retentionRunRecord) bool {
		return slices.ContainsFunc(remaining, func(s resticSnapshot) bool {
			return strings.HasPrefix(s.ID, run.Snapshot)
		})
	})

	switch {
	case len(removedRuns) == len(old):
		return removedRuns, nil
	case err != nil && causeOf(err) != causeIncomplete:
		return removedRuns, err
	}
	return removedRuns, withCause(causeRemovalRefused, fault.New("restic", fault.Refused, "it has not removed %s: %s",
		cli.Count(len(old)-len(removedRuns), "old run"), cmp.Or(out.stderrTail(), "the repository may be append-only")))
}

// withoutRuns drops removed runs. Earlier records stay for another disk, but their sizes no longer matter.
func withoutRuns(runs, removed []retentionRunRecord) (remaining []retentionRunRecord) {
	newest := slices.Index(runs, removed[0])
	for i, r := range runs {
		if slices.Contains(removed, r) {
			continue
		}
		if i < newest {
			r.Files = 0
			r.Bytes = 0
		}
		remaining = append(remaining, r)
	}
	return remaining
}

// loadRecords returns the runs of the schedule, the oldest first. The runs of a damaged list stay in the repository.
func (r *backupRun) loadRecords() (runs []retentionRunRecord, err error) {
	raw, err := os.ReadFile(filepath.Join(r.stateDir(), r.result.ID+backups.RunsSuffix))
	if errors.Is(err, fs.ErrNotExist) || (err == nil && json.Unmarshal(raw, &runs) != nil) {
		return nil, nil
	}
	return runs, err
}

func (r *backupRun) saveRecords(runs []retentionRunRecord) error {
	raw, err := json.Marshal(runs)
	if err != nil {
		return err
	}
	return disk.Replace(r.stateDir(), r.result.ID+backups.RunsSuffix, raw)
}
