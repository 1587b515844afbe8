package disktest

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"dfs/blockstore/disk"
	"dfs/net/testenv"
)

// Machine is a Driver that is attached for the length of a test.
type Machine struct {
	*Driver
	t testing.TB
}

// Attach follows the changes below root from now on. All earlier ones are durable.
func Attach(t testing.TB, root string) Machine {
	d := NewDriver(root)
	t.Cleanup(d.MakeDurable)
	t.Cleanup(disk.Attach(d))
	return Machine{d, t}
}

// FilesAfterCut returns a new directory with the files that a power cut would leave now.
func (m Machine) FilesAfterCut(odds SurvivalOdds) string {
	dir, err := os.MkdirTemp("", "dfs-left-") // t.TempDir may be below the root
	if err == nil {
		m.t.Cleanup(func() { os.RemoveAll(dir) })
		err = m.CopyCrashState(dir, odds)
	}
	if err != nil {
		m.t.Error(err)
	}
	return dir
}

// CutPower lets stop close all files, and then puts back those that were durable before.
func (m Machine) CutPower(stop func()) {
	crashDir := m.FilesAfterCut(SurvivalOdds{})
	stop()
	m.MakeDurable()
	m.Reboot()
	if err := NewDriver(crashDir).CopyCrashState(m.root, SurvivalOdds{}); err != nil {
		m.t.Fatal(err)
	}
}

// CutPowerAtEachSync calls check with several outcomes of a power cut before each sync of change, and after it is done.
func (m Machine) CutPowerAtEachSync(change func(), check func(crashDir string, done bool)) {
	rng := testenv.PCG(m.t, 1, 1)
	checkCuts := func(done bool) {
		for i := range 11 {
			check(m.FilesAfterCut(SurvivalOdds{float64(i) / 10, rng}), done)
		}
	}

	removeHook := m.AddHook(func(c disk.Syscall) error {
		if c.Op == disk.OpSync || c.Op == disk.OpSyncDir {
			checkCuts(false)
		}
		return nil
	})

	change()
	removeHook()
	checkCuts(true)
}

// MustBeDurable fails the test if a power cut could undo any change.
func (m Machine) MustBeDurable() {
	m.t.Helper()
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, f := range m.files {
		path, _ := os.Readlink(pathOf(f.File))
		m.t.Errorf("the bytes of %s are not synced", path)
	}
	for _, e := range slices.Concat(m.names...) {
		m.t.Errorf("the name %s in %s is not synced", e.name, e.parent.Name())
	}
}

// RewriteUnsynced writes the files in the root anew, like a process that is killed before it syncs anything.
func (m Machine) RewriteUnsynced() {
	d := disk.Dir(m.root)
	names, _ := d.Names()
	for _, name := range slices.DeleteFunc(names, func(name string) bool { return name == "LOCK" }) {
		b, err := disk.ReadOnlyDir(d).ReadAll(name)
		if err = errors.Join(err, os.Remove(filepath.Join(m.root, name))); err != nil {
			m.t.Fatal(err)
		}
		f, err := d.Open(name, true)
		if err == nil {
			err = errors.Join(f.WriteAll(0, b), f.Close())
		}
		if err != nil {
			m.t.Fatal(err)
		}
	}
}
