package disks

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"dfs/blockstore/disk"
	"dfs/net/fault"
)

const (
	ListFile = "disks.json" // in the data directory
	Folder   = "dfs-blocks" // in the directory of a further disk: its store

	disksMax = 64 // further disks of a peer
)

// DiskSpec names a further disk.
type DiskSpec struct {
	Path  string `json:"path"`            // absolute
	Limit int64  `json:"limit,omitempty"` // bytes that it may take; 0: it follows the free space
}

// extraDisksFileContent is the content of ListFile.
type extraDisksFileContent struct {
	Schema int               `json:"schema"`
	Disks  []extraDiskRecord `json:"disks"`
	Given  []DiskSpec        `json:"given,omitempty"` // the settings that were applied; see Apply
}

// extraDiskRecord is a further disk in the list.
type extraDiskRecord struct {
	Store storeID `json:"store"`
	DiskSpec
	Removal *diskDrainRequest `json:"removal,omitempty"`
}

// diskDrainRequest is the order to empty a disk. It never changes.
type diskDrainRequest struct {
	Bytes int64 `json:"bytes"`           // on the disk when the removal began
	Force bool  `json:"force,omitempty"` // give up blocks that cannot be read
}

// storeID is segment.StoreIdentity.Store.
type storeID [16]byte

func (id storeID) String() string               { return hex.EncodeToString(id[:]) }
func (id storeID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

func (id *storeID) UnmarshalText(b []byte) error {
	if len(b) != hex.EncodedLen(len(id)) {
		return fault.New("store", fault.Invalid, "%q", b)
	}
	_, err := hex.Decode(id[:], b)
	return err
}

func readList(dataDir string) (list extraDisksFileContent, err error) {
	path := filepath.Join(dataDir, ListFile)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return list, nil
	}
	if err != nil {
		return list, fault.Wrap("disks", err)
	}
	switch err := json.Unmarshal(text, &list); {
	case list.Schema > 1:
		return list, fault.New("disks", fault.Unsupported, "%s was written by a newer version", path)
	case err != nil || list.Schema != 1:
		return list, fault.Advise(fault.New("disks", fault.Conflict, "%s is damaged", path),
			"remove that file, and name each disk again with --disk; their data is kept")
	}
	return list, nil
}

// ListOffline returns the further disks of a peer that does not run. Each is OK if it is in its directory, or else
// Missing.
func ListOffline(dataDir string) ([]DiskInfo, error) {
	list, err := readList(dataDir)
	var infos []DiskInfo
	for _, e := range list.Disks {
		info := DiskInfo{ID: e.Store.String(), DiskSpec: e.DiskSpec, State: OK}
		if !slices.ContainsFunc(list.Disks, func(other extraDiskRecord) bool { return IDAt(other.Path) == info.ID }) {
			info.State = Missing
			info.Problem = problemNotThere
		}
		infos = append(infos, info)
	}
	return infos, err
}

// IDAt returns the ID of the disk in a directory, or "".
func IDAt(path string) string {
	id, err := readIdentity(path)
	if err != nil {
		return ""
	}
	return storeID(id.Store).String()
}

// saveList writes the list as edit changes it, and leaves the members as they are. listMu is held.
func (s *Store) saveList(edit func([]extraDiskRecord) []extraDiskRecord) error {
	list := extraDisksFileContent{Schema: 1, Given: s.lastSettings, Disks: []extraDiskRecord{}}
	s.mu.Lock()
	for _, m := range s.members[1:] {
		list.Disks = append(list.Disks, m.extraDiskRecord)
	}
	s.mu.Unlock()
	if edit != nil {
		list.Disks = edit(list.Disks)
	}
	text, err := json.MarshalIndent(list, "", "  ")
	if err == nil {
		err = disk.Replace(s.opts.Data, ListFile, append(text, '\n'))
	}
	return disk.WrapError("save the list of disks", err)
}

// updateEntry changes the entry of m, first on disk. listMu is held.
func (s *Store) updateEntry(m *memberDisk, change func(*extraDiskRecord)) error {
	err := s.saveList(func(entries []extraDiskRecord) []extraDiskRecord {
		for i := range entries {
			if entries[i].Store == m.id {
				change(&entries[i])
			}
		}
		return entries
	})
	if err == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		change(&m.extraDiskRecord)
	}
	return err
}
