package cli

import (
	"cmp"
	"path/filepath"
	"strings"

	"dfs/cluster/mountinfo"
)

// Mount is one of our mounts, as the kernel lists it.
type Mount struct {
	ID    string
	Point string // mount point
	Data  string // data directory of its peer
}

// FSType is the file system type of our mounts in the kernel's table. Their source is the data directory.
const FSType = "fuse.dfs"

// ParseMounts reads a table in the format of /proc/self/mountinfo and returns our mounts in its order. It skips lines
// that it does not understand.
func ParseMounts(table []byte) []Mount {
	var mounts []Mount
	all, _ := mountinfo.Parse(string(table))
	for _, m := range all {
		if m.Type == FSType {
			mounts = append(mounts, Mount{m.ID, m.Point, m.Source})
		}
	}
	return mounts
}

// Containing returns the mount that contains path, and the path within the drive. If mounts cover each other, the
// latest one counts, as in the kernel. path must be absolute and clean.
func Containing(mounts []Mount, path string) (m Mount, inside string, ok bool) {
	path = onePath(path)
	for _, c := range mounts {
		rest, within := strings.CutPrefix(path, strings.TrimSuffix(c.Point, "/"))
		if !within || rest != "" && rest[0] != '/' || ok && len(c.Point) < len(m.Point) {
			continue
		}
		rest = cmp.Or(rest, "/")
		m, inside, ok = c, rest, true
	}
	return m, inside, ok
}

// onePath writes a path of Windows as dfs does: with slashes, and the letter of its drive as a capital. Other paths
// stay as they are.
func onePath(path string) string {
	volume := filepath.VolumeName(path)
	return strings.ToUpper(volume) + filepath.ToSlash(path[len(volume):])
}
