// Package disk is the only way in which the storage packages change files. The log and the block store use a flat
// directory and its files, behind two small interfaces (Disk and File; Dir is the real one). Small files are written
// with Replace.
//
// So a test can fail any system call, or cut the power between any two. Package disktest has a Disk in memory for one
// store, and an Interceptor for all files of a machine.
//
// After a loss of power, a name that was made or removed, and bytes and sizes that were written, may be old, new or
// torn (in sectors of 512 bytes) unless Disk.Sync, or File.Sync, returned nil after the change. Bytes that a failed
// Sync should have written are lost for good, though they can still be read: the system may have marked them as
// written, so that a second Sync succeeds and does nothing. After such a failure call Refresh before trusting what
// the file returns.
package disk

import (
	"io"
	"syscall"

	"dfs/net/fault"
	"dfs/net/fault/oserr"
)

// Disk is a flat directory. Safe for concurrent use.
type Disk interface {
	// Lock keeps other openings out until it is closed or its process ends; they get fault.Busy. It makes the
	// directory if there is none.
	Lock() (io.Closer, error)
	// Names returns the names of all files, in no order.
	Names() ([]string, error)
	// Open opens a file to read and write. With create it makes an empty file where there is none; without, it
	// returns os.ErrNotExist.
	Open(name string, create bool) (File, error)
	Remove(name string) error // os.ErrNotExist
	// Sync makes created and removed names durable.
	Sync() error
}

// File is an open file. Reads may run beside any other call; writes are for one goroutine at a time.
type File interface {
	io.ReaderAt
	io.Closer
	Size() (int64, error)
	// WriteAll writes the parts one behind the other, with one gathered write where the system offers it. After an
	// error any of the bytes may have been written.
	WriteAll(off int64, parts ...[]byte) error
	Truncate(size int64) error
	// Allocate makes the file at least size bytes long. New bytes are zero, and have room on the disk where the file
	// system can promise that.
	Allocate(size int64) error
	// Sync makes bytes and size durable.
	Sync() error
	// Refresh writes out unsynced bytes. From then on ReadAt answers from the disk, not from the system's memory.
	Refresh() error
}

// PageCacheHinter is implemented by files whose share of the page cache can be advised on. A hint promises nothing and
// loses nothing: the next Sync reports a disk error that a hint ran into.
type PageCacheHinter interface {
	ReadAhead(off, n int64)      // start reading this range: it will be needed soon
	StartWriteback(off, n int64) // start writing this range out, before a Sync waits for it
	DropPages(off, n int64)      // drop the written pages of this range: it will not be needed soon
}

// WritebackWaiter is implemented by files that can wait for the writes of StartWriteback.
type WritebackWaiter interface {
	File
	PageCacheHinter
	// AwaitWriteback waits while this range is being written out, if the system can tell. That makes nothing durable.
	// An error means that written bytes of the file are lost, as after a failed Sync.
	AwaitWriteback(off, n int64) error
}

// UncachedReader is implemented by files that can be read past the page cache.
type UncachedReader interface {
	// ReadUncached reads n bytes at off from the disk into a part of b, which has AlignSlack more, and returns that
	// part. ok is false if ReadAt must read them: they are in the page cache, the system cannot do that, or the read
	// has failed.
	ReadUncached(b []byte, off int64, n int) (data []byte, ok bool)
}

// AlignSlack is the room that ReadUncached needs to align the buffer, and both ends of the range.
const AlignSlack = 3 * sector

// sector is a multiple of the alignment that disks demand for reads past the page cache.
const sector = 4096

// WrapError gives a system error its fault kind, above all fault.NoSpace. WrapError of nil is nil.
func WrapError(op string, err error) error {
	if oserr.Is(err, syscall.ENOSPC, syscall.EDQUOT) {
		return fault.WrapKind(op, fault.NoSpace, err)
	}
	return fault.Wrap(op, err)
}
