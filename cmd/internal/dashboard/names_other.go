//go:build !linux

package dashboard

import (
	"io"
	"os"
)

// canGoOn tells that readNames can begin where an earlier call has ended.
const canGoOn = false

// readNames calls visit with the names in a directory until it returns false.
func readNames(d *os.File, _ int64, visit func(name string, next int64) bool) error {
	for {
		some, err := d.Readdirnames(4096)
		for _, name := range some {
			if !visit(name, 0) {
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

// copyOwner does nothing: here a new file belongs to the user who made it.
func copyOwner(*os.File, os.FileInfo) {}
