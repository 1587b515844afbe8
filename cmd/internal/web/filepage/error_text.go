package filepage

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"strings"
	"syscall"

	"dfs/net/fault/oserr"
)

const driveDisconnected = "the server has lost its connection to the drive; try again later"

// errnoTexts explains the system's errors to visitors. If several errors match, the first one counts.
var errnoTexts = []struct {
	errno syscall.Errno
	text  string
}{
	{syscall.ENOTCONN, driveDisconnected},
	{syscall.ECONNABORTED, driveDisconnected},
	{syscall.ECONNRESET, "the connection was interrupted; try again"},
	{syscall.EPIPE, "the connection was interrupted; try again"},
	{syscall.ETIMEDOUT, "the drive did not respond in time; try again later"},
	{syscall.EIO, "the drive cannot read or write this right now; a machine may be offline"},
	{syscall.ESTALE, "the file or folder was just moved or replaced; try again"},
	{syscall.EAGAIN, "the file or folder is in use; try again later"},
	{syscall.EBUSY, "the file or folder is in use; try again later"},
	{syscall.EDQUOT, "the storage quota is used up"},
	{syscall.ENOSPC, "there is not enough free space"},
	{syscall.EFBIG, "the file is too large"},
	{syscall.EACCES, "permission denied"},
	{syscall.EPERM, "permission denied"},
	{syscall.EROFS, "this folder is read-only"},
	{syscall.ENOENT, "the file or folder does not exist"},
	{syscall.ENOTEMPTY, "the folder is not empty"},
	{syscall.EEXIST, "a file or folder with this name already exists"},
	{syscall.ENOTDIR, "this is not a folder"},
	{syscall.EISDIR, "this is a folder, not a file"},
	{syscall.ENAMETOOLONG, "the name is too long"},
	{syscall.ELOOP, "a symbolic link cannot be followed"},
	{syscall.EMFILE, "the server is too busy; try again later"},
}

// ErrorText returns the text of err for a visitor: without the paths of this machine, and with the system's error in
// plain words. Both servers show errors only through it.
func ErrorText(err error) string {
	if netErr, ok := errors.AsType[*net.OpError](err); ok && netErr.Op == "dial" { // the daemon's socket
		return driveDisconnected
	}
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok {
		return ErrorText(pathErr.Err)
	}
	if linkErr, ok := errors.AsType[*os.LinkError](err); ok {
		return ErrorText(linkErr.Err)
	}
	if callErr, ok := errors.AsType[*os.SyscallError](err); ok {
		return ErrorText(callErr.Err)
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return strings.Replace(err.Error(), errno.Error(), explainErrno(errno), 1)
	}
	return err.Error()
}

func explainErrno(errno syscall.Errno) string {
	for _, known := range errnoTexts {
		if oserr.Is(errno, known.errno) {
			return known.text
		}
	}
	return fmt.Sprintf("the server had an unexpected error (code %d)", uintptr(errno))
}
