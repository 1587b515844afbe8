package syncer

import "dfs/fs/synced"

// FolderConfig has the settings of a synced folder. Its paths are absolute, and have no symbolic links.
type FolderConfig struct {
	ID     string   `json:"id"`
	Local  string   `json:"local"`
	Drive  string   `json:"drive"` // in the mount
	Ignore []string `json:"ignore,omitempty"`
	Open   bool     `json:"open,omitempty"` // the user lets others enter the drive's side of a private folder
}

// Stopped is the state of a folder that no process keeps.
const Stopped synced.PairState = "stopped"

// FolderStatus describes a synced folder.
type FolderStatus struct {
	FolderConfig
	synced.PairReport
	Note string `json:"note,omitempty"` // for people: why changes are noticed late, or Exposed is unknown

	Exposed []ExposedPrivatePath `json:"exposed,omitempty"` // the commands of dfsctl sync fill it in
}

// ExposedPrivatePath is a directory or file that is private on this machine, but open to others on the drive.
type ExposedPrivatePath struct {
	Path    string `json:"path"`    // within the folder
	Readers string `json:"readers"` // for people
	Cure    string `json:"cure"`
	File    bool   `json:"file,omitempty"`
}
