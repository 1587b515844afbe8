package disk

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"

	"dfs/net/fault"
)

func allocate(f *os.File, current, size int64) error {
	err := retryOnEINTR(func() error { return unix.Fallocate(int(f.Fd()), 0, current, size-current) })
	if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.ENOSYS) {
		return f.Truncate(size)
	}
	return err
}

// syncData syncs f. It fails for a removed file: its bytes go when the process ends, so syncing them promises
// nothing.
func syncData(f *os.File) error {
	err := syncConfirmed(f, func() error { return unix.Fdatasync(int(f.Fd())) })
	var st unix.Stat_t
	if err == nil {
		err = unix.Fstat(int(f.Fd()), &st)
	}
	if err == nil && st.Nlink == 0 {
		err = fault.New("sync", fault.NotExist, "%s was removed under this process", f.Name())
	}
	return err
}

// syncConfirmed runs a sync of f, and repeats it if the file system has stopped meanwhile. ext4 stops when its disk is
// unplugged. A sync that is under way may then succeed although its bytes are lost, and only later calls fail.
func syncConfirmed(f *os.File, sync func() error) error {
	if err := retryOnEINTR(sync); err != nil {
		return err
	}
	if _, err := unix.Fgetxattr(int(f.Fd()), "user.dfs.absent", nil); errors.Is(err, unix.EIO) {
		return retryOnEINTR(sync)
	}
	return nil
}

// dropPageCache drops the clean pages of f. Some file systems keep no pages; that is no error.
func dropPageCache(f *os.File) error {
	err := retryOnEINTR(func() error { return unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED) })
	if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.ENOSYS) {
		return nil
	}
	return err
}

func adviseWillNeed(f *os.File, off, n int64) {
	_ = retryOnEINTR(func() error { return unix.Fadvise(int(f.Fd()), off, n, unix.FADV_WILLNEED) })
}

func startWriteback(f *os.File, off, n int64) {
	_ = retryOnEINTR(func() error { return unix.SyncFileRange(int(f.Fd()), off, n, unix.SYNC_FILE_RANGE_WRITE) })
}

// adviseDontNeed widens the range to whole pages: the system ignores pages that the range covers only in part.
func adviseDontNeed(f *os.File, off, n int64) {
	page := int64(os.Getpagesize())
	end := (off + n + page - 1) &^ (page - 1)
	off &^= page - 1
	n = end - off
	_ = retryOnEINTR(func() error { return unix.Fadvise(int(f.Fd()), off, n, unix.FADV_DONTNEED) })
}

func retryOnEINTR(call func() error) error {
	for {
		if err := call(); !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

// writeParts writes all parts with one pwritev where it can, and writes the rest of a short write part by part.
func writeParts(f *os.File, off int64, parts [][]byte) error {
	n, err := unix.Pwritev(int(f.Fd()), parts, off)
	if err != nil && !errors.Is(err, unix.EINTR) {
		return err
	}
	n = max(n, 0)
	off += int64(n)
	for i, p := range parts {
		if n < len(p) {
			rest := append([][]byte{p[n:]}, parts[i+1:]...)
			return writeEach(f, off, rest)
		}
		n -= len(p)
	}
	return nil
}
