package writeback

import (
	"slices"

	"dfs/blockstore"
	"dfs/fs/meta"
	"dfs/net/fault"
	"dfs/net/wire"
)

// If the flush of a closed file is delayed, the file's changes are written to the journal, so that they survive a crash
// of the daemon. There are three kinds of records.
//
// A KindChanges record has all changes that were uncommitted at the close.
//
// A KindRevoke record revokes the file's KindChanges records up to a number, after a commit or a truncation has made
// them obsolete.
//
// The daemon may die after the commit but before the KindRevoke record. So the commit names the record that it
// completes (meta.Commit.Record). Journals from before level.Homes have a KindIntent record before the commit instead.
// It names one extent of the commit, for which the next daemon looks in the file's map.

// Kinds of records. fs/delegate has the other kinds of the same journal.
const (
	KindChanges = 16
	KindRevoke  = 17
	KindIntent  = 18
)

const (
	recordBytesMax = 3 * WindowBytes // limit of one record; a file with more uncommitted bytes is flushed at its close
	recordRunsMax  = 256             // likewise, for its runs
)

// JournalRecord is a record that fs/vfs must write to the journal before it releases its lock on the File.
type JournalRecord struct {
	Kind  byte
	Parts [][]byte // concatenated, they are the body
	// Number identifies a KindChanges record. In a KindRevoke record, it is the number of the last revoked record.
	Number uint64
}

// TakeJournal returns the records to be written, in order. If the caller fails to write a KindChanges record, it must
// call RecordFailed. If it fails to write another kind of record, it must call JournalFailed.
func (f *File) TakeJournal() []JournalRecord {
	records := f.pendingRecords
	f.pendingRecords = nil
	return records
}

// DelayFlush prepares a KindChanges record with all pending changes of a closed file, so that the flush can be delayed.
// It returns false if the close must flush the file instead.
func (f *File) DelayFlush(ev EventContext) (ok bool) {
	// A record covers only the buffer, not the flushes in progress. After a failed flush the close must flush, too, so
	// that it reports the error if that lasts.
	if f.failures > 0 || len(f.flushes) > 0 {
		return false
	}
	return !f.Pending() || f.prepareRecord(ev)
}

// MayDelay reports whether the file is new, and still so small that its close could leave all bytes to a delayed flush.
func (f *File) MayDelay() bool {
	return f.delegated && f.maxLogSize == 0 && len(f.flushes)+len(f.liveRecords) == 0 &&
		f.buffered.cost() <= recordBytesMax
}

// QueueDelayed marks the pending changes as promised by a close, and the file as waiting for its delayed flush. It
// returns false if the file waits already, or has no pending changes.
func (f *File) QueueDelayed() bool {
	added := f.Pending() && !f.flushDelayed
	f.flushDelayed = f.flushDelayed || added
	f.buffered.promised = f.Pending()
	f.writtenSinceClose = false
	return added
}

// DequeueDelayed notes that the delayed flush begins.
func (f *File) DequeueDelayed() { f.flushDelayed = false }

// prepareRecord prepares a journal record of all pending changes. It returns false if they do not fit into one record.
func (f *File) prepareRecord(ev EventContext) bool {
	if f.recordUpToDate && len(f.liveRecords) > 0 {
		return true // the newest record already has all changes
	}
	if !f.Recordable() {
		return false
	}

	runs := f.buffered.bytes.allRuns()
	head := wire.AppendUint(wire.AppendUint(nil, uint64(f.Ino)), ev.Record)
	head = wire.AppendUint(head, ev.Session)
	head = wire.AppendInt(wire.AppendInt(head, f.buffered.extendTo), int64(f.buffered.mtime))
	head = wire.AppendBytes(head, meta.Encode(f.buffered.attrs))
	head = wire.AppendUint(head, uint64(len(runs)))
	parts := make([][]byte, 1, 1+len(runs))
	for _, r := range runs {
		head = wire.AppendUint(wire.AppendInt(head, r.off), uint64(len(r.data)))
		parts = append(parts, r.data)
	}
	parts[0] = head

	f.pendingRecords = append(f.pendingRecords, JournalRecord{Kind: KindChanges, Parts: parts, Number: ev.Record})
	f.liveRecords = append(f.liveRecords, ev.Record)
	f.recordUpToDate = true
	f.buffered.coversRecord = ev.Record
	return true
}

// Recordable reports whether the pending changes fit into one record. A record has one change set, and all its bytes
// have offsets.
func (f *File) Recordable() bool {
	return len(f.retries) == 0 && len(f.buffered.tail) == 0 && f.buffered.bytes.cost <= recordBytesMax &&
		len(f.buffered.bytes.allRuns()) <= recordRunsMax
}

// renewRecord replaces the file's journal record after some pending changes were committed or truncated. If the
// remaining changes do not fit into a record, the old record stays, because it still has the state at the close.
func (f *File) renewRecord(ev EventContext) {
	last := f.lastRecord()
	if last == 0 {
		return
	}

	// The new record is written before the old one is revoked, so a crash in between loses nothing.
	if f.Pending() {
		f.recordUpToDate = false
		if !f.prepareRecord(ev) {
			return
		}
	}
	f.revokeRecords(last)
}

// revokeRecords prepares a KindRevoke record, which cancels the file's journal records up to the given number.
func (f *File) revokeRecords(number uint64) {
	count := 0
	for count < len(f.liveRecords) && f.liveRecords[count] <= number {
		count++
	}
	if count == 0 {
		return
	}

	last := f.liveRecords[count-1]
	head := wire.AppendUint(wire.AppendUint(nil, uint64(f.Ino)), last)
	f.pendingRecords = append(f.pendingRecords, JournalRecord{Kind: KindRevoke, Parts: [][]byte{head}, Number: last})
	f.liveRecords = f.liveRecords[count:]
}

// lastRecord returns the number of the newest live record, or 0.
func (f *File) lastRecord() uint64 { return f.recordUpTo(infinity) }

// recordUpTo returns the highest number of a live record that is at most limit, or 0.
func (f *File) recordUpTo(limit uint64) uint64 {
	for _, number := range slices.Backward(f.liveRecords) {
		if number <= limit {
			return number
		}
	}
	return 0
}

// Recorded reports whether the journal has a live record of the file: one that is not revoked.
func (f *File) Recorded() bool { return len(f.liveRecords) > 0 }

// AtRisk reports whether a crash of the daemon would lose changes.
func (f *File) AtRisk() bool { return f.Unflushed() && !(f.recordUpToDate && f.Recorded()) }

// Unclosed reports whether the file has uncommitted changes that no close has promised. Attributes that were set after
// such a close do not count. Unclosed changes need not be at risk: a truncation writes them to the journal.
func (f *File) Unclosed() bool { return f.Unflushed() && (f.writtenSinceClose || !f.Recorded()) }

// RecordFailed notes that a KindChanges record was not written.
func (f *File) RecordFailed(number uint64) {
	f.liveRecords = slices.DeleteFunc(f.liveRecords, func(n uint64) bool { return n == number })
	f.recordUpToDate = false
}

// JournalFailed notes that the journal is no longer used after a failed write. The file's records in it no longer
// count.
func (f *File) JournalFailed() { f.liveRecords = nil }

// ReadChanges decodes the body of a KindChanges record.
func ReadChanges(body []byte) (c Changes, err error) {
	reader := wire.NewReader(body)
	c.Ino = meta.Ino(reader.Uint())
	c.number = reader.Uint()
	c.Writer = reader.Uint()
	c.set.extendTo = reader.Int()
	c.set.mtime = meta.Time(reader.Int())

	op, err := meta.Decode(reader.Bytes(1 << 16))
	if err != nil {
		return c, err
	}
	attrs, ok := op.(meta.SetAttr)
	if !ok {
		return c, fault.New("journal", fault.Corrupt, "a record with %T", op)
	}
	c.set.attrs = attrs

	var runs []byteRun
	var sizes []int
	for range reader.Count(recordRunsMax) {
		runs = append(runs, byteRun{off: reader.Int()})
		sizes = append(sizes, int(reader.Uint32()))
	}
	for i, size := range sizes {
		if data := reader.Fixed(size); runs[i].off >= 0 && runs[i].off <= meta.SizeMax-int64(size) {
			c.set.bytes.write(runs[i].off, data)
		}
	}
	return c, reader.Done()
}

// IsRecordCompleted reports whether the file st has the commit that completes the KindChanges record with this number.
func IsRecordCompleted(st meta.Inode, number uint64) bool {
	last, partial := st.Record()
	return last == number && !partial
}

// Replay adds the changes of a record to the File, and reports whether it has prepared a new record for them. No flush
// may be in progress, because its commit would revoke the new record.
func (f *File) Replay(ev EventContext, c Changes) bool {
	f.Adopt(ev, c)
	return f.prepareRecord(ev)
}

// Adopt adds the changes to the File as promised ones, like Replay, but prepares no record for them.
func (f *File) Adopt(ev EventContext, c Changes) {
	rewritten := f.writtenSinceClose
	f.touch(ev)
	f.writtenSinceClose = rewritten // the record stands for a close

	c.set.promised = true
	c.set.conflictState = conflictState{priorIndex: ev.Applied, truncGen: f.truncGen}
	c.set.attrsAtLastWrite = c.set.attrs // the record does not say whether they were set before the bytes
	f.mergeChanges(c.set, 0)
	f.buffered.mtime = c.set.mtime
	f.recordUpToDate = false
}

// ReadNumbers returns the inode number and the record number at the start of a record. A KindChanges record has its own
// number there. The other kinds have the number of the last KindChanges record that they refer to.
func ReadNumbers(body []byte) (ino meta.Ino, number uint64, err error) {
	d := wire.NewReader(body)
	ino = meta.Ino(d.Uint())
	number = d.Uint()
	return ino, number, d.Err()
}

// CommitIntent has the contents of a KindIntent record: if the file's map has the block Span at the offset Off, the
// commit was applied.
type CommitIntent struct {
	Ino  meta.Ino
	Off  int64
	Span blockstore.Span
}

// ReadIntent decodes the body of a KindIntent record.
func ReadIntent(body []byte) (intent CommitIntent, err error) {
	d := wire.NewReader(body)
	intent.Ino = meta.Ino(d.Uint())
	_ = d.Uint()
	intent.Off = d.Int()
	intent.Span.First = d.Uint32()
	intent.Span.Count = 1
	copy(intent.Span.Extent[:], d.Fixed(len(intent.Span.Extent)))
	return intent, d.Done()
}

// JournaledChange is one change of a file that a journal holds. Only one of its fields is set.
type JournaledChange struct {
	Record []byte  // the body of a KindChanges record
	Op     meta.Op // a commit or a truncation
}
