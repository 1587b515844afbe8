package disktest

import (
	"os"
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
	t.Cleanup(d.Settle)
	t.Cleanup(disk.Attach(d))
	return Machine{d, t}
}

// Left returns a new directory with the files that a power cut would leave now.
func (m Machine) Left(luck Luck) string {
	dir, err := os.MkdirTemp("", "dfs-left-") // t.TempDir may be below the root
	if err == nil {
		m.t.Cleanup(func() { os.RemoveAll(dir) })
		err = m.Copy(dir, luck)
	}
	if err != nil {
		m.t.Error(err)
	}
	return dir
}

// CutPower lets stop close all files, and then puts back those that were durable before.
func (m Machine) CutPower(stop func()) {
	left := m.Left(Luck{})
	stop()
	m.Settle()
	m.Reboot()
	if err := NewDriver(left).Copy(m.root, Luck{}); err != nil {
		m.t.Fatal(err)
	}
}

// CutEverywhere calls check with several outcomes of a power cut before each sync of change, and after it is done.
func (m Machine) CutEverywhere(change func(), check func(left string, done bool)) {
	chance := testenv.PCG(m.t, 1, 1)
	cut := func(done bool) {
		for i := range 11 {
			check(m.Left(Luck{float64(i) / 10, chance}), done)
		}
	}
	remove := m.Before(func(c disk.Call) error {
		if c.Op == disk.OpSync || c.Op == disk.OpSyncDir {
			cut(false)
		}
		return nil
	})
	change()
	remove()
	cut(true)
}
