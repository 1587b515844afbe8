package fuse

import (
	"context"
	"encoding/binary"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"

	"dfs/fs/ledger"
	"dfs/fs/meta"
	"dfs/fs/vfs"
)

// Most requests may fail in a crash, because their programs get the error. But the kernel ends a handle, or calls
// mapped pages clean, whatever the answer is. The ledger records such requests if no daemon has carried them out.

// isClose reports whether a request ends a handle, or the range locks of a process.
func isClose(request []byte) bool {
	op := binary.NativeEndian.Uint32(request[4:])
	return op == opRelease || op == opReleaseDir || op == opFlush
}

// isMappedWrite reports whether a request has pages that a program has changed through a map.
func isMappedWrite(request []byte) bool {
	native := binary.NativeEndian
	return native.Uint32(request[4:]) == opWrite && native.Uint32(request[60:])&fuse.WRITE_CACHE != 0
}

func isSetLock(request []byte) bool {
	op := binary.NativeEndian.Uint32(request[4:])
	return op == opSetLk || op == opSetLkw
}

// isUnlock reports whether a request gives up a range lock. An inbox is too short to tell, but keeps no other request
// about locks.
func isUnlock(request []byte) bool {
	native := binary.NativeEndian
	return isSetLock(request) && (len(request) == len(ledger.RequestInbox{}) ||
		(native.Uint32(request[72:]) == syscall.F_UNLCK && native.Uint32(request[80:])&fuse.FUSE_LK_FLOCK == 0))
}

// Flags of ledger.Closed. The record of a RELEASE has none.
const (
	flushOnly ledger.RecordFlags = 1 << iota
	unlockOnly
)

// recordUnfinished records a request that may not have been carried out.
func recordUnfinished(l *ledger.Ledger, request []byte) {
	switch native := binary.NativeEndian; {
	case isClose(request):
		l.Add(ledger.RecordContent{
			Kind:  ledger.Closed,
			ID:    native.Uint64(request[40:]),
			Count: native.Uint64(request[56:]),
			Flags: flushOnly.If(native.Uint32(request[4:]) == opFlush),
		})
	case isMappedWrite(request):
		vfs.NoteLoss(l, meta.Ino(native.Uint64(request[16:])))
	case isUnlock(request):
		l.Add(ledger.RecordContent{Kind: ledger.Closed, ID: native.Uint64(request[40:]), Flags: unlockOnly})
	}
}

// recordUnfinishedInboxes records the requests that the last daemon has left undone.
func recordUnfinishedInboxes(l *ledger.Ledger) {
	undone := l.UnfinishedRequests()
	for _, request := range undone.Inboxes {
		recordUnfinished(l, request[:])
	}
	if undone.Untraced {
		vfs.NoteLoss(l, 0)
	}
	l.BeginReading()
}

// finishCloses carries out the recorded requests. No lock may be granted meanwhile, because a FLUSH would end it.
func (r *rawFS) finishCloses(ctx context.Context) {
	for record, e := range r.ledger.All(ledger.Closed) {
		switch {
		case e.Has(flushOnly):
			_ = r.fs.Locks().UnlockOnClose(ctx, vfs.Handle(e.ID), e.Count) // a failed unlock is queued
		case e.Has(unlockOnly):
			r.fs.Locks().UnlockFailed(vfs.Handle(e.ID))
		default:
			r.release(e.ID)
		}
		r.ledger.Remove(record)
	}
}
