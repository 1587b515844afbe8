package writeback

import "slices"

// The next daemon can repeat the uncommitted writes of this one, from a copy that fs/vfs keeps (fs/vfs/spool.go). It
// does not learn whether the last commit was applied, so repeating the writes must give the same file in both cases.

// AtEnd stands for the offset of appended bytes that have none yet.
const AtEnd = int64(-1)

// EditCount returns how many writes, and changes of the size or the attributes, have gone into the buffer.
func (f *File) EditCount() uint64 { return f.editCount }

// AppendOffset returns the offset that Append would give its bytes now, or AtEnd.
func (f *File) AppendOffset() int64 {
	if f.delegated && !f.isEndingDelegation() {
		return max(f.committedSize, f.uncommittedEnd())
	}
	return AtEnd
}

// Repeatable reports whether ForEachWrite describes all uncommitted changes, except for the mtime.
//
// ForEachWrite lists only the bytes and the size, of the buffer and of whole flushes. It cannot describe attributes, a
// truncation in progress, File.retries, or an op that has or may have committed some of the bytes. Nor can it say that
// bytes must be dropped, be merged, go into a conflict copy, or move to a new end of the file. A file with a journal
// record is left to the replay of the journal.
func (f *File) Repeatable() bool {
	isPlain := func(c *changeSet) bool {
		return c.attrs.Mask == 0 && c.unknownCommit == nil && c.conflictCopy == nil &&
			(f.delegated || len(c.appends) == 0)
	}
	return !f.resizing && !f.Recorded() && !f.hasConflict() && len(f.retries) == 0 && isPlain(&f.buffered) &&
		!f.NeedsMerge(AnyIndex) &&
		!slices.ContainsFunc(f.flushes, func(fl *Flush) bool {
			return !isPlain(&fl.changeSet) || fl.dropReason != nil || fl.committedTo > 0 || len(fl.movedAppends) > 0
		})
}

// ForEachWrite calls write for the uncommitted changes, in order. A write without bytes extends the file to its offset.
// Appended bytes have an offset while their commit is being proposed, so they cannot land twice.
func (f *File) ForEachWrite(write func(off int64, p []byte)) {
	visit := func(c *changeSet, tailAt int64) {
		if len(c.tail) > 0 {
			write(tailAt, c.tail)
		}
		for _, r := range c.bytes.allRuns() {
			write(r.off, r.data)
		}
		if c.extendTo > 0 {
			write(c.extendTo, nil)
		}
	}

	for _, fl := range f.flushes {
		if p := fl.try.proposal; p != nil {
			visit(&fl.changeSet, p.op.AppendAt)
		} else {
			visit(&fl.changeSet, AtEnd)
		}
	}
	visit(&f.buffered, AtEnd)
}

// Repeat buffers a write that ForEachWrite has listed in the previous daemon, as a late change. Like Write, it returns
// false if the caller must flush the file and try again. othersWrote says that another mount has written to unknown
// bytes of the file between that write and ev.Applied.
func (f *File) Repeat(ev EventContext, off int64, p []byte, othersWrote bool) (done bool) {
	switch {
	case off == AtEnd:
		done = f.Append(ev, p)
	case len(p) == 0:
		done = f.Grow(ev, off, false)
	default:
		done = f.Write(ev, off, p)
	}

	if done {
		// Any other write may have been to the same bytes. A tail replaces none, because it goes to the end.
		othersWrote = othersWrote || f.otherWriteIndex > ev.Applied
		f.buffered.late = true
		f.buffered.overtaken = f.buffered.overtaken || (othersWrote && off != AtEnd)
	}
	return done
}
