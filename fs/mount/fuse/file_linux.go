package fuse

import (
	"math"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"

	"dfs/fs/ledger"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/fs/vfs/refill"
)

func (r *rawFS) Create(_ <-chan struct{}, in *fuse.CreateIn, name string, out *fuse.CreateOut) fuse.Status {
	ctx := r.newRequestCtx(&in.InHeader)
	defer ctx.end()

	mode := modeOf(in.Flags)
	mode.KillPriv = in.OpenFlags&fuse.OPEN_KILL_SUIDGID != 0
	mode.PID = in.Pid
	caller := r.callerWithUmask(&in.InHeader, in.Umask)
	entry, opened, err := r.fs.Create(ctx, caller, meta.Ino(in.NodeId), name, in.Mode&07777, mode, &r.refs)
	if err != nil {
		return r.nameChangeStatus(ctx, err, nameInNode{in.NodeId, name})
	}

	r.fillEntry(ctx.requestStamp, &out.EntryOut, &entry)
	r.fillOpen(&out.OpenOut, entry.Inode.Ino, opened, mode, in.Flags)
	return fuse.OK
}

// Tmpfile is open(2) with O_TMPFILE. The kernel sends a name, which has no meaning.
func (r *rawFS) Tmpfile(_ <-chan struct{}, in *fuse.CreateIn, out *fuse.CreateOut) fuse.Status {
	ctx := r.newRequestCtx(&in.InHeader)
	defer ctx.end()

	mode := modeOf(in.Flags)
	mode.PID = in.Pid
	caller := r.callerWithUmask(&in.InHeader, in.Umask)
	entry, opened, err := r.fs.Tmpfile(ctx, caller, meta.Ino(in.NodeId), in.Mode&07777, mode, &r.refs)
	if err != nil {
		return ctx.status(err)
	}

	r.fillEntry(ctx.requestStamp, &out.EntryOut, &entry)
	r.fillOpen(&out.OpenOut, entry.Inode.Ino, opened, mode, in.Flags)
	return fuse.OK
}

func (r *rawFS) Open(_ <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	ctx := r.newRequestCtx(&in.InHeader)
	defer ctx.end()

	if err := r.checkSnapshotRead(ctx, &in.InHeader); err != nil {
		return ctx.status(err)
	}

	mode := modeOf(in.Flags)
	mode.KillPriv = in.Mode&fuse.OPEN_KILL_SUIDGID != 0
	mode.PID = in.Pid
	if r.canMapDirect {
		sinceChange := r.refs.sinceRemoteChange(meta.Ino(in.NodeId))
		mode.RecentlyChanged = sinceChange < busyDuration
		mode.Changing = sinceChange < changingDuration
	}

	opened, err := r.fs.Open(ctx, meta.Ino(in.NodeId), mode)
	if err != nil {
		return ctx.status(err)
	}
	r.fillOpen(out, ctx.node, opened, mode, in.Flags)
	return fuse.OK
}

// fillOpen fills the reply to an open. If the file is opened for appending, the reply turns off the kernel's page cache
// for this open. The kernel would cache appended bytes at the end of the file as it knows it. But another mount may
// append first, and the daemon then puts the bytes at a later offset.
func (r *rawFS) fillOpen(out *fuse.OpenOut, ino meta.Ino, opened vfs.OpenResult, mode vfs.OpenMode, flags uint32) {
	r.refs.update(ino, func(ref *inodeRef) { ref.wasOpened = true })
	out.Fh = uint64(opened.Handle)
	r.readahead.setWindowForOpen(opened.Distant)
	if opened.Direct || (mode.Write && flags&syscall.O_APPEND != 0) {
		out.OpenFlags |= fuse.FOPEN_DIRECT_IO | fuse.FOPEN_PARALLEL_DIRECT_WRITES
		r.directHandles.Store(out.Fh, r.ledger.Add(ledger.RecordContent{Kind: ledger.Direct, ID: out.Fh}))
	}
	if opened.KeepCache {
		out.OpenFlags |= fuse.FOPEN_KEEP_CACHE
	}
	if opened.NoFlush {
		out.OpenFlags |= fuse.FOPEN_NOFLUSH
	}
}

func (r *rawFS) Read(_ <-chan struct{}, in *fuse.ReadIn, buf []byte) (fuse.ReadResult, fuse.Status) {
	ctx := r.newRequestCtx(&in.InHeader)
	defer ctx.end()

	borrowed := &borrowedReadBytes{off: int64(in.Offset)}
	fillsPages := in.ReadFlags&fuse.READ_LOCKOWNER == 0
	if fillsPages {
		r.fs.PagesFilled(ctx.node, borrowed.off, borrowed.off+min(int64(in.Size), math.MaxInt64-borrowed.off))
		defer r.fs.Refills(ctx.node).BeginRead(in.Pid, borrowed.off, int(in.Size))()
	}

	n, err := r.fs.ReadLending(ctx, vfs.Handle(in.Fh), borrowed.off, buf[:min(len(buf), int(in.Size))],
		&borrowed.Loan, fillsPages)
	if !borrowed.Empty() {
		borrowedByBuffer.Store(&buf[0], borrowed)
	}
	if err != nil {
		return nil, ctx.status(err)
	}

	if n == 0 && in.Flags&syscall.O_DIRECT == 0 && r.mustFailPastEnd(in) {
		return nil, fuse.EINTR
	}
	r.meter.AddRead(n)
	return fuse.ReadResultData(buf[:n]), fuse.OK
}

// mustFailPastEnd reports whether a READ that found no bytes must fail with an error. Such a READ means that another
// mount has shortened the file since the kernel got its size. Normally the kernel takes an empty reply as the new end
// of the file. But if an invalidation has arrived during the READ, the kernel fills the page with zeros, and the
// program reads them. An error avoids the zeros. The program does not see the error, because the kernel treats the READ
// as a failed read-ahead, and asks again, page by page.
func (r *rawFS) mustFailPastEnd(in *fuse.ReadIn) bool {
	_, direct := r.directHandles.Load(in.Fh)
	return !direct && r.refs.mustFailEmptyRead(meta.Ino(in.NodeId), int64(in.Offset))
}

// Write answers WRITE. If it fails after some bytes were written, the reply is a short write.
func (r *rawFS) Write(_ <-chan struct{}, in *fuse.WriteIn, p []byte) (written uint32, _ fuse.Status) {
	ctx := r.newRequestCtx(&in.InHeader)
	defer ctx.end()

	off := int64(in.Offset)
	write := r.fs.Write
	appends := in.Flags&syscall.O_APPEND != 0
	direct := in.WriteFlags&fuse.WRITE_LOCKOWNER != 0 // the kernel names no owner for a transfer of cached pages
	switch {
	case in.WriteFlags&fuse.WRITE_CACHE != 0:
		write = r.fs.WriteMapped
		ctx.isMappedWrite = true
		appends = false // mapped bytes keep their offset
		defer r.fs.Refills(ctx.node).BeginMappedWrite(off, p)()
	case !direct || appends || in.Flags&syscall.O_DIRECT == 0: // otherwise the kernel itself drops the pages
		w := refill.NonMmapWrite{Thread: in.Pid, Off: off, Data: p, Direct: direct}
		end := r.fs.Refills(ctx.node).BeginWrite(ctx, w, ctx.dropRange)
		defer func() { end(int(written)) }()
	}

	if appends {
		off = vfs.AtEnd
	}
	n, err := write(ctx, vfs.Handle(in.Fh), off, p, in.WriteFlags&fuse.WRITE_KILL_SUIDGID != 0)
	if err != nil && n == 0 {
		return 0, ctx.status(err)
	}

	r.meter.AddWritten(n)
	return uint32(n), fuse.OK
}

// dropRange is a refill.DropFunc for the request's file.
func (c *requestCtx) dropRange(off, bytes int64) <-chan struct{} {
	begun := make(chan struct{})
	done := make(chan struct{})
	c.raw.invalidations.Go(func() {
		defer close(done)
		close(begun)
		_ = c.raw.notifier.invalInode(c.node, off, bytes) // fails if the mount has ended
	})
	<-begun // on a busy machine that takes time, which must not count as a wait for a lock
	return done
}

// Flush answers FLUSH, which the kernel sends at each close(2) of a descriptor. It flushes the file, and then ends the
// range locks of the closing process.
func (r *rawFS) Flush(_ <-chan struct{}, in *fuse.FlushIn) fuse.Status {
	ctx := r.newRequestCtx(&in.InHeader)
	defer ctx.end()
	return ctx.status(r.unlockOnClose(ctx, in, r.fs.Flush(ctx, vfs.Handle(in.Fh))))
}

func (r *rawFS) Fsync(_ <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	ctx := r.newRequestCtx(&in.InHeader)
	defer ctx.end()
	r.fs.Refills(ctx.node).AwaitDrops(ctx)
	return ctx.status(r.fs.Fsync(ctx, vfs.Handle(in.Fh)))
}

func (r *rawFS) Release(_ <-chan struct{}, in *fuse.ReleaseIn) { r.release(in.Fh) }

// release ends the handle of a file or directory. It may be repeated.
func (r *rawFS) release(handle uint64) {
	if record, direct := r.directHandles.LoadAndDelete(handle); direct {
		r.ledger.Remove(record.(*ledger.Record))
	}
	r.closeListing(handle)
	r.fs.Release(vfs.Handle(handle))
}
