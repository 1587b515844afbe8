package syncer

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"dfs/blockstore/disk"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/pidlock"
	"dfs/net/fault"
)

const (
	settingsExt  = ".json"
	lockExt      = ".lock"
	socketExt    = ".sock"
	reportExt    = ".report"
	runLockFile  = "run.lock"
	editLockFile = "edit.lock"
)

// FolderStore has the synced folders of one user. It is not in ~/.config, which people copy to their other machines:
// two machines must not share the id of a folder.
type FolderStore struct {
	StateHome string // the value of XDG_STATE_HOME that leads to it
}

// UserStore returns the store of this user, which need not exist.
func UserStore() (FolderStore, error) {
	for _, dir := range []string{os.Getenv("XDG_STATE_HOME"), StoreInHome(os.Getenv("HOME")).StateHome} {
		if filepath.IsAbs(dir) {
			return FolderStore{dir}, nil
		}
	}
	return FolderStore{}, cli.Hint(fault.New("sync", fault.NotExist, "this user has no home directory"),
		"set HOME or XDG_STATE_HOME")
}

// StoreInHome returns the store of a user with that home directory, if the user does not set XDG_STATE_HOME.
func StoreInHome(home string) FolderStore { return FolderStore{filepath.Join(home, ".local", "state")} }

// Dir returns the directory with the store's files.
func (s FolderStore) Dir() string { return filepath.Join(s.StateHome, "dfs", "sync") }

func (s FolderStore) path(name string) string { return filepath.Join(s.Dir(), name) }

func (s FolderStore) create() error {
	return cli.Hint(disk.MkdirAll(s.Dir()), "make it writable, or set XDG_STATE_HOME")
}

// Folders returns the folders by their local paths. With an error it still returns those that it can read.
func (s FolderStore) Folders() (folders []FolderConfig, err error) {
	entries, err := os.ReadDir(s.Dir())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		id, ok := strings.CutSuffix(e.Name(), settingsExt)
		if !ok {
			continue
		}
		if f, loadErr := s.loadFolder(id); loadErr == nil {
			folders = append(folders, f)
		} else if !errors.Is(loadErr, fs.ErrNotExist) {
			err = loadErr
		}
	}
	slices.SortFunc(folders, func(a, b FolderConfig) int { return cmp.Compare(a.Local, b.Local) })
	return folders, err
}

func (s FolderStore) loadFolder(id string) (f FolderConfig, err error) {
	err = s.readJSON(id+settingsExt, &f)
	if err == nil && (f.ID != id || !filepath.IsAbs(f.Local) || !filepath.IsAbs(f.Drive)) {
		err = errors.New("these are not the settings of a synced folder")
	}
	if err != nil {
		err = fmt.Errorf("cannot read %s: %w", s.path(id+settingsExt), err)
	}
	return f, cli.Hint(err, "remove that file, and repeat dfsctl sync add, which deletes nothing")
}

func (s FolderStore) readJSON(name string, doc any) error {
	text, err := os.ReadFile(s.path(name))
	if err != nil {
		return err
	}
	return json.Unmarshal(text, doc)
}

func (s FolderStore) writeJSON(name string, doc any) error {
	text, err := json.Marshal(doc)
	if err != nil {
		return err
	}
	return disk.Replace(s.Dir(), name, append(text, '\n'))
}

// Lock keeps other commands from adding or removing folders.
func (s FolderStore) Lock() (*pidlock.Lock, error) {
	if err := s.create(); err != nil {
		return nil, err
	}
	lock, err := pidlock.Take(s.path(editLockFile))
	return lock, cli.Hint(err, "another command is adding or removing a folder; try again when it has ended")
}

// RunnerPID returns the process that is in Run, or 0.
func (s FolderStore) RunnerPID() int { return pidlock.Holder(s.path(runLockFile)) }
