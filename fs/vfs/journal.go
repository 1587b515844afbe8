package vfs

import (
	"context"
	"errors"
	"slices"

	"dfs/blockstore"
	"dfs/fs/delegate/journal"
	"dfs/fs/meta"
	"dfs/fs/vfs/program"
	"dfs/fs/writeback"
	"dfs/net/fault"
)

// writeJournalRecords appends the pending records of n.file to the journal. It returns false if a record with the bytes
// of a delayed flush could not be written. The caller holds n.mu.
func (f *FS) writeJournalRecords(n *node) (ok bool) {
	ok = true
	for _, r := range n.file.TakeJournal() {
		err := error(fault.Unsupported)
		var ticket journal.Ticket
		if f.opts.Journal != nil {
			ticket, err = f.opts.Journal.Append(r.Kind, r.Parts...)
		}

		switch {
		case err != nil && r.Kind == writeback.KindChanges:
			n.file.RecordFailed(r.Number) // so the close must flush
			ok = false
		case err != nil:
			// A record that revokes older ones was not written. The journal must be given up, or a replay would bring
			// back old bytes.
			f.opts.Log.Error("cannot write to the journal; from now on, closing a file waits for the log", "err", err)
			f.opts.Journal.Disable()
			n.file.JournalFailed()
			n.journalRefs = nil
		case r.Kind == writeback.KindChanges:
			n.journalRefs = append(n.journalRefs, journalRecordRef{r.Number, ticket})
		case r.Kind == writeback.KindRevoke:
			for len(n.journalRefs) > 0 && n.journalRefs[0].number <= r.Number {
				f.opts.Journal.Done(n.journalRefs[0].Ticket)
				n.journalRefs = n.journalRefs[1:]
			}
			f.opts.Journal.Done(ticket)
		}
	}
	return ok
}

// RevokedRecords reads the journals that earlier daemons have left. It returns a function that reports whether a record
// is obsolete, and so must not be replayed. v is the newest state.
func RevokedRecords(leftovers []journal.Leftover, v meta.View) (func(journal.Record) bool, error) {
	revokedUpTo := map[meta.Ino]uint64{}
	for _, leftover := range leftovers {
		for _, r := range leftover.Records {
			ino, number, err := writeback.ReadNumbers(r.Body)
			if err != nil {
				continue
			}

			// A file's records are obsolete up to one that revokes them, or whose commit the state already has.
			obsolete := r.Kind == writeback.KindRevoke
			switch r.Kind {
			case writeback.KindIntent:
				obsolete, err = intentApplied(r, v)
			case writeback.KindChanges:
				var st meta.Inode
				st, err = v.Stat(ino)
				obsolete = err == nil && writeback.IsRecordCompleted(st, number)
			}

			if err != nil && !errors.Is(err, fault.NotExist) {
				return nil, err
			}
			if obsolete {
				revokedUpTo[ino] = max(revokedUpTo[ino], number)
			}
		}
	}

	return func(r journal.Record) bool {
		ino, number, err := writeback.ReadNumbers(r.Body)
		return err == nil && number <= revokedUpTo[ino]
	}, nil
}

// intentApplied reports whether the state has the commit that a KindIntent record announces.
func intentApplied(r journal.Record, v meta.View) (bool, error) {
	p, err := writeback.ReadIntent(r.Body)
	if err != nil {
		return false, nil
	}
	m, err := v.Extents(p.Ino, p.Off, blockstore.Size)
	if errors.Is(err, fault.NotExist) {
		return false, nil
	}
	e, _ := blockAt(m, p.Off)
	return e.Span == p.Span, err
}

// FileOf returns the file whose bytes a journal record has, or false if the record has no bytes.
func (f *FS) FileOf(r journal.Record) (meta.Ino, bool) {
	if r.Kind != writeback.KindChanges {
		return 0, false
	}
	ino, _, err := writeback.ReadNumbers(r.Body)
	return ino, err == nil
}

// Redo replays a writeback.KindChanges record that an earlier daemon has left. sessions are the sessions of the earlier
// daemons. On success, the bytes are either committed, or are in this daemon's journal and Run retries the flush. If
// changed is true, another mount has set attributes of the file since, and Redo does not overwrite them.
//
// fault.Conflict: another mount has written the file since, so the caller must use CopyRecord. fault.Stale: this
// mount has deleted the file. fault.Corrupt: the record is unreadable. After other errors, replay the record again.
func (f *FS) Redo(ctx context.Context, sessions []uint64, body []byte, changed bool) error {
	r, err := writeback.ReadChanges(body)
	if err != nil {
		return fault.WrapKind("journal", fault.Corrupt, err)
	}

	var st meta.Inode
	err = f.awaitNewest(ctx, func(v meta.View) (err error) {
		st, err = v.Stat(r.Ino)
		return err
	})
	if errors.Is(err, fault.NotExist) {
		if !f.removedByOthers(r.Ino) {
			return fault.WrapKind("journal", fault.Stale, err)
		}
		// The flush below rescues the bytes, and the journal has them until then.
	} else if err != nil {
		return err
	}

	// The record would overwrite newer bytes, unless the last writer is a session of this mount or the one that the
	// record already knew, or wrote before this mount acquired the file.
	if st.Writer != 0 && !slices.Contains(append(sessions, r.Writer, f.session.Load()), st.Writer) &&
		!st.AcquiredBy(sessions) {
		return fault.New("journal", fault.Conflict, "inode %d was written by another mount since", r.Ino)
	}
	r = r.ForInode(st)
	if changed {
		r = r.AfterOthers(st, sessions)
	}

	n := f.files.pin(r.Ino)
	defer f.files.unpin(n)
	journaled, err := f.replayIntoBuffer(ctx, n, r)
	if err != nil || (journaled && f.delayedFlushes.replayFlushFailed.Load()) {
		return err
	}

	if err = f.flushNode(ctx, n, flushOptions{skipRelease: true}); err == nil || ctx.Err() != nil {
		return err
	}

	// From now on the replay does not wait for flushes, which would probably fail in the same way.
	f.delayedFlushes.replayFlushFailed.Store(true)
	if !journaled && f.opts.Journal != nil { // the old record is the only copy on a disk
		f.opts.Journal.KeepForRescue()
	}
	f.opts.Log.Error("cannot flush a file that was closed before a crash yet", "ino", n.ino, "kept", journaled, "err",
		err)
	return nil
}

// replayIntoBuffer writes the changes r to the buffer of n, and reports whether this daemon's journal has them now.
func (f *FS) replayIntoBuffer(ctx context.Context, n *node, r writeback.Changes) (journaled bool, err error) {
	if err := n.lockFlushAndDrain(ctx); err != nil {
		return false, err
	}
	defer n.unlockFlush()
	event := f.lockNode(n)
	defer f.unlockNode(n)
	f.writers.add(n.ino, f.programs.Identify(0), bufferedWrite, program.Unknown)
	return n.file.Replay(event, r) && f.writeJournalRecords(n), nil
}

// Unsent returns the number of uncommitted bytes that are safe in the journal, and the files with uncommitted changes
// that the journal lacks.
func (f *FS) Unsent() (journaled int64, atRisk []meta.Ino) {
	for _, n := range f.files.pinAll() {
		n.mu.Lock()
		if n.file.AtRisk() {
			atRisk = append(atRisk, n.ino)
		}
		if n.file.Recorded() {
			journaled += n.file.Cost()
		}
		n.mu.Unlock()
		f.files.unpin(n)
	}
	return journaled, atRisk
}

// JournalWaitsForRoom reports whether the drive has no room for the bytes of some file in the journal.
func (f *FS) JournalWaitsForRoom() (waits bool) {
	for _, n := range f.files.pinAll() {
		n.mu.Lock()
		kind := fault.KindOf(n.file.LastError())
		waits = waits || (n.file.Recorded() && n.file.Failing() && (kind == fault.NoSpace || kind == fault.Quota))
		n.mu.Unlock()
		f.files.unpin(n)
	}
	return waits
}
