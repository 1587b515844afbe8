package disk_test

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"dfs/blockstore/disk"
	"dfs/blockstore/disk/disktest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func contentOrNone(path string) string {
	b, err := os.ReadFile(path)
	if err != nil {
		return "none"
	}
	return string(b)
}

func TestPowerCutLeavesTheOldFileOrTheNewOne(t *testing.T) {
	machine := disktest.Attach(t, t.TempDir())
	dir := filepath.Join(machine.Root(), "a", "b")
	requireAtomic := func(file, before, after string, change func() error) {
		machine.CutPowerAtEachSync(func() { must(t, change()) }, func(crashDir string, done bool) {
			if got := contentOrNone(filepath.Join(crashDir, "a", "b", file)); got != after && (done || got != before) {
				t.Fatalf("%s is %q on its way from %q to %q; done: %v", file, got, before, after, done)
			}
		})
	}

	must(t, disk.MkdirAll(dir))
	requireAtomic("f", "none", "old", func() error { return disk.Replace(dir, "f", []byte("old")) })
	requireAtomic("f", "old", "new", func() error { return disk.Replace(dir, "f", []byte("new")) })
	requireAtomic("damaged-1/f", "none", "new", func() error { _, err := disk.Quarantine(dir, "f"); return err })
	requireAtomic("kept-1/f", "none", "new", func() error { return disk.KeepQuarantined(dir) })
	requireAtomic("kept-1/f", "new", "none", func() error { return disk.RemoveSynced(dir + "/kept-1/f") })

	for _, sync := range []func(disk.File) error{disk.File.Sync, disk.File.Refresh} {
		requireAtomic("g", "none", "new", func() error {
			d := &disk.HangDetectingDir{Dir: disk.Dir(dir)}
			f, err := d.Open("h", true)
			must(t, err)
			return errors.Join(f.WriteAll(0, []byte("new")), sync(f), f.Close(), disk.Rename(dir+"/h", dir+"/g"),
				d.Sync())
		})
	}
}

func TestNoRenameFollowsAFailedSync(t *testing.T) {
	machine := disktest.Attach(t, t.TempDir())
	must(t, disk.Replace(machine.Root(), "f", []byte("old")))

	machine.AddHook(func(c disk.Syscall) error {
		if c.Op == disk.OpSync {
			return syscall.EIO
		}
		return nil
	})

	err := disk.Replace(machine.Root(), "f", []byte("new"))
	names, _ := disk.Dir(machine.Root()).Names()
	if got := contentOrNone(machine.Root() + "/f"); !errors.Is(err, syscall.EIO) || got != "old" || len(names) != 1 {
		t.Errorf("%v; the file is %q among %v", err, got, names)
	}
}
