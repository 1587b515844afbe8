package setup

import (
	"io/fs"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

func newFolderAccess(info fs.FileInfo) folderAccess {
	st := info.Sys().(*syscall.Stat_t)
	return folderAccess{info.IsDir(), st.Uid, st.Gid, info.IsDir() && info.Mode()&0o001 != 0}
}

// discardInput drops the keys that were typed before a question appeared.
func discardInput(tty *os.File) {
	_ = unix.IoctlSetInt(int(tty.Fd()), unix.TCFLSH, unix.TCIFLUSH) // the next read reports a broken terminal
}

// freeBytes returns the free space of a directory's disk, or 0.
func freeBytes(dir string) int64 {
	var st unix.Statfs_t
	if unix.Statfs(dir, &st) != nil {
		return 0
	}
	return int64(st.Bavail) * int64(st.Bsize)
}
