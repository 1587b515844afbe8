package backup

import (
	"context"
	"os"
	"path/filepath"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/mounttab"
	"dfs/net/fault"
)

// scanSnapshot collects the owners in a directory of the snapshot, and refuses incomplete restores. It leaves errors of
// reading to restic.
func (r *backupRun) scanSnapshot(ctx context.Context, snap sourceSnapshot, dir string, owners map[ownerID]bool) error {
	openPath := mounttab.PathOfOpen(snap.dir) + dir
	addOwners(openPath, owners)
	entries, _ := os.ReadDir(openPath)
	if markedSnapshot(entries) != "" && TargetStateOf(openPath) == Unfinished {
		return restoringError(filepath.Join(r.status.Self.Mount, r.Dir, dir))
	}
	for _, e := range entries {
		if ctx.Err() != nil || r.isExcluded(dir+e.Name()) {
			continue
		} else if !e.IsDir() {
			addOwners(openPath+e.Name(), owners)
		} else if err := r.scanSnapshot(ctx, snap, dir+e.Name()+"/", owners); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// restoringError refuses a run, because the zeros of an incomplete restore would replace the good runs.
func restoringError(dir string) error {
	return withCause(causeRestoring, cli.Hint(
		fault.New("backup", fault.Refused, "the restore of %s is incomplete", cli.Printable(dir)),
		"complete the restore; or, to keep the files as they are, remove its RESTORE-INCOMPLETE file"))
}
