package delegate

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/delegate/journal"
	"dfs/fs/meta"
	"dfs/fs/writeback"
	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/net/wire"
)

// KindOp is the kind of a journal record with an op: its number, then the op.
const KindOp = 1

// FileReplayer handles the journal records of files that were closed before they were flushed. fs/vfs writes these
// records, and implements FileReplayer.
type FileReplayer interface {
	// FileOf returns the file of a record that has all of its uncommitted bytes. It returns false for other records.
	FileOf(rec journal.Record) (meta.Ino, bool)
	// Redo replays a record that was written in one of the given sessions. If changed is true, another mount has set
	// attributes of the file since, and Redo leaves them as they are.
	//
	// On success the record's bytes are committed, or are in this daemon's journal. fault.Conflict and fault.Stale mean
	// that the bytes must not be written, and fault.Corrupt that they cannot be read. After any other error the record
	// must be replayed again.
	Redo(ctx context.Context, sessions []uint64, body []byte, changed bool) error
}

// ForgetJournal undoes the BeginJournal of an earlier session. That session's journal will not be replayed any more.
func (m *Manager) ForgetJournal(ctx context.Context, session uint64) error {
	_, err := m.sendUntilDone(ctx, meta.Batch{For: session})
	return err
}

// Redo sends the ops of earlier daemons of this peer to the log, in their order, unless the log has them. Call it
// before the first op here; until it returns, all ops go through the log.
//
// An op that can no longer be done is logged and left out. An op that the log cannot accept yet is retried. An error
// says that the log or ctx has ended, or that the state cannot be read; the rest then waits for the next daemon. If
// Redo returns nil, the caller may delete the journals.
//
// skip reports whether a record of a file was revoked. A later commit, or a later record, of the same file also revokes
// it.
func (m *Manager) Redo(
	ctx context.Context, leftovers []journal.Leftover, files FileReplayer, skip func(journal.Record) bool,
) error {
	m.setReplaying(true)
	defer m.setReplaying(false)
	for _, left := range leftovers {
		if left.Gaps && len(left.Records) == 0 { // the state must know it until its bytes are rescued
			continue
		}

		err := m.redoJournal(ctx, left, files, skip)
		if j := m.opts.Journal; err == nil && j != nil && j.Live() > 0 {
			err = j.Sync() // it has the bytes that could not be sent, and their old records are about to end
		}

		var rescues []uint64
		if err == nil && m.opts.Journal != nil {
			rescues, err = m.opts.Journal.Unsealed()
		}

		if err == nil && !slices.Contains(rescues, left.Session) {
			err = m.ForgetJournal(ctx, left.Session)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (m *Manager) setReplaying(on bool) {
	m.lock()
	defer m.mu.Unlock()
	m.replaying = on
}

func (m *Manager) redoJournal(
	ctx context.Context, leftover journal.Leftover, files FileReplayer, skip func(journal.Record) bool,
) error {
	upto, sessions, err := m.journalProgress(leftover.Session)
	for errors.Is(err, fault.Busy) && ctx.Err() == nil { // the state is being fetched
		pauseBeforeRetry(ctx)
		upto, sessions, err = m.journalProgress(leftover.Session)
	}
	if err != nil || upto == 0 { // 0: the session has ended cleanly
		return err
	}

	if err := m.continueJournal(ctx, leftover.Session); err != nil {
		return err
	}

	leftover.Records = mergeSlots(leftover.Records)
	m.restoreLastKnown(leftover, files, func(n uint64) bool { return n <= upto })
	newestRecordPos := newestRecords(leftover, files)
	others, err := m.changesByOthers(leftover, sessions, files)
	if err != nil {
		return err
	}

	keptAttrs := meta.SetAttr{Mask: meta.KillPriv} // of the attributes of a commit, if its file was changed
	if others.journalMarked {
		keptAttrs.Mask |= meta.SetRights // the log checks them, like ops that only set attributes
	}

	m.redoCopies(ctx, leftover, files)
	if ctx.Err() != nil {
		return ctx.Err()
	}

	batch := redoBatch{manager: m, sessions: sessions, batch: meta.Batch{For: leftover.Session, Upto: upto}}
	if err := batch.copyFailedOps(ctx, leftover); err != nil {
		return err
	}

	for pos, rec := range leftover.Records {
		if rec.Kind == KindOp {
			n, op, err := readOp(rec)
			ino, attrsOnly := attrsOf(op)
			if c, ok := op.(meta.Commit); ok && others.changed[ino] {
				c.Attrs.Mask &= keptAttrs.Mask
				op = c
			}

			switch {
			case n <= upto:
				continue
			case n != batch.batch.Upto+1:
				m.opts.Log.Error("the journal has a gap; later changes are dropped", "after", batch.batch.Upto, "next",
					n)
				m.reportNotRedone(0)
				return batch.send(ctx)
			case err != nil:
				err = batch.skipOp(ctx, n, err)
			case attrsOnly && others.changed[ino] && !others.journalMarked:
				err = batch.skipOp(ctx, n,
					fault.New("redo", fault.Conflict, "%s was changed by another mount since", meta.Describe(op)))
			case attrsOnly && others.writtenBefore[ino]: // in this form the log does not consult the missing marks
				err = batch.add(ctx, n, meta.AsConditional(op), len(rec.Body))
			default:
				err = batch.add(ctx, n, op, len(rec.Body))
			}
			if err != nil {
				return err
			}
			continue
		}

		ino, kept := files.FileOf(rec)
		if !kept || pos < newestRecordPos[ino] || skip(rec) {
			continue
		}

		// The earlier ops go first, so that the journal's order is kept.
		if err := batch.send(ctx); err != nil {
			return err
		}

		switch err := files.Redo(ctx, sessions, rec.Body, others.changed[ino]); fault.KindOf(err) {
		case fault.Stale:
		case fault.Conflict:
			m.copyConflictingRecord(ctx, files, rec.Body, true)
			if ctx.Err() != nil {
				return ctx.Err()
			}
			m.opts.Log.Warn("a file closed before a crash was changed by another mount since", "err", err)
			m.reportTooLate(ino)
		case fault.Corrupt:
			m.opts.Log.Error("bytes of a file closed before a crash cannot be read", "err", err)
			m.reportNotRedone(ino)
		default:
			if err != nil {
				return err
			}
			batch.filesRedone++
		}
	}

	if err := batch.send(ctx); err != nil {
		return err
	}
	if batch.opsSent+batch.filesRedone > 0 {
		m.opts.Log.Info("sent the changes that the last daemon had journaled", "ops", batch.opsSent, "files",
			batch.filesRedone)
	}
	return nil
}

// reportRefused reports that the log has refused an op from before the crash.
func (m *Manager) reportRefused(op meta.Op, reason error) {
	ino := meta.Touches(op).Overwrites
	if rename, is := op.(meta.Rename); is && ino == meta.Nothing {
		ino = rename.Ino
	}
	if ino != 0 && (errors.Is(reason, fault.Conflict) || isGoneOrForbidden(reason)) {
		m.reportTooLate(ino)
	} else {
		m.reportNotRedone(ino)
	}
}

func (m *Manager) reportTooLate(ino meta.Ino) {
	if m.opts.TooLate != nil {
		m.opts.TooLate(ino)
	}
}

// reportNotRedone reports that a change of ino from before the crash is lost; 0: of any file.
func (m *Manager) reportNotRedone(ino meta.Ino) {
	if m.opts.NotRedone != nil {
		m.opts.NotRedone(ino)
	}
}

// otherChangeAfter helps to tell changes by other mounts from those of a daemon that has died. Another mount must wait
// for the end of that daemon's lease, so its first change comes at least otherChangeAfter after the journal's last
// record. A margin is needed because the time of that record is the journal file's mtime, which lags a little.
const otherChangeAfter = 100 * time.Millisecond

// changesByOthers says what other mounts have done to the inodes of a journal.
type changesByOthers struct {
	journalMarked bool              // see meta.SessionJournalLocation.Marked
	changed       map[meta.Ino]bool // since the journal's last record
	// The unchanged files whose last writer is another mount, if the journal is not marked. Its mount acquired them
	// before level.Homes, which left no mark. So the log would take that earlier write for a later one.
	writtenBefore map[meta.Ino]bool
}

// changesByOthers must be called before anything is redone. For a journal from before level.Homes, it compares the
// clocks of the machines.
func (m *Manager) changesByOthers(
	leftover journal.Leftover, sessions []uint64, files FileReplayer,
) (changesByOthers, error) {
	ended := meta.Time(leftover.Ended.Add(otherChangeAfter).UnixNano())
	r, index := m.metadata.Newest()
	v := meta.NewView(r, index)
	defer v.Close()

	others := changesByOthers{changed: map[meta.Ino]bool{}, writtenBefore: map[meta.Ino]bool{}}
	journals, err := v.Journals()
	if err != nil {
		return others, err
	}
	others.journalMarked = slices.ContainsFunc(journals, func(j meta.SessionJournalLocation) bool {
		return j.Session == leftover.Session && j.Marked
	})
	logChecksMarks := m.hasLevel(level.Homes)

	for _, rec := range leftover.Records {
		ino, _ := files.FileOf(rec)
		if rec.Kind == KindOp {
			if _, op, err := readOp(rec); err == nil {
				ino, _ = attrsOf(op)
			}
		}
		if _, known := others.changed[ino]; known || ino == 0 {
			continue
		}

		st, err := v.Stat(ino)
		switch {
		case errors.Is(err, fault.NotExist):
			others.changed[ino] = false
		case err != nil:
			return others, err
		case others.journalMarked:
			others.changed[ino] = st.ChangedByOthers(sessions)
		default:
			others.changed[ino] = st.Ctime > ended || st.AttrsSetByOthers(sessions)
			others.writtenBefore[ino] = logChecksMarks && !others.changed[ino] && st.ChangedByOthers(sessions)
		}
	}
	return others, nil
}

// hasLevel reports whether the state has reached a format level. Salvage replays journals on states of any level.
func (m *Manager) hasLevel(want uint32) bool {
	r, _ := m.metadata.Newest()
	defer r.Close()
	current, err := state.NewView(r).Level()
	return err == nil && current >= want
}

// attrsOf returns the inode whose attributes op sets, or 0. The second result says that op does nothing else.
func attrsOf(op meta.Op) (ino meta.Ino, only bool) {
	if c, ok := op.(meta.Commit); ok && c.Attrs.Mask != 0 {
		ino = c.Ino
	}
	if t := meta.Touches(op); t.AttrsOnly && t.Overwrites != 0 {
		return t.Overwrites, true
	}
	return ino, false
}

// journalProgress returns the number of the newest op of a journal that is in the state, and the sessions that wrote to
// the journal.
func (m *Manager) journalProgress(journal uint64) (upto uint64, sessions []uint64, err error) {
	r, index := m.metadata.Newest()
	v := meta.NewView(r, index)
	defer v.Close()
	if index == 0 {
		return 0, nil, fault.New("redo", fault.Busy, "there is no state")
	}
	if upto, err = meta.LastAppliedOp(r, journal); err != nil {
		return 0, nil, err
	}
	// This daemon may have a new session by now, and an earlier one may have continued the journal.
	sessions = []uint64{journal, m.opts.Session}
	journals, err := v.Journals()
	for _, j := range journals {
		if j.In == journal {
			sessions = append(sessions, j.Session)
		}
	}
	return upto, sessions, err
}

// continueJournal records in the state that this session replays the journal of an earlier one. This daemon may die
// during the replay, too. The next daemon must then know that this session's writes came from the journal, and not from
// another mount.
//
// Each call uses up an op number. No other op can get the same number, because there are no local ops during Redo.
func (m *Manager) continueJournal(ctx context.Context, journal uint64) error {
	m.lock()
	n := m.lastOp + 1
	m.mu.Unlock()
	if _, err := m.sendUntilDone(ctx, meta.Batch{For: m.opts.Session, Upto: n, Peer: m.opts.Peer, In: journal}); err !=
		nil {
		return err
	}
	m.lock()
	defer m.mu.Unlock()
	m.lastOp = n
	m.lastAppliedOp = n
	return nil
}

// sendUntilDone sends a batch to the log and retries for as long as necessary. An error is permanent, or says that
// ctx or the log has ended.
func (m *Manager) sendUntilDone(ctx context.Context, b meta.Batch) (failures []meta.BatchFailure, err error) {
	for logged := false; ; logged = true {
		failures, err = m.sendBatch(ctx, b)
		switch {
		case err == nil, ctx.Err() != nil, errors.Is(err, fault.Closed), isPermanent(err):
			return failures, err
		case !logged:
			m.opts.Log.Warn("changes of the last daemon are not in the log yet; trying again", "err", err)
		}
		pauseBeforeRetry(ctx)
	}
}

func pauseBeforeRetry(ctx context.Context) { clock.Sleep(ctx, retryDelay) }

// readOp returns the op of a record as the log gets it, so perhaps as a meta.ConditionalOp.
func readOp(rec journal.Record) (n uint64, op meta.Op, err error) {
	d := wire.NewReader(rec.Body)
	n = d.Uint()
	op, err = meta.Decode(d.Rest())
	return n, op, err
}

// readCompletedOp returns the op of a record without its conditions. It returns nil for an awaited op that is not
// logged, because no program has seen it succeed.
func readCompletedOp(rec journal.Record, logged func(op uint64) bool) (uint64, meta.Op) {
	n, op, _ := readOp(rec)
	t := meta.AsConditional(op)
	if t.IsAwaited() && !logged(n) {
		return n, nil
	}
	return n, t.Op
}

// newestRecords returns an index for each file, before which its records of FileReplayer are obsolete: a later one has
// all uncommitted bytes, or a commit in the journal completes them. Commits from before level.Homes name no record. Of
// these, only the last of a series sets an mtime, or attributes other than KillPriv.
func newestRecords(leftover journal.Leftover, files FileReplayer) map[meta.Ino]int {
	last := map[meta.Ino]int{}
	completed := map[uint64]bool{}
	for pos, rec := range leftover.Records {
		if rec.Kind != KindOp {
			continue
		}
		_, op, _ := readOp(rec)
		switch c, _ := op.(meta.Commit); {
		case c.Partial:
		case c.Record != 0:
			completed[c.Record] = true
		case c.Mtime != 0 || c.Attrs.Mask&^meta.KillPriv != 0:
			last[c.Ino] = pos
		}
	}

	for pos, rec := range leftover.Records { // the slot of a commit may come before its record
		if ino, kept := files.FileOf(rec); kept {
			if _, number, _ := writeback.ReadNumbers(rec.Body); completed[number] {
				pos++
			}
			last[ino] = max(last[ino], pos)
		}
	}
	return last
}

// redoBatch is a batch of ops that is being filled and sent.
type redoBatch struct {
	manager     *Manager
	sessions    []uint64 // of the journal
	batch       meta.Batch
	bytes       int
	opsSent     int
	filesRedone int
}

func (a *redoBatch) add(ctx context.Context, n uint64, op meta.Op, bytes int) error {
	a.bytes += bytes
	if a.bytes > batchBytes || len(a.batch.Ops) >= batchKeys/16 {
		if err := a.send(ctx); err != nil {
			return err
		}
		a.bytes = bytes
	}
	a.batch.Ops = append(a.batch.Ops, op)
	a.batch.Upto = n
	return nil
}

// skipOp skips an op that cannot be read or must not be done any more.
func (a *redoBatch) skipOp(ctx context.Context, n uint64, reason error) error {
	a.manager.opts.Log.Error("skipped a change from before a crash", "err", reason)
	a.manager.reportNotRedone(0)
	if err := a.send(ctx); err != nil {
		return err
	}
	a.batch.Upto = n
	return nil
}

func (a *redoBatch) send(ctx context.Context) error {
	if len(a.batch.Ops) == 0 {
		return nil
	}
	a.manager.recallLostForReplay(ctx, a.batch.Ops)
	b := a.batch
	a.batch.Ops = nil
	a.bytes = 0
	return a.sendAndRescue(ctx, b)
}

// sendAndRescue splits a batch that exceeds one log entry. An op that the log can never accept counts as refused.
func (a *redoBatch) sendAndRescue(ctx context.Context, b meta.Batch) error {
	failures, err := a.manager.sendUntilDone(ctx, b)
	switch half := len(b.Ops) / 2; {
	case isPermanent(err) && half > 0:
		first := meta.Batch{For: b.For, Upto: b.Upto - uint64(len(b.Ops)-half), Ops: b.Ops[:half]}
		if err := a.sendAndRescue(ctx, first); err != nil {
			return err
		}
		return a.sendAndRescue(ctx, meta.Batch{For: b.For, Upto: b.Upto, Ops: b.Ops[half:]})
	case isPermanent(err):
		failures = []meta.BatchFailure{{Err: err}}
	case err != nil:
		return err
	}

	var refused []refusedOp
	for _, f := range a.manager.addRemovedFileFailures(failures, len(b.Ops), func(i int) meta.Op { return b.Ops[i] }) {
		refused = append(refused, a.refusalOf(b.Ops[f.At], f.Err))
		conditional := meta.AsConditional(b.Ops[f.At])
		if conditional.IsAwaited() {
			continue
		}
		a.manager.opts.Log.Warn("a change from before a crash is no longer possible",
			"op", meta.Describe(conditional.Op), "err", f.Err)
		a.manager.reportRefused(conditional.Op, f.Err)
	}

	a.opsSent += len(b.Ops) - len(failures)
	if len(refused) == 0 {
		return nil
	}

	a.manager.rescueRefused(ctx, refused, true)
	a.manager.reportUndone(refused)
	return a.manager.clearFailedOps(ctx, b.For, b.Upto)
}

// refusalOf describes an op of the journal that the log has refused.
func (a *redoBatch) refusalOf(sent meta.Op, err error) refusedOp {
	conditional, isTried := sent.(meta.ConditionalOp)
	if !isTried {
		return refusedOp{queuedOp{op: sent}, err, a.wasAwaited(sent)}
	}
	return refusedOp{queuedOp{op: conditional.Op}, err, conditional.IsAwaited()}
}

// wasAwaited reports whether op creates or writes a file in an old directory. Its caller was still waiting at the
// crash, so it needs no conflict copy. Since level.Cooperation the directory may have had write-back caching.
func (a *redoBatch) wasAwaited(op meta.Op) bool {
	if a.manager.hasLevel(level.Cooperation) {
		return false
	}
	t := meta.Touches(op)
	v := meta.NewView(a.manager.metadata.Newest())
	defer v.Close()
	st, err := v.Stat(cmp.Or(t.New.Dir, t.Overwrites))
	return err == nil && st.AcquiredBy(a.sessions)
}
