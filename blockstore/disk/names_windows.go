package disk

import (
	"errors"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/windows"

	"dfs/net/fault/oserr"
)

// Windows refuses to remove or replace a file that is open. Virus scanners and indexers open each new file for a
// moment, and so does a command that reads the peer's settings.
const (
	busyRetryTimeout  = 2 * time.Second
	busyRetryInterval = 20 * time.Millisecond
)

// retryWhileBusy repeats call for busyRetryTimeout while a file seems to be open elsewhere. An open target of a rename
// is reported as a missing right.
func retryWhileBusy(call func() error) error {
	for end := time.Now().Add(busyRetryTimeout); ; time.Sleep(busyRetryInterval) {
		if err := call(); !oserr.Is(err, syscall.EBUSY, syscall.EACCES) || time.Now().After(end) {
			return err
		}
	}
}

// rename is os.Rename that waits a moment for other programs to close the files, and writes through to the disk.
func rename(from, to string) error {
	source, err1 := windows.UTF16PtrFromString(from)
	target, err2 := windows.UTF16PtrFromString(to)
	err := errors.Join(err1, err2)
	if err == nil {
		err = retryWhileBusy(func() error {
			return windows.MoveFileEx(source, target, windows.MOVEFILE_REPLACE_EXISTING|windows.MOVEFILE_WRITE_THROUGH)
		})
	}
	if err != nil {
		return &os.LinkError{Op: "rename", Old: from, New: to, Err: err}
	}
	return nil
}

func remove(path string) error { return retryWhileBusy(func() error { return os.Remove(path) }) }

// OpenShared opens a file for reading, and lets others remove it meanwhile.
func OpenShared(path string) (*os.File, error) {
	h, err := openHandle(path, windows.GENERIC_READ, windows.FILE_ATTRIBUTE_NORMAL)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(h), path), nil
}

// openHandle opens an existing file or directory, and forbids others nothing.
func openHandle(path string, access, flags uint32) (windows.Handle, error) {
	const share = windows.FILE_SHARE_READ | windows.FILE_SHARE_WRITE | windows.FILE_SHARE_DELETE
	h := windows.InvalidHandle
	name, err := windows.UTF16PtrFromString(path)
	if err == nil {
		h, err = windows.CreateFile(name, access, share, nil, windows.OPEN_EXISTING, flags, 0)
	}
	if err != nil {
		return h, &os.PathError{Op: "open", Path: path, Err: err}
	}
	return h, nil
}

// syncDir flushes a directory, which needs a handle with a right to write. Microsoft does not document that, and some
// file systems refuse it. Such a refusal is no error.
func syncDir(path string) error {
	h, err := openHandle(path, windows.FILE_APPEND_DATA, windows.FILE_FLAG_BACKUP_SEMANTICS)
	if err == nil {
		f := os.NewFile(uintptr(h), path)
		err = errors.Join(f.Sync(), f.Close())
	}
	if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, windows.ERROR_INVALID_FUNCTION) ||
		errors.Is(err, windows.ERROR_INVALID_PARAMETER) || oserr.Is(err, syscall.EACCES, syscall.EBUSY) {
		return nil
	}
	return err
}
