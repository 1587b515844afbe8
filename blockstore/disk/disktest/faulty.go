package disktest

import (
	"io"
	"sync/atomic"

	"dfs/blockstore/disk"
)

// Op names a call of Disk or File.
type Op string

// The calls that a test can fail. Close never fails.
const (
	Lock     Op = "lock"
	Names    Op = "names"
	Open     Op = "open"
	Create   Op = "create" // an Open that may create
	Remove   Op = "remove"
	SyncDir  Op = "sync of names"
	Read     Op = "read"
	Write    Op = "write"
	Truncate Op = "truncate"
	Allocate Op = "allocate"
	Size     Op = "size"
	Sync     Op = "sync"
	Refresh  Op = "refresh"
)

// Changes reports whether the call changes the disk or makes a change durable.
func (o Op) Changes() bool {
	switch o {
	case Lock, Names, Open, Read, Size:
		return false
	}
	return true
}

// Faulty returns d with faults. It calls fail before each call of d, in the goroutine that makes the call; an error
// from fail becomes the call's. A failed write has written none, a third, two thirds or all of its bytes, in turns.
// If d is a Memory, a failed sync leaves the bytes readable and never written out, as real systems do.
func Faulty(d disk.Disk, fail func(op Op, name string) error) disk.Disk {
	return &faultyDisk{inner: d, fail: fail}
}

type faultyDisk struct {
	inner        disk.Disk
	fail         func(Op, string) error
	failedWrites atomic.Int64
}

func (d *faultyDisk) Lock() (io.Closer, error) {
	if err := d.fail(Lock, ""); err != nil {
		return nil, err
	}
	return d.inner.Lock()
}

func (d *faultyDisk) Names() ([]string, error) {
	if err := d.fail(Names, ""); err != nil {
		return nil, err
	}
	return d.inner.Names()
}

func (d *faultyDisk) Open(name string, create bool) (disk.File, error) {
	op := Open
	if create {
		op = Create
	}
	if err := d.fail(op, name); err != nil {
		return nil, err
	}
	f, err := d.inner.Open(name, create)
	if err != nil {
		return nil, err
	}
	return &faultyFile{f, d, name}, nil
}

func (d *faultyDisk) Remove(name string) error {
	if err := d.fail(Remove, name); err != nil {
		return err
	}
	return d.inner.Remove(name)
}

func (d *faultyDisk) Sync() error {
	if err := d.fail(SyncDir, ""); err != nil {
		return err
	}
	return d.inner.Sync()
}

type faultyFile struct {
	file  disk.File
	owner *faultyDisk
	name  string
}

func (f *faultyFile) ReadAt(p []byte, off int64) (int, error) {
	if err := f.owner.fail(Read, f.name); err != nil {
		return 0, err
	}
	return f.file.ReadAt(p, off)
}

func (f *faultyFile) Size() (int64, error) {
	if err := f.owner.fail(Size, f.name); err != nil {
		return 0, err
	}
	return f.file.Size()
}

func (f *faultyFile) WriteAll(off int64, parts ...[]byte) error {
	err := f.owner.fail(Write, f.name)
	if err == nil {
		return f.file.WriteAll(off, parts...)
	}

	size := 0
	for _, p := range parts {
		size += len(p)
	}
	remaining := size * int(f.owner.failedWrites.Add(1)%4) / 3
	for _, p := range parts {
		n := min(remaining, len(p))
		if n == 0 || f.file.WriteAll(off, p[:n]) != nil {
			break
		}
		remaining -= n
		off += int64(n)
	}
	return err
}

func (f *faultyFile) Truncate(size int64) error {
	if err := f.owner.fail(Truncate, f.name); err != nil {
		return err
	}
	return f.file.Truncate(size)
}

func (f *faultyFile) Allocate(size int64) error {
	if err := f.owner.fail(Allocate, f.name); err != nil {
		return err
	}
	return f.file.Allocate(size)
}

func (f *faultyFile) Sync() error { return f.sync(Sync, f.file.Sync) }

func (f *faultyFile) Refresh() error { return f.sync(Refresh, f.file.Refresh) }

func (f *faultyFile) sync(op Op, call func() error) error {
	if err := f.owner.fail(op, f.name); err != nil {
		if m, ok := f.file.(*memFile); ok {
			m.loseDirtySectors()
		}
		return err
	}
	return call()
}

func (f *faultyFile) Close() error { return f.file.Close() }
