package segment

import (
	"encoding/binary"
	"maps"
	"slices"
	"syscall"

	"dfs/net/fault"
	"dfs/net/fault/oserr"
	"dfs/net/wire"
)

// The index forgets the extents of a segment that is missing or cut short. If a person puts the file back, compaction
// would take it for dead and remove it. So the index also has an inventory: the size of each segment when the store was
// last opened. A segment that has come back shows as a difference, and the index is rebuilt. A segment with
// an unreadable header counts as cut short there, and as back once that header can be read.

// segmentSizesByNumber maps the numbers of segments to their sizes.
type segmentSizesByNumber map[uint64]int64

// sizeAbsent is the size of a segment that leaves the inventory.
const sizeAbsent = -1

var inventoryPrefix = []byte("s")

func (s *Store) readInventory() (segmentSizesByNumber, error) {
	r := s.index.At(newestVersion)
	defer r.Close()
	sizes := segmentSizesByNumber{}
	valid := true
	err := r.Scan(inventoryPrefix, nil, func(k, v []byte) bool {
		d := wire.NewReader(v)
		size := d.Int()
		if valid = len(k) == len(inventoryPrefix)+8 && d.Done() == nil; valid {
			sizes[binary.BigEndian.Uint64(k[len(inventoryPrefix):])] = size
		}
		return valid
	})
	if err == nil && !valid {
		err = fault.New("segment index", fault.Corrupt, "its inventory cannot be decoded")
	}
	return sizes, err
}

// checkInventory returns fault.Corrupt if a segment has records that the index may have forgotten. Only the last
// segment of the inventory and later ones can have grown by appends.
func (s *Store) checkInventory() error {
	recordedSizes, err := s.readInventory()
	if err != nil || len(recordedSizes) == 0 {
		return err
	}
	last := slices.Max(slices.Collect(maps.Keys(recordedSizes)))
	for n, seg := range s.segments {
		if n >= last || seg.size <= recordedSizes[n] {
			continue
		}
		if _, listed := recordedSizes[n]; !listed || !s.isHeaderUnreadable(seg, recordedSizes[n]) {
			return fault.New("segment index", fault.Corrupt, "%s has come back", segmentName(n))
		}
		seg.unscannedBytes = seg.size - recordedSizes[n]
	}
	return nil
}

// isHeaderUnreadable reports whether the disk answers EIO for the header at an offset, or for the sums that follow it.
func (s *Store) isHeaderUnreadable(seg *segmentFile, offset int64) bool {
	w := &bufferedFileReader{file: seg.file, size: seg.size}
	if offset+headerSize > seg.size {
		return false
	}
	b, err := w.bytes(offset, headerSize)
	if err == nil {
		if h, invalid := decodeHeader(s.id.Store, b); invalid == nil && offset+h.size() <= seg.size {
			_, err = w.bytes(offset+headerSize, int64(h.metaLen()))
		}
	}
	return oserr.Is(err, syscall.EIO)
}

// diffInventory notes how the segments differ from the inventory. The next flush writes that.
func (s *Store) diffInventory() error {
	recordedSizes, err := s.readInventory()
	if err != nil {
		return err
	}
	s.inventoryChanges = segmentSizesByNumber{}
	for n := range recordedSizes {
		s.inventoryChanges[n] = sizeAbsent
	}
	for n, seg := range s.segments {
		size := seg.size - seg.unscannedBytes
		s.inventoryChanges[n] = size
		if recordedSizes[n] == size && size > 0 {
			delete(s.inventoryChanges, n)
		}
	}
	return nil
}

// flushInventory writes the changes of the inventory. Call it before the index forgets any extent.
func (s *Store) flushInventory() error {
	for numbers := range slices.Chunk(slices.Sorted(maps.Keys(s.inventoryChanges)), flushBytes/128) {
		if err := s.writeInventory(numbers); err != nil {
			return err
		}
	}
	s.inventoryChanges = nil
	return nil
}

func (s *Store) writeInventory(numbers []uint64) (err error) {
	txn := s.index.Begin(s.index.Newest() + 1)
	defer txn.Close()
	for _, n := range numbers {
		key := binary.BigEndian.AppendUint64(slices.Clone(inventoryPrefix), n)
		if size := s.inventoryChanges[n]; size == sizeAbsent {
			err = txn.Delete(key)
		} else {
			err = txn.Set(key, wire.AppendInt(nil, size))
		}
		if err != nil {
			return err
		}
	}
	return txn.Commit()
}

// lostRecordsMax is more than the number of records that the index can lag behind the stream.
const lostRecordsMax = 1 << 32

// skipLostRecords makes sure that a lost end of the stream can be put back. The stream had reached the given position.
// It continues in a later segment, with higher sequence numbers.
func (s *Store) skipLostRecords(knownEnd appendLogPosition) error {
	s.seq = max(s.seq, knownEnd.seq)
	if s.streamReaches(knownEnd) {
		return nil
	}
	s.seq += lostRecordsMax
	return s.nextSegmentAfter(knownEnd.segment)
}

// syncsPerRemovalCheck is the number of syncs between two calls of failIfRemoved.
const syncsPerRemovalCheck = 5

// failIfRemoved stops the store if another program has removed a segment. Its bytes can be read until this process
// ends, so no read would notice, and a person who is told in time can still drain the peer.
func (s *Store) failIfRemoved() {
	s.mu.Lock()
	missingSegments := maps.Clone(s.segments)
	s.mu.Unlock()

	names, err := s.disk.Names()
	if err != nil {
		return // that proves nothing
	}
	for _, name := range names {
		if n, ok := parseSegmentName(name); ok {
			delete(missingSegments, n)
		}
	}

	for n := range missingSegments {
		s.mu.Lock()
		used := s.segments[n] != nil // compaction drops a segment before it removes the file
		s.mu.Unlock()
		if used {
			_ = s.fail(fault.New("segment list", fault.NotExist, "%s was removed", segmentName(n)))
			return
		}
	}
}
