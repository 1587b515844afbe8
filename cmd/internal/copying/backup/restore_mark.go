package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"sync"
	"time"

	"dfs/cmd/internal/cli"
	"dfs/fs/meta"
	"dfs/net/clock"
	"dfs/net/fault"
)

// An unfinished restore has a warning file, its mark. restic gives each file its whole size at first, so the remains of
// a killed restore look complete. The name has the id of the snapshot, so that the snapshot cannot contain it. The
// mark's mtime is the time until which the restore may have changed files.

const incompleteText = `dfsctl backup restore has not completed this directory.
Files may be missing, and files of the right size may contain zeros instead of their data.
If the restore no longer runs, repeat its command. Change nothing here until it is complete.
`

const (
	markRenewInterval = 2 * time.Second
	markMtimeLead     = 5 * time.Second // covers the writes between the last renewal and a kill
)

var markName = regexp.MustCompile(`^RESTORE-INCOMPLETE-([0-9a-f]{8})\.txt$`)

func markPath(dir, snapshot string) string {
	return filepath.Join(dir, fmt.Sprintf("RESTORE-INCOMPLETE-%.8s.txt", snapshot))
}

// markedSnapshot returns the beginning of the id in the newest mark, or "". Older ones are files of the backup.
func markedSnapshot(entries []fs.DirEntry) (id string) {
	var newest time.Time
	for _, e := range entries {
		if m := markName.FindStringSubmatch(e.Name()); m != nil && e.Type().IsRegular() {
			if info, err := e.Info(); err == nil && info.ModTime().After(newest) {
				id = m[1]
				newest = info.ModTime()
			}
		}
	}
	return id
}

// withIncompleteMark runs work with a mark, which stays unless work succeeds.
func withIncompleteMark(ctx context.Context, mark string, work func() error) error {
	f, err := os.OpenFile(mark, os.O_WRONLY|os.O_CREATE, 0o644)
	if err == nil {
		_, err = f.WriteString(incompleteText)
		err = errors.Join(err, f.Sync(), f.Close())
	}
	if err != nil {
		return fault.WrapKind(opRestore, fault.Other, err)
	}
	// After a failure the next restore takes more files for changed ones, which is safe.
	renew := func(ahead time.Duration) { _ = os.Chtimes(mark, time.Time{}, time.Now().Add(ahead)) }
	ctx, cancel := context.WithCancel(ctx)
	var renewer sync.WaitGroup
	renewer.Go(func() {
		for renew(markMtimeLead); clock.Sleep(ctx, markRenewInterval); renew(markMtimeLead) {
		}
	})

	err = work()
	cancel()
	renewer.Wait()
	if err != nil {
		renew(0)
		return err
	}

	if err := os.Remove(mark); !errors.Is(err, os.ErrNotExist) {
		return fault.WrapKind(opRestore, fault.Other, err)
	}
	return nil
}

// checkPartialRestore returns an error unless an interrupted restore is as it was left. Going on would overwrite later
// work. A folder that has only lost an entry counts too: its times no longer show whether it was moved here.
// shortenedFiles has the files whose ends a power cut has taken. That changes their ctime, but not their mtime.
func checkPartialRestore(mark, mount string, shortenedFiles map[string]bool) error {
	dir := filepath.Dir(mark)
	top, err := os.Stat(dir)
	markInfo, markErr := os.Lstat(mark)
	if err = errors.Join(err, markErr); err != nil {
		return fault.WrapKind(opRestore, fault.Other, err)
	}

	if !isClosedToOthers(top) {
		return cli.Hint(fault.New(opRestore, fault.NotEmpty, "%s has an incomplete restore, but other users may have "+
			"changed it", cli.Printable(dir)), "give a new or empty directory")
	}

	return filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || path == dir || path == mark {
			return fault.WrapKind(opRestore, fault.Other, err)
		}
		if e.IsDir() && filepath.Dir(path) == mount && meta.IsLostFound(e.Name()) {
			return fs.SkipDir // after a power cut, the peer itself puts restic's last bytes there
		}

		info, err := e.Info()
		if err == nil && shortenedFiles[path] && !info.ModTime().After(markInfo.ModTime()) {
			return nil
		}
		if err == nil && changeTime(info).After(markInfo.ModTime()) {
			return cli.Hint(fault.New(opRestore, fault.NotEmpty, "%s was changed after the restore stopped",
				cli.Printable(path)), "move it out of %s, and repeat the command", cli.ShellQuote(dir))
		}
		if err == nil && e.IsDir() && info.Mode()&0o100 == 0 && os.Geteuid() > 0 { // entering needs a chmod
			return fs.SkipDir
		}
		return fault.WrapKind(opRestore, fault.Other, err)
	})
}

// reopenPartialRestore lets restic write over an interrupted restore. Before 0.17 it fails at names that are
// write-protected, symbolic links, special files, or further names of a file.
func reopenPartialRestore(dir string) error {
	seen := map[uint64]bool{}
	return filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if !e.IsDir() && !e.Type().IsRegular() {
			return os.Remove(path)
		}

		info, err := e.Info()
		needed := fs.FileMode(0o600)
		if err == nil && e.IsDir() {
			needed = 0o700
			err = dropDefaultACL(path)
		}
		if err != nil {
			return err
		}

		if ino := linkedInode(info); seen[ino] {
			return os.Remove(path)
		} else if ino != 0 {
			seen[ino] = true
		}
		if info.Mode()&needed == needed {
			return nil
		}
		return os.Chmod(path, info.Mode()|needed)
	})
}
