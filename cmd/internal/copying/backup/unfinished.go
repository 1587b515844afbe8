package backup

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"dfs/blockstore/disk"
	"dfs/cluster/admin"
	"dfs/cluster/backups"
	"dfs/cmd/internal/host/pidlock"
	"dfs/net/fault"
)

// A run that is killed, or whose peer dies, cannot report its failure. So each run leaves a mark on the disk until it
// has ended in an orderly way. Whoever gets the backup's lock and finds the mark reports the failure.

const (
	lockSuffix = ".lock"
	markSuffix = ".unfinished"
)

func stateDirOf(c *admin.Client) string { return filepath.Join(c.Data(), backups.Folder) }

// markUnfinished notes that the run has begun. A backup matters more than its mark, so an error does not end it.
func (r *backupRun) markUnfinished() {
	if err := disk.Replace(r.stateDir(), r.result.ID+markSuffix, nil); err != nil {
		r.Note("a crash during this run would not be recorded: " + err.Error())
	}
}

// clearUnfinished removes the mark of a run. A mark that stays only adds a failure, which the next good run clears.
func clearUnfinished(c *admin.Client, id string) {
	if os.Remove(filepath.Join(stateDirOf(c), id+markSuffix)) == nil {
		_ = disk.Dir(stateDirOf(c)).Sync()
	}
}

// ReportUnfinished records the failures of runs that could not report them. Without such a run it does not disturb the
// daemon. The caller repeats it, because the daemon may be away.
func ReportUnfinished(ctx context.Context, c *admin.Client) {
	entries, _ := os.ReadDir(stateDirOf(c)) // most peers have no such folder
	for _, e := range entries {
		id, marked := strings.CutSuffix(e.Name(), markSuffix)
		if !marked {
			continue
		}
		// Otherwise the run is alive.
		if l, err := pidlock.Take(filepath.Join(stateDirOf(c), id+lockSuffix)); err == nil {
			_ = reportUnfinished(ctx, c, id)
			l.Release()
		}
	}
}

// reportUnfinished is ReportUnfinished for one backup, whose lock the caller holds.
func reportUnfinished(ctx context.Context, c *admin.Client, id string) error {
	if _, err := os.Stat(filepath.Join(stateDirOf(c), id+markSuffix)); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	st, err := c.Status(ctx)
	if err != nil {
		return err
	}
	if !st.Self.Ready && !st.Self.Unmounted { // its state may still lack the backup
		return fault.New("backup", fault.Unreachable, "the peer is not ready")
	}
	all, err := c.Backups(ctx)
	if b, _ := Find(all, id); err == nil && b.Here {
		err = c.ReportBackup(ctx, admin.BackupReport{ID: id, Cause: causeUnfinished})
	}
	if err == nil {
		clearUnfinished(c, id)
	}
	return err
}
