package driveadmin

import (
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"dfs/blockstore/crypt"
	"dfs/blockstore/disk"
	"dfs/cluster/people"
	"dfs/net/fault"
)

const peopleFile = "people"

// UIDRegisterFile is this peer's copy of the people.UnixIDRegistry.
type UIDRegisterFile struct {
	Dir    string
	Cipher *crypt.LocalCipher
	Log    *slog.Logger

	currentRegistry atomic.Value // a people.UnixIDRegistry; readers never wait for the disk

	changeMu               sync.Mutex
	savedRegistry          people.UnixIDRegistry
	loaded, lastSaveFailed bool
}

// Get returns the result of the last Change.
func (f *UIDRegisterFile) Get() people.UnixIDRegistry {
	reg, _ := f.currentRegistry.Load().(people.UnixIDRegistry)
	return reg
}

// Change replaces the register, unless fn fails. If the disk fails, the change holds, and the next one saves it.
func (f *UIDRegisterFile) Change(fn func(people.UnixIDRegistry) (people.UnixIDRegistry, error)) error {
	f.changeMu.Lock()
	defer f.changeMu.Unlock()
	err := f.load()
	reg, changeErr := fn(f.Get())
	if changeErr != nil {
		return changeErr
	}

	f.currentRegistry.Store(reg)
	if err == nil && !slices.Equal(reg, f.savedRegistry) {
		text, _ := json.Marshal(reg) // texts and numbers cannot fail
		if err = disk.Replace(f.Dir, peopleFile, f.Cipher.Seal(nil, text, []byte(peopleFile))); err == nil {
			f.savedRegistry = reg
		}
	}

	if err != nil && !f.lastSaveFailed {
		f.Log.Warn("cannot keep the list of people", "err", err)
	}
	f.lastSaveFailed = err != nil
	return fault.Wrap("list of people", err)
}

func (f *UIDRegisterFile) load() error {
	if f.loaded {
		return nil
	}
	path := filepath.Join(f.Dir, peopleFile)
	sealed, err := os.ReadFile(path)
	if err == nil {
		text, err := f.Cipher.Open(nil, sealed, []byte(peopleFile))
		if err != nil || json.Unmarshal(text, &f.savedRegistry) != nil {
			if err := disk.Rename(path, path+".damaged"); err != nil {
				return err
			}
			f.Log.Warn("the list of people is damaged; only the other peers still know former accounts")
		}
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	f.loaded = true
	f.currentRegistry.Store(f.Get().Merge(f.savedRegistry))
	return nil
}
