package writeback

import "slices"

// While a file is delegated, appended bytes get their offset at once. If the delegation ends before they are committed,
// another mount may append at the same offset. So the File remembers which bytes were appended, and their commit checks
// that the file still has the expected size. If the size differs, the bytes move to the new end.

// markAppended notes that [off, end) was appended. The range still counts as appended if a part of it is overwritten
// later.
func (c *changeSet) markAppended(off, end int64) {
	if k := len(c.appends) - 1; k >= 0 && c.appends[k].End == off {
		c.appends[k].End = end
		return
	}
	c.appends = append(c.appends, Range{Off: off, End: end})
}

// clipRanges returns the parts of ranges in [from, to).
func clipRanges(ranges []Range, from, to int64) (out []Range) {
	for _, r := range ranges {
		r.Off, r.End = max(r.Off, from), min(r.End, to)
		if r.Off < r.End {
			out = append(out, r)
		}
	}
	return out
}

// splitByRanges splits the bytes of b in two. Bytes outside the given ranges keep their offsets, and are returned as a
// buffer. Bytes inside the ranges are returned as one slice, without offsets.
func (b *writeBuffer) splitByRanges(ranges []Range) (outside writeBuffer, inside []byte) {
	for _, r := range b.allRuns() {
		handledUpTo := r.off // the bytes of r before this offset have been handled
		for len(ranges) > 0 && ranges[0].End <= handledUpTo {
			ranges = ranges[1:]
		}

		for _, appended := range ranges {
			if appended.Off >= r.end() {
				break
			}
			within, _ := r.clip(max(appended.Off, handledUpTo), appended.End)
			if before, ok := r.clip(handledUpTo, within.off); ok {
				outside.write(before.off, before.data)
			}
			inside = append(inside, within.data...)
			handledUpTo = within.end()
		}

		if rest, ok := r.clip(handledUpTo, r.end()); ok {
			outside.write(rest.off, rest.data)
		}
	}
	return outside, inside
}

// endsWithAppend reports whether the appended bytes of c are one range at the end of c. Only then can their offsets be
// taken away, so that the commit puts them at the end of the file.
func (c *changeSet) endsWithAppend() bool {
	return len(c.appends) == 1 && c.extendTo == 0 && c.appends[0].End >= c.bytes.end()
}

// splitOffAppends moves the appended bytes of c to c.tail, where they have no offset. It removes all other bytes from
// c, and returns them as a change set that must be committed before c.
func (c *changeSet) splitOffAppends() (earlierChange changeSet) {
	earlierChange = changeSet{mtime: c.mtime, promised: c.promised, conflictState: c.conflictState}
	var tail []byte
	earlierChange.bytes, tail = c.bytes.splitByRanges(c.appends)
	c.tail = append(c.tail, tail...)
	c.bytes = writeBuffer{}
	c.appends = nil

	if earlierChange.bytes.empty() {
		return changeSet{}
	}
	earlierChange.takeLeadingAttrs(c)
	return earlierChange
}

// cost returns the memory that the bytes of the flush take.
func (fl *Flush) cost() int64 { return fl.changeSet.cost() + int64(len(fl.movedAppends)) }

// mustMoveAppends reports whether appended bytes need other offsets, because another mount has changed the size of the
// file. Only the oldest flush can tell: for a later one, the size still lacks the bytes of earlier flushes.
func (fl *Flush) mustMoveAppends(size int64) bool {
	return len(fl.appends) > 0 && fl.try.wasOldest && size != fl.expectedSize
}

// moveAppends takes the offsets away from the flush's uncommitted appended bytes, and keeps these bytes in
// fl.movedAppends. The flush commits its other bytes first, and then appends fl.movedAppends at the end that the file
// has by then.
func (fl *Flush) moveAppends() {
	fl.bytes = fl.bytes.copyAfter(fl.committedTo)
	fl.bytes, fl.movedAppends = fl.bytes.splitByRanges(fl.appends)
	fl.try = commitTry{earlierTries: fl.try.earlierTries}
	fl.appends = nil
	fl.committedTo = 0
	fl.end = max(fl.extendTo, fl.bytes.end())
	fl.pieces = append(slices.DeleteFunc(fl.pieces, isUncommitted), newPieces(blockRangesOf(fl.bytes.allRuns()))...)
	if fl.end == 0 {
		fl.continueWithMoved()
	}
}

// continueWithMoved turns fl.movedAppends into the flush's tail, and starts a try for it. The flush's other bytes must
// be committed.
func (fl *Flush) continueWithMoved() {
	fl.tail = fl.movedAppends
	fl.movedAppends = nil
	fl.bytes = writeBuffer{}
	fl.extendTo = 0
	fl.end = 0
	fl.committedTo = 0
	fl.try = commitTry{earlierTries: fl.try.earlierTries}
}
