package launch

import (
	"os"
	"path/filepath"
	"syscall"
)

// isMounted reports whether a file system is mounted at point.
func isMounted(point string) bool {
	info, err := os.Stat(point)
	if err != nil {
		return false
	}
	parent, err := os.Stat(filepath.Dir(point))
	return err == nil && info.Sys().(*syscall.Stat_t).Dev != parent.Sys().(*syscall.Stat_t).Dev
}
