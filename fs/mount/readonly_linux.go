package mount

import (
	"golang.org/x/sys/unix"

	"dfs/net/fault"
)

// SetFSReadOnly sets or clears the read-only flag of the file system that is mounted at point. The kernel then refuses
// writes through all of its mounts, and statfs(2) and the mount table show that. Each mount has a further flag of its
// own, which stays as it is. SetFSReadOnly returns fault.Busy while a file is open for writing or is open and deleted,
// and fault.Permission without root.
func SetFSReadOnly(point string, on bool) error {
	flag := "rw"
	if on {
		flag = "ro"
	}

	fs, err := unix.Fspick(unix.AT_FDCWD, point, unix.FSPICK_CLOEXEC|unix.FSPICK_SYMLINK_NOFOLLOW)
	if err == nil {
		defer unix.Close(fs)
		err = unix.FsconfigSetFlag(fs, flag)
	}
	if err == nil {
		err = unix.FsconfigReconfigure(fs)
	}
	return fault.WrapKind("mark "+point, kindOf(err), err)
}
