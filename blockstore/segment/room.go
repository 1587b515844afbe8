package segment

import (
	"cmp"
	"context"
	"math"
	"os"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/net/fault"
)

// SetCapacity replaces Options.Capacity. With a larger capacity, new segments may be larger too. They never become
// smaller, because the room that is kept for compaction must fit the old ones.
func (s *Store) SetCapacity(bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.opts.Capacity = bytes
	s.segmentBytes.Store(max(s.segmentBytes.Load(), segmentBytes(s.opts.SegmentBytes, bytes)))
}

// segmentBytes returns the size of a segment; see Options.SegmentBytes.
func segmentBytes(wanted, capacity int64) int64 {
	if wanted == 0 {
		wanted = min(max(capacity/1024, 64<<20), 1<<30)
	}
	if capacity > 0 {
		return max(min(wanted, capacity/16), 1<<16)
	}
	return wanted
}

// FilesFor returns the number of new segments for the given bytes, in a store with the given capacity.
func FilesFor(bytes, capacity int64) int64 { return bytes/segmentBytes(0, capacity) + 1 }

// Measure returns the number and the bytes of the segments in dir, as far as it can list them.
func Measure(dir string) (files, bytes int64) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		_, ok := parseSegmentName(e.Name())
		if info, err := e.Info(); ok && err == nil {
			files++
			bytes += info.Size()
		}
	}
	return files, bytes
}

// DiskLeft returns how many bytes of the disk puts may still use. That is the free space minus Options.Reserve, and
// minus one segment, which compaction needs to free any space. A segment that is being removed counts as free. The
// result is negative if other programs have filled the disk further.
func (s *Store) DiskLeft() (int64, error) {
	if s.opts.Free == nil {
		return math.MaxInt64, nil
	}
	free, err := s.opts.Free()
	return s.FreeAfterRemoval(free) - s.opts.Reserve - s.segmentBytes.Load(), err
}

// segmentRemoval describes a segment that the store no longer counts, but whose space the file system may not show as
// free yet. That takes seconds on a busy disk. The zero value means that there is none.
type segmentRemoval struct {
	size        int64
	freeAndUsed int64 // the free space plus the bytes of all segments, before the removal
}

// FreeAfterRemoval corrects the free space that the file system shows by the segment that is being removed. Puts may
// use that space at once, because DiskLeft keeps one segment free.
func (s *Store) FreeAfterRemoval(free int64) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	missing := s.removal.freeAndUsed - s.diskBytes - free
	return free + min(max(missing, 0), s.removal.size)
}

// measureRemoval returns the segmentRemoval for a segment that the store still counts.
func (s *Store) measureRemoval(seg *segmentFile) segmentRemoval {
	if s.opts.Free == nil {
		return segmentRemoval{}
	}
	used := s.Usage().Disk // read first, so that the bytes of a concurrent put are not counted twice
	free, err := s.opts.Free()
	if err != nil {
		return segmentRemoval{}
	}
	return segmentRemoval{size: seg.size, freeAndUsed: free + used}
}

// endRemoval commits the freed space, and ends the correction by FreeAfterRemoval.
func (s *Store) endRemoval() {
	s.commitFreedSpace()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.removal = segmentRemoval{}
}

// Room returns how many more bytes of blocks the store takes in large extents. That includes the space which compaction
// frees when it is needed. A put may be refused until then. It also includes the Allowance.
func (s *Store) Room() (int64, error) {
	room, err := s.DiskLeft()
	if err != nil || room < -s.opts.Reserve/2 { // there may be no room to compact
		return 0, err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	room = min(room, s.belowCapacityLocked(), math.MaxInt64/2)
	// The last segment may be mostly alive by the time it ends. A large room has enough to spare for that.
	hasAmpleRoom := room > 32*s.segmentBytes.Load()
	for _, seg := range s.segments {
		if !seg.unreadable && (seg != s.active || hasAmpleRoom) &&
			float64(seg.liveBytes) < liveShareEager*float64(seg.size) {
			room += seg.size - seg.liveBytes
		}
	}
	return max(0, room-room/64), nil // checksums and the tags of encryption take 1.2 %
}

// PredictGain predicts by how much the deletion of spans would raise the Room of a full store. Dead bytes count only in
// segments that are worth a compaction. useful says which spans lie in such segments.
func (s *Store) PredictGain(ctx context.Context, spans []blockstore.Span) (bytes int64, useful []bool, err error) {
	freedBySegment := map[uint64]int64{}       // bytes, by segment
	entries := make([]*indexEntry, len(spans)) // nil: the store lacks the extent
	entriesAfterDelete := map[blockstore.ID]*indexEntry{}
	for i, span := range spans {
		e := entriesAfterDelete[span.Extent]
		if e == nil {
			e, err = s.lookup(span.Extent)
		}
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return 0, nil, fault.Wrap("segment gain", err)
		}
		if e == nil {
			continue
		}

		end := uint32(min(uint64(span.First)+uint64(span.Count), blockstore.MaxBlocks))
		run := blockset.Set{}.Add(blockset.Run{First: min(span.First, end), End: end})
		next := *e
		next.deadBlocks = e.coveredBlocks().Minus(e.liveBlocks().Minus(run))
		freedBySegment[e.segment] += e.neededBytes() - next.neededBytes()
		entriesAfterDelete[span.Extent] = &next
		entries[i] = e
	}

	gains := map[uint64]int64{}
	s.mu.Lock()
	for number, dead := range freedBySegment {
		if seg := s.segments[number]; seg != nil {
			gains[number] = s.reclaimableLocked(seg, seg.liveBytes-dead) - s.reclaimableLocked(seg, seg.liveBytes)
			bytes += gains[number]
		}
	}
	s.mu.Unlock()

	useful = make([]bool, len(spans))
	for i, e := range entries {
		useful[i] = e != nil && gains[e.segment] > 0
	}
	return bytes - bytes/64, useful, nil // as in Room
}

// reclaimableLocked returns the bytes that a full store frees in a segment with the given live bytes.
func (s *Store) reclaimableLocked(seg *segmentFile, live int64) int64 {
	worth := float64(live) < liveShareEager*float64(seg.size)
	if seg == s.active {
		worth = s.isWorthCompacting(live+seg.tombstoneBytes, seg.size)
	}
	if seg.unreadable || !worth {
		return 0
	}
	return seg.size - live
}

// commitFreedSpace lets a full file system count a removed segment at once, because puts may wait for its room.
func (s *Store) commitFreedSpace() {
	d, can := s.disk.(interface{ CommitFreedSpace() error })
	// The room includes the removed segment.
	if room, err := s.DiskLeft(); !can || err != nil || (room > 2*s.segmentBytes.Load() && !s.outOfRoom.Load()) {
		return
	}
	if err := d.CommitFreedSpace(); err != nil {
		s.opts.Log.Warn("segment: freed space may show late", "err", err)
	}
}

// belowCapacityLocked returns how many bytes puts may add without using the capacity that deletes and compaction depend
// on.
func (s *Store) belowCapacityLocked() int64 {
	if s.opts.Capacity == 0 {
		return math.MaxInt64
	}
	return s.opts.Capacity - 2*s.segmentBytes.Load() - s.diskBytes
}

// allowanceBytes has room for the largest save that borrows, and for smaller ones beside it.
const allowanceBytes = 32 << 20

// Allowance returns the last part of the room, which ordinary puts leave free. A small store spares only one segment.
// With large segments it grows, because borrowed bytes come back only once a tenth of a segment is dead.
func (s *Store) Allowance() int64 {
	if !s.opts.Lends {
		return 0
	}
	segment := s.segmentBytes.Load()
	return min(segment, max(allowanceBytes, segment/4))
}

// reserveSpaceAccess says how much of a store's last room a put may use.
type reserveSpaceAccess uint8

const (
	useOrdinary       reserveSpaceAccess = iota
	useAllowance                         // the allowance too
	useCompactionRoom                    // also a part of the room that is kept for compaction; see Options.Frees
)

// checkRoom returns fault.NoSpace if a put of neededBytes exceeds the capacity, or would use space that is reserved on
// the disk for other purposes. Compaction then hurries. A put that frees others may use more, but compaction keeps room
// for one segment.
func (s *Store) checkRoom(neededBytes int64, access reserveSpaceAccess) error {
	if neededBytes == 0 {
		return nil
	}
	left, err := s.DiskLeft()
	if err != nil {
		return fault.Wrap("segment put", err)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	var extraCapacity, extraDiskBytes int64
	switch access {
	case useOrdinary:
		neededBytes += s.Allowance()
	case useCompactionRoom:
		extraCapacity = s.segmentBytes.Load()
		extraDiskBytes = s.opts.Reserve / 8 * 3
	}

	switch {
	case neededBytes-extraCapacity > s.belowCapacityLocked():
		err = fault.New("segment put", fault.NoSpace, "%d of %d bytes are taken", s.diskBytes, s.opts.Capacity)
	case neededBytes-extraDiskBytes > left:
		err = fault.New("segment put", fault.NoSpace,
			"the disk's remaining space is reserved for the log and for compaction")
	default:
		return nil
	}

	s.outOfRoom.Store(true)
	s.wakeCompactorLocked()
	return err
}
