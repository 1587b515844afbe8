package backup

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"dfs/blockstore/disk"
	"dfs/cmd/internal/cli"
	"dfs/net/fault"
)

// restic trusts its index, so a run also succeeds on a repository that has lost data. Only a check finds that.

const (
	checkInterval = 7 * 24 * time.Hour
	checkTimeout  = 24 * time.Hour

	checkedSuffix = ".checked" // of a file with the time of the last good check
)

// checkIfDue checks the repository of a schedule once a week. After a failure each run checks it, so that no run calls
// the backup good before it is repaired.
func (r *backupRun) checkIfDue(ctx context.Context, restic *resticRunner) error {
	name := r.result.ID + checkedSuffix
	last, err := os.Stat(filepath.Join(r.stateDir(), name))
	recent := err == nil && time.Since(last.ModTime()).Abs() < checkInterval
	if !r.failedCheck && (recent || r.result.EverySeconds == 0) {
		return nil
	}
	if !r.result.Created {
		r.Note("checking the repository")
		if err := restic.check(ctx); err != nil {
			return err
		}
	}
	_ = disk.Replace(r.stateDir(), name, nil) // otherwise the next run checks again
	return nil
}

// check tests that the repository has all packs that its snapshots need. Its lock would fail other backups, so it is
// taken only to confirm a failure, which another restic may have caused.
func (r *resticRunner) check(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	out, err := r.call(ctx, nil, nil, "check", "--no-lock")
	if causeOf(err) == causeOther {
		out, err = r.callLocking(ctx, nil, nil, "check")
	}
	if causeOf(err) != causeOther {
		return err
	}
	return withCause(causeCheck, cli.Hint(fault.WrapKind(causeCheck, fault.Other, errors.New(out.stderrTail())),
		"restic check shows all errors; if packs are missing, restic rebuild-index lets the next run copy them again"))
}
