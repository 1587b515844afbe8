package keeper

import "dfs/fs/synced"

// Folder has the settings of a synced folder. Its paths are absolute, and have no symbolic links.
type Folder struct {
	ID     string   `json:"id"`
	Local  string   `json:"local"`
	Drive  string   `json:"drive"` // in the mount
	Ignore []string `json:"ignore,omitempty"`
}

// Stopped is the state of a folder that no process keeps.
const Stopped synced.State = "stopped"

// Report describes a synced folder.
type Report struct {
	Folder
	synced.Report
	Note string `json:"note,omitempty"` // for people: why changes are noticed late
}
