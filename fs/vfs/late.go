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

// Late bytes never replace newer ones (fs/writeback/late.go). This file tells each node what other mounts write.

// logRange is the part (from, to] of the log whose writes the nodes know. A snapshot of the state ends it.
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

// Reset reports that a snapshot has replaced the state.
func (f *FS) Reset() {
	f.writesSeen.to.Store(0)
	f.locks.Reset()
}

// noteRenewedLease ends the time in which new changes are late at once. It asks for the lease only during that time.
func (f *FS) noteRenewedLease() {
	if losses := f.leaseLosses.Load(); losses > 0 && (f.opts.HasLease == nil || f.opts.HasLease()) {
		f.leaseLosses.CompareAndSwap(losses, 0)
	}
}

// noteForeignWrites passes the writes of one log entry to the nodes.
func (f *FS) noteForeignWrites(changes []meta.Change) {
	var index uint64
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
				n.mu.Unlock()
			}
		}
	}

	// The first entry after a start or a snapshot begins a new range.
	if f.writesSeen.to.Load() == 0 {
		f.writesSeen.from.Store(index - 1)
	}
	f.writesSeen.to.Store(index)
}

// isForeignSession reports whether a session is not one of this daemon.
func (f *FS) isForeignSession(session uint64) bool {
	_, own := f.sessions.Load(session)
	return !own
}

// appliedIndex returns a log index from before the call.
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

// writersOf describes the writes that have led to st. It also returns fault.Busy in the moment before the node has
// learned of the last one.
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

// observeInode shows the state st to n, and reports whether n has changes that belong in a conflict copy. They would
// hide a part of the newer version, so nobody may read the file until they have left.
func (f *FS) observeInode(n *node, st meta.Inode) (diverting bool) {
	w, _ := f.writersOf(st) // n learns of the write before its next commit
	n.mu.Lock()
	defer n.mu.Unlock()
	n.file.Observe(st, w)
	return n.file.Diverting()
}

// divertLateChanges is called for bytes from a queue or a journal that go into the copy c, and end at the given offset.
// The file's late changes follow them, and its next fsync fails.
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

// divertToCopy carries out the action DivertToConflictCopy.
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
	c.byTasks = n.hasOnlyTaskBytes()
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
