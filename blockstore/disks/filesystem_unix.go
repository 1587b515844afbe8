//go:build unix

package disks

import (
	"fmt"
	"os"
	"syscall"
)

// fileSystemOf returns a name that all directories of one file system share. If dir cannot be examined, the name is
// its own.
func fileSystemOf(dir string) string {
	info, err := os.Stat(dir)
	if err != nil {
		return dir
	}
	return fmt.Sprint(info.Sys().(*syscall.Stat_t).Dev)
}
