package segment

import (
	"bytes"
	"context"
	"slices"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/net/bufpool"
	"dfs/net/fault"
)

// The small extents of one write are neighbours twice: their records in a segment, and their entries in the index,
// because an ID begins with its millisecond. So one read or scan finds many of them.
const (
	joinGapMax   = 16 << 10  // records that are at most this far apart share a read
	joinBytesMax = 256 << 10 // limit on that read

	idTimeBytes = 6  // length of the time in an ID
	scanIDsMin  = 8  // for fewer IDs, single lookups cost less than a scan
	scanFactor  = 16 // a scan visits at most this many entries for each ID that it seeks
)

var _ blockstore.BatchLender = (*Store)(nil)

// LendBatch implements blockstore.BatchLender.
func (s *Store) LendBatch(ctx context.Context, spans []blockstore.StoredSpan, use blockstore.BatchFunc) error {
	ids := make([]blockstore.ID, len(spans))
	for i := range spans {
		ids[i] = spans[i].Extent
	}
	entries, err := s.lookupAll(ids)
	if err != nil {
		return blockstore.LendEach(ctx, s, spans, use) // some entries may still be readable
	}

	buf := bufpool.Get(joinBytesMax)
	defer bufpool.Put(buf)
	for i := 0; i < len(spans); {
		if err := ctx.Err(); err != nil {
			return fault.WrapKind("segment get", fault.Canceled, err)
		}

		n, records := s.readNeighbours(entries[i:], buf)
		first := entries[i]
		for end := i + n; i < end; i++ {
			if records != nil {
				record := records[entries[i].offset-first.offset:]
				if data, sums, ok := s.spanInRecord(spans[i], entries[i], record); ok {
					use(i, data, sums, nil)
					continue
				}
			}

			// A read by itself follows a record that has moved, and finds the right error.
			data := make([]byte, spans[i].StoredBytes())
			sums, err := blockstore.GetWithSums(ctx, s, spans[i], data)
			use(i, data, sums, err)
		}
	}
	return nil
}

// readNeighbours reads into buf the first record of entries, and those after it that lie close behind it. It returns
// their number, at least 1, and the bytes from the first to the last. These are nil if it has not read them.
func (s *Store) readNeighbours(entries []*indexEntry, buf []byte) (n int, records []byte) {
	first := entries[0]
	if first == nil {
		return 1, nil
	}

	end := first.offset
	for _, e := range entries {
		if e == nil || e.segment != first.segment || e.offset < end || e.offset > end+joinGapMax {
			break
		}
		h := e.header()
		if h.size() > readWholeMax || e.offset+h.size()-first.offset > int64(len(buf)) {
			break
		}
		end = e.offset + h.size()
		n++
	}
	if n == 0 {
		return 1, nil
	}

	seg := s.acquire(first.segment)
	if seg == nil {
		return n, nil
	}
	defer s.release(seg)
	records = buf[:end-first.offset]
	if readAt(seg, records, first.offset) != nil {
		return n, nil
	}
	return n, records
}

// spanInRecord returns the blocks of a span and their sums, if the record of e is sound and has them.
func (s *Store) spanInRecord(
	span blockstore.StoredSpan, e *indexEntry, record []byte,
) (data []byte, sums []blockstore.Sum, ok bool) {
	want := blockset.Run{First: span.First, End: span.First + span.Count}
	if !span.IsPossible() || span.Sealed != e.sealed || !e.readableBlocks().Covers(want) ||
		(e.sealed && span.Span != span.Runs(e.blocks)) {
		return nil, nil, false
	}

	h, sums, err := s.decodeHead(record, span.Extent, e)
	if err != nil {
		return nil, nil, false
	}
	first := e.heldBlocks().Rank(span.First)
	return record[h.dataOffset()+h.lenOf(first):][:span.StoredBytes()], sums[first : first+span.Count], true
}

// lookupAll is lookup for many extents. It adds nothing to the cache of entries.
func (s *Store) lookupAll(ids []blockstore.ID) ([]*indexEntry, error) {
	entries := make([]*indexEntry, len(ids))
	unknown := make([]int, 0, len(ids)) // indexes of ids
	s.mu.Lock()
	for i, id := range ids {
		var known bool
		entries[i], known = s.entryInMemoryLocked(id)
		if !known {
			unknown = append(unknown, i)
		}
	}
	s.mu.Unlock()

	slices.SortFunc(unknown, func(a, b int) int { return bytes.Compare(ids[a][:], ids[b][:]) })
	for len(unknown) > 0 {
		millisecond := ids[unknown[0]][:idTimeBytes]
		n := 1
		for n < len(unknown) && bytes.HasPrefix(ids[unknown[n]][:], millisecond) {
			n++
		}
		group := unknown[:n]
		unknown = unknown[n:]

		var err error
		if len(group) >= scanIDsMin {
			if group, err = s.scanIndex(ids, group, entries); err != nil {
				return nil, err
			}
		}
		for _, i := range group {
			entries[i], err = s.readIndexEntry(ids[i])
			if err != nil {
				return nil, err
			}
		}
	}
	return entries, nil
}

// scanIndex sets entries[i] for the indexes in group, whose IDs are sorted and of one millisecond. It gives up if it
// meets too many other entries, and returns the indexes that it has not reached.
func (s *Store) scanIndex(ids []blockstore.ID, group []int, entries []*indexEntry) (rest []int, err error) {
	r := s.index.At(newestVersion)
	defer r.Close()

	from := entryKey(ids[group[0]])
	budget := scanFactor * len(group)
	var decodeErr error
	err = r.Scan(from[:len(entryPrefix)+idTimeBytes], from, func(key, value []byte) bool {
		for ; len(group) > 0 && decodeErr == nil; group = group[1:] {
			order := bytes.Compare(ids[group[0]][:], key[len(entryPrefix):])
			if order > 0 {
				break
			}
			if order == 0 {
				entries[group[0]], decodeErr = decodeEntry(value)
			}
		}
		budget--
		return len(group) > 0 && budget > 0 && decodeErr == nil
	})
	if err == nil {
		err = decodeErr
	}

	if budget > 0 {
		group = nil // the index has no further entry of this millisecond
	}
	return group, s.reportBadIndex(fault.Wrap("segment index", err))
}
