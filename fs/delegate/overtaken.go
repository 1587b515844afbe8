package delegate

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"

	"dfs/fs/delegate/journal"
	"dfs/fs/meta"
	"dfs/fs/writeback"
	"dfs/net/fault"
	"dfs/net/wire"
)

// A refused op counts as applied, so no daemon sends it again. Until its conflict copy has the bytes, another record
// keeps it in the journal.
const (
	// a random number, then ops: the last known state of a file as a Create (older journals lack it), and its commits
	kindOvertaken = 2
	kindCopied    = 3 // the number of a record of the other two kinds that is no longer needed
	// a random number, then a record for which FileReplayer.Redo has reported a conflict
	kindOutdated = 4
)

// ConflictCopier is implemented by a FileReplayer that can make conflict copies.
type ConflictCopier interface {
	// CopyRecord copies the bytes of a record, if necessary in the background, and then calls done. With rights, the
	// original gets the rights in the record. An error says that the record cannot be read.
	CopyRecord(ctx context.Context, body []byte, rights bool, done func()) error
}

// journalCopy journals a conflict copy until done is called.
func (m *Manager) journalCopy(kind byte, body []byte) (done func()) {
	j := m.opts.Journal
	if j == nil {
		return func() {}
	}

	number := wire.AppendUint(nil, rand.Uint64())
	pendingTicket, err := j.Append(kind, number, body)
	if err != nil {
		m.opts.Log.Warn("cannot journal a conflict copy; a crash would lose it", "err", err)
		return func() {}
	}

	m.owedCopyCount.Add(1)
	return func() {
		copied, _ := j.Append(kindCopied, number) // without it, a crash only leads to a second copy
		j.Done(pendingTicket, copied)
		m.owedCopyCount.Add(-1)
	}
}

// OwesCopies reports whether the journal has the bytes of conflict copies that are not made yet.
func (m *Manager) OwesCopies() bool { return m.owedCopyCount.Load() > 0 }

// copyRefusedCommits journals the refused commits of one file, and passes them to Options.Overtaken.
func (m *Manager) copyRefusedCommits(
	ctx context.Context, file meta.LastKnownFileAttrs, commits []meta.Commit, wait bool,
) {
	done := m.journalCopy(kindOvertaken, m.encodeRefusedCommits(file, commits))
	end := m.exposeCommitBytes(commits)
	m.opts.Overtaken(ctx, file, commits, wait, func() {
		end()
		done()
	})
}

// copyConflictingRecord journals a record of an earlier daemon anew, because its copy may take longer than the replay.
func (m *Manager) copyConflictingRecord(ctx context.Context, files FileReplayer, body []byte, rights bool) {
	if c, ok := files.(ConflictCopier); ok {
		done := m.journalCopy(kindOutdated, body)
		if err := c.CopyRecord(ctx, body, rights, done); err != nil {
			m.opts.Log.Error("bytes dropped: the record of a conflict copy cannot be read", "err", err)
			done()
		}
	}
}

// readOutdated returns the record inside a kindOutdated record.
func readOutdated(rec journal.Record) journal.Record {
	d := wire.NewReader(rec.Body)
	d.Uint()
	return journal.Record{Kind: writeback.KindChanges, Body: d.Rest()}
}

func (m *Manager) encodeRefusedCommits(file meta.LastKnownFileAttrs, commits []meta.Commit) []byte {
	ops := []meta.Op{meta.Create{Name: file.Name, Type: meta.File, UID: file.UID, GID: file.GID}}
	for _, c := range commits {
		c.Attrs = meta.SetAttr{} // a replay would undo the rights that this mount has set since
		ops = append(ops, c)
	}

	b := wire.AppendUint(nil, uint64(len(ops)))
	for _, op := range ops {
		b = wire.AppendBytes(b, meta.Encode(op))
	}
	return b
}

func decodeRefusedCommits(rec journal.Record) (file meta.LastKnownFileAttrs, commits []meta.Commit, err error) {
	d := wire.NewReader(rec.Body)
	d.Uint()
	for range d.Count(meta.BatchMax + 1) {
		op, err := meta.Decode(d.Bytes(len(rec.Body)))
		if err != nil {
			return file, nil, err
		}
		switch o := op.(type) {
		case meta.Create:
			file = meta.LastKnownFileAttrs{Name: o.Name, UID: o.UID, GID: o.GID, Size: meta.SizeMax}
		case meta.Commit:
			commits = append(commits, o)
		}
	}
	if len(commits) == 0 {
		return file, nil, fault.New("journal", fault.Corrupt, "a record without commits")
	}
	return file, commits, d.Done()
}

// pendingCopyRecords returns the records of copies that are still needed.
func pendingCopyRecords(leftover journal.Leftover) (owed []journal.Record) {
	number := func(rec journal.Record) uint64 { return wire.NewReader(rec.Body).Uint() }
	copied := map[uint64]bool{}
	for _, rec := range leftover.Records {
		switch rec.Kind {
		case kindOvertaken, kindOutdated:
			owed = append(owed, rec)
		case kindCopied:
			copied[number(rec)] = true
		}
	}
	return slices.DeleteFunc(owed, func(rec journal.Record) bool { return copied[number(rec)] })
}

// redoCopies makes the conflict copies that an earlier daemon has not finished.
func (m *Manager) redoCopies(ctx context.Context, leftover journal.Leftover, files FileReplayer) {
	for _, rec := range pendingCopyRecords(leftover) {
		if rec.Kind == kindOutdated {
			// This mount may have set other rights since.
			m.copyConflictingRecord(ctx, files, readOutdated(rec).Body, false)
		} else if file, commits, err := decodeRefusedCommits(rec); err != nil {
			m.opts.Log.Error("bytes dropped: the record of a conflict copy cannot be read", "err", err)
		} else if m.opts.Overtaken != nil && ctx.Err() == nil {
			m.copyRefusedCommits(ctx, cmp.Or(file, m.Label(commits[0].Ino)), commits, true)
		}
	}
}
