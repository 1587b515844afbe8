package winfsp

import (
	"strings"
	"unicode/utf16"
	"unsafe"

	"dfs/fs/meta"
	"dfs/fs/vfs"
)

// driverRequest is the beginning of the driver's request to WinFsp's library (FSP_FSCTL_TRANSACT_REQ), which is a
// public interface. It says more than the FUSE calls that the library makes of it.
type driverRequest struct {
	_    uint32 // version and size
	kind uint32
	_    uint64 // hint

	// Only in a request to open:
	options uint32
	_       [3]uint32 // attributes, descriptor, padding
	_       [2]uint64 // allocation, token
	access  uint32
	_       [7]uint32

	nameOffset, nameBytes uint16 // of a path in the bytes after this structure, with its final zero
	_                     uint32
}

// Kinds of requests.
const (
	noRequest      = 0 // the call does not come from a program
	openRequest    = 1
	cleanupRequest = 3 // also deletes
	setInfoRequest = 8 // also renames
)

// Options and rights of a request to open.
const (
	writeThrough = 0x2

	readData, writeData, appendData = 0x1, 0x2, 0x4
	execute                         = 0x20       // of a directory: to pass through it
	anyAccess                       = 0x02000000 // MAXIMUM_ALLOWED
)

// refineMode adds the flags to m that WinFsp does not pass on.
func (r driverRequest) refineMode(m vfs.OpenMode) vfs.OpenMode {
	if r.kind == openRequest && m.Write {
		m.Read = m.Read || r.access&readData != 0 // WinFsp calls an open for reading and appending write-only
		m.Sync = r.options&writeThrough != 0
		// A handle that can read can be mapped, and the kernel may then write other handles' pages through it.
		m.Append = r.access&(readData|writeData|appendData|anyAccess) == appendData
	}
	return m
}

// readsContents reports whether an open for reading asks for the contents. Windows also opens a file to look at its
// attributes, or to rename or delete it, and WinFsp calls that reading.
func (r driverRequest) readsContents(typ meta.InodeType) bool {
	return r.kind != openRequest || r.access&(readData|anyAccess) != 0 || (typ != meta.Dir && r.access&execute != 0)
}

// keepsTarget reports whether a rename must not replace its target. The driver sends the caller's identity only with a
// rename that may replace; uid is -1 otherwise.
func (r driverRequest) keepsTarget(uid uint32) bool {
	return r.kind == setInfoRequest && uid == ^uint32(0)
}

// path returns the present path of the file that a request deletes or renames, and "" for other requests. The driver
// follows this machine's renames. r must point to the original, because the path lies behind it.
func (r *driverRequest) path() string {
	if (r.kind != cleanupRequest && r.kind != setInfoRequest) || r.nameBytes <= 2 {
		return ""
	}
	first := (*uint16)(unsafe.Add(unsafe.Pointer(r), unsafe.Sizeof(*r)+uintptr(r.nameOffset)))
	return strings.ReplaceAll(string(utf16.Decode(unsafe.Slice(first, r.nameBytes/2-1))), `\`, "/")
}
