package writeback

import (
	"maps"
	"slices"
	"time"
)

// The flushes of a stream share a commit. Every commit syncs the stores and the log, and a hard disk takes as long for
// each sync as for writing a window. So when the flush of a full window has placed its bytes, it waits for the next
// flush, and joins it. The result is like one flush that took all these bytes at once. A flush for which a caller waits
// never joins a later one. While one commit is synced and proposed, the windows of the next one are being placed.

// joinWaitMax is the longest time for which placed bytes wait for later flushes.
const joinWaitMax = time.Second

// ExpediteLastFlush returns the newest flush in progress, or nil, for a caller that will wait for its end. That flush
// no longer waits to join a later one, so the caller must wake it.
func (f *File) ExpediteLastFlush() *Flush {
	if len(f.flushes) == 0 {
		return nil
	}
	last := f.flushes[len(f.flushes)-1]
	last.mayJoinNext = false
	return last
}

// StreamingFlush returns the newest flush if full windows are on their way, and that flush has not failed. Otherwise it
// returns nil. A write that finds the buffer full then needs no flush of its own, because the windows will make room.
func (f *File) StreamingFlush() *Flush {
	if !slices.ContainsFunc(f.flushes, func(fl *Flush) bool { return fl.isWindow }) {
		return nil
	}
	if last := f.flushes[len(f.flushes)-1]; !last.ended {
		return last
	}
	return nil
}

// AwaitsNextWindow reports whether all flushes in progress only wait to join a later one. A write that waits for room
// must then call ExpediteLastFlush, because that window would never come.
func (f *File) AwaitsNextWindow() bool {
	return !slices.ContainsFunc(f.flushes, func(fl *Flush) bool { return !fl.mayJoinNext || !fl.try.bytesPlaced })
}

// BufferLimits are the limits on the memory of uncommitted bytes.
type BufferLimits struct {
	File, Mount int64
	MountUsed   int64 // by all files, including the one that is asked
}

// Fits reports whether the buffers have room for a write of the given cost. The link would be idle while placed windows
// are synced and committed. So they do not count against the file's limit. In return, a stream leaves an eighth of the
// mount's buffers to other files.
func (f *File) Fits(cost int64, limits BufferLimits) bool {
	fileUsed := f.Cost() + cost
	mountUsed := limits.MountUsed + cost
	if fileUsed <= limits.File && f.StreamingFlush() == nil {
		return mountUsed <= limits.Mount
	}

	for _, fl := range f.flushes {
		if fl.isPlaced() {
			fileUsed -= fl.cost()
		}
	}
	return fileUsed <= limits.File && mountUsed <= limits.Mount-limits.Mount/8
}

// isPlaced reports whether the flush shares a commit, and the peers have its bytes.
func (fl *Flush) isPlaced() bool { return fl.try.bytesPlaced && !fl.ended }

// storingFlushes returns the number of flushes in progress, without the placed windows.
func (f *File) storingFlushes() (count int) {
	for _, fl := range f.flushes {
		if !fl.isPlaced() {
			count++
		}
	}
	return count
}

// sharedCommitCost returns the memory of the newest flush, and of the earlier ones that wait to share its commit.
func (f *File) sharedCommitCost() (cost int64) {
	for i, fl := range slices.Backward(f.flushes) {
		if i < len(f.flushes)-1 && !fl.mayJoinNext {
			break
		}
		cost += fl.cost()
	}
	return cost
}

// awaitOrJoinNext returns the next action of the oldest flush, whose bytes are placed. That is a wait for the next
// flush, or EndFlush if fl has joined it. It returns nil if fl must commit its bytes itself.
func (f *File) awaitOrJoinNext(ev EventContext, fl *Flush) FlushAction {
	if !fl.mayJoinNext || !fl.isJoinable() {
		return nil
	}
	if fl.joinDeadline.IsZero() {
		fl.joinDeadline = ev.Now.Add(joinWaitMax)
	}

	if len(f.flushes) > 1 {
		next := f.flushes[1]
		if !next.isJoinable() || !next.continues(fl) {
			return nil
		}
		if next.try.bytesPlaced {
			f.joinFlushes(fl, next)
			return EndFlush{}
		}
	}

	if remaining := fl.joinDeadline.Sub(ev.Now); remaining > 0 {
		return AwaitFlushWithTimeout{min(remaining, joinWaitMax)}
	}
	return nil
}

// isJoinable reports whether the flush is a plain write in its first try. The others have steps that joinFlushes does
// not carry over: they check the size for an append, ask for an outcome, or drop or divert their bytes.
func (fl *Flush) isJoinable() bool {
	return !fl.ended && fl.try.earlierTries == 0 && fl.dropReason == nil && fl.unknownCommit == nil &&
		fl.conflictCopy == nil && !fl.merged && len(fl.tail)+len(fl.appends)+len(fl.movedAppends) == 0
}

// continues reports whether one op can commit the extents of the earlier flush, followed by those of fl. The extents of
// an op must be sorted and disjoint, and an op is valid for only one session and one Inode.TruncGen.
func (fl *Flush) continues(earlier *Flush) bool {
	if len(fl.pieces) > 0 && fl.pieces[0].off < earlier.end {
		return false
	}
	earlierBase, base := &earlier.try.base, &fl.try.base
	return !fl.try.hasBase ||
		(earlierBase.session == base.session && earlierBase.inode.TruncGen == base.inode.TruncGen)
}

// joinFlushes moves the changes and extents of fl to the next flush, and ends fl. The bytes of fl end at the border of
// a window, so the two flushes have no window in common.
func (f *File) joinFlushes(fl, next *Flush) {
	joined := fl.changeSet
	maps.Copy(joined.bytes.windows, next.bytes.windows)
	joined.bytes.cost += next.bytes.cost
	joined.extendTo = next.extendTo
	joined.coversRecord = next.coversRecord
	joined.promised = joined.promised || next.promised
	if next.hasData() {
		joined.conflictState = joined.mergedWith(next.conflictState)
	}

	// The commit must yield to every write of another mount that either flush has not seen.
	next.try.base.replaced = append(fl.try.base.replaced, next.try.base.replaced...)
	next.try.contended = next.try.contended && fl.try.contended
	next.try.base.inode.DataGen = min(next.try.base.inode.DataGen, fl.try.base.inode.DataGen)

	joined.mergeAttrs(&next.changeSet)
	next.changeSet = joined
	next.expectedSize = fl.expectedSize
	next.end = max(fl.end, next.end)
	next.pieces = append(fl.pieces, next.pieces...)
	next.storedExtents = append(fl.storedExtents, next.storedExtents...)
	next.sharedWithReader = next.sharedWithReader || fl.sharedWithReader
	next.joinDeadline = fl.joinDeadline

	// Flushes that waited for fl must now wait for the flush that has its bytes.
	for _, later := range f.flushes {
		if later.prerequisite == fl {
			later.prerequisite = next
		}
	}
	f.removeFlush(fl)
	*fl = Flush{ended: true}
}
