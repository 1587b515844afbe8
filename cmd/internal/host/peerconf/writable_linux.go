package peerconf

import (
	"errors"

	"golang.org/x/sys/unix"

	"dfs/net/fault"
	"dfs/net/fault/oserr"
)

// checkWritable reports whether this process may create files in dir.
func checkWritable(dir string) error {
	err := unix.Faccessat(unix.AT_FDCWD, dir, unix.W_OK|unix.X_OK, unix.AT_EACCESS)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, unix.EROFS):
		return fault.New("data directory", fault.ReadOnly, "%s is on a file system that takes no writes", dir)
	case errors.Is(err, unix.EIO):
		return fault.New("data directory", fault.ReadOnly, "the disk of %s has failed (%v)", dir, err)
	case errors.Is(err, unix.EACCES), errors.Is(err, unix.EPERM):
		return fault.New("data directory", fault.Permission, "%s is not writable for this user", dir)
	}
	return oserr.Wrap("data directory", err)
}
