package restore

import (
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
)

// LeftoverStagingDirs are the private directories of other restores. They are reported and never removed, because such
// a restore may still run, also on another machine.
type LeftoverStagingDirs struct {
	Stages []string // they have only copies from a snapshot
	Asides []string // beside those, with entries that were present
}

func isStagingName(name string) bool { return strings.HasPrefix(name, stagePrefix) }
func isAsideName(name string) bool   { return strings.HasPrefix(name, asidePrefix) }

// collect adds the leftovers among the names of a directory, and returns their names.
func (l *LeftoverStagingDirs) collect(path string, names []string) (found []string) {
	if !slices.ContainsFunc(names, isStagingName) {
		return nil
	}
	for _, name := range names {
		list := &l.Stages
		if isAsideName(name) {
			list = &l.Asides
		} else if !isStagingName(name) {
			continue
		}
		found = append(found, name)
		if !slices.Contains(*list, filepath.Join(path, name)) {
			*list = append(*list, filepath.Join(path, name))
		}
	}
	return found
}

// collectIn adds the leftovers in a directory, if this user may list it.
func (l *LeftoverStagingDirs) collectIn(path string) {
	if d, err := openPath(path); err == nil {
		defer d.Close()
		names, _ := d.names()
		l.collect(path, names)
	}
}

// searchLeftovers looks beside the target and in its whole tree, of which a failed attempt has seen only a part.
func (c *copier) searchLeftovers(to string) {
	c.Left.collectIn(filepath.Dir(to))
	_ = filepath.WalkDir(to, func(path string, e fs.DirEntry, err error) error {
		if err == nil && e.IsDir() && isStagingName(e.Name()) {
			c.Left.collectIn(filepath.Dir(path))
			return fs.SkipDir
		}
		return c.ctx.Err()
	})
}
