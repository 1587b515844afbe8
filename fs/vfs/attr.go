package vfs

import (
	"context"
	"errors"

	"dfs/fs/coherence"
	"dfs/fs/meta"
	"dfs/fs/vfs/locking"
	"dfs/fs/writeback"
	"dfs/net/fault"
)

// Getattr returns the attributes of ino, including the effect of this mount's uncommitted writes. It returns
// fault.Stale if the inode is gone, and fault.CutOff if the file is delegated to another mount that does not answer.
func (f *FS) Getattr(ctx context.Context, ino meta.Ino) (Attr, error) {
	return f.stat(ctx, ino, nil, nil)
}

// stat returns the attributes of ino, from the view that fs/coherence chooses. If the file is delegated to another
// mount, that mount may have newer attributes. Then stat recalls the delegation and reads again.
//
// The parameter refs is nil, except in a look-up. refs lists the inodes that the kernel knows, and that therefore need
// invalidations. A look-up makes the kernel know ino, so stat adds ino to refs.
//
// stat may read several views, and returns the attributes from the last one. If onView is not nil, stat calls it with
// each view in which it finds the inode.
func (f *FS) stat(ctx context.Context, ino meta.Ino, refs KernelRefs, onView func(meta.View)) (Attr, error) {
	obj := coherence.Attr(ino)
	var recall delegationRecaller
	releaseWaits := 0
	if refs != nil && !f.coherence.IsClean(obj) {
		releaseWaits++
	}

	for {
		// Step 2 below: the wait for the release happens while the inode is not in refs.
		if releaseWaits == 1 {
			if _, err := f.coherence.Read(ctx, obj, func(meta.View) error { return nil }); err != nil {
				return Attr{}, err
			}
		}
		// Once a look-up has added the inode to refs, it must reply without waiting for a release. Otherwise it could
		// deadlock when another mount changes the inode. The release of that change waits for the invalidation of this
		// kernel's cache. The invalidation in turn waits until the kernel has the reply to the look-up, because the
		// kernel cannot invalidate an inode that it does not know yet. Therefore:
		//
		//  1. Add the inode to refs, and read without waiting.
		//  2. If the read would have to wait, remove the inode from refs, wait, and go back to 1.
		//  3. After two tries, change the order, so that the loop ends: wait and read first, and add the inode to refs
		//     afterwards. The kernel must not cache that reply.
		readCtx := ctx
		addAfterRead := releaseWaits > 1
		if refs != nil && !addAfterRead {
			readCtx = noWait
			addRef(refs, ino)
		}

		var st meta.Inode
		var viewIndex uint64
		mergeCount := f.mergeCounts.count(ino)
		cacheUntil, err := f.readWithDeadline(readCtx, obj, func(v meta.View) (err error) {
			viewIndex = v.Index()
			if st, err = v.Stat(ino); err == nil {
				if onView != nil {
					onView(v)
				}
				st.Blocks, err = f.countBlocks(v, st)
			}
			return err
		})

		switch {
		case addAfterRead:
			addRef(refs, ino)
			cacheUntil = 0
		case refs != nil && errors.Is(err, fault.Timeout):
			dropRef(refs, ino)
			releaseWaits++
			continue
		}

		// A file that is delegated elsewhere needs a recall first. But a peer that is cut off and read-only cannot
		// recall it, so that peer answers from its own state, without caching.
		if err == nil && (!f.delegatedElsewhere(st) || errors.Is(f.opts.CutOff(), fault.ReadOnly)) {
			if f.delegatedElsewhere(st) {
				cacheUntil = 0
			}
			a, err := f.overlayAttrs(ctx, Attr{st, cacheUntil}, viewIndex)
			if err == nil && mergeCount == f.mergeCounts.count(ino) {
				return a, nil
			}

			// A commit has left the overlay since the view was opened, so both may lack it (overlay.go). Read again.
			dropRef(refs, ino)
			if err != nil {
				return Attr{}, err
			}
			continue
		}

		// Remove the inode from refs before the recall, to avoid the deadlock described above. The other mount answers
		// the recall only when its last changes are released, so a recall waits for a release, too.
		dropRef(refs, ino)
		if errors.Is(err, fault.NotExist) {
			if a, ok := f.lastKnownAttrs(ino); ok && refs == nil {
				return a, nil
			}
			return Attr{}, fault.WrapKind("vfs stat", fault.Stale, err)
		}

		if err == nil {
			err = recall.recall(ctx, f, st)
		}
		if err != nil {
			return Attr{}, err
		}
	}
}

// lastKnownAttrs returns the attributes of a deleted file that this mount has created and still has open. Normally an
// open file outlives its last name. But if this mount's session ends, the file no longer counts as open. It is then
// deleted if another mount has removed its name.
//
// The case matters while open(2) is creating the file, because the kernel asks for the attributes before that call
// returns. If the request failed, the kernel would restart open(2), and the program would get an error or another file.
func (f *FS) lastKnownAttrs(ino meta.Ino) (Attr, bool) {
	n := f.files.pinExisting(ino)
	if n == nil {
		return Attr{}, false
	}

	defer f.files.unpin(n)
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.createdInode == nil {
		return Attr{}, false
	}
	a := Attr{Inode: *n.createdInode}
	a.Inode.Nlink = 0
	return a, true
}

// Setattr changes the attributes of ino that s.Mask selects. s.Time is the time of the change; s.Ino is ignored. If the
// file is open and delegated to this mount, the change is committed when the file is closed. Otherwise every mount sees
// the change when Setattr returns. Setattr may fail with fault.Stale or TooBig.
func (f *FS) Setattr(ctx context.Context, ino meta.Ino, s meta.SetAttr) (Attr, error) {
	return f.setattr(ctx, ino, nil, s)
}

// Fsetattr is Setattr through an open file, like ftruncate(2). It returns fault.Ended if file locks that were taken
// through the handle have been lost.
func (f *FS) Fsetattr(ctx context.Context, id Handle, s meta.SetAttr) (Attr, error) {
	h, err := f.files.handle(id)
	switch {
	case err != nil:
		return Attr{}, err
	case h.node == nil:
		return f.setattr(ctx, h.dir, nil, s)
	case h.lossErrors.Failed():
		return Attr{}, locking.RevokedError(h.node.ino)
	}
	f.coherence.Wake(ctx)
	return f.setattr(ctx, h.node.ino, h, s)
}

// setattr implements Setattr and Fsetattr. h is the open file through which the change is made, or nil.
func (f *FS) setattr(ctx context.Context, ino meta.Ino, h *openHandle, s meta.SetAttr) (Attr, error) {
	s.Ino = ino
	if s.Mask&meta.SetSize != 0 && (s.Size < 0 || s.Size > meta.SizeMax) {
		return Attr{}, fault.New("vfs truncate", fault.TooBig, "%d bytes", s.Size)
	}

	if err := f.checkChangeable(ino); err != nil {
		return Attr{}, err
	}

	// If ino is a directory, the kernel keeps it locked during this request. Hold tells fs/coherence of that lock, so
	// that it can avoid a deadlock. For a file the call has no effect.
	defer f.coherence.Hold(true, ino)()
	if err := f.locks.CheckChange(ctx, ino); err != nil {
		return Attr{}, err
	}

	n := f.files.pin(ino)
	defer f.files.unpin(n)
	if s.Mask&meta.SetMtime != 0 && s.Time != 0 {
		s.Time = f.timeAfterCtime(n, s.Time)
	}

	// The pending atime of an earlier read must not overwrite the new one.
	if s.Mask&meta.SetAtime != 0 {
		if err := f.atimes.forget(ctx, ino); err != nil {
			return Attr{}, err
		}
	}

	editsBefore := n.editCount()
	if s.Mask&meta.SetSize != 0 {
		// A push that has read the file before the change would give the kernel its old size or pages.
		unblock, err := n.blockPushes(ctx)
		if err != nil {
			return Attr{}, err
		}
		defer unblock()
		if err := f.resize(ctx, n, h, &s); err != nil {
			return Attr{}, err
		}
	}

	if s.Mask != 0 && !f.setLocally(n, s) {
		// The commit of buffered writes also sets attributes, such as the mtime. If that commit would overwrite the
		// attributes in s, it must reach the log before s.
		n.mu.Lock()
		mustFlush := n.file.MustFlushBefore(s)
		n.mu.Unlock()
		if mustFlush {
			if err := f.flushNode(ctx, n, flushOptions{skipRelease: true}); err != nil {
				return Attr{}, err
			}
		}
		if _, err := f.locks.Apply(ctx, s); err != nil {
			return Attr{}, asStale(err)
		}
	}

	if n.editCount() != editsBefore { // the buffer has taken the change
		p := f.programs.Identify(threadOf(ctx))
		f.writers.add(ino, p, bufferedWrite, p.Kind)
	}

	// No close will flush these changes, so they are queued or flushed now.
	if f.pendingWithoutWriter(n) && !f.delayedFlushes.add(n) {
		if err := f.flushNode(ctx, n, flushOptions{skipRelease: true}); err != nil {
			return Attr{}, err
		}
	}

	a, err := f.Getattr(ctx, ino)
	// Forbid caching. The kernel accepts the attributes in a SETATTR reply even if a newer change has invalidated them
	// while the reply was on its way.
	a.Until = 0
	return a, err
}

// pendingWithoutWriter reports whether n has changes that no close will flush, because no program has n open for
// writing.
func (f *FS) pendingWithoutWriter(n *node) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	// A failing flush of stuck bytes must not fail a call whose own change is in the log already.
	if n.file.Stuck() && n.file.Attrs().Mask == 0 {
		return false // Run retries the bytes
	}
	return n.writers == 0 && n.file.Pending()
}

// setLocally keeps the attributes in s in memory, so that the file's next commit sets them. That requires that the file
// is delegated to this mount. If the result is false, the caller must send s through the log.
func (f *FS) setLocally(n *node, s meta.SetAttr) bool {
	if s.Mask&meta.SetRights != 0 && f.rightsNeedOp(n) {
		return false
	}
	event := f.lockNode(n)
	defer f.unlockNode(n)
	return n.file.SetAttrs(event, s)
}

// resize changes the file's size to s.Size, in one of two ways. If the file is delegated to this mount and no committed
// bytes are cut off, the new size becomes part of the next commit. Otherwise resize proposes s as an op, which also
// sets the other attributes in s. Buffered bytes beyond the new size are dropped only after that op has succeeded,
// because the log may refuse it.
//
// resize clears the bits of s.Mask for the attributes that it has set. The caller must set the remaining attributes.
func (f *FS) resize(ctx context.Context, n *node, h *openHandle, s *meta.SetAttr) error {
	index, err := f.resizeUnreleased(ctx, n, h, s)
	if err != nil || index == 0 {
		return err
	}
	// Wait only now that node.flushLock is unlocked. A writer that is short of memory must flush, and a flush needs
	// that lock.
	return f.proposer.Released(ctx, index)
}

// resizeUnreleased is resize without the wait for the release. It returns the index of the op, or 0 if there is none.
func (f *FS) resizeUnreleased(ctx context.Context, n *node, h *openHandle, s *meta.SetAttr) (index uint64, err error) {
	if err := n.lockFlushAndDrain(ctx); err != nil {
		return 0, err
	}
	defer n.unlockFlush()

	if s.Size == 0 {
		n.truncatesInFlight.Add(1)
		defer n.truncatesInFlight.Add(-1)
		mask, err := f.beginSave(ctx, n, h)
		if err != nil {
			return 0, err
		}
		s.Mask |= mask
	}

	for {
		event := f.lockNode(n)
		flush := n.file.BeforeTruncate(s.Size)
		if flush == nil {
			if n.file.Truncate(event, s.Size) {
				f.unlockNode(n)
				s.Mask &^= meta.SetSize | meta.KeepOld | meta.Saving | meta.SavingAgain
				return 0, nil
			}
			// The journal may have a record with bytes of this file. After a crash, its replay would bring back bytes
			// that this truncation removes. So flush first: the commit cancels the record.
			//
			// The flush is skipped for a file with write-back caching whose changes fit into one record. For such
			// a file, f.truncate replaces the record by one without the removed bytes.
			if n.file.Recorded() && !(f.hasWriteBack(n) && n.file.Recordable()) {
				flush = n.file.TakeFlush(writeback.FlushOptions{})
			}
		}

		cutTail := n.file.TailCutBy(s.Size)
		f.unlockNode(n)
		if flush == nil {
			return f.truncate(ctx, n, h, s, cutTail)
		}

		if err := f.runFlush(ctx, n, flush); err != nil {
			return f.truncateUnflushed(ctx, n, h, s, err)
		}
	}
}

// truncateUnflushed finishes a truncation after the flush before it has failed with flushErr. It returns flushErr,
// unless the truncation empties a stuck file: that removes the unflushed bytes anyway.
func (f *FS) truncateUnflushed(
	ctx context.Context, n *node, h *openHandle, s *meta.SetAttr, flushErr error,
) (uint64, error) {
	f.lockNode(n)
	cutTail, ok := n.file.CanEmptyUnflushed()
	if !ok || s.Size > 0 {
		n.file.TruncateFailed()
		f.unlockNode(n)
		return 0, flushErr
	}
	f.unlockNode(n)
	return f.truncate(ctx, n, h, s, cutTail)
}

// truncate changes the size, and all other attributes in s, through the log. cutTail is the number of buffered,
// appended bytes that the truncation removes. The caller holds the lock node.flushLock, so this mount cannot start a
// flush of the file meanwhile.
func (f *FS) truncate(
	ctx context.Context, n *node, h *openHandle, s *meta.SetAttr, cutTail int,
) (index uint64, err error) {
	var st meta.Inode
	err = f.awaitNewest(ctx, func(v meta.View) (err error) {
		st, err = v.Stat(n.ino)
		return err
	})
	// Tell the node of other mounts' writes now, because the op makes this mount the file's last writer.
	f.observeInode(n, st)

	if s.Mask&meta.KeepOld != 0 {
		s.By = f.actorOf(ctx)
	}

	var res meta.Result
	if err == nil || errors.Is(err, fault.NotExist) { // if the file is gone, the op reports that
		res, err = f.locks.ApplyLockedUnreleased(ctx, *s, h.lockFile())
		err = asStale(err)
	}

	event := f.lockNode(n)
	defer f.unlockNode(n)
	if err != nil {
		n.file.TruncateFailed()
		return 0, err
	}

	n.file.Observe(res.Inode, writeback.Writers{})
	n.file.Truncated(event, *s, cutTail)
	n.changes.made.Add(1)
	s.Mask = 0
	return res.Index, nil
}

// asStale turns fault.NotExist, which is about names, into fault.Stale: the inode is gone.
func asStale(err error) error {
	if errors.Is(err, fault.NotExist) {
		return fault.WrapKind("vfs", fault.Stale, err)
	}
	return err
}

// localAttrs returns the newest attributes of n, including this mount's uncommitted changes.
func (f *FS) localAttrs(ctx context.Context, n *node) (st meta.Inode, err error) {
	for {
		var viewIndex uint64
		mergeCount := f.mergeCounts.count(n.ino)
		err = f.awaitNewest(ctx, func(v meta.View) (err error) {
			viewIndex = v.Index()
			st, err = v.Stat(n.ino)
			return err
		})
		if err != nil {
			return st, err
		}

		n.mu.Lock()
		n.file.Stat(viewIndex, &st)
		n.mu.Unlock()

		// If the count has changed, a commit has left the overlay meanwhile, and the view may lack it.
		if mergeCount == f.mergeCounts.count(n.ino) {
			return st, nil
		}
	}
}
