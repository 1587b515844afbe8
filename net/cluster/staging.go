package cluster

import "strings"

// The prefixes of the names under which dfs's own programs build a file or a tree in the drive, before they move it to
// its place.
const (
	RestorePrefix = ".dfs-restore-"
	UploadPrefix  = ".upload-"
)

// uploadRandom is the number of characters after UploadPrefix.
const uploadRandom = 26

// IsStaged reports whether a name is one of those.
func IsStaged(name string) bool {
	return strings.HasPrefix(name, RestorePrefix) ||
		(strings.HasPrefix(name, UploadPrefix) && len(name) == len(UploadPrefix)+uploadRandom)
}
