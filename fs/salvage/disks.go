package salvage

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"dfs/blockstore/dirlock"
	"dfs/blockstore/disks"
	"dfs/net/fault"
)

// hasAny reports whether a directory has one of the names.
func hasAny(dir string, names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		_, err := os.Stat(filepath.Join(dir, name))
		return err == nil
	})
}

// addDisk takes the directory of a further disk that the user has named.
func (r *salvageRun) addDisk(path string) error {
	l, err := dirlock.Share(filepath.Join(path, disks.Folder, "LOCK"))
	if errors.Is(err, fault.Busy) {
		return fault.Advise(fault.New(op, fault.Busy, "a peer still uses the disk %s", path), "dfsd stop")
	}
	r.namedDisks = append(r.namedDisks, path)
	return l.Release()
}

// storeDirs returns the directories with segments.
func (r *salvageRun) storeDirs() (dirs []string) {
	for _, s := range r.peers {
		dirs = append(dirs, s.join("blocks"))
	}
	return append(dirs, r.furtherDirs...)
}

// findFurtherStores returns the folders of the disks in the lists of the data directories, and of the disks that the
// user has named. It notes the listed disks that it does not find.
func (r *salvageRun) findFurtherStores() (dirs []string) {
	var seen []fs.FileInfo
	foundDiskIDs := map[string]bool{}
	add := func(path string) {
		dir := filepath.Join(path, disks.Folder)
		info, err := os.Stat(dir)
		if err == nil && !slices.ContainsFunc(seen, func(o fs.FileInfo) bool { return os.SameFile(o, info) }) {
			seen = append(seen, info)
			dirs = append(dirs, dir)
			foundDiskIDs[disks.IDAt(path)] = true
		}
	}

	var listed []disks.DiskInfo
	for _, s := range r.peers {
		own, err := disks.ListOffline(s.path)
		if err != nil {
			r.report.addNote("the list of disks in %s cannot be read; name each disk as an argument", s.path)
		}
		listed = append(listed, own...)
	}

	for _, path := range r.namedDisks {
		add(path)
	}
	for _, d := range listed {
		add(d.Path)
	}

	for _, d := range listed {
		if !foundDiskIDs[d.ID] {
			r.report.addNote("the disk that was at %s is not there; if it is elsewhere, name it as an argument", d.Path)
		}
	}
	return dirs
}
