package disk

import (
	"os"

	"golang.org/x/sys/unix"
)

// CommitFreedSpace makes the file system of d count removed files as free space. btrfs does that only with its next
// commit, up to 30 s later.
func (d Dir) CommitFreedSpace() error {
	var st unix.Statfs_t
	if err := unix.Statfs(string(d), &st); err != nil || uint32(st.Type) != unix.BTRFS_SUPER_MAGIC {
		return err
	}
	f, err := os.Open(string(d))
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.Syncfs(int(f.Fd()))
}
