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

// Step takes the answer to a flush's last action, or nil if the flush begins, and returns the next action.
func (f *File) Step(ev EventContext, fl *Flush, answer ActionResult) FlushAction {
	var err error
	switch a := answer.(type) {
	case nil:
	case ActionStopped:
		return f.retryOrEnd(ev, fl, a.Err, a.Gone)
	case FlushWaitTimedOut:
		fl.mayMergeWithNext = false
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
	try := &fl.attempt
	previous := f.previousFlush(fl)

	if fl.lostErr != nil {
		return f.endFlush(fl, fl.lostErr, false)
	}

	// An ended flush stays in the list only if it has failed. Commits keep their order, so this one fails with it.
	if previous != nil && previous.ended {
		return f.endFlush(fl, previous.err, false)
	}
	if fl.allCommitted {
		return f.endFlush(fl, nil, false)
	}

	// An unanswered commit is resolved first: if it was applied, its bytes are already in the file.
	if fl.unansweredCommit == nil && (fl.conflictCopy != nil || f.hasConflict()) {
		switch {
		case previous != nil:
			return AwaitFlush{}
		case fl.conflictCopy == nil:
			return FenceHandles{}
		}
		return f.divertAction(fl)
	}

	// A tail, a retry, or a copy of old bytes needs the state after the earlier flushes, so it waits for them.
	if !try.hasBase {
		switch {
		case previous != nil && (len(fl.tail) > 0 || try.retries > 0 || slices.Contains(f.flushes, fl.prerequisite)):
			return AwaitFlush{}
		case fl.unansweredCommit != nil:
			return QueryCommitOutcome{fl.unansweredCommit.UnknownOutcome}
		}
		try.wasOldest = previous == nil
		try.contended = f.otherWriteIndex != 0
		return ReadFileState{fl}
	}

	if len(try.toFetch) > 0 {
		return FetchBlocks{try.toFetch}
	}

	// flushes that share a commit also share its sync
	sharesCommit := fl.mayMergeWithNext || (previous != nil && previous.mayMergeWithNext)
	if toPlace := groupPayloads(fl.parts); len(toPlace) > 0 {
		size := max(try.base.inode.Size+int64(len(fl.tail)), fl.end)
		try.withSync = len(toPlace) == 1 && !sharesCommit && !fl.sharesSync
		small := len(toPlace[0].parts) == len(fl.parts) && toPlace[0].size <= meta.LoggedExtentBlocksMax*blockstore.Size
		// If the log refuses a queued commit, its conflict copy needs the bytes from the peers.
		mayLog := try.withSync && small && (fl.syncRequested || try.base.inode.DelegatedTo == 0)
		if toPlace = f.payloadsWithinLimit(fl, toPlace); len(toPlace) == 0 {
			return AwaitFlush{}
		}
		return PlacePayloads{toPlace, try.base.inode.Layout, try.withSync, try.base.session, size, fl.closeAcked,
			mayLog}
	}

	if sharesCommit {
		try.bytesPlaced = true
		if previous != nil {
			return AwaitFlush{}
		}
		if a := f.awaitOrMergeNext(ev, fl); a != nil {
			return a
		}
		fl.mayMergeWithNext = false
	}

	// The commit may name only extents that at least one peer has synced.
	if !try.syncDone {
		if locations := fl.locations(); len(locations) > 0 {
			return SyncExtents{locations, fl.earliestPlaced()}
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

// changesBaseOf reports whether a later flush must wait for fl before it reads old blocks. The argument has the byte
// ranges of the later flush. Where such a range covers only some bytes of a block, the later flush copies the block's
// other bytes from the file. It must wait if fl may change that block.
func (fl *Flush) changesBaseOf(parts []*blockRangeUpload) (overlaps bool) {
	for _, part := range parts {
		for _, off := range part.partialBlocks {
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

	for _, part := range fl.parts {
		if !part.committed {
			blocks = append(blocks, part.partialBlocks...)
		}
	}
	return blocks
}

// handleFileState handles the answer to the action ReadFileState, which is the file's current state. It gives appended
// bytes their offset, and lists the old blocks that must be read. If an earlier try has stored bytes that do not fit
// this state, it marks them to be stored again.
func (fl *Flush) handleFileState(ev EventContext, result FileStateResult) {
	try := &fl.attempt
	size := result.Inode.Size
	if fl.mustMoveAppends(size) {
		fl.moveAppends() // fl.attempt.hasBase stays false, so the next action is another ReadFileState
		return
	}

	try.hasBase = true
	try.base = commitBase{result.Index, result.Inode, ev.Session, result.Under}
	unplaceExpired(fl.parts, ev.Session, fl.committedTo)
	if len(fl.tail) > 0 {
		fl.parts = append(slices.DeleteFunc(fl.parts, isPending), newParts(cutDataAt(size, fl.tail))...)
	}

	for _, part := range fl.parts {
		if part.committed {
			continue
		}
		part.currentBlocks, result.Blocks = result.Blocks[:len(part.partialBlocks)],
			result.Blocks[len(part.partialBlocks):]
	}
	unplacePayloads(fl.parts, func(part *blockRangeUpload) bool { return !part.committed && part.baseChanged(size) })
	for _, part := range fl.parts {
		if !part.committed && part.extents == nil {
			try.toFetch = append(try.toFetch, part.preparePartials(size)...)
		}
		part.currentBlocks = nil
	}
}

// handleFetched handles the answer to the action FetchBlocks: it records which old blocks were read. If some were
// missed, it returns fault.Conflict, so that the flush starts a new try and finds their new location.
func (fl *Flush) handleFetched(result FetchResult) error {
	fl.attempt.toFetch = nil
	missed := map[int64]bool{}
	for _, off := range result.Missed {
		missed[off] = true
	}

	for _, part := range fl.parts {
		for i := range part.oldBlocks {
			part.oldBlocks[i].fetched = part.oldBlocks[i].fetched || !missed[part.partialBlocks[i]]
		}
	}

	if len(missed) > 0 {
		return fault.New("vfs flush", fault.Conflict, "%d blocks have moved", len(missed))
	}
	return nil
}

// handlePlaced handles the answer to the action PlacePayloads: it records the extents in which the flush's bytes were
// stored.
func (fl *Flush) handlePlaced(result PayloadPlacementResult) error {
	try := &fl.attempt
	placedEarlier := false
	for _, part := range fl.parts {
		placedEarlier = placedEarlier || part.extents != nil
	}

	if result.Logged != nil {
		fl.loggedExtent = result.Logged
	}

	toPlace := groupPayloads(fl.parts)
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
		toPlace[i].assignExtents(extents, try.base.session, result.Since)
	}

	// PlacePayloads.Hard syncs the new extents, but not those that an earlier try has stored.
	fl.synced = result.Err == nil && try.withSync && (fl.synced || !placedEarlier)
	try.syncDone = fl.synced
	return result.Err
}

// handleSynced handles the answer to the action SyncExtents. A peer that has restarted may have lost an extent before
// the sync. If no other peer has synced that extent, handleSynced returns fault.Conflict, and the next try stores all
// uncommitted bytes again.
func (fl *Flush) handleSynced(outcome SyncOutcome) error {
	fl.attempt.syncDone = true
	fl.synced = outcome.AllSynced()
	for _, part := range fl.parts {
		for _, e := range part.extents {
			if !part.committed && e.Inline == "" && !outcome.covers(e.Location) {
				unplaceAll(fl.parts)
				return fault.New("vfs flush", fault.Conflict, "a peer has restarted before it synced")
			}
		}
	}
	return nil
}

// retryOrEnd handles an error of a flush. After fault.Conflict it starts another try, up to triesMax times. Any other
// error ends the flush.
func (f *File) retryOrEnd(ev EventContext, fl *Flush, err error, gone bool) FlushAction {
	if !errors.Is(err, fault.Conflict) || fl.attempt.retries >= triesMax {
		return f.endFlush(fl, err, gone)
	}
	fl.attempt = commitTry{retries: fl.attempt.retries + 1}
	return f.nextAction(ev, fl)
}

// locations returns the locations of the flush's extents, without duplicates.
func (fl *Flush) locations() (list []placement.ExtentLocation) {
	for _, part := range fl.parts {
		list = AppendLocations(list, part.extents...)
	}
	return list
}

// earliestPlaced returns the earliest timestamp (vfs.PeerExtentSyncer.RestartMark) at which a part of the flush was
// stored.
func (fl *Flush) earliestPlaced() (since uint64) {
	for _, part := range fl.parts {
		if len(part.extents) > 0 {
			since = earlierMark(since, part.restartMark)
		}
	}
	return since
}
