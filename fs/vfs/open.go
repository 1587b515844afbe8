package vfs

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync/atomic"

	"dfs/fs/coherence"
	"dfs/fs/ledger"
	"dfs/fs/meta"
	"dfs/fs/vfs/locking"
	"dfs/fs/vfs/loss"
	"dfs/fs/vfs/program"
	"dfs/fs/vfs/readahead"
	"dfs/net/fault"
)

// Handle identifies one open file or directory. Numbers are never reused.
type Handle = locking.Handle

// OpenMode says how a file is opened. It replaces the flags of open(2), which differ between operating systems.
type OpenMode struct {
	Read, Write     bool
	Append          bool // every write goes to the end that the file has when the write is committed
	Trunc           bool
	Excl            bool   // for Create: the name must be new
	Sync            bool   // every write is on disk when it returns
	KillPriv        bool   // with Trunc: remove the setuid and setgid bits
	PID             uint32 // the thread that opens; 0: unknown
	NoAtime         bool   // reads do not change the atime
	Uncached        bool   // the kernel does not cache what is read
	RecentlyChanged bool   // another mount has changed the file in the last seconds
	Changing        bool   // another mount will probably change the file again soon
}

// OpenResult has the handle of an open, and tells the kernel how to cache the file.
type OpenResult struct {
	Handle    Handle
	Direct    bool // the kernel must not cache this open's reads and writes
	KeepCache bool // the kernel may keep the file's pages in its cache
	Distant   bool // the file is large and far away, so the kernel should read little ahead (push_narrow.go)
	// NoFlush tells the kernel not to send FLUSH when the program closes the file, which saves a request. For a file
	// that is opened read-only, the only job of FLUSH is to end the program's range locks (fcntl). So NoFlush is set if
	// the open is read-only and no program on this mount has locked a range of the file so far. If the program locks a
	// range later, its close does not end the lock. The lock then ends with the handle (FS.Release), which lives on
	// while a memory map or another process uses it.
	NoFlush bool
}

// openHandle is the state behind a Handle.
type openHandle struct {
	node        *node         // nil for a directory
	dir         meta.Ino      // 0 for a file
	listedIndex atomic.Uint64 // log index of the view from which the directory was last listed
	mode        OpenMode
	opener      *program.Program            // nil unless the handle can write and this daemon has opened it
	sequences   readahead.Sequences         // the sequences of its reads, for the read-ahead
	lossErrors  loss.HandleErrors           // the lost bytes and locks that its calls must report
	save        atomic.Pointer[inPlaceSave] // the save that lasts as long as this handle; see joinSave

	countedAsSibling atomic.Bool // FS.siblings has counted its read
	locks            locking.OpenFile

	ledgerRecord *ledger.Record // describes the handle for the next daemon
}

// newFileHandle returns the state of an open of n. It does not register the handle; see createHandle.
func newFileHandle(n *node, m OpenMode) *openHandle {
	h := &openHandle{node: n, mode: m}
	h.locks = locking.OpenFile{Ino: n.ino, Opener: m.PID, Writable: m.Write, Health: &h.lossErrors}
	h.lossErrors.Opener.Thread = m.PID
	return h
}

// lockFile returns the part of h that the lock manager knows, or nil if h is nil.
func (h *openHandle) lockFile() *locking.OpenFile {
	if h == nil {
		return nil
	}
	return &h.locks
}

// Open opens a file. If the file is delegated to another mount, Open recalls the delegation first. Among its errors are
// fault.Stale, fault.IsDir and fault.ReadOnly.
func (f *FS) Open(ctx context.Context, ino meta.Ino, mode OpenMode) (OpenResult, error) {
	if mode.Write || mode.Trunc {
		if err := f.checkChangeable(ino); err != nil {
			return OpenResult{}, err
		}
	}

	if err := f.beginOpen(ctx, mode); err != nil {
		return OpenResult{}, err
	}
	defer f.endOpen(mode)

	// Pin before reading the attributes. If the file loses its last name meanwhile, the pin protects it from deletion
	// (see OpenOrphans).
	n := f.files.pin(ino)
	var viewIndex uint64
	attr, err := f.stat(ctx, ino, nil, func(v meta.View) {
		viewIndex = v.Index()
		if mode.Write {
			f.refreshName(v, n)
		}
	})

	if err == nil && mode.Write {
		err = f.locks.CheckOpen(ctx, ino)
	}

	// Late changes that another mount has overtaken must leave for their conflict copy before the file is used.
	if err == nil && (mode.Write || n.hasUnflushed()) && f.observeInode(n, attr.Inode) {
		err = f.flushNode(ctx, n, flushOptions{skipRelease: true})
		if mode.Write && n.isStuck() { // the program may be about to empty the file
			err = nil
		}
	}
	if err != nil {
		f.files.unpin(n)
		return OpenResult{}, err
	}

	if mode.Trunc && !f.locks.SkipsTruncation(ctx, attr.Inode) {
		n.truncatesInFlight.Add(1)
		defer n.truncatesInFlight.Add(-1)
		truncation := meta.SetAttr{Mask: meta.SetSize, Time: f.now()}
		if mode.KillPriv {
			truncation.Mask |= meta.KillPriv
		}
		if _, err := f.Setattr(ctx, ino, truncation); err != nil {
			f.files.unpin(n)
			return OpenResult{}, err
		}
	}

	// A push could replace pages that the new writer changes, so none may run until its handle is counted.
	if mode.Write {
		unblock, err := n.blockPushes(ctx)
		if err != nil {
			f.files.unpin(n)
			return OpenResult{}, err
		}
		defer unblock()
		f.adoptDelegation(n)
	}

	// Reads bypass the kernel's cache if another mount will probably change the file soon, or has recently changed a
	// file that was ever truncated. The kernel may have an old size of such a file, because it ignores the attributes
	// in a reply if an invalidation arrives first. If that size is too large, cached reads would end in zeros. If it is
	// too small, they would miss appended bytes.
	bypassCache := !mode.Write && (mode.Changing || (mode.RecentlyChanged && attr.Inode.TruncGen > 0))
	mode.Uncached = mode.Uncached || bypassCache

	result := f.createHandle(n, mode)
	if mode.allowsWritableMap() {
		if err := f.awaitUnannouncedWrites(ctx, n); err != nil {
			f.Release(result.Handle)
			return OpenResult{}, err
		}
	}
	if mode.Write {
		f.removalTracker.NoteWriteOpen(threadOf(ctx), uint64(result.Handle), ino, attr.Inode.FirstDir(), false)
	}
	result.Direct = result.Direct || bypassCache
	result.Distant = mode.Read && f.isDistant(&attr.Inode)

	// The kernel may keep its cached pages of the file if it may cache the attributes. These pages are current, because
	// the kernel is told to drop them before a change is released. After a change without a lease, the attributes are
	// not cached until the pages are gone. And if the lease has ended since the pin, they are being dropped anyway.
	// There is one exception. If this mount has ever discarded written bytes after a failed flush, cached pages may
	// still show them. From then on, every open drops the file's pages.
	result.KeepCache = !result.Direct && !mode.Trunc && f.coherence.IsClean(coherence.Bytes(ino)) &&
		(f.Remaining(attr.Until) > 0 || f.onlyAttrsChange(attr.Inode, viewIndex)) &&
		!f.losses.StalePages() && !isPending(f.inherited.allPagesDropped)

	// A read from cached pages does not reach the daemon, so it does not update the atime. An atime before the file's
	// creation was set by a program, which may check that a read updates it. So drop the cached pages of such a file.
	result.KeepCache = result.KeepCache && (attr.Inode.Atime >= attr.Inode.Btime || ino.InSnapshot())

	// A writable map can dirty any cached page, so the mount must know which pages over holes the kernel has filled.
	if mode.allowsWritableMap() && !mode.Trunc && !n.adoptPages(attr.Inode) {
		result.KeepCache = false
	}
	return result, nil
}

// onlyAttrsChange reports whether the pages of a file are current although its attributes may not be cached, as while a
// new atime awaits its release. st is from the view with the index viewIndex.
func (f *FS) onlyAttrsChange(st meta.Inode, viewIndex uint64) bool {
	if st.DelegatedTo != 0 { // its bytes always count as clean
		return false
	}
	until, err := f.readWithDeadline(noWait, coherence.Bytes(st.Ino), func(meta.View) error { return nil })
	a, known := f.tryOverlayAttrs(Attr{Inode: st, Until: until}, viewIndex)
	return err == nil && known && f.Remaining(a.Until) > 0
}

// checkChangeable returns the reason why ino cannot be changed now, or nil.
func (f *FS) checkChangeable(ino meta.Ino) error {
	if ino.InSnapshot() {
		return fault.New("vfs", fault.ReadOnly, "inode %d is in a snapshot", ino)
	}
	return f.Writable()
}

// createHandle returns a new handle of n. The caller has pinned n, and must not unpin it: FS.Release does that when the
// handle ends.
func (f *FS) createHandle(n *node, mode OpenMode) OpenResult {
	thread := mode.PID
	if mode.Write && thread != 0 { // the thread may end long before the handle
		mode.PID = cmp.Or(f.removalTracker.ProcessOf(thread), thread)
	}

	h := newFileHandle(n, mode)
	if mode.Write {
		h.opener = f.programs.Identify(thread)
		h.lossErrors.Opener.Kind = h.opener.Kind
	}

	n.mu.Lock()
	n.addHandle(h)
	if mode.allowsWritableMap() && n.mappable.handles == 1 {
		n.mappable.missedWrite = f.announced.newestOf(n.ino).Load()
	}
	n.mu.Unlock()
	if mode.Trunc && mode.Write {
		h.joinSave(f.saves.get(n.ino))
	}
	return OpenResult{
		Handle:  f.files.newHandle(h),
		Direct:  mode.Append,
		NoFlush: !mode.Write && f.locks.NeverRangeLocked(n.ino),
	}
}

// Flush implements close(2). It can be called several times for one handle, because dup and fork make descriptors that
// share a handle. After Flush has returned nil, a read on any mount sees all written bytes. Usually the bytes are then
// on peers and committed. With write-back caching the flush may be delayed. The bytes are then only in this
// machine's journal, and a read on another mount waits until they are committed. If a background flush has failed, the
// next Flush or Fsync of each handle returns that error.
func (f *FS) Flush(ctx context.Context, id Handle) error {
	h, err := f.files.handle(id)
	if err != nil || h.node == nil {
		return err
	}

	n := h.node
	changesMade := n.changes.made.Load()
	if h.mode.Write {
		n.creatorHasOpen.Store(false)
	}
	report := func(err error) error { return f.losses.Report(loss.Close, n.ino, &h.lossErrors, err) }
	if h.lossErrors.Broken() {
		return loss.LostBytesError(n.ino)
	}

	if h.mode.Write {
		defer f.removalTracker.NoteClose(threadOf(ctx), uint64(id))
	}

	// If a lock may protect the file, the close waits for the log. Otherwise its flush is delayed where that is
	// allowed.
	if h.mode.Write && f.changedBesideLock(n) {
		return report(f.flushToLog(ctx, h))
	}
	if h.mode.Write && f.delayedFlushes.add(n) {
		return report(f.delayedFlushes.awaitBacklog(ctx, n))
	}

	// A reader's close has nothing to add if the file is clean, and must not fail for another program's stuck bytes.
	clean := !n.hasUnflushed()
	if !h.mode.Write && (clean || n.isStuck()) {
		return nil
	}

	if f.hasWriteBack(n) {
		// Do not wait for the release. No other mount has the file in its cache, and another mount must recall the
		// delegation before it can look at the file.
		return report(f.flushNode(ctx, n, flushOptions{skipRelease: true}))
	}

	if f.inOldDir(n) {
		// Keep the delegation. The commit of a delegated file needs no release. flushNode learns that from the result
		// of the op, and does not wait.
		// A writer's close still fails if a lock that protected its bytes is lost.
		if err = f.flushNode(ctx, n, flushOptions{awaited: true}); err == nil && !clean && h.mode.Write {
			err = f.locks.CheckAck(ctx, &h.locks)
		}
		if err == nil {
			err = f.secureClose(ctx, h, changesMade)
		}
		return report(err)
	}

	// A file without changes has no commit that could end its delegation.
	if clean {
		f.queueDelegationEnd(n)
	}
	err = f.flushNode(ctx, n, flushOptions{awaited: true, endDelegation: true})
	if err == nil && f.delegations != nil && n.wasEdited() && f.delegations.Delegated(n.ino) {
		err = f.awaitLogged(ctx, h) // a background flush has taken the last bytes, and only queued its commit
	}
	if err == nil {
		err = f.secureClose(ctx, h, changesMade)
	}
	return report(err)
}

// changedBesideLock reports whether n is a changed file with write-back caching, in a directory where a program holds
// an exclusive lock. The close of such a file must wait for the log. The log already has the file's name or truncation,
// so the lock's next holder might otherwise find the file empty.
func (f *FS) changedBesideLock(n *node) bool {
	return f.hasWriteBack(n) && n.wasEdited() && f.locks.LockedBeside(n.ino)
}

// flushToLog flushes a file with write-back caching, and waits until the log has its commit.
func (f *FS) flushToLog(ctx context.Context, h *openHandle) error {
	if err := f.flushNode(ctx, h.node, flushOptions{skipRelease: true}); err != nil {
		return err
	}
	return f.awaitLogged(ctx, h)
}

// awaitLogged waits until the log has all queued commits. It fails if a lock that protected the bytes of h is lost,
// because the lock's next holder has not seen them.
func (f *FS) awaitLogged(ctx context.Context, h *openHandle) error {
	if err := f.delegations.WaitLogged(ctx); err != nil {
		return err
	}
	return f.locks.CheckAck(ctx, &h.locks)
}

// Fsync flushes the file now and syncs its bytes on their peers, including bytes that other mounts have written. It
// fails if the caller has lost a lock that protected the file.
func (f *FS) Fsync(ctx context.Context, id Handle) error {
	h, err := f.files.handle(id)
	if err != nil || h.node == nil {
		return err
	}

	f.coherence.Wake(ctx)
	if f.delegations != nil {
		defer f.delegations.BeginFsync()()
	}

	changesMade := h.node.changes.made.Load()
	err = f.syncNode(ctx, h.node)
	if err == nil && f.delegations != nil {
		err = f.delegations.WaitLogged(ctx)
	}
	if err == nil {
		err = f.secureChanges(ctx, h.node, changesMade)
	}
	if err == nil {
		err = f.locks.CheckAck(ctx, &h.locks)
	}

	return f.losses.Report(loss.Sync, h.node.ino, &h.lossErrors, err)
}

// Release ends a handle, as FUSE's RELEASE does. (It has nothing to do with the release of a change.) A program may
// have written through a memory map after its last close. Release flushes such bytes in the background.
func (f *FS) Release(id Handle) {
	f.removalTracker.NoteRelease(uint64(id))
	f.files.mu.Lock()
	h := f.files.handles[id]
	delete(f.files.handles, id)
	f.files.mu.Unlock()
	if h == nil {
		return
	}

	if h.locks.IsDir {
		f.locks.CloseDir(id)
	}
	f.locks.Unfence(id)
	f.losses.Release(&h.lossErrors)
	f.opts.Ledger.Remove(h.ledgerRecord)
	n := h.node
	if n == nil {
		return
	}

	defer f.files.unpin(n)
	n.openCount.Add(-1)
	n.creatorHasOpen.Store(false)
	if h.countedAsSibling.Load() {
		f.siblings.cache.Forget(n.ino)
	}
	if h.mode.allowsWritableMap() {
		f.releaseMappable(n)
	}

	f.locks.Release(id, &h.locks)
	if h.mode.Write {
		n.mu.Lock()
		n.countWriters(-1)
		n.mu.Unlock()
		h.joinSave(nil)
		if f.delayedFlushes.add(n) {
			return
		}
	}

	// FS.delegations ends the delegations in delegated directories. Any other one ends with the last flush.
	writeBack := f.hasWriteBack(n)
	oldDir := f.inOldDir(n)
	n.mu.Lock()
	// rsync opens a file for reading to set its mode. That must not take the file out of its batch of delayed flushes.
	isDelayed := writeBack && !h.mode.Write && !n.file.AtRisk()
	needsFlush := n.file.Pending() && !n.file.Failing() && !isDelayed
	n.mu.Unlock()
	if needsFlush {
		flushOpts := flushOptions{endDelegation: !writeBack && !oldDir, skipRelease: writeBack}
		f.runInBackground(n, func(ctx context.Context) { _ = f.flushNode(ctx, n, flushOpts) })
	} else if !writeBack && !oldDir {
		f.queueDelegationEnd(n)
	}
}

// OpenInodes returns the inodes of all open files and directories.
func (f *FS) OpenInodes() []meta.Ino {
	f.files.mu.Lock()
	defer f.files.mu.Unlock()
	open := make(map[meta.Ino]bool, len(f.files.handles))
	for _, h := range f.files.handles {
		if h.node != nil {
			open[h.node.ino] = true
		} else {
			open[h.dir] = true
		}
	}
	return slices.Collect(maps.Keys(open))
}

// OpenOrphans returns the inodes that have lost their last name, but that this mount still uses. They must not be
// deleted yet.
func (f *FS) OpenOrphans() []meta.Ino {
	var orphans []meta.Ino
	nodes := f.files.pinAll()
	err := f.withNewest(func(v meta.View) error {
		for _, n := range nodes {
			f.findMissingName(v, n)

			// A node without changes that only this call has pinned is not in use, and must not keep its file alive.
			if st, err := v.Stat(n.ino); err == nil && st.Nlink == 0 && !f.files.forgetIfUnused(n) {
				n.nameless.CompareAndSwap(false, f.locks.Confirmed())
				orphans = append(orphans, n.ino)
			}
		}
		return nil
	})

	for _, n := range nodes {
		if err != nil { // the state is unreadable, so protect every inode that is in use
			orphans = append(orphans, n.ino)
		}
		f.files.unpin(n)
	}
	return orphans
}
