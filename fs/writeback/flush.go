package writeback

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"time"

	"dfs/blockstore"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/fault"
)

const (
	flushesMax = 4       // maximum flushes of one file that store their bytes in parallel in the background
	tailMax    = 1 << 19 // maximum appended bytes in one commit

	// busyMax is the longest time for which a change stays unflushed while the file is written continuously. For a
	// program's log file, it limits how much a crash loses, and how late other mounts see new lines.
	busyMax = 5 * time.Second
)

// infinity is the end of a range that has no upper limit.
const infinity = math.MaxInt64

// Flush holds the changes that one flush commits. Reads on this mount still see them.
type Flush struct {
	changeSet
	end              int64  // the file has at least this size afterwards; 0: no effect on the size
	syncRequested    bool   // see FlushOptions.Sync
	awaited          bool   // see FlushOptions.Awaited
	sharesSync       bool   // see FlushOptions.SharesSync
	endDelegation    bool   // give up the delegation with the commit
	completesRecord  uint64 // the commit makes the journal records up to this number obsolete; 0: none
	sharedWithReader bool   // a reader may still use the memory of the bytes, so it must not be reused
	dropReason       error  // if not nil, the bytes must be dropped; see LoseLocks
	expectedSize     int64  // size that the flush's next op expects the file to have
	movedAppends     []byte // appended bytes that need a new offset, because another mount changed the size
	merged           bool   // a merge has dropped or added bytes since the pieces were cut

	// prerequisite, if not nil, must end before this flush reads old blocks; see changesOldBlocksOf.
	prerequisite  *Flush
	pieces        []*piece
	storedExtents []StoredExtent // all extents that were stored for it
	synced        bool           // all peers of its extents have synced them

	loggedExtent *blockstore.Extent // every op that names this extent carries it; may be nil

	isWindow     bool      // it was started for a full window
	mayJoinNext  bool      // it may wait for the next flush, and join it; see join.go
	joinDeadline time.Time // zero before the first such wait

	try commitTry

	allCommitted bool  // nothing is left to do: an unknown commit was applied, or the changes are diverted
	committedTo  int64 // bytes before this offset are committed
	ended        bool
	err          error
}

// commitTry has the state of one try to commit a flush. A try fails if another mount changes the file meanwhile.
type commitTry struct {
	earlierTries int
	wasOldest    bool           // no earlier flush was in progress when this try read the file's state
	contended    bool           // other mounts write to the file, so this try reads FileStateResult.Replaced
	hasBase      bool           // this try has read the file's state, and the field "base" is set
	base         commitBase     // the state on which the commit builds
	toFetch      []PartialBlock // existing blocks that must still be read
	withSync     bool           // see PlacePayloads.WithSync
	syncDone     bool           // at least one holder of each extent has synced it
	bytesPlaced  bool           // the bytes are placed, so the flush can join others
	maybeApplied *meta.Commit   // a failed op that may still be applied

	chunks      []commitChunk   // extents that are still to be committed; nil before the first proposal
	extentLimit int             // limit on the extents in one op; 0 before the first proposal
	proposal    *commitProposal // nil unless the flush waits for the answer to an op
}

// commitBase is the state on which a commit builds.
type commitBase struct {
	index    uint64 // log index of that state
	inode    meta.Inode
	session  uint64     // this mount's session when it read that state
	replaced extent.Map // see FileStateResult.Replaced
}

// commitProposal is an op that has been proposed but not answered, so its log index is unknown.
type commitProposal struct {
	op          *meta.Commit
	baseIndex   uint64 // index of the view on which the op builds; views up to it do not contain the op
	chunkCount  int    // the op commits this many of commitTry.chunks
	isLastOp    bool   // it ends the flush
	committedTo int64  // where the bytes begin that are left for later ops
}

// FlushOptions selects what a flush does.
type FlushOptions struct {
	Sync          bool // a program asks for the bytes to be durable
	Awaited       bool // a close waits until the log has the commit, even if the file is delegated
	SharesSync    bool // the caller answers the SyncExtents actions of several files with one sync
	EndDelegation bool // the Commit op also ends the file's delegation
}

// Delegate notes that only this mount may change the file, which has the given committed size.
func (f *File) Delegate(size int64) {
	f.delegated = true
	f.committedSize = size
	f.maxLogSize = size
}

// Delegated reports whether this mount alone may change the file.
func (f *File) Delegated() bool { return f.delegated }

// isEndingDelegation reports whether a flush in progress gives up the delegation.
func (f *File) isEndingDelegation() bool {
	return slices.ContainsFunc(f.flushes, func(fl *Flush) bool { return fl.endDelegation })
}

// EndDelegation notes that other mounts may now change the file, or have already done so. They may append, too. So
// buffered appended bytes lose their offsets, and their commit will put them at the end of the file.
//
// In two cases the bytes keep their offsets for now. One is a flush in progress, whose op the log may already have. The
// other is a truncation in progress, which needs the offsets to know which bytes it removes. The commit of the bytes
// then checks that the file still has the expected size, and moves them to the new end otherwise (appends.go).
func (f *File) EndDelegation() {
	f.delegated = false
	f.endQueued = false
	if f.resizing || len(f.flushes) > 0 || !f.buffered.endsWithAppend() {
		return
	}
	if first := f.buffered.splitOffAppends(); !first.empty() {
		f.retries = append(f.retries, first)
	}
}

// QueueDelegationEnd marks the delegation as no longer needed. The caller collects such files, and ends their
// delegations in one op. Any change of the file clears the mark. QueueDelegationEnd returns false if the file is not
// delegated, is already marked, or has uncommitted changes.
func (f *File) QueueDelegationEnd() bool {
	if !f.delegated || f.endQueued || f.Unflushed() {
		return false
	}
	f.endQueued = true
	return true
}

// EndDelegationIfQueued ends the delegation if the mark of QueueDelegationEnd is still set, and reports whether it did.
func (f *File) EndDelegationIfQueued() bool {
	ended := f.endQueued && f.delegated && !f.Unflushed()
	f.delegated = f.delegated && !ended
	f.endQueued = false
	return ended
}

// TakeFlush starts a flush of all pending changes, or returns nil if there are none. Some changes must be committed
// separately, such as those left over from failed flushes (File.retries). In that case it takes only the oldest change
// set, and the caller must call it again while Pending returns true.
func (f *File) TakeFlush(opts FlushOptions) *Flush {
	oldest := &f.buffered
	if len(f.retries) > 0 {
		oldest = &f.retries[0]
	}
	if oldest.empty() {
		return nil
	}

	fl := &Flush{syncRequested: opts.Sync, awaited: opts.Awaited, sharesSync: opts.SharesSync}

	// The tail is older than the other bytes, and needs a commit of its own. The rest stays for the next flush.
	if len(oldest.tail) > 0 && (!oldest.bytes.empty() || oldest.extendTo > 0) {
		fl.changeSet = changeSet{
			tail:          oldest.tail,
			unknownCommit: oldest.unknownCommit,
			mtime:         oldest.mtime,
			conflictState: oldest.conflictState,
			promised:      oldest.promised,
		}
		fl.takeLeadingAttrs(oldest)
		oldest.tail = nil
		oldest.unknownCommit = nil
		return f.startFlush(fl)
	}

	fl.changeSet = *oldest
	if len(f.retries) > 0 {
		fl.completesRecord = f.recordUpTo(fl.coversRecord)
		f.retries = f.retries[1:]
		if !f.Pending() {
			fl.completesRecord = f.lastRecord()
		}
		return f.startFlush(fl)
	}

	f.buffered = changeSet{}
	f.firstChange = time.Time{}
	fl.endDelegation = opts.EndDelegation && f.delegated
	fl.completesRecord = f.lastRecord()
	return f.startFlush(fl)
}

// TakeFullWindow starts a flush of a full window, so that a program can keep writing while its earlier bytes are
// stored. Scattered writes fill no window. So if the buffer has bytes in many windows, and exceeds an eighth of its
// limit maxBytes, TakeFullWindow flushes the whole buffer. It returns nil if there is nothing to flush, or if enough
// flushes are in progress.
func (f *File) TakeFullWindow(maxBytes int64) *Flush {
	// After a failure, older changes wait for their retry, and a window must not pass them. A tail is older too.
	if f.failures > 0 || len(f.retries) > 0 || len(f.buffered.tail) > 0 {
		return nil
	}
	if w, full := f.buffered.bytes.nextWindow(); full && f.storingFlushes() < flushesMax {
		// The journal has bytes of this file, possibly of several windows in one record. A record can only be revoked
		// as a whole, so flush the whole buffer instead of one window.
		if len(f.liveRecords) > 0 {
			return f.TakeFlush(FlushOptions{})
		}

		// A stream replaces each flush at once, so FlushDue would never find room for its writes outside full windows.
		if !f.firstChange.IsZero() && f.lastChange.Sub(f.firstChange) >= busyMax {
			return f.TakeFlush(FlushOptions{})
		}

		fl := f.takeWindow(w)
		fl.mayJoinNext = f.sharedCommitCost()+WindowBytes < maxBytes // the next window must have room
		return fl
	}

	scattered := len(f.buffered.bytes.windows) > 2*flushesMax // more windows than writers usually fill together
	if len(f.flushes) < 2 && f.buffered.bytes.cost > maxBytes/8 && scattered {
		return f.TakeFlush(FlushOptions{})
	}
	return nil
}

// takeWindow starts a flush of the buffered bytes in window w.
func (f *File) takeWindow(w int64) *Flush {
	c := &f.buffered
	fl := &Flush{isWindow: true}
	from, to := w*WindowBytes, (w+1)*WindowBytes
	fl.changeSet = changeSet{bytes: c.bytes.takeWindow(w), appends: clipRanges(c.appends, from, to), mtime: c.mtime}
	c.appends = append(clipRanges(c.appends, 0, from), clipRanges(c.appends, to, infinity)...)
	fl.promised = c.promised
	fl.conflictState = c.conflictState
	fl.takeLeadingAttrs(c)

	if c.bytes.empty() {
		c.mtime = 0
		c.promised = false
		f.firstChange = time.Time{}
	}
	return f.startFlush(fl)
}

// takeLeadingAttrs moves the attributes that were set before the last write from rest to c. c was split off from rest,
// and is committed first. So the first commit already sets the new mode and owner, and clears setuid. If attributes
// were also set after that write, rest keeps all, and sets them again.
func (c *changeSet) takeLeadingAttrs(rest *changeSet) {
	c.attrs = rest.attrsAtLastWrite
	c.attrsAtLastWrite = rest.attrsAtLastWrite
	c.followsRecord = rest.followsRecord
	if rest.attrs == rest.attrsAtLastWrite {
		rest.attrs = meta.SetAttr{}
	}
	rest.attrsAtLastWrite = meta.SetAttr{}
}

// startFlush cuts the bytes of fl into pieces, and makes fl the newest flush in progress.
func (f *File) startFlush(fl *Flush) *Flush {
	fl.end = max(fl.extendTo, fl.bytes.end())

	// The earlier flushes are committed first, so the file will have grown by their bytes.
	fl.expectedSize = f.committedSize
	for _, earlier := range f.flushes {
		fl.expectedSize = max(fl.expectedSize+int64(len(earlier.tail)), earlier.end)
	}

	runs := fl.bytes.allRuns()
	fl.pieces = newPieces(blockRangesOf(runs))

	// A flush that copies old bytes from a block must wait for the last earlier flush that may change that block.
	for i := len(f.flushes) - 1; i >= 0 && fl.prerequisite == nil; i-- {
		if f.flushes[i].changesOldBlocksOf(fl.pieces) {
			fl.prerequisite = f.flushes[i]
		}
	}

	f.flushes = append(f.flushes, fl)
	return fl
}

// Flushing reports whether a flush is in progress that has not failed.
func (f *File) Flushing() bool {
	return slices.ContainsFunc(f.flushes, func(fl *Flush) bool { return !fl.ended })
}

// Ended reports whether the flush has ended, and how.
func (fl *Flush) Ended() (bool, error) { return fl.ended, fl.err }

// previousFlush returns the flush that is committed before fl, or nil.
func (f *File) previousFlush(fl *Flush) *Flush {
	if i := slices.Index(f.flushes, fl); i > 0 {
		return f.flushes[i-1]
	}
	return nil
}

// FlushDue reports whether a background flush should start now. It should if the file has not been changed for the time
// idle, or if a change has waited for busyMax. failing is true if this flush repeats a failed one. In that case
// FlushDue also postpones the next one, for longer after each failure.
func (f *File) FlushDue(now time.Time, idle time.Duration) (due, failing bool) {
	isIdle := len(f.flushes) == 0 && now.Sub(f.lastChange) >= idle
	busy := f.storingFlushes() < flushesMax && !f.firstChange.IsZero() && now.Sub(f.firstChange) >= busyMax
	due = f.Pending() && !f.flushDelayed && (isIdle || busy)
	failing = due && f.failures > 0
	if failing {
		f.lastChange = now.Add(idle * time.Duration(min(f.failures, 8)-1))
		f.firstChange = f.lastChange
	}
	return due, failing
}

// endFlush ends a flush with the result err, and returns its last action. The changes of a failed flush return to the
// File, unless they must be dropped. gone says that the file no longer exists.
func (f *File) endFlush(fl *Flush, err error, gone bool) EndFlush {
	end := EndFlush{Discard: fl.unusedExtents(err)}
	if gone {
		err = nil // no retry can succeed; the caller has copied the bytes that are still wanted
	}

	fl.ended = true
	fl.err = err
	fl.prerequisite = nil
	end.Err = err
	switch {
	case err == nil:
		f.removeFlush(fl)
		f.failures = 0
		if fl.endDelegation {
			f.delegated = false
			f.endQueued = false
		}
		if !fl.sharedWithReader {
			recycleWindows(fl.bytes.allRuns())
		}
		fl.bytes = writeBuffer{}
		f.revokeRecords(fl.completesRecord)
	case fl.dropReason != nil:
		end.Dropped = true
		f.removeFlush(fl)
		f.revokeRecords(fl.completesRecord)
	default:
		f.setError(err)
		f.failures++
		f.MarkLate()
	}

	f.requeueFailed()
	f.forgetCommittedPages()
	return end
}

func (f *File) removeFlush(fl *Flush) {
	f.flushes = slices.DeleteFunc(f.flushes, func(other *Flush) bool { return other == fl })
}

// requeueFailed returns the changes of failed flushes to the File, for another try. It does nothing while a flush is
// still in progress. Appended bytes lose their offsets if the file is no longer delegated.
func (f *File) requeueFailed() {
	if len(f.flushes) == 0 || f.Flushing() {
		return
	}

	// The failed changes are the oldest, so the buffer is built anew in order: failed, waiting, newer.
	newer := f.buffered
	failed := f.flushes
	f.buffered = changeSet{}
	f.flushes = nil
	olderRetries := f.retries
	f.retries = nil

	for _, fl := range failed {
		if fl.dropReason == nil { // otherwise the bytes are dropped; the open handles already have the error
			covers := fl.coversRecord
			fl.coversRecord = 0 // of the change sets that fl becomes, only the last one completes a record
			f.mergeChanges(fl.changeSet, fl.committedTo)
			if len(fl.movedAppends) > 0 {
				f.mergeChanges(changeSet{
					tail:          fl.movedAppends,
					mtime:         fl.mtime,
					promised:      fl.promised,
					conflictState: fl.conflictState,
				}, 0)
			}
			f.buffered.coversRecord = max(f.buffered.coversRecord, covers)
		}
	}

	for _, c := range append(olderRetries, newer) {
		f.mergeChanges(c, 0)
	}
	f.setAsideDiverted()
}

// mergeChanges merges c into f.buffered, as the newer change set. It leaves out the bytes before the offset from, which
// are already committed. If the two must be committed separately, the old f.buffered moves to f.retries first.
func (f *File) mergeChanges(c changeSet, from int64) {
	c.appends = clipRanges(c.appends, from, infinity)
	// Without a delegation, appended bytes lose their offsets, unless the log may already have them at these offsets.
	if !f.delegated && !c.isUnmergeable() && c.endsWithAppend() {
		if from > 0 {
			c.bytes = c.bytes.copyAfter(from)
			from = 0
		}
		if first := c.splitOffAppends(); !first.empty() {
			f.mergeChanges(first, 0)
		}
	}

	// Two change sets stay apart if they go into different files, or if an unknown commit may have applied one of them.
	// A tail must not be merged with older bytes or an older size either, because it would be committed before them.
	older := &f.buffered
	keepApart := !older.empty() && (older.conflictCopy != c.conflictCopy || older.isUnmergeable() || c.isUnmergeable())
	if keepApart || (len(c.tail) > 0 && (!older.bytes.empty() || older.extendTo > 0)) {
		f.retries = append(f.retries, *older)
		*older = changeSet{}
	}

	if !older.hasData() {
		older.conflictState = c.conflictState
	} else if c.hasData() {
		older.conflictState = older.mergedWith(c.conflictState)
	}

	for _, r := range c.bytes.runsAfter(from) {
		older.bytes.write(r.off, r.data)
	}
	older.appends = mergeRanges(append(older.appends, c.appends...))
	older.tail = append(older.tail, c.tail...)
	if older.unknownCommit == nil { // keep the oldest unknown commit
		older.unknownCommit = c.unknownCommit
	}
	older.extendTo = max(older.extendTo, c.extendTo)
	older.coversRecord = max(older.coversRecord, c.coversRecord)
	older.promised = older.promised || c.promised
	older.mergeAttrs(&c)
}

// mergeAttrs merges the attributes and the mtime of a newer change into c.
func (c *changeSet) mergeAttrs(newer *changeSet) {
	if newer.mtime != 0 || newer.cost() > 0 {
		c.attrsAtLastWrite = combineAttrs(c.attrs, newer.attrsAtLastWrite)
		c.followsRecord = cmp.Or(newer.followsRecord, c.followsRecord)
		c.attrsAtLastWrite.Mask &^= meta.SetMtime
	}

	switch {
	case newer.attrs.Mask&meta.SetMtime != 0:
		c.mtime = 0
	case newer.mtime != 0:
		c.mtime = max(c.mtime, newer.mtime)
		c.attrs.Mask &^= meta.SetMtime
	}
	c.attrs = combineAttrs(c.attrs, newer.attrs)
}

// handleOutcome resolves the flush's unknown commit with the answer to QueryCommitOutcome. If the answer is an error,
// the flush fails, and the next flush asks again. But fault.Ended means that the outcome can never be found out. The
// next flush then commits the bytes without asking, perhaps a second time.
func (f *File) handleOutcome(fl *Flush, result CommitOutcomeResult) error {
	if result.Err != nil && !errors.Is(result.Err, fault.Ended) {
		return result.Err
	}

	unknown := fl.unknownCommit
	fl.unknownCommit = nil
	switch {
	case !result.Happened:
	case unknown.tailOnly:
		fl.tail = fl.tail[unknown.op.End-unknown.op.AppendAt:]
		f.addOverlay(unknown.op, result.Index, nil)
		f.growCommittedSize(unknown.op)
	default:
		f.noteUnknownApplied(fl, unknown, result.Index)
	}
	return result.Err
}

// noteUnknownApplied notes that the unknown commit u was applied at index. It may have committed the whole flush, or
// only the bytes before u.committedTo.
func (f *File) noteUnknownApplied(fl *Flush, u *unknownCommit, index uint64) {
	f.addOverlay(u.op, index, fl.writtenRanges(u.committedTo))
	f.growCommittedSize(u.op)
	fl.expectedSize = max(fl.expectedSize, u.op.End)
	f.maxLogSize = max(f.maxLogSize, f.committedSize)

	fl.allCommitted = u.isLastOp
	if fl.allCommitted {
		fl.endDelegation = fl.endDelegation || u.op.EndDelegation
		return
	}
	fl.bytes = fl.bytes.copyAfter(u.committedTo)
	fl.pieces = newPieces(blockRangesOf(fl.bytes.allRuns()))
}

// MustDrop reports whether the bytes of the flush must be dropped, because this mount has lost its locks (LoseLocks).
func (fl *Flush) MustDrop() bool { return fl.dropReason != nil }
