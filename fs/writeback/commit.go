package writeback

import (
	"errors"
	"slices"

	"dfs/blockstore"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// propose returns the action that commits the placed extents. If one op cannot hold all new extents, or would replace
// too many old ones, the action has the first of several ops.
func (f *File) propose(ev EventContext, fl *Flush) FlushAction {
	try := &fl.try
	if try.extentLimit == 0 {
		try.extentLimit = extentsMax
		try.chunks = uncommittedChunks(fl.pieces, try.extentLimit)
	}

	proposal := &commitProposal{baseIndex: try.base.index}
	extents := 0
	for proposal.chunkCount < len(try.chunks) {
		next := len(try.chunks[proposal.chunkCount].extents)

		// An op takes at least one chunk. An appended tail is never divided, because its bytes must stay together.
		if proposal.chunkCount > 0 && len(fl.tail) == 0 && extents+next > try.extentLimit {
			break
		}
		extents += next
		proposal.chunkCount++
	}

	allChunks := proposal.chunkCount == len(try.chunks)
	proposal.isLastOp = allChunks && len(fl.movedAppends) == 0
	proposal.op, proposal.committedTo = f.buildCommit(ev, fl, try.chunks[:proposal.chunkCount], allChunks,
		proposal.isLastOp)

	try.proposal = proposal

	// The op may be applied even if its answer is lost, so its size counts from now on.
	f.maxLogSize = max(f.maxLogSize, proposal.op.End)
	return ProposeCommit{*proposal.op, try.base.session}
}

// buildCommit returns the Commit op for the given chunks, and the offset up to which the flush is committed after that
// op. allChunks says that no other chunks remain, and isLastOp that no other op follows. The two differ if the flush
// has movedAppends, because these bytes get an op of their own.
func (f *File) buildCommit(
	ev EventContext, fl *Flush, chunks []commitChunk, allChunks, isLastOp bool,
) (op *meta.Commit, committedTo int64) {
	try := &fl.try
	ino := f.Ino
	op = &meta.Commit{Ino: ino, TruncGen: try.base.inode.TruncGen, Synced: fl.synced, Time: fl.mtime, End: fl.end}
	if op.Time == 0 { // The program has set the mtime after its last write. Use the time of that call.
		op.Time = fl.attrs.Time
		if op.Time == 0 {
			op.Time = ev.time()
		}
	}

	for _, c := range chunks {
		op.Extents = append(op.Extents, c.extents...)
		op.Edges = append(op.Edges, c.edges...)
	}
	if logged := fl.loggedExtent; logged != nil &&
		slices.ContainsFunc(op.Extents, func(e extent.Extent) bool { return e.Span.Extent == logged.ID }) {
		op.Logged = logged
	}
	if len(op.Extents) == 1 && op.Extents[0].Inline != "" && !fl.syncRequested {
		// The op carries the bytes itself. In a delegated directory, an op with Synced set would wait for the log.
		// No program has asked for a sync, so avoid that wait.
		op.Synced = false
	}

	committedTo = infinity
	if !allChunks {
		committedTo = op.Extents[len(op.Extents)-1].End()
		op.End = min(fl.end, committedTo)
	}

	switch {
	case len(fl.tail) > 0:
		size := try.base.inode.Size
		op.Append = true
		op.AppendAt = size
		op.End = size + int64(len(fl.tail))
	case len(fl.appends) > 0:
		op.AppendAt = fl.expectedSize
		// fs/meta refuses the op if the file no longer has the size AppendAt. But AppendAt 0 normally means "no check".
		// So for an empty file, set Append to force the check.
		op.Append = op.AppendAt == 0
	}

	f.setConflictCheck(fl, op)
	fl.listWritten(op, committedTo)
	if isLastOp {
		op.Mtime = fl.mtime
		op.Attrs = fl.attrs
		op.EndDelegation = fl.endDelegation
	} else {
		op.Attrs = fl.attrsAtLastWrite
	}

	// Only the last op of a flush can complete a journal record. After any other op, a replay still needs the record's
	// bytes, but must not set its older attributes.
	if f.Recorded() {
		op.Record = fl.completesRecord
		if !isLastOp || fl.completesRecord == 0 {
			op.Record = fl.followsRecord
			op.Partial = true
		}
	}

	if op.Attrs.Mask != 0 {
		op.Attrs.Ino = ino
		op.Attrs.Time = max(op.Attrs.Time, fl.mtime)
	}
	return op, committedTo
}

// handleProposed returns the next action after the answer to ProposeCommit.
func (f *File) handleProposed(ev EventContext, fl *Flush, result ProposeResult) FlushAction {
	try := &fl.try
	proposal := try.proposal
	err := result.Err
	try.proposal = nil
	try.maybeApplied = proposal.op

	var unknown *meta.UnknownOutcome
	switch {
	case err == nil:
		f.noteCommit(fl, proposal, result)
		if proposal.isLastOp {
			return f.endFlush(fl, nil, false)
		}

		fl.markCommitted(proposal.op.Extents)
		for _, c := range try.chunks[:proposal.chunkCount] {
			c.piece.committed = c.piece.committed || c.isLastOfPiece
		}
		try.chunks = try.chunks[proposal.chunkCount:]
		if len(try.chunks) == 0 {
			fl.continueWithMoved()
		}
		return f.nextAction(ev, fl)
	case errors.As(err, &unknown):
		fl.unknownCommit = &unknownCommit{proposal.op, proposal.baseIndex, try.base.session, proposal.committedTo,
			proposal.isLastOp, len(fl.tail) > 0, *unknown}
		if proposal.op.Appends() {
			// If the op was applied, the file is longer than this mount knows. So the end of the file is uncertain.
			// Treat the file as not delegated, so that later appends get their offset only at their commit.
			f.delegated = false
			f.endQueued = false
		}
	case errors.Is(err, fault.TooBig) && len(proposal.op.Extents) > 1 && len(fl.tail) == 0:
		// Try half as many extents. A tail is never divided, because another mount could append between its halves.
		try.extentLimit = len(proposal.op.Extents) / 2
		try.chunks = splitChunks(try.chunks, try.extentLimit)
		return f.nextAction(ev, fl)
	case errors.Is(err, fault.TooBig) && len(proposal.op.Extents) == 1 && proposal.op.Extents[0].Span.Count > 1 &&
		len(fl.tail) == 0:
		// The extent replaces thousands of small ones, and each of them may have to be kept for a snapshot.
		try.extentLimit = 1
		try.chunks = splitChunks(halveFirstExtent(try.chunks), 1)
		return f.nextAction(ev, fl)
	case errors.Is(err, fault.Stale) && !result.Gone: // all peers that stored an extent have left the cluster
		unplaceAll(fl.pieces)
		err = fault.WrapKind("vfs flush", fault.Conflict, err)
	}

	return f.retryOrEnd(ev, fl, err, result.Gone)
}

// markCommitted removes committed extents from fl.storedExtents, so that they are not discarded when the flush ends.
func (fl *Flush) markCommitted(extents []extent.Extent) {
	// The ops of a large flush usually commit its extents in the order in which they were stored.
	for len(extents) > 0 && len(fl.storedExtents) > 0 && extents[0].Span.Extent == fl.storedExtents[0].Span.Extent {
		extents = extents[1:]
		fl.storedExtents = fl.storedExtents[1:]
	}
	if len(extents) == 0 {
		return
	}

	committed := make(map[blockstore.ID]bool, len(extents))
	for _, e := range extents {
		committed[e.Span.Extent] = true
	}
	fl.storedExtents = slices.DeleteFunc(fl.storedExtents, func(s StoredExtent) bool {
		return committed[s.Span.Extent]
	})
}

// unusedExtents returns the extents that the flush has stored but no file uses. err is the result of the flush. The
// extents of a failed op count as used, because the op may still be applied. Only fault.Stale rules that out.
func (fl *Flush) unusedExtents(err error) (unused []StoredExtent) {
	if len(fl.storedExtents) == 0 {
		return nil
	}
	used := map[blockstore.ID]bool{}
	use := func(es []extent.Extent) {
		for _, e := range es {
			used[e.Span.Extent] = true
		}
	}

	if err == nil {
		for _, p := range fl.pieces {
			use(p.extents)
		}
	} else if op := fl.try.maybeApplied; op != nil && !errors.Is(err, fault.Stale) {
		use(op.Extents)
	}

	for _, s := range fl.storedExtents {
		if !used[s.Span.Extent] {
			unused = append(unused, s)
		}
	}
	return unused
}
