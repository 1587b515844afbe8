package segment

import (
	"errors"
	"io"
	"maps"
	"slices"
	"syscall"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/disk"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
)

// recoverIndex opens the segments and updates the index to the end of the stream. It rebuilds an index that is not
// valid.
func (s *Store) recoverIndex() error {
	if err := s.openSegments(); err != nil {
		return err
	}

	from, victim, err := s.readPosition()
	if err != nil {
		from = appendLogPosition{}
	}

	knownEnd := from
	if err == nil {
		knownEnd, err = s.resumeReplay(from)
	}
	if err == nil && !s.streamReaches(from) {
		err = fault.New("segment index", fault.Corrupt, "it knows more than the segments hold")
	}
	if err == nil {
		err = s.checkInventory()
	}
	if err == nil {
		err = s.catchUp(from, knownEnd, victim)
	}
	if !errors.Is(err, fault.Corrupt) {
		return err
	}

	s.opts.Log.Warn("segment: the index does not fit the segments and is rebuilt", "err", err)
	s.opts.OnNewIndex(s.id)
	if err := s.index.Wipe(); err != nil {
		return err
	}

	s.pendingUpdates = pendingIndexUpdates{}
	s.inventoryChanges = nil
	s.liveBytes = 0
	s.compactingSegment = 0
	s.entryCache = indexEntryCache{} // entries from the discarded index
	for _, seg := range s.segments {
		seg.liveBytes = 0
		seg.unscannedBytes = 0
	}

	return s.catchUp(appendLogPosition{}, knownEnd, 0)
}

// catchUp replays the records after a position and counts the live blocks. The stream is known to have been at
// least as long as knownEnd.
func (s *Store) catchUp(from, knownEnd appendLogPosition, victim uint64) error {
	s.seq = from.seq
	if s.segments[victim] != nil {
		s.compactingSegment = victim
	}

	if err := s.replay(from, knownEnd); err != nil {
		return err
	}
	if s.active != nil {
		s.active.recordList = recordListBuilder{startOffset: s.active.size, endOffset: s.active.size}
	}

	if err := s.skipLostRecords(knownEnd); err != nil {
		return err
	}
	if err := s.skipUnreadPages(); err != nil {
		return err
	}
	if err := s.diffInventory(); err != nil {
		return err
	}
	if err := s.countLiveBytes(); err != nil {
		return err
	}

	// Recovery has changed something, or the index lags behind the stream.
	if s.active != nil &&
		(from != appendLogPosition{s.active.number, s.active.size, s.seq} || s.repairedTail ||
			len(s.pendingUpdates) > 0) {
		if err := s.syncOnce(true); err != nil {
			return err
		}
	}

	s.syncedSeq = s.seq
	s.indexedSeq = s.seq
	if s.active != nil {
		s.durablePos = appendLogPosition{segment: s.active.number, offset: s.active.size}
	}
	return s.endReplay()
}

func (s *Store) mayHaveSegments() bool {
	names, err := s.disk.Names()
	return err != nil || slices.ContainsFunc(names, func(name string) bool {
		_, ok := parseSegmentName(name)
		return ok
	})
}

func (s *Store) openSegments() error {
	names, err := s.disk.Names()
	if err != nil {
		return disk.WrapError("segment open", err)
	}

	for _, name := range names {
		n, ok := parseSegmentName(name)
		if !ok {
			continue
		}
		f, err := s.disk.Open(name, false)
		if err != nil {
			return disk.WrapError("segment open", err)
		}

		seg := &segmentFile{number: n, file: f, refs: 1}
		s.segments[n] = seg
		seg.size, err = f.Size()
		if err != nil {
			return disk.WrapError("segment open", err)
		}
		s.diskBytes += seg.size
		if s.active == nil || n > s.active.number {
			s.active = seg
		}
	}

	s.removeStaleLists(names)
	return s.refreshLastSegment()
}

// refreshLastSegment makes sure that the store sees the bytes on disk. A killed process may have created the last
// segment without syncing its name, or written to it without a sync. After a failed sync its bytes may exist only in
// the page cache.
func (s *Store) refreshLastSegment() error {
	if s.active == nil {
		return nil
	}
	err := s.disk.Sync()
	if err == nil {
		err = s.active.file.Refresh()
	}
	var size int64
	if err == nil {
		size, err = s.active.file.Size()
	}
	if err != nil {
		return disk.WrapError("segment open", err)
	}
	s.diskBytes += size - s.active.size
	s.active.size = size
	return nil
}

// streamReaches reports whether the stream extends to p, which was synced before p was stored.
func (s *Store) streamReaches(p appendLogPosition) bool {
	if p == (appendLogPosition{}) {
		return true
	}
	if s.active == nil || s.active.number < p.segment {
		return false
	}
	seg := s.segments[p.segment]
	return seg == nil || seg.size >= p.offset // compacted since, or long enough
}

// replay applies every record after from to the index. It saves its position now and then, and when it is stopped.
func (s *Store) replay(from, knownEnd appendLogPosition) error {
	meter := s.newReplayMeter(from)
	lastSavedAt := time.Now()
	doneBytes := meter.initialDoneBytes
	for _, n := range slices.Sorted(maps.Keys(s.segments)) {
		if n < from.segment {
			continue
		}

		position := appendLogPosition{segment: n, seq: s.seq}
		if n == from.segment {
			position = from
		}
		if time.Since(lastSavedAt) >= saveInterval {
			if err := s.saveReplay(position, knownEnd); err != nil {
				return err
			}
			lastSavedAt = time.Now()
		}

		err := s.replaySegment(s.segments[n], position.offset, func(r *scannedRecord) error {
			if err := meter.advance(doneBytes + r.offset - position.offset); err != nil {
				return err
			}
			return s.applyRecord(r)
		})
		doneBytes += s.segments[n].size - position.offset
		if err == nil {
			err = meter.advance(doneBytes) // the segment may have had no records
		}

		if errors.Is(err, ErrStopped) {
			return errors.Join(err, s.saveReplay(position, knownEnd))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// replaySegment applies the records of seg from start on. In the last segment it applies only records whose blocks are
// whole, and cuts off everything after the last one.
func (s *Store) replaySegment(seg *segmentFile, start int64, apply func(*scannedRecord) error) error {
	if seg != s.active {
		if list := readList(s.disk, s.id, seg); list != nil {
			return decodeList(s.id, seg.number, list, func(r *scannedRecord) error {
				if r.offset < start {
					return nil
				}
				return apply(r)
			})
		}
	}

	unread := s.unreadPages
	end, torn, err := s.scan(seg, start, scanOptions{verifyBlocks: seg == s.active, duringOpen: true}, apply)
	if err != nil {
		return err
	}
	if s.unreadPages > unread {
		end = seg.size // pages that are unreadable now may be readable at the next start
	}
	return s.clearTornRecords(seg, end, torn)
}

// skipUnreadPages makes sure that nothing is written near unreadable pages. The stream continues in a new segment, with
// higher sequence numbers than any record in those pages can have.
func (s *Store) skipUnreadPages() error {
	if s.unreadPages == 0 {
		return nil
	}
	s.opts.Log.Warn("segment: the disk cannot read all of the latest data; the rest is used", "pages", s.unreadPages)
	s.seq += uint64(s.unreadPages) * pageSize
	return s.nextSegment()
}

// UnreadPages returns how many pages were unreadable when the store was opened. If there are any, the store may lack
// extents that it had, and have blocks that were deleted.
func (s *Store) UnreadPages() int { return s.unreadPages }

// clearTornRecords clears the headers of torn records, because a later replay would accept them once another segment is
// the last. It also cuts off the bytes after the end of the last segment.
func (s *Store) clearTornRecords(seg *segmentFile, end int64, tornOffsets []int64) error {
	for _, at := range tornOffsets {
		if at >= end {
			continue
		}
		if err := seg.file.WriteAll(at, make([]byte, headerSize)); err != nil {
			return disk.WrapError("segment open", err)
		}
		s.repairedTail = true
	}
	if seg == s.active && end < seg.size {
		if err := seg.file.Truncate(end); err != nil {
			return disk.WrapError("segment open", err)
		}
		s.diskBytes -= seg.size - end
		seg.size = end
		s.repairedTail = true
	}
	return nil
}

// scannedRecord is a record found by scan, without its blocks.
type scannedRecord struct {
	recordHeader
	set  blockset.Set // blocks that it is about; nil: all
	meta []byte
}

// scanOptions configures a scan.
type scanOptions struct {
	verifyBlocks   bool // the blocks must match their sums too
	skipUnreadable bool // skip unreadable pages, up to unreadablePagesMax of them
	duringOpen     bool // skip and count pages for which the disk reports EIO; any other error ends the opening
}

const (
	pageSize           = 4096 // unit in which reads of the disk fail
	unreadablePagesMax = 256  // in pages: a disk with more unreadable pages is not worth the time
)

// scan calls fn for each valid record of seg from start on, and returns the end of the last one. It skips other bytes
// in steps of the alignment. torn lists the records whose blocks do not match their sums.
func (s *Store) scan(
	seg *segmentFile, start int64, opts scanOptions, fn func(*scannedRecord) error,
) (end int64, torn []int64, err error) {
	window := &bufferedFileReader{file: seg.file, size: seg.size}
	end = start
	var data []byte
	unreadablePages := 0

	skipPage := func(err error) error { // returns nil if the page may be skipped
		unreadablePages++
		if opts.skipUnreadable && unreadablePages <= unreadablePagesMax {
			return nil
		}
		if opts.duringOpen && unreadablePages <= unreadablePagesMax && oserr.Is(err, syscall.EIO) {
			s.unreadPages++
			return nil
		}
		if opts.skipUnreadable {
			err = fault.WrapKind("segment scan", fault.Corrupt, err)
		}
		return disk.WrapError("segment scan", err)
	}

	skipHeader := func(at int64, err error) error {
		if opts.duringOpen {
			seg.unscannedBytes = max(seg.unscannedBytes, seg.size-at)
		}
		return skipPage(err)
	}

	for at := start; at+headerSize <= seg.size; {
		b, err := window.bytes(at, headerSize)
		if err != nil {
			if err := skipHeader(at, err); err != nil {
				return end, torn, err
			}
			at = pageEnd(at + 1)
			continue
		}

		h, err := decodeHeader(s.id.Store, b)
		if errors.Is(err, fault.Unsupported) {
			return end, torn, err
		}

		// A header counts only at its own place, and only if the whole record is in the file.
		if err != nil || h.segment != seg.number || h.offset != at || h.cluster != s.id.Cluster ||
			at+h.size() > seg.size {
			at += alignment
			window.readAheadBytes = 1 << 18
			continue
		}

		window.readAheadBytes = 0
		meta, err := window.bytes(at+headerSize, int64(h.metaLen()))
		if err != nil {
			if err := skipHeader(at, err); err != nil {
				return end, torn, err
			}
			at += alignment
			continue
		}

		set, sums, err := h.decodeMeta(meta)
		if err != nil {
			at += alignment
			continue
		}

		if opts.verifyBlocks && h.heldBlocks > 0 {
			data = slices.Grow(data[:0], int(h.dataLen()))[:h.dataLen()]
			missing, err := readPages(seg.file, data, at+h.dataOffset(), h.key != 0, skipPage)
			if err != nil {
				return end, torn, err
			}
			if !matchesSums(data, sums, missing, h.key != 0) { // torn
				torn = append(torn, at)
				at += h.size()
				continue
			}
			if len(missing) > 0 {
				s.partlyUnreadable = append(s.partlyUnreadable, h.extent)
			}
		}

		if err := fn(&scannedRecord{h, set, slices.Clone(meta)}); err != nil {
			return end, torn, err
		}
		at += h.size()
		end = at
	}
	return end, torn, nil
}

// readPages fills data. If it cannot read it as a whole, it reads page by page, and returns the blocks on pages that
// skipPage allows it to skip.
func readPages(
	f disk.File, data []byte, off int64, sealed bool, skipPage func(error) error,
) (missing blockset.Set, err error) {
	if _, err := f.ReadAt(data, off); err == nil || errors.Is(err, io.EOF) {
		return nil, nil
	}
	for at := 0; at < len(data); {
		end := min(int(pageEnd(off+int64(at)+1)-off), len(data))
		if _, err := f.ReadAt(data[at:end], off+int64(at)); err != nil && !errors.Is(err, io.EOF) {
			if err := skipPage(err); err != nil {
				return nil, err
			}
			missing = missing.Add(blockset.Run{First: blockAt(at, sealed), End: blockAt(end-1, sealed) + 1})
		}
		at = end
	}
	return missing, nil
}

// blockAt returns the block that has byte i of a record's data.
func blockAt(i int, sealed bool) uint32 {
	if !sealed {
		return uint32(i / blockstore.Size)
	}
	const run = blockstore.RunBlocks*blockstore.Size + blockstore.TagBytes
	return uint32(i/run*blockstore.RunBlocks + min(i%run/blockstore.Size, blockstore.RunBlocks-1))
}

// matchesSums reports whether all blocks of data except the missing ones match their sums.
func matchesSums(data []byte, sums []blockstore.Sum, missing blockset.Set, sealed bool) bool {
	for _, r := range blockset.Of(0, uint32(len(sums))).Minus(missing) {
		for b := r.First; b < r.End; b++ {
			if blockstore.SumOf(blockstore.BlockOf(data, int(b), sealed)) != sums[b] {
				return false
			}
		}
	}
	return true
}

// applyRecord applies r to the index. It ignores records whose sequence number goes back, because they remain from
// failed writes.
func (s *Store) applyRecord(r *scannedRecord) error {
	if r.seq <= s.seq {
		return nil
	}

	s.seq = r.seq
	var next *indexEntry
	switch r.kind {
	case kindPut, kindMove:
		next = &indexEntry{
			segment:    r.segment,
			offset:     r.offset,
			blocks:     r.blocks,
			keptBlocks: r.set,
			sealed:     r.key != 0,
		}
		if r.kind == kindMove && s.segments[r.sourceSegment] != nil {
			s.compactingSegment = r.sourceSegment
		}
	case kindTombstone:
		e, err := s.lookup(r.extent)

		// A tombstone does not affect a record that was written after it.
		if err != nil || e == nil || !(recordAddr{e.segment, e.offset}).isBefore(r.writtenAt()) {
			return err
		}
		next = e.without(r.set.Intersect(e.coveredBlocks()))
	}

	s.pendingUpdates[r.extent] = next
	s.entryCache.invalidate(r.extent)
	if len(s.pendingUpdates) >= pendingMax {
		// The position stays: if this opening is interrupted, the next one replays all of it again.
		return s.flushKeepingPosition()
	}
	return nil
}

// flushKeepingPosition writes the pending changes to the index without changing its position.
func (s *Store) flushKeepingPosition() error {
	from, _, err := s.readPosition()
	if err != nil {
		return err
	}
	if err := s.flushIndex(s.pendingUpdates, from, s.compactingSegment); err != nil {
		return err
	}
	s.pendingUpdates = pendingIndexUpdates{}
	return nil
}

// countLiveBytes walks over the index once. It counts the live bytes of each segment, and drops entries whose segment
// is gone. (Compaction had dropped their deletes after the last flush of the index.)
func (s *Store) countLiveBytes() error {
	lost := pendingIndexUpdates{}
	err := s.forEachEntry(blockstore.ID{}, func(id blockstore.ID, e *indexEntry) bool {
		seg := s.segments[e.segment]
		h := e.header()
		if seg == nil || e.offset+h.size() > seg.size {
			lost[id] = nil
			return true
		}
		seg.liveBytes += e.neededBytes()
		s.liveBytes += e.liveBytes()
		return true
	})
	maps.Copy(s.pendingUpdates, lost)
	s.entryCache = indexEntryCache{}
	return err
}

// bufferedFileReader reads a file through a small buffer.
type bufferedFileReader struct {
	file             disk.File
	size             int64
	readAheadBytes   int // bytes to read beyond the requested ones; 0 means 4 KiB in all
	offset           int64
	buf              []byte
	noReadAheadUntil int64 // end of a range with an unreadable page, in which bufferedFileReader does not read ahead
}

func (r *bufferedFileReader) bytes(at, n int64) ([]byte, error) {
	if at < r.offset || at+n > r.offset+int64(len(r.buf)) {
		readBytes := min(max(n, int64(r.readAheadBytes), pageSize), r.size-at)
		minBytes := min(pageEnd(at+n), r.size) - at
		if at < r.noReadAheadUntil {
			readBytes = minBytes
		}
		err := r.read(at, readBytes)
		if err != nil && readBytes > minBytes {
			r.noReadAheadUntil = at + readBytes
			err = r.read(at, minBytes)
		}
		if err != nil {
			return nil, err
		}
	}
	return r.buf[at-r.offset : at-r.offset+n], nil
}

func (r *bufferedFileReader) read(at, n int64) error {
	r.buf = slices.Grow(r.buf[:0], int(n))[:n]
	r.offset = at
	if got, err := r.file.ReadAt(r.buf, at); got < len(r.buf) && err != nil && !errors.Is(err, io.EOF) {
		r.buf = r.buf[:0]
		return err
	}
	return nil
}

// pageEnd returns the end of the page that contains the byte before off.
func pageEnd(off int64) int64 { return (off + pageSize - 1) &^ (pageSize - 1) }
