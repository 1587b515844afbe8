package fuse

import (
	"context"
	"unsafe"

	"github.com/hanwen/go-fuse/v2/fuse"

	"dfs/fs/mount/load"
	"dfs/fs/vfs/program"
)

// SampleLoad returns what each user and program has asked of this mount in the last seconds.
func (s *Server) SampleLoad(ctx context.Context) (load.Sample, error) { return s.load.Sample(ctx) }

func (s *Server) labelOf(thread uint32) program.Label { return s.raw.fs.Programs().Label(thread) }

// recordLoad counts the request. uid is the user that the kernel has named, which a squashed request no longer has.
func (r *requestBuffer) recordLoad(meter *load.Meter, uid uint32, reply []byte) {
	h := requestAs[fuse.InHeader](r)
	request := load.Request{UID: uid, Thread: h.Pid}
	body := reply[min(outHeaderBytes, len(reply)):] // empty after an error

	switch h.Opcode {
	case opForget, opBatchForget, opRelease, opReleaseDir, opInterrupt, opNotifyReply: // no program waits for these
		return
	case opRead:
		request.Read = uint32(len(body))
	case opWrite:
		request.Written = writtenBytes(body)
	case opCopyFileRange:
		request.Written = writtenBytes(body)
		request.Read = request.Written
	}

	if isMappedWrite(r.request) { // its header says root, whoever has changed the pages
		request.UID = load.NoUser
		request.Thread = 0
	}
	meter.Record(request)
}

// writtenBytes returns the count in the body of a reply to WRITE or COPY_FILE_RANGE.
func writtenBytes(body []byte) uint32 {
	if len(body) < int(unsafe.Sizeof(fuse.WriteOut{})) {
		return 0
	}
	return (*fuse.WriteOut)(unsafe.Pointer(&body[0])).Size
}
