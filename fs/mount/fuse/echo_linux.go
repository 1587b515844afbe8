package fuse

import (
	"bytes"
	"cmp"
	"context"
	"math"
	"os"
	"time"
	"unsafe"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"dfs/fs/meta"
	"dfs/fs/mount/echo"
	"dfs/fs/vfs"
)

// This file answers the requests of dfs-echo, and never changes the drive. A ghost is a fake inode whose name the
// kernel must not cache, so no other program gets to see it. DESIGN.md of fs/mount/echo has the rules.

// dummyHandle is the handle of a repeated open. No daemon knows it, so its RELEASE does nothing.
const dummyHandle = math.MaxUint64

var _ echo.WatchedMount = (*Server)(nil)

// UseEvents sets the queue of the events that will be repeated. Call it before Run.
func (s *Server) UseEvents(q *echo.Queue) { s.raw.events = q }

// Watches implements echo.WatchedMount.
func (s *Server) Watches() (map[meta.Ino]bool, time.Duration) { return echo.FindWatches(s.device) }

// Repeat implements echo.WatchedMount.
func (s *Server) Repeat(ctx context.Context, step echo.Step) error {
	return s.echoRunner.Repeat(ctx, step)
}

// intercept answers a request of dfs-echo. It returns nil if the request must be answered as usual.
func (s *Server) intercept(req *requestBuffer) (reply []byte) {
	h := requestAs[fuse.InHeader](req)
	if !s.echoRunner.Threads.Has(h.Pid) || isHarmless(req) {
		return nil
	}

	body := []byte(nil)
	err := error(unix.EAGAIN)
	if step := s.echoRunner.ActiveStepOf(h.Pid); step != nil {
		ctx := &requestCtx{raw: s.raw, requestStamp: requestStamp{h.Pid, time.Now()}}
		defer ctx.release()
		step.Lock()
		defer step.Unlock()
		if body, err = (stepResponder{s, step, ctx}).answer(req); err != nil {
			step.Refusal = err
		}
	}

	out := fuse.OutHeader{Unique: h.Unique}
	if err != nil {
		body = nil
		out.Status = -int32(errnoKeepingNames(h.Opcode))
	}
	out.Length = uint32(outHeaderBytes + len(body))
	return append(bytesOf(&out), body...)
}

// failReplays fails the requests of dfs-echo that wait for the drive.
func (s *Server) failReplays() {
	for _, c := range s.raw.waitingRequests.all() {
		if s.echoRunner.Threads.Has(c.thread) && c.opcode != opWrite { // those are the pages of other programs
			c.stop()
		}
	}
}

// errnoKeepingNames returns an error for a request after which the kernel keeps its real names. A look-up needs EINTR
// for that. But a removal or rename with EINTR may have happened, so the kernel would drop them.
func errnoKeepingNames(opcode uint32) unix.Errno {
	if opcode == opLookup {
		return unix.EINTR
	}
	return unix.EAGAIN
}

// isHarmless reports whether a request only reads, or is one that the kernel sends for other programs.
func isHarmless(req *requestBuffer) bool {
	switch requestAs[fuse.InHeader](req).Opcode {
	case opGetattr, opGetxattr, opForget, opBatchForget, opInterrupt, opRelease, opReleaseDir:
		return true
	}
	return isMappedWrite(req.request)
}

// stepResponder answers one request of a step.
type stepResponder struct {
	s *Server
	*echo.ActiveStep
	ctx *requestCtx
}

// answer returns the body of the reply. It fails for each request that is not the next one of the step.
func (r stepResponder) answer(req *requestBuffer) ([]byte, error) {
	h := requestAs[fuse.InHeader](req)
	node := meta.Ino(h.NodeId)
	op := h.Opcode

	switch {
	case op == opLookup && !r.Agreed:
		return r.answerPathLookup(h, entryOf(req))
	case op == opStatfs && !r.Agreed:
		return r.answerStatfs(node)
	case op == opLookup && r.Made && r.Dropped && entryOf(req) == r.To.NameInDir: // gives the kernel its entry back
		return r.answerPathLookup(h, r.To.NameInDir)
	case !r.Agreed, r.Made:
	case op == opLookup:
		return r.answerEventLookup(entryOf(req))
	case r.Call == echo.Create && (op == opMknod || op == opMkdir) && r.Absent:
		return r.finishCall(r.newGhostEntry())
	case r.Call == echo.Remove && (op == opUnlink || op == opRmdir) && r.Ghost,
		r.Call == echo.Move && op == opRename2 && r.Ghost && r.Absent:
		return r.finishCall(nil)
	case node != r.Ino:
	case op == opRemovexattr && entryOf(req).Name == echo.Attribute,
		r.Call == echo.Close && (op == opFallocate || op == opFlush):
		return nil, nil
	case r.Call == echo.Close && op == opOpen:
		const leavePages = fuse.FOPEN_DIRECT_IO | fuse.FOPEN_KEEP_CACHE | fuse.FOPEN_NOFLUSH
		return bytesOf(&fuse.OpenOut{Fh: dummyHandle, OpenFlags: leavePages}), r.checkClosed()
	}
	return nil, unix.EAGAIN
}

// entryOf returns the node of a request, and the name that follows its header.
func entryOf(req *requestBuffer) meta.NameInDir {
	name, _, _ := bytes.Cut(req.request[unsafe.Sizeof(fuse.InHeader{}):], []byte{0})
	return meta.NameInDir{Dir: meta.Ino(requestAs[fuse.InHeader](req).NodeId), Name: string(name)}
}

// answerPathLookup answers a look-up on the way to a place, truthfully.
func (r stepResponder) answerPathLookup(h *fuse.InHeader, e meta.NameInDir) ([]byte, error) {
	if pending, lookedUp := r.s.raw.events.IsNamePending(e); pending && !lookedUp && !r.Insist && e != r.To.NameInDir {
		return nil, echo.Early // the name would count as seen, which may cost its own event
	}

	var out fuse.EntryOut
	if st := r.s.raw.Lookup(nil, h, e.Name, &out); !st.Ok() {
		return nil, unix.Errno(st)
	}
	if squash := r.s.opts.Squash; squash != nil && squash() { // root must not find the name in the cache
		out.SetEntryTimeout(0)
	}
	return bytesOf(&out), nil
}

// answerStatfs lets the process make its call, if it has opened the right inode.
func (r stepResponder) answerStatfs(opened meta.Ino) ([]byte, error) {
	want := r.Ino
	if r.Call != echo.Touch && r.Call != echo.Close {
		want = cmp.Or(r.From.Dir, r.To.Dir)
	}
	if opened != want {
		return nil, unix.EAGAIN
	}

	if r.Call == echo.Close || (r.Call != echo.Touch && r.To.Dir != 0 && r.s.raw.fs.InUse(r.Ino)) {
		if err := r.readMagicBytes(); err != nil {
			return nil, err
		}
	}
	if r.Call == echo.Close { // the kernel blocks the start of a program even before it sends OPEN
		if err := r.checkClosed(); err != nil {
			return nil, err
		}
	}

	if r.From.Dir != 0 { // if a program here has used the name again, it is cached, and no look-up follows
		if n, err := r.s.raw.fs.NewestEntry(r.ctx, r.From.Dir, r.From.Name); err != nil || n.Ino != 0 {
			return nil, cmp.Or[error](err, echo.Outdated)
		}
	}

	r.Agreed = true
	return bytesOf(&fuse.StatfsOut{Files: r.Token}), nil
}

// checkClosed checks that the file is still as its writer has left it.
func (r stepResponder) checkClosed() error {
	n, _, err := r.s.raw.fs.Access(r.ctx, r.Ino)
	open, _ := r.s.raw.fs.BeingWritten([]meta.Ino{r.Ino})
	switch {
	case err != nil:
		return err
	case n.DataGen != r.DataGen:
		return echo.Outdated
	case !echo.CanReplayClose(&n) || r.mayBeProgram(&n) || len(open) > 0:
		return echo.InUse
	}
	return nil
}

// answerEventLookup shows a name as it was before the event, if the event is still true. The kernel holds the
// directory's lock from this request to the end of the call.
func (r stepResponder) answerEventLookup(e meta.NameInDir) ([]byte, error) {
	if r.Call == echo.Touch || r.Call == echo.Close || (e != r.From.NameInDir && e != r.To.NameInDir) {
		return nil, unix.EAGAIN
	}

	n, err := r.s.raw.fs.NewestEntry(r.ctx, e.Dir, e.Name)
	switch {
	case err != nil:
		return nil, err
	case e == r.From.NameInDir && n.Ino == 0:
		r.Ghost = true
		return r.newGhostEntry(), nil
	case e == r.From.NameInDir || n.Ino != r.Ino:
		return nil, echo.Outdated
	}

	if err := r.checkUnused(&n); err != nil {
		return nil, err
	}
	r.Absent = true
	return bytesOf(&fuse.EntryOut{}), nil
}

// finishCall notes the last request of a call. Further look-ups may hold the directory's lock, so they must not wait.
func (r stepResponder) finishCall(body []byte) ([]byte, error) {
	r.Made = true
	r.s.raw.dirUsers.blockingStep.CompareAndSwap(r.ActiveStep, nil)
	return body, nil
}

// mayBeProgram reports whether a file may be a program.
func (r stepResponder) mayBeProgram(n *meta.Inode) bool {
	return echo.IsExecutable(n) && r.NoProgram != n.DataGen+1
}

// readMagicBytes reads the first bytes of an executable file, without a trace.
func (r stepResponder) readMagicBytes() error {
	fs := r.s.raw.fs
	n, _, err := fs.Access(r.ctx, r.Ino)
	if err != nil || !echo.IsExecutable(&n) {
		return nil // the later checks report the error
	}

	o, err := fs.Open(r.ctx, r.Ino, vfs.OpenMode{Read: true, NoAtime: true})
	if err != nil {
		return err
	}
	defer fs.Release(o.Handle)
	head := make([]byte, echo.HeadBytes)
	got, err := fs.Read(r.ctx, o.Handle, 0, head)
	if err == nil && echo.IsNotProgram(string(head[:got])) {
		r.NoProgram = n.DataGen + 1
	}
	return err
}

// newGhostEntry returns the entry of a new ghost. It belongs to this user, so that the kernel lets it be moved and
// removed.
func (r stepResponder) newGhostEntry() []byte {
	out := fuse.EntryOut{NodeId: fakeBit | r.s.raw.renames.lastFakeIno.Add(1)}
	out.Ino = out.NodeId
	out.Nlink = 1
	out.Mode = unix.S_IFREG | 0o600
	if r.Dir {
		out.Mode = unix.S_IFDIR | 0o700
	}
	out.Uid = uint32(os.Geteuid())
	out.Gid = uint32(os.Getegid())
	out.SetAttrTimeout(time.Hour)
	return bytesOf(&out)
}
