package admin

import "context"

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
	Commit   string      `json:"commit,omitempty"` // a rule for write-back caching: CommitWriteBack or CommitAuto
	Quota    QuotaLimits `json:"quota,omitzero"`
	Schedule string      `json:"schedule,omitempty"`  // of snapshots
	Excluded bool        `json:"excluded,omitempty"`  // from the schedules above
	SharedBy *uint32     `json:"shared_by,omitempty"` // the group of a shared folder, as files show it here
}

// TreeSettingsHandler collects the settings of directories.
type TreeSettingsHandler interface {
	// TreeSettings returns the settings of a directory and, without onlyTop, of those below it. fault.NotDir.
	// First it lets all entries follow the new layouts of their directories, which otherwise takes minutes.
	TreeSettings(ctx context.Context, path string, onlyTop bool) (TreeSettings, error)
}

var treeSettingsVerb = registerVerb(verbSpec[TreeSettingsHandler, TreeSettings]{
	name: "treesettings",
	answer: func(h TreeSettingsHandler, r verbCall) (TreeSettings, error) {
		return h.TreeSettings(r.ctx, r.path(), r.Quick)
	},
})

func (c *Client) TreeSettings(ctx context.Context, path string, onlyTop bool) (TreeSettings, error) {
	return treeSettingsVerb.call(ctx, c, verbArgs{Path: Path(path), Quick: onlyTop})
}
