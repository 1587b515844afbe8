package disks

import (
	"path/filepath"
	"slices"

	"dfs/blockstore/segment"
)

// CountDescriptors returns how many files a peer's disks keep open once they are full. It counts the first disk, the
// listed ones, and those that the settings add. It changes nothing.
func CountDescriptors(first DiskSpec, extraDisks []DiskSpec, free func(dir string) int64) (n int64) {
	limits := map[string]int64{filepath.Join(first.Path, "blocks"): first.Limit}
	list, _ := readList(first.Path) // Check reports the error
	for _, e := range list.Disks {
		limits[filepath.Join(e.Path, Folder)] = e.Limit
	}
	for _, setting := range extraDisks {
		if !slices.Contains(list.Given, setting) { // otherwise the list has it, unless it was changed or removed since
			limits[filepath.Join(setting.Path, Folder)] = setting.Limit
		}
	}
	for dir, limit := range limits {
		files, usedBytes := segment.Measure(dir)
		if limit == 0 {
			limit = DefaultCapacity(free(dir), usedBytes)
		}
		n += files + segment.FilesFor(max(0, limit-usedBytes), limit)
	}
	return n
}
