package writeback

import "slices"

// The next daemon can repeat uncommitted writes from a copy (fs/vfs/spool.go). It does not learn whether the last
// commit was applied, so the repetition must give the same file in both cases.

// AtEnd stands for the offset of appended bytes that have none yet.
const AtEnd = int64(-1)

// Edits counts the writes, and the changes of the size and the attributes, that have gone into the buffer.
func (f *File) Edits() uint64 { return f.editCount }

// AppendOffset returns the offset that Append would give its bytes now, or AtEnd.
func (f *File) AppendOffset() int64 {
	if f.delegated && !f.isEndingDelegation() {
		return max(f.committedSize, f.uncommittedEnd())
	}
	return AtEnd
}

// Repeatable reports whether ForEachWrite describes all uncommitted changes, except for the mtime.
func (f *File) Repeatable() bool {
	isPlain := func(c *changeSet) bool {
		return c.attrs.Mask == 0 && c.unknownCommit == nil && c.conflictCopy == nil &&
			(f.delegated || len(c.appends) == 0)
	}
	return !f.resizing && !f.Recorded() && !f.hasConflict() && len(f.retries) == 0 && isPlain(&f.buffered) &&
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

// Repeat makes a late change from a write that ForEachWrite has listed. Its result is that of Write. othersWrote says
// that another mount has written to unknown bytes of the file between that write and ev.Applied.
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
		othersWrote = othersWrote || f.otherWriteIndex > ev.Applied
		f.buffered.late = true
		f.buffered.overtaken = f.buffered.overtaken || (othersWrote && off != AtEnd)
	}
	return done
}
