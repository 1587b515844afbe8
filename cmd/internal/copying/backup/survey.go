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

	var files, subdirs []string
	for _, e := range entries {
		switch {
		case r.isExcluded(dir + e.Name()):
		case e.IsDir():
			subdirs = append(subdirs, e.Name())
		default:
			files = append(files, e.Name())
		}
	}

	// The files come first, while the kernel still has their attributes from the listing.
	if len(files) > 0 {
		addFileOwners(ctx, openPath, files, owners)
	}
	for _, name := range subdirs {
		if ctx.Err() != nil {
			break
		}
		if err := r.scanSnapshot(ctx, snap, dir+name+"/", owners); err != nil {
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
