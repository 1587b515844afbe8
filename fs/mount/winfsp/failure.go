package winfsp

import "syscall"

// countedErrno returns the error that the metrics count for a result: one of mount.FailureErrnos, or another one, which
// is not counted. On Windows an unreachable cluster has numbers of its own.
func countedErrno(result int, windows bool) syscall.Errno {
	if !windows {
		return syscall.Errno(-result)
	}
	switch -result {
	case 5, 110, 126, 138: // EIO, EHOSTUNREACH, ENOTCONN, ETIMEDOUT
		return syscall.EIO
	case 28:
		return syscall.ENOSPC
	case 30:
		return syscall.EROFS
	}
	return 0
}
