//go:build unix

package disk

import (
	"cmp"
	"fmt"
	"os"
	"syscall"
)

// FileSystemOf returns a name that all directories of one file system share. If dir cannot be examined, the name is
// its own.
func FileSystemOf(dir string) string {
	info, err := os.Stat(dir)
	if err != nil {
		return dir
	}
	return cmp.Or(poolOf(dir), fmt.Sprint(info.Sys().(*syscall.Stat_t).Dev))
}
