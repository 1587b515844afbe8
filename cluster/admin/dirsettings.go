package admin

import "context"

// SettingsLister is implemented by nodes that can list the settings of directories.
type SettingsLister interface {
	// TreeSettings returns the settings of a directory and, without onlyTop, of those below it. fault.NotDir.
	// First it lets all entries follow the new layouts of their directories, which otherwise takes minutes.
	TreeSettings(ctx context.Context, path string, onlyTop bool) (TreeSettings, error)
}

// TreeSettings lists the top of a tree with the layout and the trash time that apply there. Then follow the directories
// that have their own settings, each after those above it.
type TreeSettings struct {
	Directories []DirSettings `json:"directories"`
}

// DirSettings are the settings of a directory. Backups store them in this form.
type DirSettings struct {
	Path     Path        `json:"path"`             // relative to the top, which is "."
	Layout   string      `json:"layout,omitempty"` // "": that of the directory above
	Trash    string      `json:"trash,omitempty"`  // likewise
	Quota    QuotaLimits `json:"quota,omitzero"`
	Schedule string      `json:"schedule,omitempty"`  // of snapshots
	Excluded bool        `json:"excluded,omitempty"`  // from the schedules above
	SharedBy *uint32     `json:"shared_by,omitempty"` // the group of a shared folder, as files show it here
}

func (c *control) treeSettings(ctx context.Context, q question) (any, error) {
	return optional(c.node, func(l SettingsLister) (TreeSettings, error) {
		return l.TreeSettings(ctx, string(q.Path), q.Quick)
	})
}

// TreeSettings is SettingsLister.TreeSettings.
func (c *Client) TreeSettings(ctx context.Context, path string, onlyTop bool) (s TreeSettings, err error) {
	return s, c.askNewer(ctx, "treesettings", question{Path: Path(path), Quick: onlyTop}, &s)
}
