package badger

import (
	"path/filepath"
	"syscall"
	"testing"

	"dfs/blockstore/disk"
	"dfs/blockstore/disk/disktest"
)

func machineWithPlainStore(t *testing.T) disktest.Machine {
	m := disktest.Attach(t, t.TempDir())
	s := openStore(t, m.Root(), Options{})
	commitVersion(t, s, 1)
	s.Close()
	return m
}

func TestEncryptedCopyIsNotUsedAfterAFailedSync(t *testing.T) {
	m := machineWithPlainStore(t)
	m.AddHook(func(c disk.Syscall) error {
		if c.Op == disk.OpSyncDir && filepath.Ext(c.Path) == ".new" {
			return syscall.EIO
		}
		return nil
	})

	if s, err := Open(m.Root(), encryptedOptions); err == nil {
		s.Close()
	}

	if generations, _ := filepath.Glob(m.Root() + "/0*"); len(generations) != 1 ||
		filepath.Base(generations[0]) != "000001" {
		t.Errorf("the generations are %v", generations)
	}
}

func TestPowerCutDuringEncryptionLeavesAGeneration(t *testing.T) {
	m := machineWithPlainStore(t)
	m.AddHook(func(disk.Syscall) error {
		if tables, _ := filepath.Glob(m.FilesAfterCut(disktest.SurvivalOdds{}) + "/00000[12]/*.sst"); len(tables) == 0 {
			t.Error("no table is left")
		}
		return nil
	})
	openStore(t, m.Root(), encryptedOptions).Close()
}
