package trash

import (
	"cmp"
	"path"
	"regexp"
	"strings"
	"sync"

	"dfs/fs/meta"
	"dfs/net/cluster"
)

// A synced folder moves a file to a name of its own before it removes the file: see synced.StateDir. The name has the
// hash of the file's successor, or zeros, and ends with the name that the user knew.
const syncPrefix = ".dfs-sync-"

var displacedName = regexp.MustCompile(`(?s)^\.dfs-sync-[0-9a-f]{28}([0-9a-f]{12})\.(.+)$`)

// withUserVisibleName returns an entry under the name that the user knew, if an editor or a synced folder had moved its
// file aside.
func withUserVisibleName(e meta.TrashEntry) meta.TrashEntry {
	if e.SavedAs == "" || isDisplaced(e) {
		return undisplaced(e)
	}
	e.Name = e.SavedAs
	e.Origin.Kind = meta.Superseded
	return e
}

// undisplaced returns an entry as it would be if the user had removed or replaced the file on the drive itself.
func undisplaced(e meta.TrashEntry) meta.TrashEntry {
	if e.Type == meta.Dir || !strings.HasPrefix(e.Name, syncPrefix) {
		return e
	}
	if m := displacedName.FindStringSubmatch(e.Name); m != nil && m[2] != "." && m[2] != ".." {
		e.Name = m[2]
		e.Origin.Kind = meta.Superseded
		if strings.Trim(m[1], "0") == "" {
			e.Origin.Kind = meta.Deliberate
		}
	}
	return e
}

// IsInternalName reports whether a name was no part of the tree that the user knew. A restored folder must also lack
// the markers of synced folders. These then pause, and do not take files that the trash has dropped for removed.
func IsInternalName(name string) bool {
	return cluster.IsStaged(name) || strings.HasPrefix(name, syncPrefix)
}

// InMarkerDir reports whether an entry lay in the directory of a synced folder's marker, as its .gitignore does.
func (e PathEntry) InMarkerDir() bool {
	return strings.HasPrefix(path.Base(path.Dir(e.Path)), syncPrefix)
}

const displacedNamesMax = 1 << 13 // several batches of a synced folder

// displacedNameIndexes has the log indexes at which the latest names for displaced files have appeared. A synced folder
// never writes under such a name, and it cannot see a write that comes between its last look and the removal.
type displacedNameIndexes struct {
	mu           sync.Mutex
	newer, older map[meta.NameInDir]uint64
}

// recordNames reports whether any of the changed names is such a name.
func (d *displacedNameIndexes) recordNames(names []meta.NameChange, index uint64) (found bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, n := range names {
		if !strings.HasPrefix(n.Name, syncPrefix) || !displacedName.MatchString(n.Name) {
			continue
		}
		if d.newer == nil || len(d.newer) >= displacedNamesMax {
			d.newer, d.older = map[meta.NameInDir]uint64{}, d.newer
		}
		e := meta.NameInDir{Dir: n.Dir, Name: n.Name}
		d.newer[e] = cmp.Or(d.newer[e], d.older[e], index)
		found = true
	}
	return found
}

// displacedAtIndex returns the log index at which the file of an entry was displaced, or else that of the entry.
func (d *displacedNameIndexes) displacedAtIndex(e meta.TrashEntry) uint64 {
	if d == nil {
		return e.Key.Index
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return min(cmp.Or(d.newer[e.NameInDir], d.older[e.NameInDir], e.Key.Index), e.Key.Index)
}
