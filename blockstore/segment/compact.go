package segment

import (
	"context"
	"errors"
	"math"
	"os"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/disk"
	"dfs/net/fault"
)

// A segment is compacted when a smaller share of it than this is alive.
const (
	liveShareNormal = 0.5
	liveShareEager  = 0.9 // when the store is nearly full, or at rest
)

// compactCheckInterval is the interval at which compaction checks without a signal, because other programs may have
// filled the disk or freed space.
const compactCheckInterval = time.Minute

// paceBytes are copied between two waits. A wait takes at least a millisecond, so one after each record would slow
// down small records.
const paceBytes = 1 << 20

// compactLoop compacts whenever a segment has become worth it.
func (s *Store) compactLoop(ctx context.Context) {
	pace := s.newCompactionPacer()
	// idleCompactedSeq is the newest record when idle compaction last ended
	idleCompacting := false
	idleCompactedSeq := uint64(math.MaxUint64)
	for {
		for {
			compacted, err := s.compact(ctx, pace)
			if err != nil && ctx.Err() == nil {
				s.opts.Log.Error("segment: compaction", "err", err)
			}
			if !compacted || err != nil {
				break
			}
		}

		s.outOfRoom.Store(false)
		newest := s.Mark()
		if idleCompacting {
			idleCompacting = false
			idleCompactedSeq = newest
		}

		select {
		case <-ctx.Done():
			return
		case <-s.wakeCompactor:
		case <-s.opts.After(compactCheckInterval):
			// No record came for a whole interval, so the store is at rest. It is tidied once for each such rest.
			if s.Mark() == newest && newest != idleCompactedSeq {
				idleCompacting = true
				if err := s.markForIdleCompaction(); err != nil {
					s.opts.Log.Error("segment: compaction", "err", err)
				}
			}
		}

		select { // wait for further signals
		case <-ctx.Done():
			return
		case <-s.opts.After(s.opts.SyncEvery):
		}
	}
}

// markForIdleCompaction marks segments for compaction if a store at rest has more than a tenth of dead bytes. That
// happens when data has become stripes: its old replicas lie between the shards. A busy store would only copy blocks
// that die soon.
func (s *Store) markForIdleCompaction() error {
	s.mu.Lock()
	var needed int64
	for _, seg := range s.segments {
		needed += seg.liveBytes
	}
	worth := s.isWorthCompacting(needed, s.diskBytes)
	for _, seg := range s.segments {
		seg.compactWhenIdle = worth && float64(seg.liveBytes) < liveShareEager*float64(seg.size)
	}
	active := s.active != nil && s.active.compactWhenIdle
	s.mu.Unlock()
	if active {
		return s.endActive()
	}
	return nil
}

// newCompactionPacer returns a function to call after each n copied bytes. Now and then it waits for the rest of the
// time that the copied bytes may take.
func (s *Store) newCompactionPacer() func(ctx context.Context, n int64) error {
	unpacedBytes := int64(0)
	began := time.Now()
	return func(ctx context.Context, n int64) error {
		unpacedBytes += n
		if unpacedBytes < paceBytes || s.outOfRoom.Load() {
			unpacedBytes %= paceBytes
			return fault.WrapKind("segment compact", fault.Canceled, ctx.Err())
		}
		wait := time.Duration(float64(unpacedBytes) / float64(s.opts.CompactBytes) * float64(time.Second))
		wait = max(0, wait-time.Since(began))
		unpacedBytes = 0
		began = time.Now().Add(wait)
		select {
		case <-ctx.Done():
			return fault.WrapKind("segment compact", fault.Canceled, ctx.Err())
		case <-s.opts.After(wait):
			return nil
		}
	}
}

// Compact compacts the segment that is most worth it, at full speed. It reports whether there was one.
func (s *Store) Compact(ctx context.Context) (bool, error) {
	return s.compact(ctx, func(ctx context.Context, _ int64) error {
		return fault.WrapKind("segment compact", fault.Canceled, ctx.Err())
	})
}

func (s *Store) compact(ctx context.Context, pace func(context.Context, int64) error) (bool, error) {
	if err := s.retireActive(); err != nil {
		return false, err
	}
	if err := s.removeRetired(); err != nil {
		return false, err
	}

	victim := s.chooseVictim()
	if victim == nil {
		return false, nil
	}

	_, _, err := s.scan(victim, 0, scanOptions{skipUnreadable: true}, func(r *scannedRecord) error {
		n, err := s.copyNeeded(ctx, victim, r)
		if err != nil || n == 0 {
			return err
		}
		return pace(ctx, n)
	})
	if err != nil {
		s.release(victim)
		return true, s.markIfUnreadable(victim, err)
	}

	s.reportUnreadableExtents(victim)

	// The moved records must be synced and in the index before the old ones are removed.
	if err := s.checkpoint(ctx); err != nil {
		s.release(victim)
		return true, err
	}
	return true, s.retireSegment(victim)
}

// markIfUnreadable marks a segment that could not be read, so that compaction leaves its records where they are.
func (s *Store) markIfUnreadable(seg *segmentFile, err error) error {
	if errors.Is(err, fault.Corrupt) {
		s.mu.Lock()
		s.clearVictimLocked(seg)
		seg.unreadable = true
		seg.skipUntilReopen = seg.liveBytes == 0
		s.mu.Unlock()
	}
	return err
}

// reportUnreadableExtents reports the extents that are still in victim after a scan of the whole segment: the headers
// of their records are rotten or unreadable.
func (s *Store) reportUnreadableExtents(victim *segmentFile) {
	s.mu.Lock()
	left := victim.liveBytes
	s.mu.Unlock()
	if left == 0 {
		return
	}
	err := s.forEachEntry(blockstore.ID{}, func(id blockstore.ID, e *indexEntry) bool {
		if e.segment == victim.number {
			s.opts.OnBad(id)
		}
		return true
	})
	if err != nil {
		s.opts.Log.Warn("segment: compaction", "err", err)
	}
}

// retireActive starts a new segment when the last one is mostly dead or withholds room, so that it can be compacted.
func (s *Store) retireActive() error {
	liveMax := s.compactableBytes()
	diskLeft, _ := s.DiskLeft() // after an error, nothing is compactable
	s.appendMu.Lock()
	defer s.appendMu.Unlock()
	if err := s.checkUsable(); err != nil {
		return err
	}

	s.mu.Lock()
	mostlyDead := s.active != nil && s.active.size >= s.segmentBytes.Load()/4 && s.active.liveBytes*2 < s.active.size
	withholdsRoom := s.active != nil && s.active.liveBytes < liveMax && s.withholdsRoomLocked(diskLeft)
	s.mu.Unlock()
	if !mostlyDead && !withholdsRoom {
		return nil
	}
	return s.nextSegment()
}

// withholdsRoomLocked reports whether the last segment is worth a compaction, and the store may be full before that
// segment is. left is the result of DiskLeft. Tombstones count as alive, because compaction may have to copy them.
func (s *Store) withholdsRoomLocked(left int64) bool {
	const largestExtent = blockstore.MaxBlocks * blockstore.Size
	seg := s.active
	full := s.segmentBytes.Load()
	lowOnRoom := min(left, s.belowCapacityLocked())-s.Allowance() < full-seg.size+largestExtent
	return lowOnRoom && s.isWorthCompacting(seg.liveBytes+seg.tombstoneBytes, seg.size)
}

// isWorthCompacting reports whether over a tenth of size bytes is not needed, and that is more than a trifle.
func (s *Store) isWorthCompacting(needed, size int64) bool {
	return float64(needed) < liveShareEager*float64(size) && size-needed >= s.segmentBytes.Load()/256
}

// chooseVictim returns the segment to compact next, with a reference, or nil. It prefers one whose compaction was
// interrupted.
func (s *Store) chooseVictim() *segmentFile {
	liveMax := s.compactableBytes()
	diskLeft, err := s.DiskLeft()
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.opts.Capacity; c > 0 {
		diskLeft = min(diskLeft, c-s.diskBytes)
	}

	liveShareMax := liveShareNormal
	if (err == nil && s.diskBytes/3 > diskLeft) || s.outOfRoom.Load() {
		liveShareMax = liveShareEager
	}

	interrupted := s.segments[s.compactingSegment]
	best := interrupted
	if interrupted == nil {
		best = s.emptiestLocked(liveShareMax, liveMax)
	} else if interrupted == s.active || interrupted.liveBytes > liveMax {
		// Nothing is moved out of such a segment: only one segment at a time is moved.
		best = s.emptiestLocked(liveShareMax, 0)
	}

	if best == nil {
		return nil
	}
	if interrupted == nil {
		s.compactingSegment = best.number
	}
	best.refs++
	return best
}

// emptiestLocked returns the segment with the smallest live share, or nil. The share must be below the given one,
// unless the segment has compactWhenIdle set or must be purged, and the live bytes at most liveMax.
func (s *Store) emptiestLocked(share float64, liveMax int64) (best *segmentFile) {
	var lowestShare float64
	for _, seg := range s.segments {
		if seg == s.active || (seg.unreadable && (seg.liveBytes > 0 || seg.skipUntilReopen)) ||
			seg.liveBytes > liveMax ||
			(seg.unscannedBytes > 0 && !seg.mustPurge) {
			continue
		}
		liveShare := float64(seg.liveBytes) / float64(max(seg.size, 1))
		if seg.mustPurge {
			liveShare -= 2 // before all others
		}
		if (liveShare < share || seg.compactWhenIdle) && (best == nil || liveShare < lowestShare) {
			best = seg
			lowestShare = liveShare
		}
	}
	return best
}

// clearVictimLocked records that compaction moves no more records out of seg.
func (s *Store) clearVictimLocked(seg *segmentFile) {
	if s.compactingSegment == seg.number {
		s.compactingSegment = 0
	}
}

// compactableBytes returns how many live bytes a segment may have to be compacted now. They are copied before the old
// ones are removed, and the log must keep enough room meanwhile.
func (s *Store) compactableBytes() int64 {
	if s.opts.Free == nil {
		return math.MaxInt64
	}
	free, err := s.opts.Free()
	if err != nil {
		return 0
	}
	return max(0, free-s.opts.Reserve/2)
}

// copyNeeded appends the part of r that is still needed, and returns the number of bytes appended.
func (s *Store) copyNeeded(ctx context.Context, victim *segmentFile, r *scannedRecord) (int64, error) {
	if r.kind == kindTombstone {
		return s.copyTombstone(ctx, victim, r)
	}

	// A delete may change the extent while its blocks are read. appendMove then refuses, and the copy begins again.
	for {
		e, err := s.lookup(r.extent)
		if err != nil || e == nil || e.segment != victim.number || e.offset != r.offset {
			return 0, err // deleted or moved
		}
		rec, err := s.newMoveRecord(victim, r, e)
		if errors.Is(err, fault.Corrupt) { // it stays where it is, and so does the segment
			s.opts.OnBad(r.extent)
			return 0, nil
		}
		if err != nil {
			return 0, err
		}
		done, err := s.appendMove(ctx, rec)
		if err != nil || done {
			return rec.header.size(), err
		}
	}
}

// newMoveRecord returns the record for e's live blocks. It copies them with their stored sums, so that rotten blocks
// remain detectable, and reports them.
func (s *Store) newMoveRecord(victim *segmentFile, r *scannedRecord, e *indexEntry) (*pendingRecord, error) {
	if s.compactableBytes() == 0 {
		return nil, fault.New("segment compact", fault.NoSpace, "others have filled the disk meanwhile")
	}

	heldBlocks := e.heldBlocks()
	liveBlocks := e.liveBlocks()
	readableBlocks := e.readableBlocks()
	_, sums, err := r.decodeMeta(r.meta)
	if err != nil {
		return nil, err
	}

	rec := &pendingRecord{
		header:   r.recordHeader,
		oldEntry: e,
		newEntry: &indexEntry{blocks: e.blocks, sealed: e.sealed},
	}
	rec.header.kind = kindMove
	rec.header.sourceSegment = victim.number
	if liveBlocks.Len() < e.blocks {
		rec.set = liveBlocks
		rec.newEntry.keptBlocks = liveBlocks
	}

	rec.data = make([]byte, r.lenOf(readableBlocks.Len()))
	at := 0
	rotten := false
	for _, run := range readableBlocks {
		first := heldBlocks.Rank(run.First)
		n := run.End - run.First
		runSums := sums[first : first+n]
		rec.sums = append(rec.sums, runSums...)
		part := rec.data[at : at+int(r.lenOf(n))]
		intact, err := s.readVerified(victim, part, r.offset+r.dataOffset()+r.lenOf(first), runSums)
		if err != nil {
			return nil, err
		}
		rotten = rotten || !intact
		at += len(part)
	}

	if rotten {
		s.opts.OnBad(r.extent)
	}
	rec.header.heldBlocks = uint32(len(rec.sums))
	rec.header.runs = uint32(len(rec.set))
	return rec, nil
}

// readVerified fills b and reports whether it matches its sums. If it does not, it reads b again from the disk: the old
// record is about to be removed, so a single misread would become permanent rot.
func (s *Store) readVerified(seg *segmentFile, b []byte, off int64, sums []blockstore.Sum) (intact bool, err error) {
	if err := readAt(seg, b, off); err != nil || blockstore.Verify(b, sums) == nil {
		return err == nil, err
	}
	s.dropPageCache(seg, off, int64(len(b)))
	err = readAt(seg, b, off)
	return err == nil && blockstore.Verify(b, sums) == nil, err
}

// appendMove appends rec unless the extent has changed since rec was made.
func (s *Store) appendMove(ctx context.Context, rec *pendingRecord) (bool, error) {
	s.appendMu.Lock()
	defer s.appendMu.Unlock()
	if err := s.checkUsable(); err != nil {
		return false, err
	}
	e, err := s.lookup(rec.header.extent)
	if err != nil || !sameEntry(e, rec.oldEntry) {
		return false, err
	}
	return true, s.appendRecords(ctx, "segment compact", []pendingRecord{*rec})
}

// copyTombstone copies a tombstone as long as the record that it deletes is on disk.
func (s *Store) copyTombstone(ctx context.Context, victim *segmentFile, r *scannedRecord) (int64, error) {
	s.appendMu.Lock()
	defer s.appendMu.Unlock()
	if err := s.checkUsable(); err != nil {
		return 0, err
	}

	s.mu.Lock()
	needed := r.sourceSegment != victim.number && s.segments[r.sourceSegment] != nil
	for _, seg := range s.segments { // these segments may hold records that were moved out and deleted since
		needed = needed || (seg != victim && (seg.unreadable || seg.number == s.compactingSegment))
	}
	s.mu.Unlock()
	if !needed {
		return 0, nil
	}

	e, err := s.lookup(r.extent)
	if err != nil {
		return 0, err
	}
	rec := pendingRecord{header: r.recordHeader, set: r.set, oldEntry: e, newEntry: e}
	rec.header.owner = r.writtenAt().asOwner() // the extent may have been put again since
	if err := s.appendRecords(ctx, "segment compact", []pendingRecord{rec}); err != nil {
		return 0, err
	}
	return rec.header.size(), nil
}

// retireSegment removes a segment whose live records have all been moved and synced, and releases the caller's
// reference. If live records are left, the scan could not read them, and the segment stays.
func (s *Store) retireSegment(victim *segmentFile) error {
	removal := s.measureRemoval(victim)

	s.mu.Lock()
	if left := victim.liveBytes; left != 0 {
		victim.unreadable = true
		s.clearVictimLocked(victim)
		s.mu.Unlock()
		s.release(victim)
		return fault.New("segment compact", fault.Corrupt, "segment %d: %d live bytes cannot be read", victim.number,
			left)
	}

	delete(s.segments, victim.number) // no new readers from here on
	readersDone := make(chan struct{})
	victim.readersDone = readersDone
	victim.refs-- // the store's reference
	s.diskBytes -= victim.size
	s.clearVictimLocked(victim)
	s.segmentToRemove = victim.number
	s.removal = removal
	s.mu.Unlock()
	defer s.endRemoval()

	s.release(victim)
	<-readersDone // current readers finish after one read each
	if err := victim.file.Close(); err != nil {
		return disk.WrapError("segment compact", err)
	}
	return s.removeRetired()
}

// removeRetired removes the file of a retired segment. No other segment is compacted until that has succeeded: see the
// package comment.
func (s *Store) removeRetired() error {
	s.mu.Lock()
	number := s.segmentToRemove
	s.mu.Unlock()
	if number == 0 {
		return nil
	}
	s.removeList(number)
	if err := s.disk.Remove(segmentName(number)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return disk.WrapError("segment compact", err)
	}
	if err := s.disk.Sync(); err != nil {
		return s.fail(err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.segmentToRemove = 0
	return nil
}
