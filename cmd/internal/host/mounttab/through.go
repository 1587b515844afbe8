package mounttab

import (
	"os"
	"path/filepath"
	"strings"
)

// linksMax is how many symbolic links the kernel follows in one path.
const linksMax = 40

// FirstOnPath returns the first of the mounts that opening path would enter, also by way of symbolic links. It touches
// nothing in these mounts, whose daemons may hang. path must be absolute.
func FirstOnPath(mounts []Mount, path string) (Mount, bool) {
	current, rest := splitRoot(path)
	for links := 0; len(rest) > 0 && links <= linksMax; {
		next := filepath.Join(current, rest[0])
		if m, _, ok := Containing(mounts, next); ok {
			return m, true
		}
		rest = rest[1:]
		target, err := os.Readlink(next)
		if err != nil {
			current = next
			continue
		}
		links++
		root, names := splitRoot(target)
		rest = append(names, rest...)
		if filepath.IsAbs(target) {
			current = root
		}
	}
	return Mount{}, false
}

// splitRoot returns the root of a path's volume, and the names in the path.
func splitRoot(path string) (root string, names []string) {
	volume := filepath.VolumeName(path)
	return volume + string(filepath.Separator), strings.Split(filepath.ToSlash(path[len(volume):]), "/")
}
