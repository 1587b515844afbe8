//go:build !linux

package dashboard

import (
	"io"
	"os"
)

// readNames calls visit with the names in a directory until it returns false.
func readNames(in *os.Root, visit func(name string, dir bool) bool) error {
	d, err := in.Open(".")
	if err != nil {
		return err
	}
	defer d.Close()
	for {
		some, err := d.ReadDir(4096)
		for _, e := range some {
			if !visit(e.Name(), e.IsDir()) {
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

// changeOf returns a value that changes with the names in a directory.
func changeOf(dir os.FileInfo) [2]int64 { return [2]int64{dir.ModTime().UnixNano()} }

// copyOwner does nothing: here a new file belongs to the user who made it.
func copyOwner(*os.File, os.FileInfo) {}
