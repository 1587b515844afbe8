// Package mounttab finds the drive's mounts on this machine, and the paths within them.
package mounttab

import (
	"cmp"
	"path/filepath"
	"strings"

	"dfs/cmd/internal/cli"
	"dfs/net/mountinfo"
)

// Mount is one of our mounts, as the kernel lists it.
type Mount struct {
	ID    string
	Point string // mount point
	Data  string // data directory of its peer
	// Root is the part of the drive that a bind mount shows; "": all of it. It may be out of date, see Locate.
	Root   string
	Device string // the same for a daemon's mount and its bind mounts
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
			mounts = append(mounts, Mount{m.ID, m.Point, m.Source, strings.TrimSuffix(m.Root, "/"), m.Device})
		}
	}
	return mounts
}

// Containing returns the mount that contains path, and the path below its mount point. If mounts cover each other, the
// latest one counts, as in the kernel. path must be absolute and clean. Locate returns the path within the drive.
func Containing(mounts []Mount, path string) (m Mount, below string, ok bool) {
	path = NormalizePath(path)
	for _, candidate := range mounts {
		rest, within := strings.CutPrefix(path, strings.TrimSuffix(candidate.Point, "/"))
		if !within || (rest != "" && rest[0] != '/') || (ok && len(candidate.Point) < len(m.Point)) {
			continue
		}
		rest = cmp.Or(rest, "/")
		m = candidate
		below = rest
		ok = true
	}
	return m, below, ok
}

// Locate returns the path within the drive for a path below the mount point. For a bind mount it asks the drive,
// because the kernel does not know when another machine has renamed or removed the bound directory.
func (m Mount) Locate(below string) (string, error) {
	if m.Root == "" {
		return below, nil
	}
	root, err := boundPath(m)
	if err != nil {
		return "", err
	}
	return filepath.Join(root, below), nil
}

// WholeDrive returns a mount that shows the whole drive of the peer in data. It prefers the one that the present daemon
// has made to bind mounts.
func WholeDrive(mounts []Mount, data string) (whole Mount, ok bool) {
	for _, m := range mounts {
		if m.Data == data && m.Root == "" && (!ok || (m.Device != whole.Device && IsDead(whole.Point))) {
			whole = m
			ok = true
		}
	}
	return whole, ok
}

// NormalizePath writes a path of Windows as dfs does: with slashes, and the letter of its drive as a capital. Other
// paths stay as they are.
func NormalizePath(path string) string {
	volume := filepath.VolumeName(path)
	return strings.ToUpper(volume) + filepath.ToSlash(path[len(volume):])
}

// RebindHint returns the next step for a bind mount whose daemon has ended.
func RebindHint(point string) string {
	return "stop the programs that use it, umount " + cli.ShellQuote(point) + ", and bind it again while the peer runs"
}

// IsBelow reports whether path lies below dir.
func IsBelow(dir, path string) bool {
	return strings.HasPrefix(path, strings.TrimSuffix(dir, string(filepath.Separator))+string(filepath.Separator))
}
