package vfs

import (
	"context"
	"runtime"
	"sync/atomic"

	"dfs/fs/ledger"
	"dfs/fs/meta"
	"dfs/fs/vfs/loss"
	"dfs/fs/writeback"
	"dfs/net/fault"
	"dfs/net/progress"
)

// A mapped page that another mount has written to is merged: only the bytes that programs here have changed are
// committed (writeback/pages.go). This file tells the nodes of such writes, and reads the old bytes for the merges.

// mergesMappedPages is false on Windows, which does not say whether a write comes from a memory map.
const mergesMappedPages = runtime.GOOS == "linux"

// announcedWrites records the writes of other mounts that the nodes have been told of.
type announcedWrites struct {
	// newest has the log index of the newest write of each file. Many files share an element, which at worst makes an
	// open wait for the release of another file's write.
	newest [1024]atomic.Uint64

	unacknowledged unacknowledgedWrites

	// Only the goroutine that applies the log uses the following.
	preparedIndex uint64 // 0: no entry is prepared
	preparedInos  []meta.Ino
	// position is the index of the last entry that this daemon or an earlier one has applied. After a crash, entries up
	// to it are applied again, but the kernel's pages have their writes already.
	position       uint64
	positionRecord *ledger.Record
}

func (a *announcedWrites) newestOf(ino meta.Ino) *atomic.Uint64 {
	return &a.newest[ino%meta.Ino(len(a.newest))]
}

// Preparing tells the FS of the changes of a log entry that is not committed yet. Call it before the Coherence gets
// them. Applying or Unprepared follows.
func (f *FS) Preparing(changes ...meta.Change) {
	f.Unprepared()
	f.announced.preparedIndex = changes[0].Index
	f.announced.preparedInos = f.outdatePages(changes)
}

// Unprepared tells the FS that the prepared entry will not be applied.
func (f *FS) Unprepared() {
	a := &f.announced
	for _, ino := range a.preparedInos {
		f.files.withNode(ino, func(n *node) {
			n.file.CancelOutdating(a.preparedIndex)
			n.flushProgress.Send()
		})
	}
	a.preparedIndex = 0
	a.preparedInos = nil
}

// Applying tells the FS of the changes of an applied log entry. Call it before the Coherence gets them.
func (f *FS) Applying(changes ...meta.Change) {
	if f.announced.preparedIndex == changes[0].Index {
		f.announced.preparedInos = nil // their nodes know these writes already
	} else {
		f.Unprepared()
		f.outdatePages(changes)
	}
	f.announced.preparedIndex = 0

	if index := changes[0].Index; !f.mayBeRepeated(index) {
		f.recordUnacknowledged(changes) // first, because the next daemon skips all entries up to the position
		f.announced.position = index
		f.announced.positionRecord.SetCount(index)
	}
}

// mayBeRepeated reports whether an earlier daemon may have applied the entry at index.
func (f *FS) mayBeRepeated(index uint64) bool { return index <= f.announced.position }

// outdatePages tells the nodes which pages other mounts write to, and returns the files that have a node.
func (f *FS) outdatePages(changes []meta.Change) (inos []meta.Ino) {
	if !mergesMappedPages || f.mayBeRepeated(changes[0].Index) {
		return nil
	}

	for _, c := range changes {
		if len(c.Writes) == 0 || !f.isForeignSession(c.Session) {
			continue
		}
		for _, w := range c.Writes {
			f.announced.newestOf(w.Ino).Store(c.Index) // first: see awaitUnannouncedWrites
			f.files.mu.Lock()
			n := f.files.nodes[w.Ino]
			f.files.mu.Unlock()
			if n == nil {
				continue
			}

			inos = append(inos, w.Ino)
			n.mu.Lock()
			n.file.OutdatePages(c.Index, w.Ranges, n.mappable.handles > 0)
			n.mu.Unlock()
			f.startMerge(n)
		}
	}
	return inos
}

// outdateAllPages tells the nodes that a snapshot of the state hides some writes.
func (f *FS) outdateAllPages() {
	f.Unprepared()
	for _, n := range f.files.pinAll() {
		n.mu.Lock()
		if mergesMappedPages && n.mappable.handles > 0 {
			n.file.OutdateAllPages(f.announced.position)
		}
		n.mu.Unlock()
		f.files.unpin(n)
	}
}

// awaitUnannouncedWrites waits for the release of the writes that a node has missed, because it had no mappable handle
// yet. Until then the kernel could get a page without them. Call it after such a handle was added.
func (f *FS) awaitUnannouncedWrites(ctx context.Context, n *node) error {
	n.mu.Lock()
	index := n.mappable.missedWrite
	n.mu.Unlock()
	if index == 0 {
		return nil
	}
	return f.proposer.Released(ctx, index)
}

// DroppingPages must be called before the kernel drops all pages of a file, and dropped when that has succeeded. The
// kernel first sends the dirty ones. dropped returns when they are merged, so the caller may then acknowledge another
// mount's write, whose release frees the old bytes.
func (f *FS) DroppingPages(ino meta.Ino) (dropped func()) {
	var oldWrite uint64
	f.files.withNode(ino, func(n *node) { oldWrite = n.file.OldUnseenWrite() })
	if oldWrite != 0 && f.proposer.Released(noWait, oldWrite) != nil {
		oldWrite = 0 // reads may still fill pages without it
	}

	return func() {
		n := f.files.pinExisting(ino)
		if n == nil {
			return
		}
		defer f.files.unpin(n)

		n.mu.Lock()
		n.file.PagesDropped(oldWrite)
		n.mu.Unlock()
		_ = f.mergePages(f.backgroundCtx, n, writeback.AnyIndex) // after a failure, the next flush tries again
	}
}

// startMerge merges the outdated pages of n in the background, because their old bytes may soon be gone.
func (f *FS) startMerge(n *node) {
	if !n.needsMerge(writeback.AnyIndex) || len(n.mergeLock) > 0 {
		return
	}
	f.background.start(func() {
		if n := f.files.pinExisting(n.ino); n != nil {
			defer f.files.unpin(n)
			_ = f.mergePages(f.backgroundCtx, n, writeback.AnyIndex) // as in DroppingPages
		}
	})
}

func (n *node) needsMerge(index uint64) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.file.NeedsMerge(index)
}

// mergePages returns when no page of n is outdated by a write up to this log index. It waits for no release, and fails
// only if ctx ends or the mount is cut off.
func (f *FS) mergePages(ctx context.Context, n *node, index uint64) error {
	if !n.needsMerge(index) {
		return nil
	}

	select {
	case n.mergeLock <- struct{}{}:
		defer func() { <-n.mergeLock }()
	case <-ctx.Done():
		return fault.WrapKind("merge mapped pages", fault.KindOfContext(ctx), ctx.Err())
	}

	for n.needsMerge(index) {
		n.mu.Lock()
		merge, ok := n.file.NextMerge()
		n.mu.Unlock()
		if !ok {
			return nil
		}

		var newest writeback.PageBytesAt
		old, err := f.readPages(ctx, n, merge.Pages, merge.Base)
		if err == nil {
			if err := f.awaitPreparedWrite(ctx, n, merge); err != nil {
				return err
			}
			newest, err = f.readPages(ctx, n, merge.Pages, 0)
		}
		if err != nil && ctx.Err() != nil {
			return err
		}

		f.lockNode(n)
		collided := err == nil && n.file.Merge(merge, old, newest)
		if collided { // before the unlock, so that no fsync succeeds in between
			f.losses.RecordUncounted(n.ino, loss.FailNextSync, nil)
		} else if err != nil {
			n.file.MergeFailed(merge)
		}
		f.unlockNode(n)

		if collided {
			f.reportDropped(n.ino, "this machine has overwritten bytes that another had also changed through mmap")
		} else if err != nil {
			f.opts.Log.Warn("cannot merge mapped pages with the writes of another machine", "ino", n.ino, "err", err)
		}
	}
	return nil
}

// awaitPreparedWrite waits until the write that has caused a merge is applied or discarded.
func (f *FS) awaitPreparedWrite(ctx context.Context, n *node, merge writeback.PageMerge) error {
	for {
		poll, cancel := context.WithTimeout(ctx, statePoll)
		err := n.waitUntil(poll, func() bool { return !n.file.MustAwaitWrite(merge) })
		cancel()
		if err == nil || ctx.Err() != nil || f.opts.CutOff() != nil {
			return err
		}
	}
}

// readPages returns pages of the view at index (0: the newest), with this mount's later commits.
func (f *FS) readPages(
	ctx context.Context, n *node, pages []meta.ByteRange, index uint64,
) (at writeback.PageBytesAt, err error) {
	ctx, cancel := progress.WithIdleTimeout(ctx, f.opts.Stretch(f.opts.FlushTimeout))
	defer cancel()

	v, err := f.store.At(index)
	if err != nil {
		return at, err
	}
	defer v.Close()
	if index != 0 && (v.Index() != index || (f.opts.OldestView != nil && f.opts.OldestView() > index)) {
		return at, fault.New("read old bytes", fault.Stale, "the state at log index %d is gone", index)
	}

	st, err := v.Stat(n.ino)
	if err != nil {
		return at, err
	}

	at = writeback.PageBytesAt{Index: v.Index(), Size: st.Size}
	var reads []func() error
	for _, r := range pages {
		pieces, err := piecesToRead(v, &st, r.Off, r.End-r.Off, 0)
		if err != nil {
			return at, err
		}
		overlay, err := f.overlayOf(ctx, n, v.Index(), st, r.Off, r.End-r.Off)
		if err != nil {
			return at, err
		}

		var committed writeback.ReadOverlay
		for _, e := range pieces {
			inFile := meta.ByteRange{Off: max(e.Off, r.Off), End: min(e.End(), st.Size)}
			committed.Committed = append(committed.Committed, writeback.ExtentRange{Range: inFile, Extent: e})
		}
		committed.Committed = append(committed.Committed, overlay.Committed...)

		p := make([]byte, r.End-r.Off)
		at.Ranges = append(at.Ranges, p)
		reads = append(reads, func() error { return f.applyOverlay(ctx, n.ino, committed, r.Off, p) })
	}
	return at, inParallel(reads)
}
