package writeback

import (
	"cmp"
	"slices"

	"dfs/fs/extent"
	"dfs/fs/meta"
)

// After a commit, readers on this mount may still get a view that lacks the commit, until the commit is released. So
// each commit leaves an overlay, which adds its changes to such views. An overlay applies only to views with a smaller
// index than its commit. On a newer view it would hide later commits of other mounts.

// commitOverlay has the changes of one committed op. It never changes.
type commitOverlay struct {
	index         uint64 // log index of the op
	writtenRanges []Range
	extents       extent.Map
	end           int64 // the file has at least this size after the op; 0: no effect on the size
	appendAt      int64 // for an append, the size of the file before it; otherwise 0
	mtime         meta.Time
	attrs         meta.SetAttr
}

// appliesToSize reports whether the overlay applies to a view in which the file has size bytes. Suppose that another
// mount has appended, then this mount, and the view has neither append. This mount's overlay alone would leave a gap
// that reads as zeros, so it does not apply. Hiding this mount's append is allowed, because its writer is still waiting
// for the release.
func (o *commitOverlay) appliesToSize(size int64) bool { return o.appendAt <= size }

// Range is the bytes [Off, End) of a file.
type Range = meta.ByteRange

// noteCommit notes that this peer has applied an op of fl, and adds an overlay for it if a view may lack it.
func (f *File) noteCommit(fl *Flush, proposal *commitProposal, result ProposeResult) {
	if !result.Visible {
		f.addOverlay(proposal.op, result.Result.Index, fl.writtenRanges(proposal.committedTo))
	} else {
		f.mapped.baseChanges++
	}
	fl.committedTo = proposal.committedTo
	fl.expectedSize = max(fl.expectedSize, proposal.op.End)
	f.growCommittedSize(proposal.op)
	if f.delegated {
		f.maxLogSize = max(f.committedSize, result.Result.Inode.Size) // earlier unknown commits can no longer apply
	}
}

// growCommittedSize updates the committed size of the file after op was committed.
func (f *File) growCommittedSize(op *meta.Commit) {
	if !op.Append || op.AppendAt == f.committedSize { // otherwise another mount has changed the file
		f.committedSize = max(f.committedSize, op.End)
	}
}

// writtenRanges returns the byte ranges that the flush's next op commits: those that are not committed yet, and lie
// before the given offset.
func (fl *Flush) writtenRanges(end int64) (ranges []Range) {
	for _, r := range fl.bytes.runsAfter(fl.committedTo) {
		if c, ok := r.clip(0, end); ok {
			ranges = append(ranges, Range{Off: c.off, End: c.end()})
		}
	}
	return ranges
}

// addOverlay adds an overlay for op, which was applied at index. written has the byte ranges that op has written.
// It may be nil for an append.
func (f *File) addOverlay(op *meta.Commit, index uint64, written []Range) {
	f.mapped.baseChanges++
	if index == 0 { // all views contain it
		return
	}
	if op.Appends() && len(written) == 0 {
		written = []Range{{Off: op.AppendAt, End: op.End}}
	}
	o := &commitOverlay{
		index:         index,
		writtenRanges: written,
		extents:       op.Extents,
		end:           op.End,
		mtime:         op.Mtime,
		attrs:         op.Attrs,
	}
	if op.Append {
		o.appendAt = op.AppendAt
	}
	f.overlays = append(f.overlays, o)
}

// Unreleased returns the log indexes of the oldest and the newest commit that still have an overlay, because their
// release has not been reported yet (File.Released). Both are 0 if there is no such commit.
func (f *File) Unreleased() (oldest, newest uint64) {
	if k := len(f.overlays); k > 0 {
		oldest = f.overlays[0].index
		for _, o := range f.overlays {
			newest = max(newest, o.index)
		}
	}
	return oldest, newest
}

// Released drops the overlay of the commit at index. Call it when every later view contains that commit.
func (f *File) Released(index uint64) {
	f.mapped.lastReleased = max(f.mapped.lastReleased, index)
	f.overlays = slices.DeleteFunc(f.overlays, func(o *commitOverlay) bool { return o.index == index })
}

// isAmbiguous reports whether it is uncertain if a view contains an op that this mount has proposed. Until the op is
// answered, its log index is unknown. So if the view shows a change of the file that is newer than the state on which
// the op builds, that change may be the op. lastChange is the log index of the file's last change in the view.
func (f *File) isAmbiguous(lastChange uint64) bool {
	for _, fl := range f.flushes {
		if p := fl.try.proposal; p != nil && lastChange > p.baseIndex {
			return true
		}
	}
	return false
}

// ReadOverlay holds the bytes that this mount has written to a range, and that a view lacks. The reader starts with the
// bytes from the view. It replaces the ranges in the field Committed with the bytes of their extents, and then calls
// CopyUncommitted to add the uncommitted bytes.
type ReadOverlay struct {
	Committed   []ExtentRange
	End         int64 // the file's size after all writes of this mount, including those outside the range
	uncommitted []byteRun
}

// ExtentRange is a range of the file whose bytes are in Extent.
type ExtentRange struct {
	Range
	Extent extent.Extent
}

// Empty reports whether o has no bytes in the range.
func (o ReadOverlay) Empty() bool { return len(o.Committed)+len(o.uncommitted) == 0 }

// Trim returns r without the bytes at its two ends that o replaces. The reader needs only the rest from the view.
func (o ReadOverlay) Trim(r Range) Range {
	var replaced []Range
	for _, p := range o.Committed {
		replaced = append(replaced, p.Range)
	}
	for _, u := range o.uncommitted {
		replaced = append(replaced, Range{Off: u.off, End: u.end()})
	}
	for _, c := range mergeRanges(replaced) {
		if c.Off <= r.Off && r.Off < c.End {
			r.Off = min(c.End, r.End)
		} else if c.Off < r.End && r.End <= c.End {
			r.End = max(c.Off, r.Off)
		}
	}
	return r
}

// CopyUncommitted copies the uncommitted bytes of o over p, which begins at off.
func (o ReadOverlay) CopyUncommitted(off int64, p []byte) {
	for _, r := range o.uncommitted {
		if c, ok := r.clip(off, off+int64(len(p))); ok {
			copy(p[c.off-off:], c.data)
		}
	}
}

// Overlay returns the overlay of [off, off+size) for the view with the index viewIndex. st has the file's attributes in
// that view. ok is false if an op of this mount is still unanswered, and it is uncertain whether the view contains that
// op. The caller must then wait until a flush has made progress, and call Overlay again.
func (f *File) Overlay(viewIndex uint64, st meta.Inode, off, size int64) (overlay ReadOverlay, ok bool) {
	if f.isAmbiguous(st.DataGen) {
		return ReadOverlay{}, false
	}

	overlay.End = f.uncommittedEnd()
	viewSize := st.Size
	for _, o := range f.overlays {
		if o.index > viewIndex && o.appliesToSize(viewSize) {
			overlay.Committed = append(overlay.Committed, o.extentRangesIn(off, off+size)...)
			overlay.End = max(overlay.End, o.end)
			viewSize = max(viewSize, o.end)
		}
	}

	for _, fl := range f.flushes {
		fl.bytes.forEachIn(max(off, fl.committedTo), off+size, func(r byteRun) {
			// A flush's bytes never change, so the reader needs no copy.
			overlay.uncommitted = append(overlay.uncommitted, r)
			fl.sharedWithReader = true
		})
	}

	if f.failures > 0 { // flushes fail, so show the appended bytes without an offset at the file's current end
		overlay.End = f.placeTails(st, viewSize, func(tail byteRun) {
			overlay.uncommitted = append(overlay.uncommitted, tail)
		})
	}

	// Later writes change the buffer in place, so the reader gets a copy of these bytes.
	for _, c := range f.pendingChanges() {
		c.bytes.forEachIn(off, off+size, func(r byteRun) {
			overlay.uncommitted = append(overlay.uncommitted, byteRun{r.off, slices.Clone(r.data)})
		})
	}
	return overlay, true
}

// placeTails returns the size of the file after all uncommitted changes, given its committed size. It calls fn for each
// tail, with the offset that the tail would get if it were committed now. st is the file in the reader's view; appended
// bytes that st already contains are left out.
func (f *File) placeTails(st meta.Inode, size int64, fn func(tail byteRun)) int64 {
	add := func(c *changeSet) {
		if tail := c.tail[min(c.unknownCommit.appendedBytes(st), int64(len(c.tail))):]; len(tail) > 0 {
			fn(byteRun{size, tail})
			size += int64(len(tail))
		}
	}

	for _, fl := range f.flushes {
		size = max(size, fl.end)
		add(&fl.changeSet)
		add(&changeSet{tail: fl.movedAppends})
	}
	for _, c := range f.pendingChanges() {
		add(c)
		size = max(size, c.end())
	}
	return size
}

// pendingChanges returns the change sets that are in no flush yet, in the order of their commits.
func (f *File) pendingChanges() []*changeSet {
	out := make([]*changeSet, 0, 4)
	for i := range f.retries {
		out = append(out, &f.retries[i])
	}
	return append(out, &f.buffered)
}

// extentRangesIn returns the bytes in [off, end) that the op has written. The rest of a partial block is left out.
func (o *commitOverlay) extentRangesIn(off, end int64) (ranges []ExtentRange) {
	for _, w := range o.writtenRanges {
		if w.End <= off || w.Off >= end {
			continue
		}
		for _, e := range o.extents {
			if from, to := max(off, w.Off, e.Off), min(end, w.End, e.End()); from < to {
				ranges = append(ranges, ExtentRange{Range{Off: from, End: to}, e})
			}
		}
	}
	return ranges
}

// Read fills p from the offset off, if one run of the buffered bytes covers all of p. It reports whether it did.
func (f *File) Read(off int64, p []byte) bool {
	if f.hasContestedPage(off, off+int64(len(p))) {
		return false
	}

	n := 0
	f.buffered.bytes.forEachIn(off, off+int64(len(p)), func(r byteRun) {
		if r.off == off {
			n = copy(p, r.data)
		}
	})
	return n == len(p)
}

// Stat adds this mount's changes to st, which was read from the view with the index viewIndex. It does not update
// st.Blocks. It reports whether there were any changes.
func (f *File) Stat(viewIndex uint64, st *meta.Inode) (changed bool) {
	inView := *st
	for _, o := range f.overlays {
		if o.index <= viewIndex {
			continue
		}
		changed = true
		if o.appliesToSize(st.Size) {
			st.Size = max(st.Size, o.end)
		} else {
			// The view lacks an earlier append of another mount. Add only the length of this mount's append, as Stat
			// did while these bytes were uncommitted.
			st.Size += o.end - o.appendAt
		}
		applyAttrs(st, o.attrs, o.mtime)
	}

	if !f.Unflushed() {
		return changed
	}

	st.Size = f.placeTails(inView, st.Size, func(byteRun) {})
	for _, fl := range f.flushes {
		applyAttrs(st, fl.attrs, fl.mtime)
	}
	for _, c := range f.pendingChanges() {
		applyAttrs(st, c.attrs, c.mtime)
	}
	return true
}

// Unambiguous reports whether it is certain which ops of this mount a view contains. lastChange is the index of the
// file's last change in that view. If it returns false, ask again when a flush has made progress.
func (f *File) Unambiguous(lastChange uint64) bool { return !f.isAmbiguous(lastChange) }

// applyAttrs changes st in the same way as fs/meta will when it applies the commit. It sets attrs, and the
// time of the last write if that is not 0.
func applyAttrs(st *meta.Inode, attrs meta.SetAttr, writeTime meta.Time) {
	if attrs.Mask != 0 {
		attrs.ApplyTo(st)
	}
	if writeTime != 0 {
		st.Mtime = meta.MonotonicTime(st.Mtime, writeTime)
		st.Ctime = meta.MonotonicTime(st.Ctime, writeTime)
	}
}

// WrittenBlocks returns the ranges that this mount has written and that the view with the index viewIndex lacks,
// rounded to whole blocks. st is the file in that view. The ranges are sorted and disjoint.
func (f *File) WrittenBlocks(viewIndex uint64, st meta.Inode) []Range {
	var ranges []Range
	size := st.Size
	add := func(off, end int64) { ranges = append(ranges, Range{Off: extent.Floor(off), End: extent.Ceil(end)}) }

	for _, o := range f.overlays {
		if o.index <= viewIndex {
			continue
		}
		for _, e := range o.extents {
			add(e.Off, e.End())
		}
		size = max(size, o.end)
	}

	for _, fl := range f.flushes {
		for _, r := range fl.bytes.runsAfter(fl.committedTo) {
			add(r.off, r.end())
		}
	}
	for _, c := range f.pendingChanges() {
		for _, r := range c.bytes.allRuns() {
			add(r.off, r.end())
		}
	}
	f.placeTails(st, size, func(tail byteRun) { add(tail.off, tail.end()) })
	return mergeRanges(ranges)
}

// mergeRanges sorts the ranges, and joins those that overlap or touch.
func mergeRanges(ranges []Range) (merged []Range) {
	slices.SortFunc(ranges, func(a, b Range) int { return cmp.Compare(a.Off, b.Off) })
	for _, r := range ranges {
		if k := len(merged) - 1; k >= 0 && r.Off <= merged[k].End {
			merged[k].End = max(merged[k].End, r.End)
			continue
		}
		merged = append(merged, r)
	}
	return merged
}
