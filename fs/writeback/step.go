package writeback

import (
	"errors"
	"slices"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/fault"
)

const (
	triesMax   = 100  // maximum retries of a flush that conflicts with changes of other mounts
	extentsMax = 1024 // maximum extents in one Commit op; a larger flush uses several ops, in the order of offsets
)

// Step returns the next action of a flush. result is the answer to its last action, or nil if the flush begins.
func (f *File) Step(ev EventContext, fl *Flush, result ActionResult) FlushAction {
	var err error
	switch a := result.(type) {
	case nil:
	case ActionStopped:
		return f.retryOrEnd(ev, fl, a.Err, a.Gone)
	case FlushWaitTimedOut:
		fl.mayJoinNext = false
	case CommitOutcomeResult:
		err = f.handleOutcome(fl, a)
	case FileStateResult:
		f.Observe(a.Inode, a.Writers)
		fl.handleFileState(ev, a)
	case FenceResult:
		f.assignToCopy(&ConflictCopy{})
	case ConflictCopyDone:
		fl.handleDiverted()
	case FetchResult:
		err = fl.handleFetched(a)
	case PayloadPlacementResult:
		err = fl.handlePlaced(a)
	case SyncResult:
		err = fl.handleSynced(a.Outcome)
	case ProposeResult:
		return f.handleProposed(ev, fl, a)
	}

	if err != nil {
		return f.retryOrEnd(ev, fl, err, false)
	}
	return f.nextAction(ev, fl)
}

// nextAction returns the next action of a flush. That is the first of these steps that is still to do: read the file's
// state, read the old bytes of partly overwritten blocks, store the bytes at peers, sync them, wait until earlier
// flushes are committed, and propose the Commit op. DESIGN.md has the details.
func (f *File) nextAction(ev EventContext, fl *Flush) FlushAction {
	try := &fl.try
	previous := f.previousFlush(fl)

	if fl.dropReason != nil {
		return f.endFlush(fl, fl.dropReason, false)
	}

	// An ended flush stays in the list only if it has failed. Commits keep their order, so this one fails with it.
	if previous != nil && previous.ended {
		return f.endFlush(fl, previous.err, false)
	}
	if fl.allCommitted {
		return f.endFlush(fl, nil, false)
	}

	// An unknown commit is resolved first: if it was applied, its bytes are already in the file.
	if fl.unknownCommit == nil && (fl.conflictCopy != nil || f.hasConflict()) {
		switch {
		case previous != nil:
			return AwaitFlush{}
		case fl.conflictCopy == nil:
			return FenceHandles{}
		}
		return f.divertAction(fl)
	}

	if fl.unknownCommit == nil && len(f.mapped.outdated) > 0 {
		return MergePages{}
	}
	if fl.merged {
		fl.restartAfterMerge()
	}

	// A tail, a retry, or a copy of old bytes needs the state after the earlier flushes, so it waits for them.
	if !try.hasBase {
		needsEarlier := len(fl.tail) > 0 || try.earlierTries > 0 || slices.Contains(f.flushes, fl.prerequisite)
		switch {
		case previous != nil && needsEarlier:
			return AwaitFlush{}
		case fl.unknownCommit != nil:
			return QueryCommitOutcome{fl.unknownCommit.UnknownOutcome}
		}
		try.wasOldest = previous == nil
		try.contended = f.otherWriteIndex != 0
		return ReadFileState{fl}
	}

	if len(try.toFetch) > 0 {
		return FetchBlocks{try.toFetch}
	}

	// Flushes that share a commit also share its sync.
	sharesCommit := fl.mayJoinNext || (previous != nil && previous.mayJoinNext)
	if toPlace := groupPayloads(fl.pieces); len(toPlace) > 0 {
		size := max(try.base.inode.Size+int64(len(fl.tail)), fl.end)
		try.withSync = len(toPlace) == 1 && !sharesCommit && !fl.sharesSync
		small := len(toPlace[0].pieces) == len(fl.pieces) &&
			toPlace[0].size <= meta.LoggedExtentBlocksMax*blockstore.Size

		// The commit of a delegated file may wait in a queue, unless a sync or a close waits for the log. If the log
		// then refuses it, its conflict copy needs the bytes from the peers. So it must not be their only holder.
		fitsCommit := try.withSync && small
		mayLog := fitsCommit && (fl.syncRequested || try.base.inode.DelegatedTo == 0)
		if toPlace = f.payloadsWithinLimit(fl, toPlace); len(toPlace) == 0 {
			return AwaitFlush{}
		}
		return PlacePayloads{toPlace, try.base.inode.Layout, try.withSync, try.base.session, size, fl.promised,
			mayLog, fitsCommit && fl.awaited}
	}

	if sharesCommit {
		try.bytesPlaced = true
		if previous != nil {
			return AwaitFlush{}
		}
		if a := f.awaitOrJoinNext(ev, fl); a != nil {
			return a
		}
		fl.mayJoinNext = false
	}

	// The commit may name only extents that at least one peer has synced.
	if !try.syncDone {
		if locations := fl.locations(); len(locations) > 0 {
			return SyncExtents{locations, fl.earliestRestartMark()}
		}
		try.syncDone = true
		fl.synced = fl.syncRequested
	}

	// Flushes store their bytes in parallel, but commit in order.
	if previous != nil {
		return AwaitFlush{}
	}
	return f.propose(ev, fl)
}

// changesOldBlocksOf reports whether fl may change an old block of the given pieces, which belong to a later flush.
// That flush must then wait for fl before it reads its old blocks.
func (fl *Flush) changesOldBlocksOf(pieces []*piece) (overlaps bool) {
	for _, p := range pieces {
		for _, off := range p.partialBlocks {
			fl.bytes.forEachIn(off, off+blockstore.Size, func(byteRun) { overlaps = true })
			if overlaps || len(fl.tail) > 0 { // appended bytes have no offset yet, so they may land in any block
				return true
			}
		}
	}
	return false
}

// PartialBlocks returns the offsets of the blocks of which the flush writes only some bytes. The argument is the file's
// current size, which decides where appended bytes go. The caller need not hold its lock on the File.
func (s ReadFileState) PartialBlocks(size int64) (blocks []int64) {
	fl := s.flush
	if n := int64(len(fl.tail)); n > 0 {
		first, last := extent.Floor(size), extent.Floor(size+n)
		if first != size {
			blocks = append(blocks, first)
		}
		if last != size+n && (last != first || first == size) {
			blocks = append(blocks, last)
		}
		return blocks
	}

	for _, p := range fl.pieces {
		if !p.committed {
			blocks = append(blocks, p.partialBlocks...)
		}
	}
	return blocks
}

// handleFileState makes the answer to ReadFileState the base of the current try. It gives the tail its offset, and
// lists the old blocks that must be fetched. Pieces that an earlier try has placed are placed again if they do not fit
// this state.
func (fl *Flush) handleFileState(ev EventContext, result FileStateResult) {
	try := &fl.try
	size := result.Inode.Size
	if fl.mustMoveAppends(size) {
		fl.moveAppends() // fl.try.hasBase stays false, so the next action is another ReadFileState
		return
	}

	try.hasBase = true
	try.base = commitBase{result.Index, result.Inode, ev.Session, result.Replaced}
	unplaceExpired(fl.pieces, ev.Session, fl.committedTo)
	if len(fl.tail) > 0 {
		fl.pieces = append(slices.DeleteFunc(fl.pieces, isUncommitted), newPieces(blockRangesAt(size, fl.tail))...)
	}

	for _, p := range fl.pieces {
		if p.committed {
			continue
		}
		p.currentBlocks, result.Blocks = result.Blocks[:len(p.partialBlocks)],
			result.Blocks[len(p.partialBlocks):]
	}
	unplaceIf(fl.pieces, func(p *piece) bool { return !p.committed && p.oldBlocksChanged(size) })
	for _, p := range fl.pieces {
		if !p.committed && p.extents == nil {
			try.toFetch = append(try.toFetch, p.prepareOldBlocks(size)...)
		}
		p.currentBlocks = nil
	}
}

// handleFetched notes which old blocks FetchBlocks has read. If some were missed, it returns fault.Conflict, so that
// the flush starts a new try and finds their new location.
func (fl *Flush) handleFetched(result FetchResult) error {
	fl.try.toFetch = nil
	missed := map[int64]bool{}
	for _, off := range result.Missed {
		missed[off] = true
	}

	for _, p := range fl.pieces {
		for i := range p.oldBlocks {
			p.oldBlocks[i].fetched = p.oldBlocks[i].fetched || !missed[p.partialBlocks[i]]
		}
	}

	if len(missed) > 0 {
		return fault.New("vfs flush", fault.Conflict, "%d blocks have moved", len(missed))
	}
	return nil
}

// handlePlaced gives the pieces the extents in which PlacePayloads has stored them, and returns the error of that
// action.
func (fl *Flush) handlePlaced(result PayloadPlacementResult) error {
	try := &fl.try
	placedEarlier := false
	for _, p := range fl.pieces {
		placedEarlier = placedEarlier || p.extents != nil
	}

	if result.Logged != nil {
		fl.loggedExtent = result.Logged
	}

	toPlace := groupPayloads(fl.pieces)
	for i, extents := range result.Payloads {
		if extents == nil {
			continue
		}
		fl.storedExtents = slices.Grow(fl.storedExtents, len(extents))
		for _, e := range extents {
			if e.Inline != "" || result.Logged != nil {
				continue
			}
			note := result.Notes[i]
			note.Off += e.Off
			fl.storedExtents = append(fl.storedExtents, StoredExtent{e, note})
		}
		toPlace[i].assignExtents(extents, try.base.session, result.RestartMark)
	}

	// PlacePayloads.WithSync syncs the new extents, but not those that an earlier try has stored.
	fl.synced = result.Err == nil && try.withSync && (fl.synced || !placedEarlier)
	try.syncDone = fl.synced
	return result.Err
}

// handleSynced checks that SyncExtents has synced each extent on at least one peer. A peer that has restarted does not
// count, because it may have lost the extent before the sync. If the check fails, handleSynced returns fault.Conflict,
// and the next try places all uncommitted pieces again.
func (fl *Flush) handleSynced(outcome SyncOutcome) error {
	fl.try.syncDone = true
	fl.synced = outcome.AllSynced()
	for _, p := range fl.pieces {
		for _, e := range p.extents {
			if !p.committed && e.Inline == "" && !outcome.covers(e.Location) {
				unplaceAll(fl.pieces)
				return fault.New("vfs flush", fault.Conflict, "a peer has restarted before it synced")
			}
		}
	}
	return nil
}

// retryOrEnd returns the next action after an error. fault.Conflict starts another try, up to triesMax times. Any other
// error ends the flush.
func (f *File) retryOrEnd(ev EventContext, fl *Flush, err error, gone bool) FlushAction {
	if !errors.Is(err, fault.Conflict) || fl.try.earlierTries >= triesMax {
		return f.endFlush(fl, err, gone)
	}
	fl.try = commitTry{earlierTries: fl.try.earlierTries + 1}
	return f.nextAction(ev, fl)
}

// locations returns the locations of the flush's extents, without duplicates.
func (fl *Flush) locations() (list []placement.ExtentLocation) {
	for _, p := range fl.pieces {
		list = AppendLocations(list, p.extents...)
	}
	return list
}

// earliestRestartMark returns the earliest restart mark of the placed pieces, or 0.
func (fl *Flush) earliestRestartMark() (mark uint64) {
	for _, p := range fl.pieces {
		if len(p.extents) > 0 {
			mark = earlierMark(mark, p.restartMark)
		}
	}
	return mark
}
