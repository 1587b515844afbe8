package vfs

import (
	"context"
	"sync/atomic"
)

// With one voter, a commit is on one disk, and is lost with that peer. So a write-through close of changed data waits
// for the second replica of the log, as an fsync does.

// dataChanges counts the changes of a file's contents. A background flush may have committed them before the close, so
// the buffer cannot tell whether the close must wait.
type dataChanges struct {
	made    atomic.Uint64 // incremented when a change is in the buffer or in the log
	secured atomic.Uint64 // a value of made that a close or an fsync has covered
}

// secureClose is the last step of a write-through close. The caller has read n.changes.made into made, and has then
// committed the file.
func (f *FS) secureClose(ctx context.Context, h *openHandle, made uint64) error {
	if !h.mode.Write || made <= h.node.changes.secured.Load() || !f.opts.HasOneVoter() {
		return nil
	}
	return f.secureChanges(ctx, h.node, made)
}

// secureChanges returns when the committed changes of n are on as many peers as its layout requires. They include the
// first made of n.changes.
func (f *FS) secureChanges(ctx context.Context, n *node, made uint64) error {
	if err := f.secureLogged(ctx, n); err != nil {
		return err
	}
	if err := f.secureNames(ctx, n.ino); err != nil {
		return err
	}

	n.changes.secured.Store(made) // a concurrent call may store a lower value, which only causes another wait
	return nil
}
