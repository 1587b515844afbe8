package segment

import (
	"context"
	"slices"

	"dfs/net/fault"
)

// Purge makes compaction remove the segments that have plain bytes of deleted extents, however few they are. It returns
// the number of segments with plain extents, deleted or not: repeat it until there are none.
func (s *Store) Purge(ctx context.Context) (plainSegments int, err error) {
	if err := s.endActive(); err != nil {
		return 0, err
	}

	s.mu.Lock()
	var closedSegments []*segmentFile
	for _, seg := range s.segments {
		if seg != s.active {
			seg.refs++
			closedSegments = append(closedSegments, seg)
		}
	}
	s.mu.Unlock()
	slices.SortFunc(closedSegments, func(x, y *segmentFile) int { return int(x.number) - int(y.number) })
	for _, seg := range closedSegments {
		if err == nil {
			var plain, dead bool
			plain, dead, err = s.findPlainExtents(ctx, seg)
			if plain {
				plainSegments++
			}
			s.mu.Lock()
			seg.mustPurge = dead
			s.mu.Unlock()
		}
		if rerr := s.release(seg); err == nil {
			err = rerr
		}
	}

	s.mu.Lock()
	s.wakeCompactorLocked()
	s.mu.Unlock()
	return plainSegments, err
}

// endActive begins a new segment unless the last one is empty.
func (s *Store) endActive() error {
	s.appendMu.Lock()
	defer s.appendMu.Unlock()
	if err := s.checkUsable(); err != nil {
		return err
	}
	s.mu.Lock()
	empty := s.active == nil || s.active.size == 0
	s.mu.Unlock()
	if empty {
		return nil
	}
	return s.nextSegment()
}

// findPlainExtents reports whether seg has plain extents, and whether any of them was deleted or moved, at least in
// part.
func (s *Store) findPlainExtents(ctx context.Context, seg *segmentFile) (hasPlain, hasDeadPlain bool, err error) {
	_, _, err = s.scan(seg, 0, scanOptions{skipUnreadable: true}, func(r *scannedRecord) error {
		if r.kind == kindTombstone || r.key != 0 {
			return fault.WrapKind("segment purge", fault.Canceled, ctx.Err())
		}
		hasPlain = true
		e, err := s.lookup(r.extent)
		hasDeadPlain = hasDeadPlain || (err == nil &&
			(e == nil || e.segment != seg.number || e.offset != r.offset || e.liveBlocks().Len() < r.heldBlocks))
		return err
	})
	return hasPlain, hasDeadPlain, err
}
