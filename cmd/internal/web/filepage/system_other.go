//go:build !linux

package filepage

import (
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// readNames calls visit with the names in a directory until it returns false.
func readNames(root *os.Root, visit func(name string, kind fs.FileMode) bool) error {
	d, err := root.Open(".")
	if err != nil {
		return err
	}
	defer d.Close()
	for {
		entries, err := d.ReadDir(4096)
		for _, e := range entries {
			if !visit(e.Name(), e.Type()) {
				return nil
			}
		}
		if err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
	}
}

// changeStamp returns a value that changes with a file or a directory.
func changeStamp(info os.FileInfo) [2]int64 { return [2]int64{info.ModTime().UnixNano()} }

// changeTime returns the time of a file's last change.
func changeTime(info os.FileInfo) time.Time { return info.ModTime() }

// pathOf returns the path of an open directory.
func pathOf(root *os.Root) (string, error) { return filepath.Abs(root.Name()) }

// isInSnapshot cannot tell here, so only the names on the way count.
func isInSnapshot(os.FileInfo) bool { return false }

func adviseSequential(*os.File) {}

const locateOnly = os.O_RDONLY

func openPlain(*os.Root, string, int) (*os.File, error) { return nil, errNoPlainWay }

func openPlainFrom(*os.File, string, int) (*os.File, error) { return nil, errNoPlainWay }
