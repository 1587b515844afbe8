package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"dfs/blockstore/disk"
	"dfs/blockstore/disk/disktest"
	"dfs/net/fault"
)

var oldParts = []string{"flags.json", "identity/key", "journal/journal.00000000", "left", "log/1"}

func createOldDrive(t *testing.T) (data string) {
	data = t.TempDir()
	for _, name := range append(oldParts, "up.lock") {
		path := filepath.Join(data, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	return data
}

func countParts(dir string) (n int) {
	for _, name := range oldParts {
		if pathExists(filepath.Join(dir, name)) {
			n++
		}
	}
	return n
}

func TestPutAsideCanBeFinishedAfterPowerCut(t *testing.T) {
	data := createOldDrive(t)

	putAside := func(data string) {
		if _, err := PutAside(data, "old", []string{"up.lock"}); err != nil {
			t.Fatal(err)
		}
	}

	disktest.Attach(t, data).CutPowerAtEachSync(func() { putAside(data) }, func(crashDir string, done bool) {
		if !done && (RefuseIfHalfAside(crashDir) != nil || countParts(crashDir) == len(oldParts)) {
			putAside(crashDir)
		}
		inPlace, aside := countParts(crashDir), countParts(filepath.Join(crashDir, OldDrives, "old"))
		if inPlace != 0 || aside != len(oldParts) ||
			RefuseIfHalfAside(crashDir) != nil || !pathExists(crashDir+"/up.lock") {
			t.Errorf("done %v: %d parts are in place, and %d aside", done, inPlace, aside)
		}
	})
}

func TestDriveStaysWholeIfAPartCannotMove(t *testing.T) {
	data := createOldDrive(t)
	disktest.Attach(t, data).AddHook(func(c disk.Syscall) error {
		if c.Op == disk.OpRename && filepath.Base(c.Path) == "log" { // as for a mount point
			return syscall.EBUSY
		}
		return nil
	})

	if _, err := PutAside(data, "old", nil); err == nil || countParts(data) != len(oldParts) ||
		RefuseIfHalfAside(data) != nil {
		t.Errorf("%v, with %d parts in place", err, countParts(data))
	}
}

func TestAdviceNeverDeletesUnsentFiles(t *testing.T) {
	data := createOldDrive(t)
	for _, text := range []string{FarewellText(data), fault.NextStep(RefuseIfLeft(data))} {
		if strings.Contains(text, "rm -r") || !strings.Contains(text, "--put-aside") {
			t.Error(text)
		}
	}
}
