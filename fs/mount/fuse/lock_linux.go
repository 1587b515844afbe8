package fuse

import (
	"context"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"

	"dfs/fs/lock"
	"dfs/fs/vfs"
)

// The kernel stores no locks for us. It sends a request for each, and names the owner by a number. For POSIX locks that
// is the number of the process's file table, for all others that of the open file. The end of a lock reaches us in two
// ways:
//
//	close(2) of a descriptor         FLUSH, with the number of the table: its POSIX locks on the file end.
//	                                 There is no FLUSH if the open was answered with NOFLUSH (vfs.OpenResult.Quiet)
//	end of the last descriptor       RELEASE: flocks and open file description locks of this open end, and POSIX
//	                                 locks that were taken only through it. Nobody waits for RELEASE: a lock ends a
//	                                 moment after the close, or much later if a mapping or another process still
//	                                 has the file open
//
// NOFLUSH is worth this rule. Opening, reading and closing a small file in the kernel's cache costs 67 us of processor
// time in all, and 80 with a FLUSH (measured with a Python program, and including this process's share).
//
// After a signal the kernel sends INTERRUPT for a waiting request. We reply with EINTR. If the program asked for a
// restart (SA_RESTART), the kernel sends the request again, and it queues anew.

// lockOf converts a request to the lock that it names.
func lockOf(in *fuse.LkIn) (l lock.Lock, ok bool) {
	l = lock.Lock{
		Owner: lock.Owner{ID: in.Owner},
		PID:   in.Lk.Pid,
		Whole: in.LkFlags&fuse.FUSE_LK_FLOCK != 0,
		Write: in.Lk.Typ == syscall.F_WRLCK,
		From:  in.Lk.Start,
		End:   in.Lk.End + 1,
	}
	if l.Whole {
		l.From = 0
		l.End = lock.EndOfAll
	}
	return l, l.Valid()
}

func (r *rawFS) GetLk(_ <-chan struct{}, in *fuse.LkIn, out *fuse.LkOut) fuse.Status {
	ctx := r.newRequestCtx(&in.InHeader)
	defer ctx.end()

	l, ok := lockOf(in)
	if !ok {
		return fuse.EINVAL
	}

	held, locked, err := r.fs.Locks().TestLock(ctx, vfs.Handle(in.Fh), l)
	switch {
	case err != nil:
		return ctx.status(err)
	case !locked:
		out.Lk = in.Lk
		out.Lk.Typ = syscall.F_UNLCK
	default:
		out.Lk = fuse.FileLock{Start: held.From, End: held.End - 1, Typ: syscall.F_RDLCK, Pid: held.PID}
		if held.Write {
			out.Lk.Typ = syscall.F_WRLCK
		}
	}
	return fuse.OK
}

func (r *rawFS) SetLk(_ <-chan struct{}, in *fuse.LkIn) fuse.Status {
	ctx := r.newRequestCtx(&in.InHeader)
	defer ctx.end()
	return r.setLock(ctx, in, false, nil)
}

// SetLkw waits for a lock until the program gets a signal, or the call or the connection ends.
func (r *rawFS) SetLkw(cancel <-chan struct{}, in *fuse.LkIn) fuse.Status {
	ctx := r.newRequestCtx(&in.InHeader)
	defer ctx.end()

	interrupt := make(chan struct{})
	ended := ctx.Done()
	go func() {
		defer close(interrupt)
		select {
		case <-cancel:
		case <-r.disconnected:
		case <-ended:
		}
	}()
	return r.setLock(ctx, in, true, interrupt)
}

func (r *rawFS) setLock(ctx *requestCtx, in *fuse.LkIn, wait bool, interrupt <-chan struct{}) fuse.Status {
	l, ok := lockOf(in)
	switch {
	case !ok:
		return fuse.EINVAL
	case in.Lk.Typ == syscall.F_UNLCK:
		return ctx.status(r.fs.Locks().Unlock(ctx, vfs.Handle(in.Fh), l))
	}

	err := r.fs.Locks().Lock(ctx, vfs.Handle(in.Fh), l, wait, interrupt)
	if err == nil {
		r.pushSizes(ctx)
	} else if ctx.Err() != nil {
		// The kernel turns EINTR into ERESTARTSYS (fuse_setlk), which is only for programs that have got a signal.
		return ctx.countFailure(fuse.Status(syscall.ENOLCK))
	}
	return ctx.countFailure(toStatus(err))
}

// unlockOnClose handles close(2) of a descriptor after its bytes were flushed. The POSIX locks of the owner end, even
// if the flush failed.
func (r *rawFS) unlockOnClose(ctx context.Context, in *fuse.FlushIn, flushErr error) error {
	if err := r.fs.Locks().UnlockOnClose(ctx, vfs.Handle(in.Fh), in.LockOwner); flushErr == nil {
		return err
	}
	return flushErr
}
