package backup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"dfs/net/fault"
)

const incompleteText = `dfsctl backup restore has not completed this directory.
Files may be missing, and files of the right size may contain zeros instead of their data.
If the restore no longer runs, empty the directory and restore again.
`

// markIncomplete runs work with a warning file in dir, which stays unless work succeeds. restic gives each file its
// whole size at first, so the remains of a killed restore look complete. The name has the id of the snapshot, so that
// the snapshot cannot contain it.
func markIncomplete(dir, snapshot string, work func() error) error {
	mark := filepath.Join(dir, fmt.Sprintf("RESTORE-INCOMPLETE-%.8s.txt", snapshot))
	f, err := os.OpenFile(mark, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err == nil {
		_, err = f.WriteString(incompleteText)
		err = errors.Join(err, f.Sync(), f.Close())
	}
	if err != nil {
		return fault.Because(opRestore, fault.Other, err)
	}
	if err := work(); err != nil {
		return err
	}
	if err := os.Remove(mark); !errors.Is(err, os.ErrNotExist) {
		return fault.Because(opRestore, fault.Other, err)
	}
	return nil
}
