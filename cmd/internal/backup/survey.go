package backup

import (
	"context"
	"os"
	"path/filepath"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/mounttab"
	"dfs/net/fault"
)

// survey collects the owners in a directory of the snapshot, and refuses incomplete restores. It leaves errors of
// reading to restic.
func (r *backupRun) survey(ctx context.Context, snap sourceSnapshot, dir string, owners map[ownerID]bool) error {
	at := mounttab.PathOfOpen(snap.dir) + dir
	addOwners(at, owners)
	entries, _ := os.ReadDir(at)
	if markedSnapshot(entries) != "" && ContentOf(at) == Unfinished {
		return errRestoring(filepath.Join(r.status.Self.Mount, r.Dir, dir))
	}
	for _, e := range entries {
		if ctx.Err() != nil || r.leavesOut(dir+e.Name()) {
			continue
		} else if !e.IsDir() {
			addOwners(at+e.Name(), owners)
		} else if err := r.survey(ctx, snap, dir+e.Name()+"/", owners); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// errRestoring refuses a run, because the zeros of an incomplete restore would replace the good runs.
func errRestoring(dir string) error {
	return failed(causeRestoring, cli.Hint(
		fault.New("backup", fault.Refused, "the restore of %s is incomplete", cli.Printable(dir)),
		"complete the restore; or, to keep the files as they are, remove its RESTORE-INCOMPLETE file"))
}
