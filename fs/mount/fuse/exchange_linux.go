package fuse

import (
	"sync"
	"unsafe"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"dfs/fs/ledger"
	"dfs/fs/meta"
	"dfs/fs/mount/load"
)

// Codes of requests in the kernel's protocol.
const (
	opLookup      = 1
	opForget      = 2
	opGetattr     = 3
	opReadlink    = 5
	opSymlink     = 6
	opMknod       = 8
	opMkdir       = 9
	opUnlink      = 10
	opRmdir       = 11
	opRename      = 12
	opLink        = 13
	opOpen        = 14
	opRead        = 15
	opWrite       = 16
	opStatfs      = 17
	opRelease     = 18
	opGetxattr    = 22
	opListxattr   = 23
	opRemovexattr = 24
	opFlush       = 25
	opInit        = 26
	opReaddir     = 28
	opReleaseDir  = 29
	opSetLk       = 32
	opSetLkw      = 33
	opCreate      = 35
	opInterrupt   = 36
	opIoctl       = 39
	opNotifyReply = 41
	opBatchForget = 42
	opFallocate   = 43
	opReaddirPlus = 44
	opRename2     = 45

	opCopyFileRange = 47
)

const (
	headerBytes = 4096                          // more than any request or reply needs besides its data
	smallBytes  = 4096 + headerBytes            // a page, a path, or an inode with its name
	mediumBytes = 128<<10 + headerBytes         // a listing, an extended attribute, or a usual read
	largeBytes  = requestBytesMax + headerBytes // the kernel refuses to read a request into less
)

var (
	mediumBuffers  = sync.Pool{New: func() any { return new([mediumBytes]byte) }}
	largeBuffers   = sync.Pool{New: func() any { return new([largeBytes]byte) }}
	requestBuffers = sync.Pool{New: func() any { return new(requestBuffer) }}
)

// requestBuffer has the memory for one request and its reply. Thousands of requests may wait at once, so a
// requestBuffer gives its large buffer back after it has read a small request.
type requestBuffer struct {
	request           []byte
	largeBuf          *[largeBytes]byte // the memory of request; nil if smallIn suffices
	smallIn, smallOut [smallBytes]byte

	ledger    *ledger.Ledger // has the request until it is carried out; nil unless the kernel would not repeat it
	inboxLoan uint64

	appendRecord *ledger.Record // see noteAppend
}

func newRequestBuffer() *requestBuffer { return requestBuffers.Get().(*requestBuffer) }

func (r *requestBuffer) release() { requestBuffers.Put(r) }

// read waits for the next request. The caller must answer it.
func (r *requestBuffer) read(device int, l *ledger.Ledger) error {
	b := largeBuffers.Get().(*[largeBytes]byte)
	inbox, loan := l.BorrowInbox()
	n, err := readViaInbox(device, inbox, b[:])
	for err == unix.EINTR || err == unix.ENOENT { // ENOENT: the request's program was killed
		n, err = readViaInbox(device, inbox, b[:])
	}

	// The kernel would not repeat these requests after a crash, so they stay in the ledger until they are carried out.
	if err == nil && (isClose(b[:]) || isMappedWrite(b[:]) || isUnlock(b[:])) {
		r.ledger = l
		r.inboxLoan = loan
	} else {
		l.ReturnInbox(loan)
	}

	if err == nil && n > smallBytes {
		r.request = b[:n]
		r.largeBuf = b
		return nil
	}
	if err == nil {
		r.request = r.smallIn[:copy(r.smallIn[:], b[:n])]
	}
	largeBuffers.Put(b)
	return err
}

// readViaInbox reads a request into p. The kernel itself puts the beginning into inbox, unless that is nil.
func readViaInbox(device int, inbox *ledger.RequestInbox, p []byte) (int, error) {
	if inbox == nil {
		return unix.Read(device, p)
	}
	n, err := unix.Readv(device, [][]byte{inbox[:], p[len(inbox):]})
	copy(p, inbox[:])
	return n, err
}

// requestAs returns the request as the struct of its kind.
func requestAs[T any](x *requestBuffer) *T { return (*T)(unsafe.Pointer(&x.request[0])) }

// origin returns who sent the request.
func (r *requestBuffer) origin() requestOrigin {
	h := requestAs[fuse.InHeader](r)
	var size, flags uint32
	var lockedDir uint64
	switch h.Opcode {
	case opForget, opBatchForget, opRelease, opReleaseDir, opInterrupt:
		return requestOrigin{}
	case opCreate, opMknod, opMkdir, opSymlink, opLink, opUnlink, opRmdir, opRename, opRename2:
		lockedDir = h.NodeId
	case opRead:
		size = requestAs[fuse.ReadIn](r).Size
		flags = requestAs[fuse.ReadIn](r).Flags
	case opWrite:
		size = requestAs[fuse.WriteIn](r).Size
		flags = requestAs[fuse.WriteIn](r).Flags
	}
	// The kernel may send several large or direct transfers of one thread at once. All programs outside the daemon's
	// process namespace have the number 0.
	return requestOrigin{
		thread:    h.Pid,
		lockedDir: lockedDir,
		parallel:  size > mediumBytes || flags&unix.O_DIRECT != 0 || h.Pid == 0,
	}
}

// replyBytes returns the most bytes that the reply can have.
func (r *requestBuffer) replyBytes() int {
	var data uint32
	switch requestAs[fuse.InHeader](r).Opcode {
	case opRead, opReaddir, opReaddirPlus:
		data = requestAs[fuse.ReadIn](r).Size
	case opReadlink:
		data = meta.TargetMax
	case opGetxattr, opListxattr:
		data = requestAs[fuse.GetXAttrIn](r).Size
	case opIoctl:
		data = requestAs[fuse.IoctlIn](r).OutSize
	}
	return headerBytes + int(data)
}

// answer has protocol carry out the request, and writes the reply. Some kinds of requests get none.
func (r *requestBuffer) answer(device int, protocol *fuse.ProtocolServer, meter *load.Meter) (err error) {
	out := r.smallOut[:]
	if need := r.replyBytes(); need > mediumBytes {
		b := largeBuffers.Get().(*[largeBytes]byte)
		defer largeBuffers.Put(b)
		out = b[:]
	} else if need > smallBytes {
		b := mediumBuffers.Get().(*[mediumBytes]byte)
		defer mediumBuffers.Put(b)
		out = b[:]
	}

	uid := requestAs[fuse.InHeader](r).Uid
	r.aliasRoot()
	n, st := protocol.HandleRequest([][]byte{r.request}, [][]byte{out})
	if !st.Ok() { // without a reply, the program would wait for ever
		h := (*fuse.OutHeader)(unsafe.Pointer(&out[0]))
		*h = fuse.OutHeader{
			Length: uint32(unsafe.Sizeof(*h)),
			Status: -int32(st),
			Unique: requestAs[fuse.InHeader](r).Unique,
		}
		n = int(h.Length)
	}

	if meter.IsOn() {
		r.recordLoad(meter, uid, out[:n])
	}

	var borrowed *borrowedReadBytes
	if requestAs[fuse.InHeader](r).Opcode == opRead {
		borrowed = takeBorrowedBytes(out)
	}

	if isSetLock(r.request) { // until its reply, an unlock can still fail in a crash
		defer r.dropRequest()
	} else {
		r.dropRequest()
	}

	if borrowed != nil {
		defer borrowed.Return()
		if n > outHeaderBytes {
			return borrowed.write(device, out[:n])
		}
	}
	if n == 0 || (r.appendRecord != nil && sendCounted(device, out[:n], r.appendRecord)) {
		return nil
	}
	return writeReply(device, out[:n])
}

func writeReply(device int, reply []byte) (err error) {
	for err = unix.EINTR; err == unix.EINTR; {
		_, err = unix.Write(device, reply)
	}
	return err
}

// refuse answers the request with an error.
func (r *requestBuffer) refuse(device int) error {
	defer r.dropRequest()
	return refuseOne(device, r.request)
}

func (r *requestBuffer) dropRequest() {
	if r.largeBuf != nil {
		largeBuffers.Put(r.largeBuf)
	}
	r.ledger.ReturnInbox(r.inboxLoan)
	r.request = nil
	r.largeBuf = nil
	r.ledger = nil
}
