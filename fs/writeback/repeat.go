package writeback

import (
	"slices"

	"dfs/fs/meta"
)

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

// RepeatMayOverwrite reports whether a repetition of the uncommitted writes might replace bytes of a write that
// NoteOtherWrite has got. Appended bytes always might, because ForEachWrite can give them an outdated offset.
func (f *File) RepeatMayOverwrite() bool {
	for c := range f.uncommitted() {
		if c.overtaken || len(c.appends) > 0 {
			return true
		}
	}
	return len(f.mapped.outdated) > 0 || f.Appending()
}

// MissedWrites has the writes of other mounts that have followed the uncommitted writes of the previous daemon.
type MissedWrites struct {
	Unknown  bool // they may have been anywhere
	ranges   []Range
	unsorted bool
}

// Add adds a write. A truncation counts as a write to any byte.
func (m *MissedWrites) Add(w meta.WrittenRanges) {
	m.Unknown = m.Unknown || w.TruncGen != 0 || w.Emptied
	m.ranges = append(m.ranges, w.Ranges...)
	m.unsorted = true
}

// overlaps reports whether one of the writes may have been to [off, end).
func (m *MissedWrites) overlaps(off, end int64) bool {
	if m.unsorted {
		m.ranges = mergeRanges(m.ranges)
		m.unsorted = false
	}
	i := firstAfter(m.ranges, off)
	return m.Unknown || (i < len(m.ranges) && m.ranges[i].Off < end)
}

// Repeat buffers a write that ForEachWrite has listed in the previous daemon, as a late change. Like Write, it returns
// false if the caller must flush the file and try again. missed must have all writes that NoteOtherWrite has
// got so far, unless they are older than this write.
func (f *File) Repeat(ev EventContext, off int64, p []byte, missed *MissedWrites) (done bool) {
	switch {
	case off == AtEnd:
		done = f.Append(ev, p)
	case len(p) == 0:
		done = f.Grow(ev, off, false)
	default:
		done = f.Write(ev, off, p)
	}

	if done {
		// A tail replaces no bytes, because it goes to the end.
		f.buffered.late = true
		f.buffered.overtaken = f.buffered.overtaken || (off != AtEnd && missed.overlaps(off, off+int64(len(p))))
	}
	return done
}
