package writeback

import (
	"errors"
	"slices"

	"dfs/blockstore"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// propose returns the op that commits the stored extents. If one op cannot hold all new extents, or would replace too
// many old ones, propose returns the first of several ops.
func (f *File) propose(ev EventContext, fl *Flush) FlushAction {
	t := &fl.try
	if t.extentLimit == 0 {
		t.extentLimit = extentsMax
		t.chunks = pendingChunks(fl.parts, t.extentLimit)
	}

	p := &pendingCommit{baseIndex: t.base.index}
	extents := 0
	for p.chunks < len(t.chunks) {
		next := len(t.chunks[p.chunks].extents)

		// An op takes at least one chunk. An appended tail is never divided, because its bytes must stay together.
		if p.chunks > 0 && len(fl.tail) == 0 && extents+next > t.extentLimit {
			break
		}
		extents += next
		p.chunks++
	}

	allChunks := p.chunks == len(t.chunks)
	p.last = allChunks && len(fl.moved) == 0
	p.op, p.committedTo = f.buildCommit(ev, fl, t.chunks[:p.chunks], allChunks, p.last)
	if k := len(p.op.Extents); p.last && fl.record > 0 && k > 0 && !ev.Numbered {
		f.journal = append(f.journal, intentRecord(f.Ino, fl.record, p.op.Extents[k-1]))
	}

	t.proposal = p

	// The op may be applied even if its answer is lost, so its size counts from now on.
	f.maxLogSize = max(f.maxLogSize, p.op.End)
	return ProposeCommit{*p.op, t.base.session}
}

// buildCommit builds the Commit op for the given chunks. It also returns the offset up to which the flush is committed
// after that op. The parameter "all" says that these are all remaining chunks. The parameter "last" says that this is
// the flush's last op. The two differ if appended bytes need a new offset (fl.moved), because these bytes get an op of
// their own.
func (f *File) buildCommit(
	ev EventContext, fl *Flush, chunks []commitChunk, all, last bool,
) (op *meta.Commit, from int64) {
	t := &fl.try
	ino := f.Ino
	op = &meta.Commit{Ino: ino, TruncGen: t.base.inode.TruncGen, Synced: fl.synced, Time: fl.mtime, End: fl.end}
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
	if x := fl.logged; x != nil &&
		slices.ContainsFunc(op.Extents, func(e extent.Extent) bool { return e.Span.Extent == x.ID }) {
		op.Logged = x
	}
	if len(op.Extents) == 1 && op.Extents[0].Inline != "" && !fl.syncRequested {
		// The op carries the bytes itself. In a delegated directory, an op with SyncResult set would wait for the log.
		// No program has asked for a sync, so avoid that wait.
		op.Synced = false
	}

	from = infinity
	if !all {
		from = op.Extents[len(op.Extents)-1].End()
		op.End = min(fl.end, from)
	}

	switch {
	case len(fl.tail) > 0:
		size := t.base.inode.Size
		op.Append = true
		op.AppendAt = size
		op.End = size + int64(len(fl.tail))
	case len(fl.appends) > 0:
		op.AppendAt = fl.expectedSize
		// fs/meta refuses the op if the file no longer has the size AppendAt. But AppendAt 0 normally means "no check".
		// So for an empty file, set Append to force the check.
		op.Append = op.AppendAt == 0
	}

	f.setYield(fl, op)
	fl.listWritten(op, from)
	if last {
		op.Mtime = fl.mtime
		op.Attrs = fl.attrs
		op.EndDelegation = fl.endDelegation
	} else {
		op.Attrs = fl.leading
		if f.Recorded() && !ev.Numbered { // the replay would take a commit with other attributes for the last one
			op.Attrs.Mask &= meta.KillPriv
		}
	}

	if ev.Numbered && f.Recorded() {
		op.Record = fl.record
		if !last || fl.record == 0 {
			op.Record = fl.followsRecord
			op.Partial = true
		}
	}

	if op.Attrs.Mask != 0 {
		op.Attrs.Ino = ino
		op.Attrs.Time = max(op.Attrs.Time, fl.mtime)
	}
	return op, from
}

// handleProposed handles the answer to the action ProposeCommit, and returns the next action.
func (f *File) handleProposed(ev EventContext, fl *Flush, answer ProposeResult) FlushAction {
	t := &fl.try
	p := t.proposal
	err := answer.Err
	t.proposal = nil
	t.maybeApplied = p.op

	var unknown *meta.UnknownOutcome
	switch {
	case err == nil:
		f.recordCommit(fl, p, answer)
		if p.last {
			return f.endFlush(fl, nil, false)
		}

		fl.markCommitted(p.op.Extents)
		for _, c := range t.chunks[:p.chunks] {
			c.part.committed = c.part.committed || c.last
		}
		t.chunks = t.chunks[p.chunks:]
		if len(t.chunks) == 0 {
			fl.continueWithMoved()
		}
		return f.nextAction(ev, fl)
	case errors.As(err, &unknown):
		fl.unknown = &unknownCommit{p.op, p.baseIndex, t.base.session, p.committedTo, p.last, len(fl.tail) > 0,
			*unknown}
		if p.op.Appends() {
			// If the op was applied, the file is longer than this mount knows. So the end of the file is uncertain.
			// Treat the file as not delegated, so that later appends get their offset only at their commit.
			f.delegated = false
			f.endQueued = false
		}
	case errors.Is(err, fault.TooBig) && len(p.op.Extents) > 1 && len(fl.tail) == 0:
		t.extentLimit = len(p.op.Extents) / 2
		t.chunks = splitChunks(t.chunks, t.extentLimit)
		return f.nextAction(ev, fl)
	case errors.Is(err, fault.TooBig) && len(p.op.Extents) == 1 && p.op.Extents[0].Span.Count > 1 && len(fl.tail) == 0:
		// The extent replaces thousands of pieces, and each of them may have to be kept for a snapshot.
		t.extentLimit = 1
		t.chunks = splitChunks(halveFirstExtent(t.chunks), 1)
		return f.nextAction(ev, fl)
	case errors.Is(err, fault.Stale) && !answer.Gone: // all peers that stored an extent have left the cluster
		unplaceAll(fl.parts)
		err = fault.WrapKind("vfs flush", fault.Conflict, err)
	}

	return f.retryOrEnd(ev, fl, err, answer.Gone)
}

// markCommitted removes committed extents from fl.stored, so that they are not discarded when the flush ends.
func (fl *Flush) markCommitted(extents []extent.Extent) {
	committed := map[blockstore.ID]bool{}
	for _, e := range extents {
		committed[e.Span.Extent] = true
	}
	fl.stored = slices.DeleteFunc(fl.stored, func(s StoredExtent) bool { return committed[s.Span.Extent] })
}

// unusedExtents returns the extents that the flush has stored but no file uses. err is the result of the flush. Extents
// of an op with an unknown outcome count as used, because the op may still be applied.
func (fl *Flush) unusedExtents(err error) (unused []StoredExtent) {
	if len(fl.stored) == 0 {
		return nil
	}
	used := map[blockstore.ID]bool{}
	use := func(es []extent.Extent) {
		for _, e := range es {
			used[e.Span.Extent] = true
		}
	}

	if err == nil {
		for _, x := range fl.parts {
			use(x.extents)
		}
	} else if op := fl.try.maybeApplied; op != nil && !errors.Is(err, fault.Stale) {
		use(op.Extents)
	}

	for _, s := range fl.stored {
		if !used[s.Span.Extent] {
			unused = append(unused, s)
		}
	}
	return unused
}
