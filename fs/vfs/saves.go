package vfs

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/meta"
	"dfs/fs/writeback"
	"dfs/net/fault"
)

// Many programs save a file in place: they empty it, and then write the new text. On a full drive that could lose both
// texts. So the truncation marks the old text as the file's fallback, which the trash keeps through any shortage, and
// the new text may use an overdraft (write_room.go). DESIGN.md has the rules.

// inPlaceSave is one save. It lasts from the truncation of a file to size 0 until the handle that has emptied the file
// is released, and its bytes are committed.
type inPlaceSave struct {
	hasLogFallback bool // the log may have a fallback for it (meta.Fallback)

	oldSize         atomic.Int64 // size of the old text, which limits the overdraft
	handles         atomic.Int32 // number of handles that keep the save running
	admittedEnd     atomic.Int64 // the end of the writes that were accepted with an overdraft
	mayLackBytes    atomic.Bool  // the new text may be incomplete
	lastWriteFailed atomic.Bool  // its last write was refused
	anyWriteRefused atomic.Bool  // some write was refused, not merely interrupted
	refusalReported atomic.Bool  // the log knows of a refusal, or of stuck bytes
}

// noteSaveWrite records the result of a write through h in its save, if it has one. The log learns of the first refusal
// before the program does, because the program may then empty the trash, or keep the file open for days.
func (f *FS) noteSaveWrite(ctx context.Context, h *openHandle, err error) {
	s := h.save.Load()
	if s == nil {
		return
	}
	s.lastWriteFailed.Store(err != nil)
	if err == nil {
		return
	}

	s.mayLackBytes.Store(true)
	if errors.Is(err, fault.Canceled) || s.anyWriteRefused.Swap(true) || f.opts.CutOff() != nil {
		return // programs repeat an interrupted write, and endSaves reports what is left
	}

	ctx, cancel := context.WithTimeout(ctx, queuedOpsTimeout)
	defer cancel()
	_ = f.reportRefusal(ctx, h.node.ino, s) // endSaves repeats it
}

// reportRefusal tells the log once that a write of the save s was refused. The trash then holds the old text
// (meta.FailedSave).
func (f *FS) reportRefusal(ctx context.Context, ino meta.Ino, s *inPlaceSave) error {
	if !s.hasLogFallback || s.refusalReported.Load() {
		return nil
	}

	if err := f.delegations.WaitLogged(ctx); err != nil {
		return err
	}

	appliedIndex := f.opts.Applied() // first, as in endSaves
	if f.saves.get(ino) != s {
		return nil
	}

	op := meta.ReportFileSaveOutcomes{
		Saves: []meta.FileSaveOutcome{{File: ino, State: meta.SaveRefused}},
		Seen:  appliedIndex,
		Time:  f.now(),
	}
	if _, err := f.proposer.ApplyUnreleased(ctx, op); err != nil {
		return err
	}
	s.refusalReported.Store(true)
	return nil
}

// oldSizeCovers reports whether the old contents reached up to end, in the blocks of a local disk. s may be nil.
func (s *inPlaceSave) oldSizeCovers(end int64) bool {
	return s != nil && end <= roundToDiskBlocks(max(s.oldSize.Load(), 1))
}

// overdraftBytes returns the overdraft for a write that ends at end. A text that is no longer than the old one may use
// the whole allowance. A longer one must find room as if the old text were gone.
func (s *inPlaceSave) overdraftBytes(end int64) int64 {
	if s.oldSizeCovers(end) {
		return placement.WholeAllowance
	}
	return s.oldSize.Load()
}

// mayOverdraw reports whether a flush may use an overdraft for bytes up to end. s may be nil.
func (s *inPlaceSave) mayOverdraw(end int64) bool {
	return s != nil && (s.oldSizeCovers(end) || end <= roundToDiskBlocks(s.admittedEnd.Load()))
}

// outcome returns the state that the log gets for a finished save.
func (s *inPlaceSave) outcome() meta.SaveState {
	switch {
	case s.lastWriteFailed.Load():
		return meta.SaveFailed
	case s.mayLackBytes.Load():
		return meta.SaveDoubtful
	}
	return meta.SaveClosed
}

// joinSave lets s last as long as h, in place of the handle's earlier save. s may be nil.
func (h *openHandle) joinSave(s *inPlaceSave) {
	if s != nil {
		s.handles.Add(1)
	}
	if old := h.save.Swap(s); old != nil {
		if h.lossErrors.Failed() {
			old.mayLackBytes.Store(true)
		}
		old.handles.Add(-1)
	}
}

// saveTable has the newest save of each file, until the log knows its end.
type saveTable struct {
	mayHaveInherited atomic.Bool // the log may have saves of the last daemon
	endRunning       atomic.Bool // endSaves is running

	mu        sync.Mutex
	files     map[meta.Ino]*inPlaceSave
	lastDueAt time.Time // when isDue was last true
}

func (t *saveTable) get(ino meta.Ino) *inPlaceSave {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.files[ino]
}

func (t *saveTable) snapshot() map[meta.Ino]*inPlaceSave {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.files)
}

// endSavesInterval is the pause between reports while there is room, because each costs a sync of the log.
const endSavesInterval = 5 * time.Second

// isDue reports whether endSaves shall run now, and if so records that time. On a nearly full drive there is no pause
// between the runs.
func (t *saveTable) isDue(now time.Time, nearlyFull bool) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	pending := len(t.files) > 0 || t.mayHaveInherited.Load()
	if !pending || (!nearlyFull && now.Sub(t.lastDueAt).Abs() < endSavesInterval) {
		return false
	}
	t.lastDueAt = now
	return true
}

func (t *saveTable) set(ino meta.Ino, s *inPlaceSave) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.files[ino] = s
}

// replace replaces the save of a file by s if it is still old, and reports whether it did. nil stands for no save.
func (t *saveTable) replace(ino meta.Ino, old, s *inPlaceSave) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.files[ino] != old {
		return false
	}
	if s == nil {
		delete(t.files, ino)
	} else {
		t.files[ino] = s
	}
	return true
}

// beginSave begins a save before n is truncated to size 0. It returns the bits that the truncation must add to its
// mask, so that the log keeps a version or a fallback. h may be nil. The caller holds node.flushLock, and has raised
// node.truncatesInFlight.
func (f *FS) beginSave(ctx context.Context, n *node, h *openHandle) (mask uint32, err error) {
	mayOverdraw := f.delegations != nil // a visit (see Options) would end before it reports the save
	if h != nil && h.locks.Wrote.Load() {
		if !mayOverdraw {
			return 0, nil
		}
		return 0, f.beginRepeatedSave(ctx, n, h)
	}

	if f.keepsVersion(ctx, n) {
		mask = meta.KeepOld
		f.flushLastSave(ctx, n)
	}

	if !mayOverdraw {
		return mask, nil
	}

	previous := f.saves.get(n.ino)
	// The old text can become a version only if it is stored. The fragment of a failed save is not worth that.
	if mask != 0 && (previous == nil || !previous.lastWriteFailed.Load()) {
		if err := f.flushStuckBytes(ctx, n); err != nil {
			return 0, err
		}
	}

	st, fallback, err := f.fallbackOf(n.ino)
	oldSize := min(st.Size, int64(st.Blocks)*blockstore.Size)
	switch {
	// The current contents are no good text to go back to, so the new save continues the previous one.
	case previous != nil && (st.Size == 0 || previous.lastWriteFailed.Load() || n.isStuck()):
		oldSize = previous.oldSize.Load()
		if previous.hasLogFallback {
			mask |= meta.Saving | meta.SavingAgain
		}
	// The same holds if the log's fallback says so, for a save that the table no longer has.
	case fallback != nil && fallback.ServesNextSave(&st):
		oldSize = fallback.OldSize()
		mask |= meta.Saving
	// The trash holds earlier texts, and the end of this save decides on them.
	case fallback != nil && len(fallback.Held) > 0:
		oldSize = max(min(oldSize, meta.FallbackMax), fallback.OldSize())
		mask |= meta.Saving
	// There is no old text, or it is too large for a fallback.
	case err != nil || st.Size == 0 || st.Size > meta.FallbackMax:
		return mask, nil
	case mask != 0: // the present text becomes the fallback
		mask |= meta.Saving
		if fallback != nil && fallback.MayBeFragment(&st) {
			oldSize = fallback.Bytes
		}
	}

	// The truncation must go through the log, because its op marks the fallback.
	if mask&meta.Saving != 0 {
		n.mu.Lock()
		n.file.MustLogEmptying()
		n.mu.Unlock()
	}

	save := &inPlaceSave{hasLogFallback: mask&meta.Saving != 0 ||
		(previous != nil && previous.hasLogFallback)}
	save.oldSize.Store(oldSize)
	f.saves.set(n.ino, save)
	if h != nil {
		h.joinSave(save)
	}
	return mask, nil
}

// beginRepeatedSave is beginSave for a handle that has written already. The program may be reusing a journal or a
// scratch file, so the contents leave no version. But it may also be saving a document again, so it gets an overdraft.
func (f *FS) beginRepeatedSave(ctx context.Context, n *node, h *openHandle) error {
	st, err := f.localAttrs(ctx, n)
	if err != nil {
		return asStale(err)
	}

	save := f.saves.get(n.ino)
	if save == nil && (st.Size == 0 || st.Size > meta.FallbackMax) {
		return nil
	}

	switch {
	case save == nil:
		save = &inPlaceSave{}
	case save.handles.Load() == 0: // endSaves may be about to forget it
		save = save.successor()
	case save == h.save.Load() && save.anyWriteRefused.Load():
		// After a refusal the program may only be cleaning up. So the save counts as failed until a further write
		// succeeds.
		save.lastWriteFailed.Store(true)
		save.mayLackBytes.Store(false)
	}

	if st.Size <= meta.FallbackMax {
		save.oldSize.Store(max(st.Size, save.oldSize.Load()))
	}

	f.saves.set(n.ino, save)
	h.joinSave(save)
	return nil
}

// successor returns a new save with the old size and the failures of s, but without handles.
func (s *inPlaceSave) successor() *inPlaceSave {
	next := &inPlaceSave{hasLogFallback: s.hasLogFallback}
	next.oldSize.Store(s.oldSize.Load())
	next.mayLackBytes.Store(s.mayLackBytes.Load())
	next.lastWriteFailed.Store(s.lastWriteFailed.Load())
	next.anyWriteRefused.Store(s.anyWriteRefused.Load())
	return next
}

// flushStuckBytes flushes, with an overdraft, the bytes of n that wait for room although their close has succeeded.
// After an error the file must not be emptied, because no version has its text. The caller holds node.flushLock.
func (f *FS) flushStuckBytes(ctx context.Context, n *node) error {
	if !n.waitsForRoom() {
		return nil
	}
	if st, err := f.localAttrs(ctx, n); err != nil || st.Size > meta.FallbackMax {
		return asStale(err)
	}

	ctx = blockstore.WithOverdraft(ctx, placement.WholeAllowance)
	for {
		var fl *writeback.Flush
		f.lockNode(n)
		if n.file.Recorded() {
			fl = n.file.TakeFlush(writeback.FlushOptions{})
		}
		f.unlockNode(n)
		if fl == nil {
			return nil
		}
		if err := f.runFlush(ctx, n, fl); err != nil {
			return err
		}
	}
}

// fallbackOf returns the newest attributes of a file, and its fallback, which is nil if it has none.
func (f *FS) fallbackOf(ino meta.Ino) (st meta.Inode, fallback *meta.Fallback, err error) {
	err = f.withNewest(func(v meta.View) (err error) {
		if st, err = v.Stat(ino); err == nil {
			fallback, err = v.FallbackOf(ino)
		}
		return err
	})
	return st, fallback, err
}

// saveProgress reports whether s is finished, which means that its handles are released and its bytes committed. It
// also reports whether the file's bytes wait for room. The bytes of another program that keeps the file open do not
// count, because emptying a log file that is in use must free its room.
func (f *FS) saveProgress(ino meta.Ino, s *inPlaceSave) (finished, stuck bool) {
	finished = true
	f.files.withNode(ino, func(n *node) {
		stuck = n.file.WaitsForRoom()
		othersWriting := n.writers > 0 && !n.file.Failing() && !n.file.Recorded()
		finished = n.truncatesInFlight.Load() == 0 && s.handles.Load() == 0 && (!n.file.Unflushed() || othersWriting)
	})
	return finished, stuck
}

// endSaves tells the log of the saves that are over. No close waits for that, and Run repeats it after an error.
func (f *FS) endSaves() {
	if f.opts.CutOff() != nil || !f.saves.endRunning.CompareAndSwap(false, true) {
		return
	}
	defer f.saves.endRunning.Store(false)

	if f.saves.mayHaveInherited.Load() && f.inheritSaves() == nil {
		f.saves.mayHaveInherited.Store(false)
	}

	var outcomes []meta.FileSaveOutcome
	saves := f.saves.snapshot()
	for ino, s := range saves {
		finished, stuck := f.saveProgress(ino, s)
		if stuck || s.anyWriteRefused.Load() || (finished && s.lastWriteFailed.Load()) {
			if err := f.reportRefusal(f.backgroundCtx, ino, s); err != nil {
				f.opts.Log.Debug("cannot report a refused write", "err", err)
				return
			}
		}

		switch {
		case !finished:
		case s.hasLogFallback:
			outcomes = append(outcomes, meta.FileSaveOutcome{File: ino, State: s.outcome()})
		default:
			f.saves.replace(ino, s, nil)
		}
	}

	// The log must have the bytes of these saves before it learns of their end.
	if len(outcomes) == 0 || f.delegations.WaitLogged(f.backgroundCtx) != nil {
		return
	}

	appliedIndex := f.opts.Applied() // first, so that a save which the next line misses has a later index
	// A file whose next save has begun meanwhile must keep its fallback.
	outcomes = slices.DeleteFunc(outcomes, func(e meta.FileSaveOutcome) bool {
		return f.saves.get(e.File) != saves[e.File]
	})
	for part := range slices.Chunk(outcomes, meta.SaveOutcomesMax) {
		op := meta.ReportFileSaveOutcomes{Saves: part, Seen: appliedIndex, Time: f.now()}
		if _, err := f.proposer.ApplyUnreleased(f.backgroundCtx, op); err != nil {
			f.opts.Log.Debug("cannot report the end of saves", "err", err)
			return
		}
		for _, e := range part {
			f.saves.replace(e.File, saves[e.File], nil)
		}
	}
}

// inheritSaves continues the saves of the last daemon. They last as long as any handle that can write their files.
func (f *FS) inheritSaves() error {
	if err := f.delegations.WaitLogged(f.backgroundCtx); err != nil { // the journal may have had truncations
		return err
	}
	return f.inheritLoggedSaves()
}

// inheritLoggedSaves is inheritSaves without the wait for queued ops.
func (f *FS) inheritLoggedSaves() error {
	return f.withNewest(func(v meta.View) error { return v.EachFallback(f.inheritSave) })
}

// inheritSave continues the save of a fallback, if it has begun on this peer and is still running. A newer save of the
// file stays in place.
func (f *FS) inheritSave(old *meta.Fallback) {
	if old.State != meta.SaveRuns || old.Peer != f.opts.Self {
		return
	}
	s := &inPlaceSave{hasLogFallback: true}
	s.oldSize.Store(old.OldSize())

	// The last daemon may have refused writes of this save.
	s.mayLackBytes.Store(true)
	if !f.saves.replace(old.File, nil, s) {
		return
	}

	f.files.mu.Lock()
	defer f.files.mu.Unlock()
	for _, h := range f.files.handles {
		if h.mode.Write && h.node != nil && h.node.ino == old.File && h.save.Load() == nil {
			h.joinSave(s)
		}
	}
}
