package vfs

import (
	"context"
	"errors"
	"time"

	"dfs/blockstore"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/vfs/loss"
	"dfs/fs/writeback"
	"dfs/net/fault"
	"dfs/net/progress"
)

const (
	triesMax           = 100 // limit on the retries of a look-up, create or copy that conflicts with other mounts
	parallelExtentsMax = 4   // limit on the extents that one flush writes, or one read reads, in parallel
)

// flushRun is a flush that is being carried out.
type flushRun struct {
	node       *node
	flush      *writeback.Flush
	nextAction writeback.FlushAction // the action to carry out next
	// progress is set when the next action is writeback.AwaitFlush or AwaitFlushWithTimeout. It is closed when another
	// flush of the file has made progress.
	progress            <-chan struct{}
	closedBytesRescued  bool // see FS.copyIfRemoved
	unclosedBytesCopied bool // see FS.copyUnclosed
}

// runFlush carries out a flush, and returns when its commit is applied here. It never waits for the release.
func (f *FS) runFlush(ctx context.Context, n *node, flush *writeback.Flush) error {
	if f.stillLacksRoom(n) {
		ctx = withProbe(ctx)
	}
	run := f.startFlush(n, flush)
	return f.finishFlush(ctx, &run)
}

// startFlush returns a flushRun with the first action of flush. It does not carry out that action.
func (f *FS) startFlush(n *node, flush *writeback.Flush) flushRun {
	run := flushRun{node: n, flush: flush}
	f.stepFlush(&run, nil)
	return run
}

// finishFlush carries out the remaining actions of a flush, and returns the flush's error.
func (f *FS) finishFlush(ctx context.Context, run *flushRun) error {
	for {
		if e, ended := run.nextAction.(writeback.EndFlush); ended {
			return f.afterFlush(run.node, e)
		}
		f.stepFlush(run, f.doAction(ctx, run))
	}
}

// doAction carries out the next action of a flush, and returns its result. The action fails if it makes no progress for
// FlushTimeout. Some actions have limits of their own instead: PlacePayloads and MergePages, which transfer bytes, and
// AwaitFlush and AwaitFlushWithTimeout, which wait for other flushes of the file.
func (f *FS) doAction(ctx context.Context, run *flushRun) writeback.ActionResult {
	switch a := run.nextAction.(type) {
	case writeback.AwaitFlush:
		if err := await(ctx, run.progress); err != nil {
			return writeback.ActionStopped{Err: err}
		}
		return nil
	case writeback.AwaitFlushWithTimeout:
		select {
		case <-run.progress:
			return nil
		case <-time.After(a.For):
			return writeback.FlushWaitTimedOut{}
		}
	case writeback.PlacePayloads:
		return f.placePayloads(ctx, run.node, a)
	case writeback.MergePages:
		if err := f.mergePages(ctx, run.node, writeback.AnyIndex); err != nil {
			return writeback.ActionStopped{Err: err}
		}
		return nil
	}

	ctx, cancel := progress.WithIdleTimeout(ctx, f.opts.Stretch(f.opts.FlushTimeout))
	defer cancel()
	switch a := run.nextAction.(type) {
	case writeback.QueryCommitOutcome:
		happened, index, err := a.Commit.Outcome(ctx)
		return f.rescueIfRemoved(ctx, run, writeback.CommitOutcomeResult{Happened: happened, Index: index, Err: err})
	case writeback.ReadFileState:
		return f.rescueIfRemoved(ctx, run, f.readFlushState(ctx, run.node.ino, a))
	case writeback.FenceHandles:
		f.failLostWrites(run.node.ino)
		return writeback.FenceResult{}
	case writeback.DivertToConflictCopy:
		return f.divertToCopy(ctx, run.node, a)
	case writeback.FetchBlocks:
		return f.fetchOldBlocks(ctx, run.node.ino, a.Blocks)
	case writeback.SyncExtents:
		o, err := f.syncExtents(ctx, a.Locations, a.RestartMark)
		if err != nil {
			return writeback.ActionStopped{Err: err}
		}
		return writeback.SyncResult{Outcome: o}
	case writeback.ProposeCommit:
		if err := f.checkMayCommit(ctx, run); err != nil {
			return writeback.ProposeResult{Err: err}
		}
		if _, err := f.copyIfRemoved(ctx, run); err != nil { // first: the commit revokes the journal record
			return rescueFailedAnswer(err)
		}
		return f.rescueIfRemoved(ctx, run, f.proposeCommit(ctx, run.node.ino, a))
	}
	return nil
}

// checkMayCommit returns nil if the flush may propose its commit. It first waits while locks that may protect the file
// are unconfirmed. If the bytes must stay out of the file, it returns fault.Conflict, and the next try ends the flush.
func (f *FS) checkMayCommit(ctx context.Context, run *flushRun) error {
	if err := f.locks.AwaitReclaim(ctx, run.node.ino); err != nil {
		return err
	}
	run.node.mu.Lock()
	defer run.node.mu.Unlock()
	if !run.node.file.MayCommit(run.flush) {
		return fault.Conflict
	}
	return nil
}

// stepFlush passes the result of the last action to package writeback, and stores the flush's next action in
// run.nextAction. It also wakes those who wait for the flush.
func (f *FS) stepFlush(run *flushRun, answer writeback.ActionResult) {
	n := run.node
	var fragmentedWindows []int64
	defer func() {
		for _, off := range fragmentedWindows {
			f.opts.Fragmented(n.ino, off)
		}
	}()

	// The deferred call above runs after the unlock, so Options.Fragmented is not called under the node's lock.
	event := f.lockNode(n)
	defer f.unlockNode(n)

	proposed, isProposeResult := answer.(writeback.ProposeResult)
	if isProposeResult && proposed.Err == nil {
		if proposed.Visible {
			// Step will drop the committed bytes from memory, and a reader with an older view would then miss them.
			// Readers check f.mergeCounts after their read, and read again if it has changed.
			f.mergeCounts.increment(n.ino)
		}
		if p, is := run.nextAction.(writeback.ProposeCommit); is {
			fragmentedWindows = n.countFragmentsLocked(p.Op.Extents, f.opts.FragmentsMax)
		}
	}

	_, waited := run.nextAction.(writeback.AwaitFlush)
	run.nextAction = n.file.Step(event, run.flush, answer)
	_, ended := run.nextAction.(writeback.EndFlush)

	// The spool must lose the writes that are committed now, and learn the offsets that appends have got.
	if p, _ := run.nextAction.(writeback.ProposeCommit); isProposeResult || ended ||
		(p.Op.Append && n.file.Appending()) {
		f.renewSpool(n)
	}

	if _, placed := answer.(writeback.PayloadPlacementResult); placed { // a write may be waiting for that
		n.flushProgress.Send()
	}

	switch a := run.nextAction.(type) {
	case writeback.AwaitFlush:
		if !waited { // the flush before this one may be waiting to share its commit
			n.flushProgress.Send()
		}
		run.progress = n.flushProgress.C()
	case writeback.AwaitFlushWithTimeout:
		run.progress = n.flushProgress.C()
	case writeback.EndFlush:
		if a.Dropped {
			f.losses.Record(n.ino, loss.FailNextSync, nil)
		}
		n.flushProgress.Send()
	default:
		if isProposeResult { // an op was answered; readers may be waiting to learn whether their view contains it
			n.flushProgress.Send()
		}
	}
}

// afterFlush cleans up after a flush, and returns its error. It discards unused extents and drops released overlays. If
// the flush has dropped its bytes, the file's handles fail.
func (f *FS) afterFlush(n *node, e writeback.EndFlush) error {
	for _, s := range e.Discard {
		f.blocks.Discard(s.Span, s.Note, s.Location.Peers)
	}

	f.forgetReleased(n)
	switch {
	case e.Dropped:
		f.breakHandles(n.ino)
		f.opts.Log.Error("flush failed; its bytes are dropped", "ino", n.ino, "err", e.Err)
	case e.Err != nil:
		f.opts.Log.Warn("flush failed; the bytes stay in memory", "ino", n.ino, "err", e.Err)
	}
	return e.Err
}

// readFlushState carries out the action ReadFileState. It reads the file's attributes from the newest state. If the
// flush overwrites only some bytes of a block, the block's other bytes are needed, so it also finds the extent that
// holds each such block.
func (f *FS) readFlushState(ctx context.Context, ino meta.Ino, action writeback.ReadFileState) writeback.ActionResult {
	var state writeback.FileStateResult
	err := f.awaitNewest(ctx, func(v meta.View) (err error) {
		state = writeback.FileStateResult{Index: v.Index()}
		state.Inode, err = v.Stat(ino)
		if err != nil {
			return err
		}

		state.Writers, err = f.writersOf(state.Inode)
		if err != nil {
			return err
		}
		state.Replaced, err = action.ReplacedBlocks(v, state.Inode)
		if err != nil {
			return err
		}

		for _, off := range action.PartialBlocks(state.Inode.Size) {
			m, err := v.Extents(ino, off, blockstore.Size)
			if err != nil {
				return err
			}
			e, _ := blockAt(m, off)
			state.Blocks = append(state.Blocks, e)
		}
		return nil
	})

	switch {
	case errors.Is(err, fault.NotExist):
		return writeback.ActionStopped{Err: fault.WrapKind("vfs flush", fault.Stale, err), Gone: true}
	case err != nil:
		return writeback.ActionStopped{Err: err}
	}
	return state
}

// placePayloads carries out the action PlacePayloads: it stores the bytes of a flush on peers. The bytes come in
// portions (writeback.Payload), which are written in parallel. Each portion becomes one or more extents.
func (f *FS) placePayloads(ctx context.Context, n *node, action writeback.PlacePayloads) writeback.ActionResult {
	if p, ok := f.placeInline(n.ino, action); ok {
		return p
	}
	if p, ok := f.placeInLog(n, action); ok {
		return p
	}

	result := writeback.PayloadPlacementResult{
		Payloads:    make([][]extent.Extent, len(action.Payloads)),
		Notes:       make([]blockstore.ExtentOwner, len(action.Payloads)),
		RestartMark: f.blocks.RestartMark(),
	}

	writes := make([]func() error, len(action.Payloads))
	for i, payload := range action.Payloads {
		result.Notes[i] = f.extentOwner(n.ino, payload, action.Session)
		writes[i] = func() (err error) {
			result.Payloads[i], err = f.storePayload(ctx, n, action, payload.Bytes(), result.Notes[i])
			return err
		}
	}

	if len(writes) == 1 {
		result.Err = writes[0]()
	} else {
		result.Err = inParallel(writes)
	}
	return result
}

// extentOwner returns the note that is stored with the extents of a payload. It says for which file, offset and session
// they were written.
func (f *FS) extentOwner(ino meta.Ino, payload writeback.Payload, session uint64) blockstore.ExtentOwner {
	return blockstore.ExtentOwner{Ino: uint64(ino), Off: payload.Off(), Session: session, Time: int64(f.now())}
}

// proposeCommit carries out the action ProposeCommit: it sends the Commit op to the log. If this daemon was cut off for
// long, the cluster has ended its session and may have deleted its uncommitted extents. So the op is valid only in the
// session that stored the extents.
func (f *FS) proposeCommit(ctx context.Context, ino meta.Ino, action writeback.ProposeCommit) writeback.ActionResult {
	if f.opts.Committing != nil {
		f.opts.Committing(action.Op)
	}
	var result writeback.ProposeResult
	result.Result, result.Err = f.proposer.ApplyUnder(ctx, action.Session, action.Op)

	// An op without a log index was applied locally, in a delegated directory, so new views have it at once.
	result.Visible = result.Result.Index == 0
	result.Gone = errors.Is(result.Err, fault.Stale) && f.isGone(ino)
	return result
}

// isGone reports whether a file no longer exists.
func (f *FS) isGone(ino meta.Ino) bool {
	return errors.Is(f.withNewest(func(v meta.View) error {
		_, err := v.Stat(ino)
		return err
	}), fault.NotExist)
}

// blockAt returns the block at offset off of the map m, as an extent of one block. It returns false for a hole.
func blockAt(m extent.Map, off int64) (extent.Extent, bool) {
	for _, e := range m {
		if e.Off <= off && off < e.End() {
			return e.Clip(off, off+1)
		}
	}
	return extent.Extent{}, false
}
