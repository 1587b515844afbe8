package fuse

import (
	"sync"
	"unsafe"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"dfs/fs/vfs/readahead"
)

// go-fuse copies every reply into one buffer. That would add a tenth to the cost of a sequential read, whose bytes are
// in the read-ahead cache. So rawFS.Read leaves them out of the buffer, and the requestBuffer sends them from where
// they are.

// borrowedByBuffer has a *borrowedReadBytes for each READ that is between rawFS.Read and its reply. The key is the
// address of its buffer.
var borrowedByBuffer sync.Map

// borrowedReadBytes has the bytes that are missing in the buffer of a READ.
type borrowedReadBytes struct {
	readahead.Loan
	off int64
}

const outHeaderBytes = int(unsafe.Sizeof(fuse.OutHeader{}))

// takeBorrowedBytes returns the borrowed bytes of the READ that was answered into out, or nil. The caller must return
// them.
func takeBorrowedBytes(out []byte) *borrowedReadBytes {
	if l, ok := borrowedByBuffer.LoadAndDelete(&out[outHeaderBytes]); ok {
		return l.(*borrowedReadBytes)
	}
	return nil
}

// write writes a successful reply together with its lent bytes.
func (b *borrowedReadBytes) write(device int, reply []byte) (err error) {
	parts := append([][]byte{reply[:outHeaderBytes]}, b.Parts(b.off, reply[outHeaderBytes:])...)
	for err = unix.EINTR; err == unix.EINTR; {
		_, err = unix.Writev(device, parts)
	}
	return err
}
