package disk

import (
	"os"

	"golang.org/x/sys/unix"
)

// AwaitThaw waits while the file system is frozen. It does not use the disk, which may stay asleep. It removes a
// directory that does not exist: the kernel waits for the thaw before it looks for the name.
func (d Dir) AwaitThaw() { _ = unix.Rmdir(d.path("await-thaw")) }

func (f hangDetectingFile) ReadUncached(b []byte, off int64, n int) ([]byte, bool) {
	f.dir.reads.begin()
	defer f.dir.reads.end()
	return f.file.ReadUncached(b, off, n)
}

// syncProbe is syncData for a file without a name.
func syncProbe(f *os.File) error {
	return retryOnEINTR(func() error { return unix.Fdatasync(int(f.Fd())) })
}
