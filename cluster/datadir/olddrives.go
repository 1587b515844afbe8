package datadir

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"slices"

	"dfs/blockstore/disk"
	"dfs/net/fault"
)

const (
	// OldDrives has a whole data directory for each drive that this machine has put aside.
	OldDrives = "old-drives"

	asideStagingDir = OldDrives + "/unfinished" // no peer starts while it exists
)

// PutAside moves the contents of a stopped peer's data directory to OldDrives/name, and returns that path. The entries
// in keepNames are not moved. After an interruption, another call completes the move. If an entry cannot be moved, this
// call moves the others back.
func PutAside(data, name string, keepNames []string) (string, error) {
	const op = "put aside"
	staging := filepath.Join(data, asideStagingDir)
	target := filepath.Join(data, OldDrives, name)
	entries, err := os.ReadDir(data)
	if err == nil {
		err = disk.MkdirAll(staging)
	}
	if err != nil {
		return "", disk.WrapError(op, err)
	}

	var parts []string
	for _, e := range entries {
		if e.Name() != OldDrives && !slices.Contains(keepNames, e.Name()) {
			parts = append(parts, e.Name())
		}
	}

	if moved, err := moveParts(parts, data, staging); err != nil {
		_, undoErr := moveParts(parts[:moved], staging, data)
		_ = disk.Remove(staging) // fails unless it is empty
		return "", fault.Advise(disk.WrapError(op, errors.Join(err, undoErr)),
			"remove the cause and try again, or join with another --data")
	}

	err = cmp.Or(disk.Dir(staging).Sync(), disk.Dir(data).Sync())
	if err == nil {
		err = cmp.Or(disk.Rename(staging, target), disk.Dir(filepath.Dir(target)).Sync())
	}
	if err != nil {
		return "", disk.WrapError(op, err)
	}
	return target, nil
}

// moveParts returns the number of parts that it has moved. It replaces nothing: a name that is taken gets a suffix,
// because a refused start may have written a file again.
func moveParts(parts []string, from, to string) (int, error) {
	for i, part := range parts {
		target := filepath.Join(to, part)
		for pathExists(target) {
			target += ".again"
		}
		if err := disk.Rename(filepath.Join(from, part), target); err != nil {
			return i, err
		}
	}
	return len(parts), nil
}

// RefuseIfHalfAside returns an error if PutAside was interrupted in data.
func RefuseIfHalfAside(data string) error {
	if !pathExists(filepath.Join(data, asideStagingDir)) {
		return nil
	}
	return fault.Advise(fault.New("start", fault.Refused, "the old drive in %s is only partly put aside", data),
		"%s --yes", PutAsideCommand(data))
}

// PutAsideCommand returns the command that frees data for another drive, and deletes nothing.
func PutAsideCommand(data string) string { return "dfsd leave --put-aside --data " + data }

// HasOldDrives reports whether deleting data would also delete drives that were put aside.
func HasOldDrives(data string) bool { return pathExists(filepath.Join(data, OldDrives)) }

// OldDrivesIn returns the data directories of the drives that were put aside in data.
func OldDrivesIn(data string) (dirs []string) {
	entries, _ := os.ReadDir(filepath.Join(data, OldDrives)) // most peers have none
	for _, e := range entries {
		dirs = append(dirs, filepath.Join(data, OldDrives, e.Name()))
	}
	return dirs
}

func pathExists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
