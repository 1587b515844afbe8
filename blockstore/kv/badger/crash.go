package badger

import (
	"errors"
	"os"
	"path/filepath"

	"dfs/blockstore/disk"
	"dfs/net/fault"
)

// bootFile is the path of BOOT. The file exists while the store is open and holds the boot it was opened on; it is
// empty where that is unknown. Open finds it only after an unclean stop, and learns from it whether the machine may
// have crashed.

func (s *Store) bootFile() string { return filepath.Join(s.dir, "BOOT") }

func (s *Store) markOpen() error {
	err := writeSynced(s.bootFile(), []byte(s.boot))
	if err == nil {
		err = disk.Dir(s.dir).Sync()
	}
	return fault.Wrap("kv open", err)
}

func (s *Store) markClosed() error {
	err := os.Remove(s.bootFile())
	if err == nil {
		err = disk.Dir(s.dir).Sync()
	}
	return fault.Wrap("kv close", err)
}

// dropUnsynced removes the logs of badger's memtables if the machine may have crashed. They were never synced, so an
// earlier part may be missing while a later one is there. The tables alone are complete up to a version.
func (s *Store) dropUnsynced(dir string) error {
	was, err := os.ReadFile(s.bootFile())
	if errors.Is(err, os.ErrNotExist) {
		return nil // a clean stop, or the first start
	}
	if err != nil {
		return fault.Wrap("kv open", err)
	}
	if s.boot.Lasted(disk.Boot(was)) {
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

// writeSynced replaces a small file, whole or not at all.
func writeSynced(name string, data []byte) error {
	f, err := os.OpenFile(name+".new", os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	err = errors.Join(err, f.Sync(), f.Close())
	if err != nil {
		return err
	}
	return disk.Rename(name+".new", name)
}
