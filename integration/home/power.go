//go:build linux

package home

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing/synctest"
)

// platters has the files of a machine's log and block stores as they were at their last syncs.
type platters struct {
	mu  sync.Mutex
	dir string // "": syncs are not followed, which saves a copy for each
}

// syncing implements node.Machine.Syncing.
func (m *Machine) syncing(path string) {
	m.platters.mu.Lock()
	defer m.platters.mu.Unlock()
	if m.platters.dir == "" {
		return
	}
	err := copySparse(path, m.platters.dir+strings.TrimPrefix(path, m.dir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		m.home.t.Error(err)
	}
}

// followSyncs sets the directory of the platters, and returns the previous one.
func (m *Machine) followSyncs(dir string) (was string) {
	m.platters.mu.Lock()
	defer m.platters.mu.Unlock()
	was, m.platters.dir = m.platters.dir, dir
	return was
}

// ExpectPowerCut returns a function that switches the machines off at one moment. They then lose the bytes that they
// have written since this call and have not synced.
func (h *Home) ExpectPowerCut(machines ...*Machine) (cut func()) {
	for _, m := range machines {
		m.followSyncs(m.Backup().dir)
	}
	return func() {
		synctest.Wait()
		var left []Backup
		for _, m := range machines {
			h.Logf("%s loses power", m)
			files := m.kill()
			h.Must(loseUnsynced(files.dir, m.followSyncs("")))
			left = append(left, files)
		}
		for i, m := range machines {
			m.bury(left[i])
		}
	}
}

// loseUnsynced puts back the synced versions of files. Key-value stores and journals drop their unsynced parts
// themselves, when they find that these are from another boot.
func loseUnsynced(dir, synced string) error {
	defer os.RemoveAll(synced)
	return filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		switch ext := filepath.Ext(path); {
		case err != nil:
			return err
		case e.Name() == "BOOT":
			return os.WriteFile(path, []byte("an earlier boot"), 0)
		case filepath.Base(filepath.Dir(path)) == "journal":
			return changeBoot(path)
		case ext == ".seg", ext == ".log":
			if err = os.Rename(synced+strings.TrimPrefix(path, dir), path); errors.Is(err, fs.ErrNotExist) {
				return os.Truncate(path, 0)
			}
		}
		return err
	})
}

// changeBoot names another boot in the header of a journal, see fs/delegate/journal.
func changeBoot(path string) error {
	const boot, sum = 13, 21
	b, err := os.ReadFile(path)
	if err != nil || len(b) < sum+4 || binary.LittleEndian.Uint64(b[boot:]) == 0 {
		return err
	}
	b[boot]++
	binary.LittleEndian.PutUint32(b[sum:], crc32.Checksum(b[:sum], crc32.MakeTable(crc32.Castagnoli)))
	return os.WriteFile(path, b, 0)
}
