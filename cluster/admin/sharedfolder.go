package admin

import (
	"context"
	"fmt"
)

// ShareAsk says what Share does.
type ShareAsk struct {
	GID    uint32 `json:"gid"`
	Remove bool   `json:"remove,omitempty"`
	Yes    bool   `json:"yes,omitempty"` // also if the folder has private files
	DryRun bool   `json:"dry_run,omitempty"`
}

// States of a SharedFolder.
const (
	FolderShared   = "shared"
	FolderAdding   = "adding" // the command runs, or was interrupted
	FolderRemoving = "removing"
	FolderNone     = "none"
)

// SharedFolder is a directory in which a group has the rights of each file's owner.
type SharedFolder struct {
	Path  Path   `json:"path"`
	Ino   uint64 `json:"ino"`
	GID   uint32 `json:"gid"`
	Group string `json:"group"` // its name, or else its number
	State string `json:"state"`
}

// SharedFolders is a list of them.
type SharedFolders struct {
	Schema  int            `json:"schema"`
	Folders []SharedFolder `json:"folders"`
}

// Sharing is the outcome of Share. Its lists have at most SharingPaths paths, relative to the folder.
type Sharing struct {
	Schema int `json:"schema"`
	SharedFolder
	Done         bool   `json:"done"`    // otherwise nothing was changed
	Changed      int    `json:"changed"` // files and directories that were or would be converted
	Private      int    `json:"private"` // those of them that the group could not read before
	PrivatePaths []Path `json:"private_paths"`
	Linked       int    `json:"linked"` // names of files that keep their rights, because they have several
	LinkedPaths  []Path `json:"linked_paths"`
	OpenToOthers bool   `json:"open_to_others"` // the folder's mode lets everybody enter
	Unreachable  bool   `json:"unreachable"`    // the group may not enter a directory above it
}

// SharingPaths limits the lists of a Sharing.
const SharingPaths = 100

func (a ShareAsk) command() string {
	switch {
	case a.Remove:
		return "shared remove"
	case a.Yes:
		return fmt.Sprint("shared add --yes --group ", a.GID)
	}
	return fmt.Sprint("shared add --group ", a.GID)
}

// SharedFolderHandler manages shared folders. Their groups have the GIDs of this machine.
type SharedFolderHandler interface {
	// SharedFolders returns the folders that the caller can reach, sorted by their paths.
	SharedFolders(ctx context.Context) (SharedFolders, error)
	// Share declares a folder as shared, or ends that, and returns when all its files are converted. It can be
	// repeated. Errors: fault.NotDir; NotExist, also for ending what is not shared; Refused for the root and for nested
	// folders; Conflict.
	Share(ctx context.Context, path string, ask ShareAsk) (Sharing, error)
}

var sharedFoldersVerb = registerVerb(verbSpec[SharedFolderHandler, SharedFolders]{
	name:   "shared-list",
	access: checkedByNode,
	answer: withoutArgs(SharedFolderHandler.SharedFolders),
})

func (c *Client) SharedFolders(ctx context.Context) (SharedFolders, error) {
	return sharedFoldersVerb.call(ctx, c, verbArgs{})
}

var shareVerb = registerVerb(verbSpec[SharedFolderHandler, Sharing]{
	name: "share",
	action: func(q verbArgs) (auditedClusterChange, bool) {
		return auditedClusterChange{command: q.Share.command(), target: q.path()}, !q.Share.DryRun
	},
	answer: func(h SharedFolderHandler, r verbCall) (Sharing, error) { return h.Share(r.ctx, r.path(), r.Share) },
})

func (c *Client) Share(ctx context.Context, path string, ask ShareAsk) (Sharing, error) {
	return shareVerb.call(ctx, c, verbArgs{Path: Path(path), Share: ask})
}
