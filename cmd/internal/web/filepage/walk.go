package filepage

import (
	"errors"
	"io/fs"
	"os"
	"strings"
)

// os.Root opens each folder on the way to a name, which costs two requests to the daemon. The functions here give the
// same answers without that. Like os.Root, they begin at the root each time, and so notice every swap on the way.

// errNoPlainWay leaves a name to os.Root, which decides about symbolic links and words the errors.
var errNoPlainWay = errors.New("the way needs os.Root")

func hasFolders(name string) bool { return strings.Contains(name, "/") }

// Open is root.OpenFile for an existing name. A folder that is to be listed needs root.OpenFile, because Readdir would
// look its entries up by their paths.
func Open(root *os.Root, name string, flag int) (*os.File, error) {
	if hasFolders(name) {
		if f, err := openPlain(root, name, flag); err != errNoPlainWay {
			return f, err
		}
	}
	return root.OpenFile(name, flag, 0)
}

// Locate opens a folder only as the start of other calls. It may be unfit for reading and syncing.
func Locate(root *os.Root, dir string) (*os.File, error) { return Open(root, dir+"/.", locateOnly) }

// Lstat is root.Lstat.
func Lstat(root *os.Root, name string) (fs.FileInfo, error) {
	if !hasFolders(name) {
		return root.Lstat(name)
	}
	f, err := openPlain(root, name, locateOnly)
	if err == errNoPlainWay {
		return root.Lstat(name)
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return f.Stat()
}

// Stat is root.Stat.
func Stat(root *os.Root, name string) (fs.FileInfo, error) {
	info, err := Lstat(root, name)
	if err == nil && info.Mode()&fs.ModeSymlink != 0 {
		return root.Stat(name)
	}
	return info, err
}
