package writeback

import (
	"maps"
	"time"
)

// Every commit syncs the stores and the log, and a hard disk takes as long for each as for a window. So the
// flush of a full window gathers: when its bytes are placed, it waits for the next flush, and joins it. The joined
// flush is like one that took all these bytes at once. A flush for which a caller waits never joins another one.

// mergeWaitMax is the longest time for which placed bytes wait for later ones.
const mergeWaitMax = time.Second

// ExpediteLastFlush returns the newest flush in progress, or nil, for a caller that will wait for its end. That flush
// stops gathering, so the caller must wake it.
func (f *File) ExpediteLastFlush() *Flush {
	if len(f.flushes) == 0 {
		return nil
	}
	last := f.flushes[len(f.flushes)-1]
	last.mayMergeWithNext = false
	return last
}

// Streaming reports whether flushes of windows have all bytes, except for less than a window. Waiting for these flushes
// then frees nearly all memory of the file, and saves a commit.
func (f *File) Streaming() bool {
	n := len(f.flushes)
	return n > 0 && f.flushes[n-1].isWindow && !f.flushes[n-1].ended && f.buffered.cost() < WindowBytes
}

// storingFlushes returns the number of flushes in progress, without one that only waits for the next.
func (f *File) storingFlushes() int {
	if len(f.flushes) > 0 && f.flushes[0].mayMergeWithNext && f.flushes[0].attempt.bytesPlaced {
		return len(f.flushes) - 1
	}
	return len(f.flushes)
}

// awaitOrMergeNext returns the next action of the oldest flush, which is ready for its commit. It returns nil if the
// flush must propose that commit now.
func (f *File) awaitOrMergeNext(ev EventContext, fl *Flush) FlushAction {
	if !fl.mayMergeWithNext || !fl.isJoinable() {
		return nil
	}
	if fl.mergeDeadline.IsZero() {
		fl.mergeDeadline = ev.Now.Add(mergeWaitMax)
	}

	if len(f.flushes) > 1 {
		next := f.flushes[1]
		if !next.isJoinable() || !next.continues(fl) {
			return nil
		}
		if next.attempt.bytesPlaced {
			f.joinFlushes(fl, next)
			return EndFlush{}
		}
	}

	if remaining := fl.mergeDeadline.Sub(ev.Now); remaining > 0 {
		return AwaitFlushWithTimeout{min(remaining, mergeWaitMax)}
	}
	return nil
}

// isJoinable reports whether the flush is a plain write in its first try.
func (fl *Flush) isJoinable() bool {
	return !fl.ended && fl.attempt.retries == 0 && fl.lostErr == nil && fl.unansweredCommit == nil &&
		fl.conflictCopy == nil && len(fl.tail)+len(fl.appends)+len(fl.movedAppends) == 0
}

// continues reports whether one op can commit the extents of the earlier flush, followed by those of fl.
func (fl *Flush) continues(earlier *Flush) bool {
	if len(fl.parts) > 0 && fl.parts[0].off < earlier.end {
		return false
	}
	earlierBase, base := &earlier.attempt.base, &fl.attempt.base
	return !fl.attempt.hasBase ||
		(earlierBase.session == base.session && earlierBase.inode.TruncGen == base.inode.TruncGen)
}

// joinFlushes moves the changes and extents of fl to the next flush, and ends fl. The bytes of a gathering flush end
// with a window, so the two flushes share none.
func (f *File) joinFlushes(fl, next *Flush) {
	joined := fl.changeSet
	maps.Copy(joined.bytes.windows, next.bytes.windows)
	joined.bytes.cost += next.bytes.cost
	joined.extendTo = next.extendTo
	joined.coversRecord = next.coversRecord
	joined.closeAcked = joined.closeAcked || next.closeAcked
	if next.hasData() {
		joined.staleWriteState = joined.mergedWith(next.staleWriteState)
	}

	next.attempt.base.replaced = append(fl.attempt.base.replaced, next.attempt.base.replaced...)
	next.attempt.contended = next.attempt.contended && fl.attempt.contended
	next.attempt.base.inode.DataGen = min(next.attempt.base.inode.DataGen, fl.attempt.base.inode.DataGen)

	joined.mergeAttrs(&next.changeSet)
	next.changeSet = joined
	next.expectedSize = fl.expectedSize
	next.end = max(fl.end, next.end)
	next.parts = append(fl.parts, next.parts...)
	next.storedExtents = append(fl.storedExtents, next.storedExtents...)
	next.sharedWithReader = next.sharedWithReader || fl.sharedWithReader
	next.mergeDeadline = fl.mergeDeadline

	// Flushes that waited for fl must now wait for the flush that has its bytes.
	for _, later := range f.flushes {
		if later.prerequisite == fl {
			later.prerequisite = next
		}
	}
	f.removeFlush(fl)
	*fl = Flush{ended: true}
}
