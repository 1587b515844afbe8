package syncer

import "dfs/fs/synced"

// Folder has the settings of a synced folder. Its paths are absolute, and have no symbolic links.
type Folder struct {
	ID     string   `json:"id"`
	Local  string   `json:"local"`
	Drive  string   `json:"drive"` // in the mount
	Ignore []string `json:"ignore,omitempty"`
	Open   bool     `json:"open,omitempty"` // the user lets others enter the drive's side of a private folder
}

// Stopped is the state of a folder that no process keeps.
const Stopped synced.PairState = "stopped"

// Report describes a synced folder.
type Report struct {
	Folder
	synced.PairReport
	Note string `json:"note,omitempty"` // for people: why changes are noticed late, or Exposed is unknown

	Exposed []Exposure `json:"exposed,omitempty"` // the commands of dfsctl sync fill it in
}

// Exposure is a directory or file that is private on this machine, but open to others on the drive.
type Exposure struct {
	Path    string `json:"path"`    // within the folder
	Readers string `json:"readers"` // for people
	Cure    string `json:"cure"`
	File    bool   `json:"file,omitempty"`
}
