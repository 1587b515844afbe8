package backup

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"dfs/cluster/admin"
	"dfs/cmd/internal/host/mounttab"
)

// emptyDepth is the number of levels of empty folders that a restore may replace, as in .Trash/1000/files.
const emptyDepth = 3

// RestoreTargetState says whether a directory can take a restore.
type RestoreTargetState int

const (
	SomeFiles  RestoreTargetState = iota // also if a part cannot be read
	NoFiles                              // at most empty folders, such as those of `dfsd setup`
	Unfinished                           // an interrupted restore, which is still closed to other users
)

// TargetStateOf reports whether a directory can take a restore.
func TargetStateOf(dir string) RestoreTargetState {
	entries, _ := os.ReadDir(dir) // hasOnlyFolders meets the same error
	if top, err := os.Stat(dir); err == nil && isClosedToOthers(top) && markedSnapshot(entries) != "" {
		return Unfinished
	}
	if hasOnlyFolders(dir, emptyDepth) {
		return NoFiles
	}
	return SomeFiles
}

func hasOnlyFolders(dir string, depth int) bool {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if depth == 0 || !e.IsDir() || !hasOnlyFolders(filepath.Join(dir, e.Name()), depth-1) {
			return false
		}
	}
	return err == nil
}

// removeEmptyFolders empties dir. A user may still be inside, so it follows no link, and calls only rmdir.
func removeEmptyFolders(dir *os.File, depth int) error {
	if depth == 0 {
		return nil
	}
	dirPath := mounttab.PathOfOpen(dir)
	entries, err := os.ReadDir(dirPath)
	for _, e := range entries {
		sub, _, err := mounttab.OpenInDrive(dirPath, e.Name(), false)
		if err == nil {
			err = errors.Join(removeEmptyFolders(sub, depth-1), sub.Close())
		}
		if err == nil {
			err = syscall.Rmdir(filepath.Join(dirPath, e.Name()))
		}
		if err != nil {
			return err
		}
	}
	return err
}

// InUse reports whether a repository has runs. It needs no password, so a remote one counts as soon as it exists.
func (r Repository) InUse(ctx context.Context) (bool, error) {
	if r.isLocal() {
		runs, err := os.ReadDir(filepath.Join(string(r), "snapshots"))
		if errors.Is(err, fs.ErrNotExist) {
			return false, nil
		}
		return len(runs) > 0, err
	}
	access := admin.BackupAccess{Password: []byte("does it exist?"), Env: StorageEnv(nil, os.Environ())}
	restic, err := newRestic(r, access, "", true, func(string) {})
	if err == nil {
		err = restic.open(ctx)
	}
	if cause := causeOf(err); cause == causeMissing || cause == causePassword {
		return cause == causePassword, nil
	}
	return err == nil, err
}
