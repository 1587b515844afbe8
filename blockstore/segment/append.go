package segment

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/disk"
	"dfs/net/clock"
	"dfs/net/fault"
)

// pendingRecord is a record to be appended to the stream.
type pendingRecord struct {
	header      recordHeader
	set         blockset.Set // blocks it is about; nil: all
	sums        []blockstore.Sum
	data        []byte
	newEntry    *indexEntry // new entry of the extent; nil: none. appendRecords fills in its place
	oldEntry    *indexEntry // previous entry; nil: none
	syncFollows bool        // a sync follows
}

func (r pendingRecord) isBulk() bool { return r.header.size() >= bulkBytes }

// Put implements blockstore.Store. It writes chunks of about 8 MiB. Large extents may wait for the disk.
func (s *Store) Put(ctx context.Context, extents ...blockstore.Extent) error {
	return s.checkAndPut(ctx, extents, false)
}

// checkAndPut is Put; syncFollows means that a sync follows.
func (s *Store) checkAndPut(ctx context.Context, extents []blockstore.Extent, syncFollows bool) error {
	if err := ctx.Err(); err != nil {
		return fault.WrapKind("segment put", fault.Canceled, err)
	}
	for i := range extents {
		if err := extents[i].Check(); err != nil {
			return err
		}
	}
	if err := s.put(ctx, extents, syncFollows); err != nil {
		return err
	}
	return s.syncIfBacklog(ctx)
}

func (s *Store) put(ctx context.Context, extents []blockstore.Extent, syncFollows bool) error {
	if slices.ContainsFunc(extents, func(b blockstore.Extent) bool { return len(b.Data) >= bulkBytes }) {
		s.bulkMu.Lock()
		defer s.bulkMu.Unlock()
	}

	s.appendMu.Lock()
	defer s.appendMu.Unlock()
	if err := s.checkUsable(); err != nil {
		return err
	}

	ids := make([]blockstore.ID, len(extents))
	for i := range extents {
		ids[i] = extents[i].ID
	}
	entries, err := s.lookupAll(ids)
	if err != nil {
		return err
	}

	records := make([]pendingRecord, 0, len(extents))
	var neededBytes int64
	spaceAccess := useAllowance
	seen := make(map[blockstore.ID][]blockstore.Sum, len(extents))
	for i, extent := range extents {
		if sums, duplicate := seen[extent.ID]; duplicate {
			if !slices.Equal(sums, extent.Sums) {
				return fault.New("segment put", fault.Exist, "extent %v twice with different bytes", extent.ID)
			}
			continue
		}
		seen[extent.ID] = extent.Sums

		known, err := s.isStored(extent, entries[i])
		if err != nil {
			return err
		}
		if known {
			continue
		}

		// The put may use the allowance only if all of its new extents borrow.
		if s.opts.Lends && extent.Note.Off&blockstore.FlagUseAllowance != 0 {
			extent.Note.Off &^= blockstore.FlagUseAllowance
		} else {
			spaceAccess = useOrdinary
		}

		n := uint32(len(extent.Sums))
		r := pendingRecord{
			header: recordHeader{
				kind:       kindPut,
				extent:     extent.ID,
				owner:      extent.Note,
				blocks:     n,
				heldBlocks: n,
				key:        extent.Key,
			},
			sums:        extent.Sums,
			data:        extent.Data,
			newEntry:    &indexEntry{blocks: n, sealed: extent.Key != 0},
			syncFollows: syncFollows,
		}
		neededBytes += r.header.size()
		records = append(records, r)
	}

	if len(extents) == 1 && s.opts.Frees != nil && s.opts.Frees(extents[0].Note) {
		spaceAccess = useCompactionRoom
	}
	if err := s.checkRoom(neededBytes, spaceAccess); err != nil {
		return err
	}
	return s.appendRecords(ctx, "segment put", records)
}

// isStored reports whether extent, whose entry is e or nil, is stored already. It returns fault.Exist when other bytes
// are stored under its ID. It cannot compare blocks that compaction has dropped.
func (s *Store) isStored(extent blockstore.Extent, e *indexEntry) (bool, error) {
	if e == nil {
		return false, nil
	}
	errDiffers := fault.New("segment put", fault.Exist, "extent %v has other bytes", extent.ID)
	if e.blocks != uint32(len(extent.Sums)) || e.sealed != (extent.Key != 0) {
		return false, errDiffers
	}

	seg := s.acquire(e.segment)
	if seg == nil {
		return false, nil // its segment is lost
	}
	defer s.release(seg)
	sums, err := s.readSums(seg, extent.ID, e)
	if err != nil {
		return false, err
	}

	at := 0
	for _, r := range e.heldBlocks() {
		n := int(r.End - r.First)
		if !slices.Equal(sums[at:at+n], extent.Sums[r.First:r.End]) {
			return false, errDiffers
		}
		at += n
	}
	return true, nil
}

// Delete implements blockstore.Store. It appends one tombstone for each extent.
func (s *Store) Delete(ctx context.Context, spans ...blockstore.Span) error {
	if err := ctx.Err(); err != nil {
		return fault.WrapKind("segment delete", fault.Canceled, err)
	}
	if err := s.delete(ctx, spans); err != nil {
		return err
	}
	return s.syncIfBacklog(ctx)
}

func (s *Store) delete(ctx context.Context, spans []blockstore.Span) error {
	s.appendMu.Lock()
	defer s.appendMu.Unlock()
	if err := s.checkUsable(); err != nil {
		return err
	}

	dead := map[blockstore.ID]blockset.Set{}
	var ids []blockstore.ID
	for _, span := range spans {
		if _, seen := dead[span.Extent]; !seen {
			ids = append(ids, span.Extent)
		}
		end := uint32(min(uint64(span.First)+uint64(span.Count), blockstore.MaxBlocks))
		dead[span.Extent] = dead[span.Extent].Add(blockset.Run{First: min(span.First, end), End: end})
	}

	var records []pendingRecord
	for _, id := range ids {
		e, err := s.lookup(id)
		if err != nil {
			return err
		}
		if e == nil {
			continue
		}

		newlyDead := dead[id].Intersect(e.liveBlocks())
		if len(newlyDead) == 0 {
			continue
		}
		records = append(records, pendingRecord{
			header: recordHeader{
				kind:          kindTombstone,
				extent:        id,
				blocks:        e.blocks,
				sourceSegment: e.segment,
			},
			set:      newlyDead,
			newEntry: e.without(newlyDead),
			oldEntry: e,
		})
	}
	return s.appendRecords(ctx, "segment delete", records)
}

// without returns e with more dead blocks, or nil if none is left alive.
func (e *indexEntry) without(dead blockset.Set) *indexEntry {
	next := *e
	next.deadBlocks = e.deadBlocks.Union(dead)
	if next.liveBytes() == 0 {
		return nil
	}
	return &next
}

// appendRecords writes records to the end of the stream and then puts them into effect. appendMu is held. Records
// written before a failure remain.
func (s *Store) appendRecords(ctx context.Context, op string, records []pendingRecord) error {
	for len(records) > 0 {
		if err := s.rollIfFull(); err != nil {
			return err
		}
		n, err := s.appendChunk(op, records)
		if err != nil {
			return err
		}
		if records = records[n:]; len(records) > 0 && ctx.Err() != nil {
			return fault.WrapKind(op, fault.Canceled, ctx.Err())
		}
	}
	return nil
}

// padding fills a record up to the next one. It is never written to.
var padding [alignment]byte

// appendChunk writes the first few records with one write and returns their number.
func (s *Store) appendChunk(op string, records []pendingRecord) (int, error) {
	seg := s.active

	// appendMu keeps other appends out, so size and seq stay valid after the unlock.
	s.mu.Lock()
	offset := seg.size
	seq := s.seq
	s.mu.Unlock()

	parts := make([][]byte, 0, min(3*len(records), chunkParts+2))
	var size int64
	n := 0
	for ; n < len(records) && size < chunkBytes && len(parts) < chunkParts; n++ {
		r := &records[n]
		r.header.segment = seg.number
		r.header.offset = offset + size
		r.header.cluster = s.id.Cluster
		seq++
		r.header.seq = seq

		parts = append(parts, r.header.encode(s.id.Store, r.set, r.sums))
		if len(r.data) > 0 {
			parts = append(parts, r.data)
		}
		if rest := r.header.size() - r.header.dataOffset() - r.header.dataLen(); rest > 0 {
			parts = append(parts, padding[:rest])
		}

		if r.header.kind != kindTombstone {
			r.newEntry.segment = r.header.segment
			r.newEntry.offset = r.header.offset
		}
		size += r.header.size()
	}

	if err := s.writeAtEnd(seg, offset, size, records[:n], parts); err != nil {
		// The next append overwrites these bytes. If part of them remains behind it, replay ignores that part,
		// because its sequence numbers go back.
		s.mu.Lock()
		s.seq = seq
		s.mu.Unlock()
		return 0, disk.WrapError(op, err)
	}

	for i := range records[:n] {
		s.writeBehind.add(seg, records[i].header.offset, records[i].header.size())
		seg.recordList.add(&records[i].header, records[i].set, listMax(s.segmentBytes.Load()))
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.seq = seq
	s.addSizeLocked(seg, size)
	for i := range records[:n] {
		r := &records[i]
		s.setEntryLocked(r.header.extent, r.oldEntry, r.newEntry)
		if r.isBulk() {
			s.syncTimings.lastBulkWriteAt = time.Now()
		}
		if r.header.kind == kindTombstone {
			seg.tombstoneBytes += r.header.size()
		} else if len(r.sums) > 1 { // a single block is read with its sum, and would displace those of large records
			s.sums.add(recordAddr{r.header.segment, r.header.offset}, slices.Clone(r.sums))
		}
	}
	return n, nil
}

// writeAtEnd writes size bytes at the end of seg. For a small put that is synced at once, it also writes zeros behind
// them.
func (s *Store) writeAtEnd(seg *segmentFile, offset, size int64, records []pendingRecord, parts [][]byte) error {
	if slices.ContainsFunc(records, pendingRecord.isBulk) {
		return s.writeBulk(seg, offset, size, parts)
	}
	if records[0].syncFollows && size < bulkBytes {
		err := seg.prealloc.WriteAll(seg.file, s.segmentBytes.Load(), offset, parts...)
		if err == nil || fault.KindOf(disk.WrapError("", err)) != fault.NoSpace {
			return err
		}
	}
	return seg.file.WriteAll(offset, parts...)
}

func (s *Store) addSizeLocked(seg *segmentFile, n int64) {
	seg.size += n
	s.diskBytes += n
	s.unsyncedBytes += n
}

// setEntryLocked makes next the entry of id and updates the accounts.
func (s *Store) setEntryLocked(id blockstore.ID, prev, next *indexEntry) {
	s.pendingUpdates[id] = next
	s.entryCache.invalidate(id)
	s.accountLocked(prev, -1)
	s.accountLocked(next, +1)
}

func (s *Store) accountLocked(e *indexEntry, sign int64) {
	if e == nil {
		return
	}
	if seg := s.segments[e.segment]; seg != nil {
		seg.liveBytes += sign * e.neededBytes()
		s.liveBytes += sign * e.liveBytes()
		if sign < 0 && float64(seg.liveBytes) < liveShareEager*float64(seg.size) {
			s.wakeCompactorLocked()
		}
	}
}

func (s *Store) wakeCompactorLocked() { clock.Wake(s.wakeCompactor) }

const segmentSuffix = ".seg"

func segmentName(n uint64) string { return fmt.Sprintf("%016x%s", n, segmentSuffix) }

func parseSegmentName(name string) (uint64, bool) {
	text, ok := strings.CutSuffix(name, segmentSuffix)
	n, err := strconv.ParseUint(text, 16, 64)
	return n, ok && err == nil && n > 0 && segmentName(n) == name
}

// rollIfFull starts a new segment if there is none or the last one is full. It syncs the last one first, so that only
// the last segment can ever be torn. appendMu is held.
func (s *Store) rollIfFull() error {
	s.mu.Lock()
	full := s.active == nil || s.active.size >= s.segmentBytes.Load()
	s.mu.Unlock()
	if !full {
		return nil
	}
	return s.nextSegment()
}

func (s *Store) nextSegment() error { return s.nextSegmentAfter(0) }

// nextSegmentAfter is nextSegment with a higher number than the given one.
func (s *Store) nextSegmentAfter(number uint64) error {
	if s.active != nil {
		s.mu.Lock()
		end := s.active.size
		s.mu.Unlock()
		if err := s.active.prealloc.Trim(s.active.file, end); err != nil {
			return disk.WrapError("segment create", err)
		}
		if err := s.syncLast(); err != nil {
			return err
		}
		number = max(number, s.active.number)
		s.pacer.queue = nil
		s.pacer.queuedBytes = 0
	}

	number++
	f, err := s.disk.Open(segmentName(number), true)
	if err != nil {
		return disk.WrapError("segment create", err)
	}

	// The file's name must be durable before a record in it counts as synced.
	if err := s.disk.Sync(); err != nil {
		f.Close()
		return s.fail(err)
	}

	if s.active != nil {
		s.finishList(s.active)
	}

	seg := &segmentFile{number: number, file: f, refs: 1}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.segments[number] = seg
	s.active = seg
	s.advanceDurableLocked(appendLogPosition{segment: number})
	s.wakeCompactorLocked()
	return nil
}
