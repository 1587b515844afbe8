package winfsp

import (
	"log/slog"

	"dfs/fs/mount"
)

// Options are the options of a mount. The zero value works.
type Options struct {
	Source  string // shown in the table of mounts, if the system has one; default "dfs"
	Label   string // of the volume; default "dfs"
	Serial  uint32 // of the volume; 0: a new one at each mount
	Windows bool   // use the rules of Windows for names and owners; always set on Windows

	// Users are the SIDs that may use the drive on Windows, beside the system and administrators. The first one is
	// shown as the owner of all files.
	Users      []string
	AllowOther bool        // every account that is logged in to Windows may use the drive
	Squash     func() bool // true: this peer's role lacks the rights of root; nil: false

	// Person has the rights of every call, and owns new files. It needs Windows. With nil, modes bind nobody.
	Person *mount.WindowsUserIdentity

	Log *slog.Logger
}
