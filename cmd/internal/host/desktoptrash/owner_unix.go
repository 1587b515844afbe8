//go:build unix

package desktoptrash

import (
	"io/fs"
	"os"
	"syscall"
)

func isOwnedByUser(info fs.FileInfo) bool {
	return int(info.Sys().(*syscall.Stat_t).Uid) == os.Getuid()
}
