package writeback

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// A change is late after a failed flush, a lost lease, an ended session, or a close that did not wait for its commit.
// It is overtaken if another mount has since truncated the file or written some of the same bytes, or if that cannot be
// ruled out. If one change is both, all uncommitted changes of the file go into one conflict copy. Mapped
// pages are merged instead (merge.go), and are overtaken only if that fails.

// yieldTries is the number of tries in which a commit that is not late yields to every write of other mounts.
const yieldTries = 4

// conflictState says whether a change set conflicts with the writes of other mounts.
type conflictState struct {
	priorIndex   uint64 // a log index from before its first change
	truncGen     uint64 // Inode.TruncGen at that time, or less
	late         bool
	overtaken    bool
	conflictCopy *ConflictCopy // if set, the change goes there instead of into the file
}

// mergedWith returns the state of two merged change sets. It is late or overtaken if either of them is.
func (s conflictState) mergedWith(b conflictState) conflictState {
	return conflictState{min(s.priorIndex, b.priorIndex), min(s.truncGen, b.truncGen), s.late || b.late,
		s.overtaken || b.overtaken, s.conflictCopy}
}

// ConflictCopy is a conflict copy that several flushes fill, one after the other.
type ConflictCopy struct {
	Ino   meta.Ino        // the caller sets it when it has created the copy
	After <-chan struct{} // if not nil, it is closed when the copy has the older bytes of refused commits
	size  int64           // appended bytes without an offset go here
}

// hasData reports whether c has bytes or a size, and not only attributes.
func (c *changeSet) hasData() bool { return !c.bytes.empty() || len(c.tail) > 0 || c.extendTo > 0 }

// isLate reports whether c is late. Promised changes always are, because their close did not wait for the commit.
func (c *changeSet) isLate() bool { return c.late || c.promised }

// uncommitted yields the change sets that are still meant for the file, each with whether it has bytes or a size. It
// leaves out those that will be dropped or go into a conflict copy.
func (f *File) uncommitted() iter.Seq2[*changeSet, bool] {
	return func(yield func(*changeSet, bool) bool) {
		for _, fl := range f.flushes {
			if fl.dropReason == nil && fl.conflictCopy == nil &&
				!yield(&fl.changeSet, fl.hasData() || len(fl.movedAppends) > 0) {
				return
			}
		}
		for _, c := range f.pendingChanges() {
			if !c.empty() && c.conflictCopy == nil && !yield(c, c.hasData()) {
				return
			}
		}
	}
}

// initConflictState starts the buffer's conflict state if the buffer has no data yet. Call it before bytes or a size go
// into the buffer. It also forgets earlier failures if none of their bytes are left.
func (f *File) initConflictState(ev EventContext) {
	if f.failures > 0 && f.Cost() == 0 && len(f.flushes) == 0 && !f.hasUnknownCommit() {
		f.failures = 0 // the bytes that failed were truncated or dropped
	}
	if !f.buffered.hasData() {
		f.buffered.conflictState = conflictState{priorIndex: ev.Applied, truncGen: f.truncGen}
	}
}

// MarkLate makes all uncommitted changes late.
func (f *File) MarkLate() {
	for c := range f.uncommitted() {
		c.late = true
	}
}

// MarkOvertaken makes all uncommitted changes late and overtaken.
func (f *File) MarkOvertaken() {
	for c := range f.uncommitted() {
		c.late = true
		c.overtaken = true
	}
}

// NoteOtherWrite marks the changes that the write w of another mount overtakes. Call it when this peer applies that
// write, which has the given log index.
func (f *File) NoteOtherWrite(index uint64, w meta.WrittenRanges) {
	f.otherWriteIndex = index
	f.mapped.announced = 0
	f.truncGen = max(f.truncGen, w.TruncGen)
	unmerged := f.mapped.withoutMergeable(w.Ranges)
	for c := range f.uncommitted() {
		c.overtaken = c.overtaken || w.TruncGen != 0 || w.Emptied || c.overlaps(unmerged...)
	}
}

// overlaps reports whether c writes to one of the ranges. Appended bytes do not count, because they move to the end.
func (c *changeSet) overlaps(ranges ...Range) (found bool) {
	check := func(r byteRun) {
		found = found || !slices.ContainsFunc(c.appends, func(a Range) bool {
			return a.Off <= r.off && r.end() <= a.End
		})
	}
	for _, r := range ranges {
		if r.End-r.Off <= WindowBytes {
			c.bytes.forEachIn(r.Off, r.End, check)
			continue
		}

		// A long range may span far more windows than the buffer has, so go through those of the buffer.
		for w := range c.bytes.windows {
			c.bytes.forEachIn(max(r.Off, w*WindowBytes), min(r.End, (w+1)*WindowBytes), check)
		}
	}
	return found
}

// Writers says what the caller knows about the mounts that have written a state of the file.
type Writers struct {
	OtherWroteLast bool   // another mount has written last
	HeardFrom      uint64 // File.NoteOtherWrite has got all writes after this log index
}

// Observe marks the changes as overtaken if the state st may have writes of other mounts that NoteOtherWrite has
// missed. Such writes may have been anywhere in the file.
func (f *File) Observe(st meta.Inode, w Writers) {
	f.truncGen = max(f.truncGen, st.TruncGen)
	for c := range f.uncommitted() {
		// A write may be missed if the file was written after c began, and NoteOtherWrite has not got all writes since
		// then. The inode names only the last writer. If that is this mount, an earlier writer is suspected only if
		// another mount is known to write to the file.
		if c.priorIndex < min(w.HeardFrom, st.DataGen) && (w.OtherWroteLast || f.otherWriteIndex != 0) {
			c.overtaken = c.overtaken || st.TruncGen > c.truncGen || c.overlaps(Range{End: infinity})
		}
	}
}

// hasConflict reports whether the uncommitted changes must go into a conflict copy.
func (f *File) hasConflict() bool {
	for c, hasData := range f.uncommitted() {
		if hasData && c.overtaken && c.isLate() {
			return true
		}
	}
	return false
}

// Diverting reports whether the file still has changes that belong in a conflict copy.
func (f *File) Diverting() bool {
	return f.hasConflict() || (len(f.retries) > 0 && f.retries[0].conflictCopy != nil) ||
		slices.ContainsFunc(f.flushes, func(fl *Flush) bool { return fl.conflictCopy != nil })
}

// MayCommit reports whether the bytes of fl may still go into the file, instead of being dropped or diverted.
func (f *File) MayCommit(fl *Flush) bool {
	return fl.dropReason == nil && fl.conflictCopy == nil && !f.hasConflict()
}

// DivertAfterRefusal assigns the uncommitted changes to the conflict copy "to" if one of them is late, and reports
// whether it did. Call it when the log has refused queued commits, which fill that copy up to the offset end. Late
// changes belong to the same version of the file as those commits.
func (f *File) DivertAfterRefusal(to *ConflictCopy, end int64) (follows bool) {
	for c := range f.uncommitted() {
		if c.isLate() {
			to.size = end
			f.assignToCopy(to)
			return true
		}
	}
	return false
}

// assignToCopy assigns all uncommitted changes to a conflict copy. Later changes are for the file again.
func (f *File) assignToCopy(to *ConflictCopy) {
	to.size = max(to.size, f.uncommittedEnd())
	for c := range f.uncommitted() {
		c.conflictCopy = to
	}

	f.delegated = false
	f.endQueued = false
	f.setAsideDiverted()
	f.setError(fault.New("vfs flush", fault.Conflict, "inode %d was written by another mount since", f.Ino))
}

// setAsideDiverted moves the buffer to File.retries if it goes into a conflict copy, so that later writes are not
// merged with it.
func (f *File) setAsideDiverted() {
	if f.buffered.conflictCopy != nil {
		f.retries = append(f.retries, f.buffered)
		f.buffered = changeSet{}
		f.firstChange = time.Time{}
	}
}

// divertAction returns the action that puts the changes of the oldest flush into their conflict copy.
func (f *File) divertAction(fl *Flush) DivertToConflictCopy {
	more := slices.ContainsFunc(f.flushes[1:], func(later *Flush) bool {
		return later.conflictCopy == fl.conflictCopy
	}) ||
		slices.ContainsFunc(f.retries, func(c changeSet) bool { return c.conflictCopy == fl.conflictCopy })
	return DivertToConflictCopy{f.Changes(fl, fl.conflictCopy.size), fl.conflictCopy, more}
}

// handleDiverted notes that the conflict copy has the changes of the flush, which leaves nothing to commit.
func (fl *Flush) handleDiverted() {
	fl.conflictCopy.size += int64(len(fl.tail) + len(fl.movedAppends))
	unplaceAll(fl.pieces) // an earlier try may have stored the bytes for this file
	fl.allCommitted = true
	fl.endDelegation = false
}

// ReplacedBlocks returns the blocks of the file st in the view v that the flush will replace, for
// FileStateResult.Replaced. It returns nil unless other mounts write to the file. The caller need not hold its lock on
// the File.
func (s ReadFileState) ReplacedBlocks(v meta.View, st meta.Inode) (replaced extent.Map, err error) {
	if !s.flush.try.contended {
		return nil, nil
	}

	read := func(off, size int64) {
		m, readErr := v.Extents(st.Ino, off, size)
		replaced = append(replaced, m.Slice(off, size)...)
		err = cmp.Or(err, readErr)
	}
	if len(s.flush.tail) > 0 {
		read(extent.Floor(st.Size), extent.Ceil(st.Size)-extent.Floor(st.Size))
		return replaced, err
	}

	for _, p := range s.flush.pieces {
		if !p.committed {
			read(p.off, p.size)
		}
	}
	return replaced, err
}

// setConflictCheck makes the log refuse op if another mount has made a write that the flush has not seen. Every commit
// needs this check, because it may become late on its way to the log.
//
// But a faster writer of the same blocks could starve the flush. So after yieldTries tries, a commit that is not late
// passes over the writes that race with it (meta.Commit.Races). A whole mapped page never does, because most of its
// bytes may be unchanged.
func (f *File) setConflictCheck(fl *Flush, op *meta.Commit) {
	try := &fl.try
	if len(op.Extents) == 0 {
		return
	}

	op.YieldsFrom = try.base.inode.DataGen + 1
	if try.base.inode.DataGen > try.base.index { // a queued op has no index yet
		op.YieldsFrom = fl.priorIndex + 1
	}

	if try.earlierTries >= yieldTries && !fl.isLate() && !f.hasWholePage(fl) {
		op.Races = try.base.inode.Ctime
	}
	if try.contended {
		op.Over = meta.Fingerprint(try.base.replaced, op.Extents)
	}
}

// listWritten sets op.Written if the extents of op cover more bytes than the program has written. Other mounts then see
// no conflict with the rest of a partial block. op commits the bytes before the offset end.
func (fl *Flush) listWritten(op *meta.Commit, end int64) {
	if len(op.Edges) == 0 {
		return
	}
	if written := mergeRanges(fl.writtenRanges(end)); len(written) <= meta.WrittenMax &&
		!slices.Equal(written, op.Ranges()) {
		op.Written = written
	}
}
