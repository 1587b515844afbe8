package backups

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"

	"dfs/blockstore/disk"
	"dfs/cluster/admin"
)

const restoreSuffix = ".restore"

// UnfinishedRestore notes that this peer has begun a restore. The status needs it, because it cannot search the whole
// drive.
type UnfinishedRestore struct {
	Mark    admin.Path `json:"mark"`    // the file in the drive that exists until the restore is complete
	Command string     `json:"command"` // the arguments of dfsctl that resume it
}

func (r UnfinishedRestore) name() string { return ID("", string(r.Mark), "") + restoreSuffix }

// Save puts the note into a data directory.
func (r UnfinishedRestore) Save(dataDir string) error {
	raw, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return disk.Replace(filepath.Join(dataDir, Folder), r.name(), raw)
}

// Remove deletes the note. One that stays does no harm, because its mark is gone.
func (r UnfinishedRestore) Remove(dataDir string) {
	_ = disk.RemoveSynced(filepath.Join(dataDir, Folder, r.name()))
}

// Restores returns the notes in a data directory.
func Restores(dataDir string) (notes []UnfinishedRestore) {
	entries, _ := os.ReadDir(filepath.Join(dataDir, Folder)) // most peers have no such folder
	for _, e := range entries {
		if !strings.HasSuffix(e.Name(), restoreSuffix) {
			continue
		}
		var r UnfinishedRestore
		raw, err := os.ReadFile(filepath.Join(dataDir, Folder, e.Name()))
		if err == nil && json.Unmarshal(raw, &r) == nil {
			notes = append(notes, r)
		}
	}
	return notes
}
