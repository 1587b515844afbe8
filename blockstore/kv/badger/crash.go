package badger

import (
	"errors"
	"os"
	"path/filepath"

	"dfs/blockstore/disk"
	"dfs/net/fault"
)

const bootName = "BOOT"

// bootFile is the path of BOOT. The file exists while the store is open and holds the boot it was opened on; it is
// empty where that is unknown. Open finds it only after an unclean stop, and learns from it whether the machine may
// have crashed.
func (s *Store) bootFile() string { return filepath.Join(s.dir, bootName) }

func (s *Store) markOpen() error {
	return fault.Wrap("kv open", disk.Replace(s.dir, bootName, []byte(s.mountID)))
}

func (s *Store) markClosed() error {
	return fault.Wrap("kv close", disk.RemoveSynced(s.bootFile()))
}

// dropUnsynced removes the logs of badger's memtables if the machine may have crashed. They were never synced, so an
// earlier part may be missing while a later one is there. The tables alone are complete up to a version.
func (s *Store) dropUnsynced(dir string) error {
	mountID, err := os.ReadFile(s.bootFile())
	if errors.Is(err, os.ErrNotExist) {
		return nil // a clean stop, or the first start
	}
	if err != nil {
		return fault.Wrap("kv open", err)
	}
	if s.mountID.SameAs(disk.MountID(mountID)) {
		return nil // the process stopped but the machine did not: the page cache has all writes
	}
	logs, err := filesOf(dir, ".mem")
	if err == nil {
		err = removeAll(logs)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fault.Wrap("kv open", err)
	}
	if len(logs) > 0 {
		s.options.Log.Warn("kv: possible machine crash; reverted to the last flushed version", "dir", s.dir)
	}
	return nil
}
