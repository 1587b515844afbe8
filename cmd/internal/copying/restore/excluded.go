package restore

import (
	"errors"
	"os"
	"path"
	"slices"
	"strings"

	"dfs/cluster/admin"
)

// ErrExcluded says that a restore would have to move or change one of Options.Excluded.
var ErrExcluded = errors.New("a directory that the snapshot leaves out is now in this place")

// isAboveExcluded reports whether one of Options.Excluded lies below a path, which is relative to the target.
func (c *copier) isAboveExcluded(relPath string) bool {
	return slices.ContainsFunc(c.Excluded, func(p admin.Path) bool { return strings.HasPrefix(string(p), relPath+"/") })
}

// keepExcludedDirs lets the excluded directories of dir stay. A directory above one stays as a whole if src, the
// snapshot's version of dir, lacks it. Otherwise it is restored in place itself.
func (c *copier) keepExcludedDirs(dir *inPlaceRestoreDir, src *openDir) error {
	for _, name := range dir.liveNames {
		relPath := path.Join(dir.relPath, name)
		liveEntry := dirEntry{dir.openDir, name}
		excluded := slices.Contains(c.Excluded, admin.Path(relPath))
		if !excluded && !c.isAboveExcluded(relPath) {
			continue
		}

		snapshotInfo, err := os.Lstat(dirEntry{src, name}.sysPath())
		switch {
		case errors.Is(err, os.ErrNotExist):
			dir.keepNames[name] = true
			c.LeftAlone = append(c.LeftAlone, liveEntry.path())
		case err != nil:
			return dirEntry{src, name}.wrapError(err)
		case excluded || !snapshotInfo.IsDir():
			return liveEntry.wrapError(ErrExcluded)
		}
	}
	return nil
}
