//go:build linux || windows

package jail

import (
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
)

// lostDepthMax bounds the descriptors of a search. A deeper directory is named in place of its files.
const lostDepthMax = 16

// appendVisibleFiles appends the files and links below dir that are not hidden, up to LostFilesMax. It leaves out the
// directory with the path cache, and directories that cannot be read.
func appendVisibleFiles(names []string, dir *os.File, prefix, cache string) []string {
	entries, _ := dir.ReadDir(-1)
	slices.SortFunc(entries, func(a, b fs.DirEntry) int { return strings.Compare(a.Name(), b.Name()) })

	for _, entry := range entries {
		name := path.Join(prefix, entry.Name())
		switch {
		case len(names) >= LostFilesMax:
			return names
		case strings.HasPrefix(entry.Name(), "."), name == cache:
		case entry.IsDir() && strings.Count(name, "/") < lostDepthMax:
			child := openOwnSubdir(dir, entry.Name())
			names = appendVisibleFiles(names, child, name, cache)
			child.Close()
		case entry.Type()&(fs.ModeSocket|fs.ModeNamedPipe) == 0:
			names = append(names, name)
		}
	}
	return names
}
