package trash

import (
	"regexp"
	"strings"

	"dfs/fs/meta"
	"dfs/net/cluster"
)

// A synced folder moves a file to a name of its own before it removes the file: see synced.StateDir. The name has the
// hash of the file's successor, or zeros, and ends with the name that the user knew.
const syncPrefix = ".dfs-sync-"

var displacedName = regexp.MustCompile(`(?s)^\.dfs-sync-[0-9a-f]{28}([0-9a-f]{12})\.(.+)$`)

// asKnown returns an entry as it would be if the user had removed or replaced the file on the drive itself.
func asKnown(e meta.Trashed) meta.Trashed {
	if e.Type == meta.Dir || !strings.HasPrefix(e.Name, syncPrefix) {
		return e
	}
	if m := displacedName.FindStringSubmatch(e.Name); m != nil && m[2] != "." && m[2] != ".." {
		if e.Name, e.Origin.Kind = m[2], meta.Superseded; strings.Trim(m[1], "0") == "" {
			e.Origin.Kind = meta.Deliberate
		}
	}
	return e
}

// internal reports whether a name was no part of the tree that the user knew. A restored folder must also lack the
// markers of synced folders. These then pause, and do not take files that the trash has dropped for removed.
func internal(name string) bool { return cluster.IsStaged(name) || strings.HasPrefix(name, syncPrefix) }
