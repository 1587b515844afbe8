package disk

import (
	"errors"

	"golang.org/x/sys/unix"
)

var _ WritebackWaiter = file{}

// AwaitWriteback implements WritebackWaiter. The kernel reports a failed write once to each open file, and
// sync_file_range would use that report up. So AwaitWriteback opens the file again, and a Sync at the same time still
// fails.
func (f file) AwaitWriteback(off, n int64) error {
	fd, err := unix.Open(f.Name(), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	defer unix.Close(fd)
	err = retryOnEINTR(func() error { return unix.SyncFileRange(fd, off, n, unix.SYNC_FILE_RANGE_WAIT_BEFORE) })
	if errors.Is(err, unix.EIO) || errors.Is(err, unix.ENOSPC) {
		return err
	}
	return nil
}

func (f hangDetectingFile) AwaitWriteback(off, n int64) error {
	f.dir.writes.begin()
	defer f.dir.writes.end()
	return f.file.AwaitWriteback(off, n)
}
