package writeback

import (
	"slices"
	"time"

	"dfs/fs/meta"
	"dfs/net/fault"
)

// EventContext holds what a File needs to know about the outside world when an event happens.
type EventContext struct {
	Now     time.Time
	Session uint64 // of this mount
	Applied uint64 // a log index from before the event
	Record  uint64 // number for a journal record, larger than those of all earlier records
}

func (ev EventContext) time() meta.Time { return meta.Time(ev.Now.UnixNano()) }

// File holds this mount's writes to one file, until they are committed and every view contains them. The zero value is
// a file without writes; the caller must only set Ino.
type File struct {
	Ino meta.Ino

	buffered changeSet // written, and not in a flush yet
	// retries has older change sets, which must be committed one by one before the buffer. Most of them come from
	// failed flushes.
	retries     []changeSet
	editCount   uint64           // see EditCount
	lastChange  time.Time        // time of the last change
	firstChange time.Time        // time of the oldest buffered change, or earlier; zero: none
	flushes     []*Flush         // in the order of their commits; a failed flush stays here until the others have ended
	overlays    []*commitOverlay // this mount's commits that a view may still lack, in order

	delegated         bool  // this mount alone may change the file
	resizing          bool  // an op that sets the size is in progress
	endQueued         bool  // see QueueDelegationEnd
	committedSize     int64 // committed size of the file; valid while the file is delegated
	maxLogSize        int64 // the committed size if all proposed ops were applied, even unknown commits
	flushDelayed      bool  // the file was closed, and its flush follows in the background
	writtenSinceClose bool  // the buffer has taken bytes or a size since the last such close

	otherWriteIndex uint64 // log index of another mount's last write while this File existed; 0: none
	truncGen        uint64 // the highest known Inode.TruncGen
	mapped          mappedPages

	liveRecords    []uint64        // numbers of the file's journal records that are not revoked, in order
	recordUpToDate bool            // nothing has changed since the newest record was written
	pendingRecords []JournalRecord // records that fs/vfs has yet to write to the journal

	lastErr    error // the newest error
	untakenErr error // see TakeError
	failures   int   // failed flushes in a row
}

// changeSet holds the changes that one flush will commit. Its bytes are of two kinds: those with known offsets, and the
// tail, which is appended bytes that have no offset yet. If it has both kinds, the tail is older, and is committed
// first.
type changeSet struct {
	tail             []byte         // appended bytes; the commit determines their offset
	bytes            writeBuffer    // written bytes with known offsets
	appends          []Range        // which of them were appended during a delegation; sorted and disjoint
	unknownCommit    *unknownCommit // an earlier commit that may have applied some or all of the changes
	extendTo         int64          // size to which truncate or fallocate has extended the file; 0: none
	mtime            meta.Time      // time of the last write; 0: none
	attrs            meta.SetAttr   // attributes that programs on this mount have set
	attrsAtLastWrite meta.SetAttr   // the value of "attrs" at the last write; see takeLeadingAttrs
	followsRecord    uint64         // the newest journal record at the last write; attrsAtLastWrite is newer
	coversRecord     uint64         // the journal records up to this number have nothing of later change sets
	promised         bool           // a close has reported success for some of the changes
	conflictState
}

// unknownCommit is a commit with an unknown outcome: its answer was lost because this mount was cut off. The file's map
// cannot tell whether the commit was applied, because other mounts may have replaced its blocks since. Committing the
// bytes a second time could overwrite such newer blocks, or append the bytes twice. So the next flush first asks for
// the outcome (the action QueryCommitOutcome).
type unknownCommit struct {
	op          *meta.Commit
	baseIndex   uint64 // views up to this index do not contain the op
	session     uint64 // in which it was proposed
	committedTo int64  // the op commits the flush's bytes before this offset
	isLastOp    bool   // it was the flush's last op, which sets the mtime and all attributes
	tailOnly    bool   // the op commits only appended bytes that had no offset before
	meta.UnknownOutcome
}

// appendedBytes returns the number of bytes that the op appends, if the inode st shows that the op was applied. That is
// the case if this mount was the last writer, and the file has exactly the size that the op gives it. Otherwise it
// returns 0.
func (u *unknownCommit) appendedBytes(st meta.Inode) int64 {
	if u == nil || st.Writer != u.session || st.DataGen <= u.baseIndex || st.Size != u.op.End {
		return 0
	}
	return u.op.End - u.op.AppendAt
}

func (c *changeSet) empty() bool {
	return c.bytes.empty() && len(c.tail) == 0 && c.attrs.Mask == 0 && c.extendTo == 0 && c.mtime == 0
}

// isUnmergeable reports whether c must not be merged with other change sets, because the log may already have an op
// that commits c. An unknown commit that only appends a tail is no obstacle: if it was applied, its bytes are simply
// cut from the start of the merged tail.
func (c *changeSet) isUnmergeable() bool {
	return c.unknownCommit != nil && !c.unknownCommit.tailOnly
}

// cost returns the memory that the bytes of c take.
func (c *changeSet) cost() int64 { return c.bytes.cost + int64(len(c.tail)) }

// end returns the size that the file has at least after c, or 0 if c does not affect the size. Appended bytes that have
// no offset yet are not counted.
func (c *changeSet) end() int64 { return max(c.bytes.end(), c.extendTo) }

// Pending reports whether there are changes that are not in a flush yet.
func (f *File) Pending() bool { return !f.buffered.empty() || len(f.retries) > 0 }

// Unflushed reports whether there are uncommitted changes.
func (f *File) Unflushed() bool { return f.Pending() || len(f.flushes) > 0 }

// Idle reports whether the File has no changes and no overlays, so that the caller can drop it.
func (f *File) Idle() bool { return !f.Unflushed() && len(f.overlays) == 0 }

// Failing reports whether the last flush failed.
func (f *File) Failing() bool { return f.failures > 0 }

// Stuck reports whether the file has bytes whose last flush has failed for another reason than an outage.
func (f *File) Stuck() bool {
	if f.failures == 0 {
		return false
	}
	switch fault.KindOf(f.lastErr) {
	case fault.Unreachable, fault.Timeout, fault.CutOff, fault.ReadOnly, fault.Canceled, fault.Closed, fault.Busy,
		fault.Conflict, fault.Ended, fault.NotLeader:
		return false
	}
	return f.Cost() > 0
}

// WaitsForRoom reports whether the file is stuck because the drive is full.
func (f *File) WaitsForRoom() bool { return f.Stuck() && fault.KindOf(f.lastErr) == fault.NoSpace }

// Cost returns the memory that the uncommitted bytes take.
func (f *File) Cost() int64 {
	cost := f.buffered.cost()
	for _, fl := range f.flushes {
		cost += fl.cost()
	}
	for i := range f.retries {
		cost += f.retries[i].cost()
	}
	return cost
}

// PendingUpTo reports whether the file is delegated, has pending changes, and is at most limit bytes long.
func (f *File) PendingUpTo(limit int64) bool {
	return f.delegated && f.Pending() && max(f.committedSize, f.uncommittedEnd()) <= limit
}

// uncommittedEnd returns the size that the file has at least after all uncommitted changes, or 0 if they do not affect
// the size. Appended bytes that have no offset yet are not counted.
func (f *File) uncommittedEnd() int64 {
	end := f.buffered.end()
	for _, fl := range f.flushes {
		end = max(end, fl.end)
	}
	for i := range f.retries {
		end = max(end, f.retries[i].end())
	}
	return end
}

// Write copies p into the buffer at off. If the buffer has appended bytes that have no offset yet, p might overlap
// them. Write then does nothing and returns false; the caller must flush the file and try again. The same holds if p
// overlaps an outdated or merged page, in which the bytes of p would count as changes through a map.
func (f *File) Write(ev EventContext, off int64, p []byte) bool {
	end := off + int64(len(p))
	if f.hasContestedPage(off, end) {
		f.forgetCommittedPages()
	}
	if f.hasContestedPage(off, end) || !f.bufferWrite(ev, off, p) {
		return false
	}
	f.mapped.noteWriteCall(off, end)
	f.PagesFilled(off, end, AnyIndex) // the kernel may cache the pages that p fills
	return true
}

// bufferWrite is the common part of Write and WriteMapped.
func (f *File) bufferWrite(ev EventContext, off int64, p []byte) bool {
	if len(f.buffered.tail) > 0 {
		return false
	}
	f.initConflictState(ev)
	f.buffered.bytes.write(off, p)
	f.touch(ev)
	return true
}

// Append writes p at the end of the file. While the file is delegated, its end is known, and the bytes get their offset
// at once. Otherwise other mounts may append, too, so the bytes are kept without an offset (in the tail) until their
// commit. That requires that no flush is in progress, that the buffer has no other bytes and no new size, and that the
// tail has room. If a requirement is not met, Append does nothing and returns false; the caller must flush the file and
// try again.
func (f *File) Append(ev EventContext, p []byte) bool {
	f.initConflictState(ev)
	c := &f.buffered
	switch offset := f.AppendOffset(); {
	case offset != AtEnd:
		c.markAppended(offset, offset+int64(len(p)))
		c.bytes.write(offset, p)
	case c.bytes.empty() && len(f.flushes) == 0 && c.extendTo == 0 && len(c.tail)+len(p) <= max(tailMax, len(p)):
		c.tail = append(c.tail, p...)
	default:
		return false
	}

	f.touch(ev)
	return true
}

// Grow extends the file to at least the given size, and updates its times. If keepSize is true, it only updates the
// times. If the buffer has appended bytes that have no offset yet, Grow does nothing and returns false.
func (f *File) Grow(ev EventContext, end int64, keepSize bool) bool {
	if len(f.buffered.tail) > 0 {
		return false
	}
	f.initConflictState(ev)
	// Without a delegation the size of the file is unknown, so the commit must always ask for the new one.
	if !keepSize && (!f.delegated || end > max(f.committedSize, f.uncommittedEnd())) {
		f.buffered.extendTo = max(f.buffered.extendTo, end)
	}
	f.touch(ev)
	return true
}

// SetAttrs stores attributes for the next commit. That is allowed only while the file is delegated. Otherwise SetAttrs
// does nothing and returns false, and the caller must propose an op that sets the attributes.
func (f *File) SetAttrs(ev EventContext, attrs meta.SetAttr) bool {
	if !f.delegated || f.isEndingDelegation() {
		return false
	}
	if attrs.Mask&meta.SetMtime != 0 {
		f.buffered.mtime = 0
	}
	f.buffered.attrs = f.buffered.attrs.Merge(attrs)
	f.noteChange(ev)
	return true
}

// KillPriv makes the next commit remove the setuid and setgid bits.
func (f *File) KillPriv(ev EventContext) {
	f.buffered.attrs = f.buffered.attrs.Merge(meta.SetAttr{Ino: f.Ino, Mask: meta.KillPriv, Time: ev.time()})
}

// touch updates the file's mtime after a write.
func (f *File) touch(ev EventContext) {
	// Each write advances the mtime, even if the clock has not moved.
	f.buffered.mtime = max(ev.time(), f.buffered.mtime+1)
	f.buffered.attrs.Mask &^= meta.SetMtime // this write is newer than an mtime that was set before
	f.buffered.attrsAtLastWrite = f.buffered.attrs
	f.buffered.followsRecord = f.lastRecord()
	f.writtenSinceClose = true
	f.noteChange(ev)
}

// noteChange restarts the idle time after a change, keeps the delegation, and marks the journal record as outdated.
func (f *File) noteChange(ev EventContext) {
	f.editCount++
	f.lastChange = ev.Now
	if f.firstChange.IsZero() {
		f.firstChange = ev.Now
	}
	f.endQueued = false
	f.recordUpToDate = false
}

// MustFlushBefore reports whether the caller must flush the file before it proposes the op s. It must if a later commit
// of the older, uncommitted changes would overwrite the times or attributes that s sets.
func (f *File) MustFlushBefore(s meta.SetAttr) bool {
	return f.Attrs().Mask != 0 || (s.Mask&meta.SetMtime != 0 && f.Unflushed()) ||
		slices.ContainsFunc(f.flushes, func(fl *Flush) bool { return fl.attrs.Mask != 0 })
}

// Attrs returns the attributes that wait for a flush. The caller may instead set them with an op of its own. It must
// then call AttrsCommitted, and must not begin a flush between the two calls.
func (f *File) Attrs() (s meta.SetAttr) {
	for i := range f.retries {
		s = combineAttrs(s, f.retries[i].attrs)
	}
	return combineAttrs(s, f.buffered.attrs)
}

// combineAttrs returns one change with the effect of a followed by b. Either may be empty.
func combineAttrs(a, b meta.SetAttr) meta.SetAttr {
	if b.Mask == 0 {
		return a
	}
	return a.Merge(b)
}

// AttrsCommitted notes that an op has set the attributes s, which an earlier call of File.Attrs returned.
func (f *File) AttrsCommitted(ev EventContext, s meta.SetAttr) {
	if f.Attrs() == s {
		f.buffered.attrs = meta.SetAttr{}
		f.buffered.attrsAtLastWrite = meta.SetAttr{}
		for i := range f.retries {
			f.retries[i].attrs = meta.SetAttr{}
			f.retries[i].attrsAtLastWrite = meta.SetAttr{}
		}
	}
	f.renewRecord(ev)
}

// NoteCtime notes that an op has changed an attribute of the file at time t. It keeps the next commit from setting an
// older ctime.
func (f *File) NoteCtime(t meta.Time) {
	if f.buffered.attrs.Mask != 0 {
		f.buffered.attrs.Time = max(f.buffered.attrs.Time, t)
	}
}

// BeforeTruncate starts the flush that must be committed before the size is changed, or returns nil if none is needed.
// The flush is needed for appended bytes that have no offset yet, because it is unknown whether the truncation removes
// them. It is also needed for changes that are left over from failed flushes (File.retries). A truncation to size 0
// usually needs no flush, because it removes all bytes anyway. The caller must ensure that no other flush is in
// progress. Changes that go into a conflict copy are always flushed.
func (f *File) BeforeTruncate(size int64) *Flush {
	if !f.Diverting() && (f.cutsTail(size) || (len(f.retries) == 0 && len(f.buffered.tail) == 0)) {
		return nil
	}
	return f.TakeFlush(FlushOptions{})
}

// TailCutBy returns the number of appended bytes that a truncation to size will certainly remove. These bytes need not
// be committed first. So a file can be emptied even on a full drive.
func (f *File) TailCutBy(size int64) int {
	if f.cutsTail(size) {
		return len(f.buffered.tail)
	}
	return 0
}

// cutsTail reports whether a truncation to size certainly removes the tail. Only the size 0 does, because the offset of
// the tail is unknown. Even then, an unknown commit must be resolved first. And a delegated file may be truncated in
// the buffer alone (Truncate), which leaves the tail in place.
func (f *File) cutsTail(size int64) bool { return size == 0 && !f.hasUnknownCommit() && !f.delegated }

// hasUnknownCommit reports whether the log may already have some of the pending changes.
func (f *File) hasUnknownCommit() bool {
	return f.buffered.unknownCommit != nil || slices.ContainsFunc(f.retries, func(c changeSet) bool {
		return c.unknownCommit != nil
	})
}

// CanEmptyUnflushed reports whether a truncation to size 0 may go on although its flush has failed. It may if the bytes
// are stuck, and the log cannot have them. The caller must then propose the op and pass cutTail to Truncated, or else
// call TruncateFailed.
func (f *File) CanEmptyUnflushed() (cutTail int, ok bool) {
	f.resizing = f.Stuck() && !f.hasUnknownCommit()
	return len(f.buffered.tail), f.resizing
}

// Truncate tries to set the file's size in the buffer alone, without an op. That works if the file is delegated and the
// new size cuts off no committed bytes. Otherwise Truncate returns false. The caller must then propose an op that sets
// the size, and report the result by calling Truncated or TruncateFailed.
func (f *File) Truncate(ev EventContext, size int64) bool {
	// maxLogSize includes unknown commits. If one of them may reach beyond the new size, only the log can cut the file.
	f.resizing = !f.delegated || f.maxLogSize > size
	if f.resizing {
		return false
	}

	f.truncateBuffer(size)
	f.initConflictState(ev)
	if size > max(f.committedSize, f.uncommittedEnd()) {
		f.buffered.extendTo = size
	}

	f.touch(ev)
	f.renewRecord(ev)
	return true
}

// MustLogEmptying makes Truncate return false for the size 0, even if the log has no bytes of the file. So that
// truncation becomes an op.
func (f *File) MustLogEmptying() { f.maxLogSize = max(f.maxLogSize, 1) }

// Truncated drops the changes that the truncation op has made obsolete. Call it when op is applied. cutTail is the
// number of such bytes in the tail, as TailCutBy returned it before op. Bytes that were appended during op stay.
func (f *File) Truncated(ev EventContext, op meta.SetAttr, cutTail int) {
	size := op.Size
	cutTail = min(cutTail, len(f.buffered.tail)) // the tail is dropped if the mount loses its locks meanwhile
	f.buffered.tail = f.buffered.tail[cutTail:]

	f.buffered.attrs = afterTruncation(f.Attrs(), op)
	f.buffered.attrsAtLastWrite = afterTruncation(f.buffered.attrsAtLastWrite, op)
	f.retries = nil // these changes were truncated away, or flushed by BeforeTruncate
	f.truncateBuffer(size)

	f.resizing = false
	f.buffered.appends = nil // remaining appended bytes now count as ordinary writes
	f.committedSize = size
	f.maxLogSize = size
	f.renewRecord(ev)
}

// afterTruncation returns the pending attributes, updated by the newer truncation op. Otherwise their commit would
// bring back an older mtime or a setuid bit.
func afterTruncation(pending, op meta.SetAttr) meta.SetAttr {
	if pending.Mask == 0 {
		return pending
	}
	if pending.Mask&meta.SetMtime != 0 {
		pending.Mtime = op.Time
	}
	if op.Mask&(meta.SetUID|meta.SetGID) != 0 {
		op.Mask |= meta.KillPriv
	}
	op.Mask &= pending.Mask | meta.KillPriv // another mount may change the other attributes before the commit
	return pending.Merge(op)
}

// TruncateFailed notes that the op that should set the size has failed.
func (f *File) TruncateFailed() {
	f.resizing = false
	if !f.delegated {
		// If the delegation ended during the op, appended bytes kept their offsets for the truncation. Take the offsets
		// away now.
		f.EndDelegation()
	}
}

// truncateBuffer drops the bytes beyond size.
func (f *File) truncateBuffer(size int64) {
	f.buffered.bytes.truncate(size)
	f.buffered.extendTo = min(f.buffered.extendTo, size)
	f.buffered.appends = clipRanges(f.buffered.appends, 0, size)
}

// Cloned notes that the file has the given size, after an op has cloned blocks of another file into it.
func (f *File) Cloned(size int64) {
	if f.delegated {
		f.committedSize = max(f.committedSize, size)
		f.maxLogSize = max(f.maxLogSize, size)
	}
}

// LastWriteTime returns the time of the last write that is not in a flush yet; 0: none.
func (f *File) LastWriteTime() meta.Time { return f.buffered.mtime }

// Appending reports whether there are appended bytes that will get their offset only at their commit.
func (f *File) Appending() bool {
	return len(f.buffered.tail) > 0 ||
		slices.ContainsFunc(f.flushes, func(fl *Flush) bool { return len(fl.tail)+len(fl.movedAppends) > 0 })
}

// dropPending drops all changes that are not in a flush yet.
func (f *File) dropPending() {
	f.revokeRecords(infinity)
	f.buffered = changeSet{}
	f.retries = nil
	f.firstChange = time.Time{}
}

// Discard drops all changes of a file that has been removed and closed. While a flush is in progress, it does nothing
// and returns false.
func (f *File) Discard() bool {
	if len(f.flushes) > 0 {
		return false
	}
	f.dropPending()
	return true
}

// LoseLocks drops the uncommitted changes, and reports whether there were any. If there were, every open handle gets
// the given error. Call it when this mount has lost its locks on the file, because another mount may hold them by now.
func (f *File) LoseLocks(reason error) bool {
	if !f.Unflushed() {
		return false
	}

	f.dropPending()
	for _, fl := range f.flushes {
		fl.dropReason = reason
	}
	f.setError(reason)
	return true
}

func (f *File) setError(err error) {
	f.lastErr = err
	f.untakenErr = err
}

// TakeError returns the newest error since its last call, or nil. The caller must report it to every open handle.
func (f *File) TakeError() (err error) {
	err = f.untakenErr
	f.untakenErr = nil
	return err
}

// LastError returns the newest error, which is mostly that of a flush.
func (f *File) LastError() error { return f.lastErr }
