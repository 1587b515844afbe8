package mount

import (
	"path/filepath"
	"strings"
	"sync"
	"time"

	"dfs/net/mountinfo"
	"dfs/net/procstat"
)

// NestedMountFinder finds the file systems that are mounted inside a drive, in the mount namespaces of all processes
// that it can see. The kernel detaches such a file system when it drops a name on the way to it. It is safe for
// concurrent use.
type NestedMountFinder struct {
	point, device string

	mu         sync.Mutex
	lastResult NestedMounts
	searchedAt time.Time     // end of the last search
	searchTime time.Duration // about the shortest of the recent searches; longer ones have waited for a processor
}

// NestedMounts is the result of a search.
type NestedMounts struct {
	Any   bool            // a file system is mounted inside the drive, or is an overlay with a layer there
	Names map[string]bool // the elements of the paths within the drive at which one is mounted
	Bound map[string]bool // the names in the drive that are mounted elsewhere
}

// NewNestedMountFinder returns a NestedMountFinder for the drive with this mount point and device.
func NewNestedMountFinder(point, device string) *NestedMountFinder {
	return &NestedMountFinder{point: point, device: device}
}

// SearchThrottled searches, unless calls are so frequent that searches would take more than a twentieth of the time.
func (f *NestedMountFinder) SearchThrottled() NestedMounts {
	return f.cachedSearch(20, 0, 250*time.Millisecond)
}

// SearchNow always searches.
func (f *NestedMountFinder) SearchNow() NestedMounts { return f.search() }

// SearchLazily is SearchThrottled for regular checks. Its result may be a second old, and up to ten on a machine with
// many processes.
func (f *NestedMountFinder) SearchLazily() NestedMounts {
	return f.cachedSearch(500, time.Second, 10*time.Second)
}

func (f *NestedMountFinder) cachedSearch(costFactor, ageMin, ageMax time.Duration) NestedMounts {
	f.mu.Lock()
	defer f.mu.Unlock()
	if began := time.Now(); began.Sub(f.searchedAt) >= min(max(costFactor*f.searchTime, ageMin), ageMax) {
		f.lastResult = f.search()
		f.searchedAt = time.Now()
		f.searchTime = min(f.searchedAt.Sub(began), f.searchTime+f.searchTime/4+100*time.Microsecond)
	}
	return f.lastResult
}

func (f *NestedMountFinder) search() NestedMounts {
	pids, err := procstat.PIDs()

	// If /proc cannot be read, the safe answer is that there is such a mount.
	found := NestedMounts{Any: err != nil, Names: map[string]bool{}, Bound: map[string]bool{}}
	for _, table := range procstat.MountTables(pids) {
		f.collect(&found, table)
	}
	return found
}

// collect adds the mounts of one table that build on the drive.
func (f *NestedMountFinder) collect(found *NestedMounts, table []mountinfo.Mount) {
	drives := map[string]mountinfo.Mount{}
	for _, m := range table {
		if m.Device == f.device {
			drives[m.ID] = m
			found.Bound[filepath.Base(m.Root)] = true
		}
	}

	for _, m := range table {
		if drive, ok := drives[m.Parent]; ok {
			path := drive.Root + "/" + strings.TrimPrefix(m.Point, drive.Point)
			for name := range strings.FieldsFuncSeq(path, func(r rune) bool { return r == '/' }) {
				found.Any = true
				found.Names[name] = true
			}
		}
		if m.Type == "overlay" &&
			(strings.Contains(m.FSOptions, "="+f.point+"/") || strings.Contains(m.FSOptions, ":"+f.point+"/")) {
			found.Any = true
		}
	}
}
