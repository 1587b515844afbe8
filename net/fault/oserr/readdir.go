package oserr

import (
	"errors"
	"io/fs"
)

// IsEntryDenied reports whether os.File.Readdir has stopped at one entry that the user may not look up, such as a
// closed symbolic link in a snapshot. That call has returned the entries before it, and the next continues after it.
func IsEntryDenied(err error) bool {
	pathErr, ok := errors.AsType[*fs.PathError](err)
	return ok && pathErr.Op == "fstatat" && errors.Is(err, fs.ErrPermission)
}
