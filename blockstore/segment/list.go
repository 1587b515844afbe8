package segment

import (
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"os"
	"strings"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/disk"
	"dfs/net/wire"
)

// A finished segment has a list of its records in a file beside it, so that a replay need not seek to each header:
//
//	listMagic
//	for each record  extent 16 | kind, seq, note, blocks, held, key, from, meta sum, runs, all as varints
//	sum 4            seeded with the store's id, like that of a header
//
// The records follow each other without a gap, from the start of the segment to its end. A list is only a hint. It is
// never synced, and a segment without a fitting list is scanned.
const (
	listMagic  = "dfs list 1\n"
	listSuffix = ".list"
)

func listName(n uint64) string { return strings.TrimSuffix(segmentName(n), segmentSuffix) + listSuffix }

// listMax bounds the list of a segment of the given size. Records that need more lie too close to cost seeks.
func listMax(bytes int64) int64 { return max(bytes/64, pageSize) }

// recordListBuilder is the list of the records between two offsets of a segment.
type recordListBuilder struct {
	startOffset, endOffset int64
	records                []byte
}

// add appends a record, unless it leaves a gap or the list is full. The list then never reaches the segment's end.
func (r *recordListBuilder) add(h *recordHeader, set blockset.Set, limit int64) {
	if h.offset != r.endOffset || int64(len(r.records)) > limit {
		r.endOffset = -1
		r.records = nil
		return
	}
	b := append(r.records, h.extent[:]...)
	for _, n := range [...]uint64{uint64(h.kind), h.seq, h.owner.Ino, uint64(h.owner.Off), h.owner.Session,
		uint64(h.owner.Time), uint64(h.blocks), uint64(h.heldBlocks), uint64(h.key), h.sourceSegment,
		uint64(h.metaSum)} {
		b = wire.AppendUint(b, n)
	}
	r.records = set.Append(b)
	r.endOffset = h.offset + h.size()
}

func listSum(store [16]byte, b []byte) uint32 {
	return crc32.Update(crc32.Checksum(store[:], castagnoli), castagnoli, b)
}

func encodeList(store [16]byte, records []byte) []byte {
	b := append([]byte(listMagic), records...)
	return binary.LittleEndian.AppendUint32(b, listSum(store, b))
}

var errBadList = errors.New("not a list of records")

// decodeList calls fn for the records in the list of a segment. They have no meta, and are valid only during the call.
func decodeList(id StoreIdentity, number uint64, b []byte, fn func(*scannedRecord) error) error {
	end := len(b) - 4
	if end < len(listMagic) || string(b[:len(listMagic)]) != listMagic ||
		binary.LittleEndian.Uint32(b[end:]) != listSum(id.Store, b[:end]) {
		return errBadList
	}

	reader := wire.NewReader(b[len(listMagic):end])
	for r := (scannedRecord{recordHeader: recordHeader{segment: number, cluster: id.Cluster}}); reader.Len() >
		0; r.offset += r.size() {
		copy(r.extent[:], reader.Fixed(len(r.extent)))
		r.kind = recordKind(min(reader.Uint(), 255))
		r.seq = reader.Uint()
		r.owner = blockstore.ExtentOwner{
			Ino:     reader.Uint(),
			Off:     int64(reader.Uint()),
			Session: reader.Uint(),
			Time:    int64(reader.Uint()),
		}
		r.blocks = reader.Uint32()
		r.heldBlocks = reader.Uint32()
		r.key = reader.Uint32()
		r.sourceSegment = reader.Uint()
		r.metaSum = reader.Uint32()
		var err error
		r.set, err = blockset.Read(reader, min(r.blocks, blockstore.MaxBlocks))
		r.runs = uint32(len(r.set))
		if err != nil || reader.Err() != nil || !r.isValid() || !r.matchesRuns(r.set) {
			return errBadList
		}
		if err := fn(&r); err != nil {
			return err
		}
	}
	return nil
}

// readList returns the list of seg, or nil unless it is whole and ends with the same record as seg. The header of that
// record has its place and sequence number, so it tells seg from another file that once had its name.
func readList(d disk.Disk, id StoreIdentity, seg *segmentFile) []byte {
	f, err := d.Open(listName(seg.number), false)
	if err != nil {
		return nil
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil || size > listMax(seg.size) {
		return nil
	}

	list := make([]byte, size)
	head := make([]byte, headerSize)
	_, _ = f.ReadAt(list, 0) // the sum decides
	var last recordHeader
	err = decodeList(id, seg.number, list, func(r *scannedRecord) error { last = r.recordHeader; return nil })
	if err != nil || last.offset+last.size() != seg.size || readAt(seg, head, last.offset) != nil {
		return nil
	}

	if h, err := decodeHeader(id.Store, head); err != nil || h != last {
		return nil
	}
	return list
}

// finishList saves the list of a segment that is synced and no longer the last. appendMu is held.
func (s *Store) finishList(seg *segmentFile) {
	if seg.recordList.startOffset > 0 {
		select {
		case s.listsToComplete <- seg:
		default: // an opening that has begun again has ended two segments
		}
		return
	}
	s.saveList(seg, seg.recordList)
	seg.recordList = recordListBuilder{}
}

// completeList waits for the end of the segment that was the last at the opening. It reads the headers from before the
// opening, and saves the list.
func (s *Store) completeList(ctx context.Context) {
	var seg *segmentFile
	select {
	case <-ctx.Done():
		return
	case seg = <-s.listsToComplete:
	}

	var beforeOpen recordListBuilder
	sinceOpen := seg.recordList
	seg.recordList = (recordListBuilder{})
	if sinceOpen.endOffset != seg.size || s.acquire(seg.number) == nil {
		return
	}
	defer s.release(seg)

	part := &segmentFile{number: seg.number, file: seg.file, size: sinceOpen.startOffset}
	_, _, err := s.scan(part, 0, scanOptions{}, func(r *scannedRecord) error {
		beforeOpen.add(&r.recordHeader, r.set, listMax(seg.size))
		if beforeOpen.records == nil {
			return errBadList
		}
		return ctx.Err()
	})
	if err == nil && beforeOpen.endOffset == sinceOpen.startOffset {
		s.saveList(seg, recordListBuilder{
			endOffset: sinceOpen.endOffset,
			records:   append(beforeOpen.records, sinceOpen.records...),
		})
	}
}

func (s *Store) saveList(seg *segmentFile, list recordListBuilder) {
	b := encodeList(s.id.Store, list.records)
	if list.endOffset != seg.size || list.endOffset == 0 || int64(len(b)) > listMax(seg.size) {
		return
	}

	f, err := s.disk.Open(listName(seg.number), true)
	if err == nil {
		err = errors.Join(f.WriteAll(0, b), f.Close())
	}
	if err != nil {
		s.opts.Log.Debug("segment: cannot save a list of records", "err", err)
	}
}

func (s *Store) removeList(number uint64) {
	if err := s.disk.Remove(listName(number)); err != nil && !errors.Is(err, os.ErrNotExist) {
		s.opts.Log.Debug("segment: cannot remove a list of records", "err", err)
	}
}

// removeStaleLists removes the lists among names that have no finished segment. Older versions leave them behind.
func (s *Store) removeStaleLists(names []string) {
	for _, name := range names {
		stem, isList := strings.CutSuffix(name, listSuffix)
		if n, ok := parseSegmentName(stem + segmentSuffix); ok && isList &&
			(s.segments[n] == nil || s.segments[n] == s.active) {
			s.removeList(n)
		}
	}
}
