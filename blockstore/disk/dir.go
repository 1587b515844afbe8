package disk

import (
	"io"
	"os"
	"path/filepath"
	"slices"

	"dfs/blockstore/dirlock"
)

// Dir is a Disk in a directory of the operating system.
type Dir string

var _ Disk = Dir("")

func (d Dir) path(name string) string { return filepath.Join(string(d), name) }

// Lock implements Disk.
func (d Dir) Lock() (io.Closer, error) {
	if err := MkdirAll(string(d)); err != nil {
		return nil, err
	}
	l, err := dirlock.Acquire(string(d))
	if err != nil {
		return nil, err
	}
	return dirLock{l}, nil
}

type dirLock struct{ lock *dirlock.Lock }

func (h dirLock) Close() error { return h.lock.Release() }

// Names implements Disk. It keeps the access time, whose update would wake a sleeping disk.
func (d Dir) Names() ([]string, error) {
	names, err := ReadOnlyDir(d).Names()
	slices.Sort(names)
	return names, err
}

// Open implements Disk.
func (d Dir) Open(name string, create bool) (File, error) {
	flags := os.O_RDWR
	if create {
		flags |= os.O_CREATE
	}
	return OpenFile(d.path(name), flags)
}

// Remove implements Disk.
func (d Dir) Remove(name string) error { return Remove(d.path(name)) }

// Sync implements Disk: it makes the names in d durable.
func (d Dir) Sync() error {
	return Syscall{Op: OpSyncDir, Path: string(d)}.do(func() error { return syncDir(string(d)) })
}

func (f file) Size() (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

func (f file) WriteAll(off int64, parts ...[]byte) error {
	var n int64
	for _, p := range parts {
		n += int64(len(p))
	}
	return fileCall(f.File, OpWrite, off, n).do(func() error { return writeParts(f.File, off, parts) })
}

func (f file) ReadAt(p []byte, off int64) (n int, err error) {
	err = fileCall(f.File, OpRead, off, int64(len(p))).do(func() error {
		n, err = f.readAt(p, off)
		return err
	})
	return n, err
}

func (f file) Truncate(size int64) error {
	return fileCall(f.File, OpResize, size, 0).do(func() error { return f.File.Truncate(size) })
}

func (f file) Allocate(size int64) error {
	current, err := f.Size()
	if err != nil || current >= size {
		return err
	}
	return fileCall(f.File, OpResize, size, 0).do(func() error { return allocate(f.File, current, size) })
}

func (f file) Sync() error {
	return fileCall(f.File, OpSync, 0, 0).do(func() error { return syncData(f.File) })
}

func (f file) Refresh() error {
	if err := f.Sync(); err != nil {
		return err
	}
	return fileCall(f.File, OpDropCache, 0, 0).do(func() error { return dropPageCache(f.File) })
}

// ReadAhead implements PageCacheHinter.
func (f file) ReadAhead(off, n int64) { adviseWillNeed(f.File, off, n) }

// StartWriteback implements PageCacheHinter.
func (f file) StartWriteback(off, n int64) { startWriteback(f.File, off, n) }

// DropPages implements PageCacheHinter.
func (f file) DropPages(off, n int64) { adviseDontNeed(f.File, off, n) }

// writeEach writes the parts one by one.
func writeEach(w io.WriterAt, off int64, parts [][]byte) error {
	for _, p := range parts {
		n, err := w.WriteAt(p, off)
		if err != nil {
			return err
		}
		off += int64(n)
	}
	return nil
}
