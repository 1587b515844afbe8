package vfs

import (
	"context"
	"math"
	"sync/atomic"

	"dfs/fs/meta"
	"dfs/fs/vfs/loss"
	"dfs/fs/writeback"
	"dfs/net/fault"
)

// Written bytes are late if their commit comes after a failed flush, a lost lease, an ended session, or a close that
// did not wait for it. They must never replace newer bytes of another mount, and go into a conflict copy instead
// (conflict.go). Package writeback decides that. This file tells it what other mounts have written.

// logRange is the range (from, to] of log indexes whose writes the nodes have been told of. A new range begins when a
// snapshot replaces the state.
type logRange struct {
	from atomic.Uint64
	to   atomic.Uint64 // 0: no entry was observed yet
}

// Applied tells the FS of the changes of a log entry. Call it in log order, after the state and the Coherence have got
// these changes. It does not block.
func (f *FS) Applied(changes ...meta.Change) {
	f.noteForeignWrites(changes)
	f.locks.Applied(changes...)
}

// Reset tells the FS that a snapshot has replaced the state, so that it has missed the changes of some entries.
func (f *FS) Reset() {
	f.outdateAllPages()
	f.writesSeen.to.Store(0)
	f.locks.Reset()
}

// noteRenewedLease resets leaseLosses if the mount has its lease again. Until then, every new change counts as late. It
// costs one atomic load while no lease is lost.
func (f *FS) noteRenewedLease() {
	if losses := f.leaseLosses.Load(); losses > 0 && (f.opts.HasLease == nil || f.opts.HasLease()) {
		f.leaseLosses.CompareAndSwap(losses, 0)
	}
}

// noteForeignWrites tells the nodes of the writes that other mounts have made in one log entry, and adds that entry to
// writesSeen.
func (f *FS) noteForeignWrites(changes []meta.Change) {
	var index uint64
	var written []*node
	for _, c := range changes {
		index = c.Index
		if len(c.Writes) == 0 || !f.isForeignSession(c.Session) {
			continue
		}
		for _, w := range c.Writes {
			f.files.mu.Lock()
			n := f.files.nodes[w.Ino]
			f.files.mu.Unlock()
			if n != nil {
				n.mu.Lock()
				n.file.NoteOtherWrite(index, w)
				n.spool.inherited.hear(c, w)
				n.flushProgress.Send() // a merge may wait for this write
				n.mu.Unlock()
				written = append(written, n)
			}
		}
	}

	for _, n := range written {
		n.mu.Lock()
		f.markSpoolChecked(n, index)
		n.mu.Unlock()
	}

	// The first entry after a start or a snapshot begins a new range.
	if f.writesSeen.to.Load() == 0 {
		f.writesSeen.from.Store(index - 1)
	}
	f.writesSeen.to.Store(index)
}

// isForeignSession reports whether a session is neither the present nor an earlier one of this daemon.
func (f *FS) isForeignSession(session uint64) bool {
	_, own := f.sessions.Load(session)
	return !own
}

// appliedIndex returns a log index that this peer had applied before the call, or 0 if it has no state yet.
func (f *FS) appliedIndex() uint64 {
	index := f.writesSeen.to.Load()
	if index == 0 {
		_ = f.withNewest(func(v meta.View) error { // without a state, all writes count as later ones
			index = v.Index()
			return nil
		})
	}
	return index
}

// writersOf returns whether another mount has written st last, and since which log index the nodes know all such
// writes. It also returns fault.Busy in the short time in which the state has that write, but its node has not been
// told yet.
func (f *FS) writersOf(st meta.Inode) (writeback.Writers, error) {
	w := writeback.Writers{
		OtherWroteLast: st.Writer != 0 && f.isForeignSession(st.Writer),
		HeardFrom:      math.MaxUint64,
	}
	if to := f.writesSeen.to.Load(); to != 0 {
		w.HeardFrom = f.writesSeen.from.Load()
		if w.OtherWroteLast && st.DataGen > to {
			return w, fault.New("vfs", fault.Busy, "a write of inode %d is being applied", st.Ino)
		}
	}
	return w, nil
}

// observeInode shows the state st to n, and reports whether n has changes that belong in a conflict copy. Nobody may
// read the file until they have left the buffer, because they would hide a part of the newer version.
func (f *FS) observeInode(n *node, st meta.Inode) (diverting bool) {
	w, _ := f.writersOf(st) // n learns of the write before its next commit
	n.mu.Lock()
	defer n.mu.Unlock()
	n.file.Observe(st, w)
	return n.file.Diverting()
}

// divertLateChanges sends the file's late changes into the conflict copy c too, and makes its next fsync fail. c has
// earlier bytes of the same version, from the queue of ops or a journal, which end at the offset end. Nothing happens
// if c has no bytes, or if the file is removed.
func (f *FS) divertLateChanges(c *conflictCopy, end int64) {
	if len(c.pieces) == 0 || f.removedByOthers(c.ino) || f.isGone(c.ino) {
		return
	}

	f.losses.Record(c.ino, loss.FailNextSync, nil)
	n := f.files.pinExisting(c.ino)
	if n == nil {
		return
	}
	defer f.files.unpin(n)

	// The file's late changes wait until the copy has been made, because they go into the same copy.
	copied := make(chan struct{})
	onCopied := c.onCopied
	target := &writeback.ConflictCopy{After: copied}
	c.onCopied = func() {
		target.Ino = c.copyIno
		close(copied)
		onCopied()
	}

	f.lockNode(n)
	defer f.unlockNode(n)
	c.willGrow = n.file.DivertAfterRefusal(target, end)
}

// divertToCopy carries out the action DivertToConflictCopy: it stores the bytes of a flush in a new conflict copy, or
// adds them to the one that the action names.
func (f *FS) divertToCopy(ctx context.Context, n *node, action writeback.DivertToConflictCopy) writeback.ActionResult {
	if action.To.After != nil {
		if err := await(ctx, action.To.After); err != nil {
			return writeback.ActionStopped{Err: err}
		}
	}

	c := f.newConflictCopy(action.Changes)
	if known := n.lastName.Load(); known != nil && c.original.Name == "" {
		c.original = known.LastKnownFileAttrs
	}
	c.byTasks = f.IsTaskFile(n.ino)
	c.copyIno = action.To.Ino
	c.moreFollows = action.More
	c.willGrow = action.More

	err := f.makeConflictCopy(ctx, c)

	// The copy may exist even after an error, and a retry must add to it.
	action.To.Ino = c.copyIno
	if err != nil {
		return writeback.ActionStopped{Err: err}
	}
	return writeback.ConflictCopyDone{}
}
