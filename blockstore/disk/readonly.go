package disk

import (
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"dfs/net/fault/oserr"
)

// ReadOnlyDir is a directory of the operating system that is never changed. Calls that would change it fail with EROFS.
// Where the system permits it, even the access times stay.
type ReadOnlyDir string

var _ Disk = ReadOnlyDir("")

func (ReadOnlyDir) Lock() (io.Closer, error) { return nil, syscall.EROFS }
func (ReadOnlyDir) Remove(string) error      { return syscall.EROFS }
func (ReadOnlyDir) Sync() error              { return syscall.EROFS }

// Entries returns all entries of the directory, in no order.
func (d ReadOnlyDir) Entries() ([]fs.DirEntry, error) {
	f, err := openNoAtime(string(d))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return f.ReadDir(0)
}

// Names implements Disk.
func (d ReadOnlyDir) Names() (names []string, err error) {
	entries, err := d.Entries()
	for _, e := range entries {
		if e.Type().IsRegular() {
			names = append(names, e.Name())
		}
	}
	return names, err
}

// Open implements Disk. It creates no file.
func (d ReadOnlyDir) Open(name string, _ bool) (File, error) {
	f, err := openNoAtime(filepath.Join(string(d), name))
	if err != nil {
		return nil, err
	}
	opened, err := newFile(f)
	if err != nil {
		return nil, err
	}
	return readOnlyFile{opened}, nil
}

// ReadAll returns the bytes of a small file.
func (d ReadOnlyDir) ReadAll(name string) ([]byte, error) {
	f, err := openNoAtime(filepath.Join(string(d), name))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(f)
}

// ReadFile returns at most limit bytes from the start of a file. Pages that the disk cannot read are zeros.
func (d ReadOnlyDir) ReadFile(name string, limit int64) ([]byte, error) {
	f, err := d.Open(name, false)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	b := make([]byte, min(size, limit))
	return b, ReadSkippingBadPages(f, b, 0)
}

// ReadSkippingBadPages fills b from off, which is the start of a page. Pages for which the disk reports EIO become
// zeros, so the caller must verify the bytes.
func ReadSkippingBadPages(f io.ReaderAt, b []byte, off int64) error {
	if _, err := f.ReadAt(b, off); !oserr.Is(err, syscall.EIO) {
		return err
	}
	for at := 0; at < len(b); at += sector {
		page := b[at:min(at+sector, len(b))]
		if _, err := f.ReadAt(page, off+int64(at)); oserr.Is(err, syscall.EIO) {
			clear(page)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// readOnlyFile hides the hints of its file. The system refuses writes, because the file is open only for reading.
type readOnlyFile struct{ File }

func (readOnlyFile) Sync() error    { return syscall.EROFS }
func (readOnlyFile) Refresh() error { return nil }

func openNoAtime(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|keepAccessTime, 0)
	if oserr.Is(err, syscall.EPERM) { // only the owner may use the flag
		return os.Open(path)
	}
	return f, err
}
