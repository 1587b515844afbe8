package segment

import (
	"container/list"
	"context"
	"sync"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/disk"
	"dfs/net/bufpool"
	"dfs/net/fault"
)

// Get implements blockstore.Store. It reads only the requested blocks if their sums are cached. Otherwise it also
// reads the sums, or a small record as a whole.
func (s *Store) Get(ctx context.Context, span blockstore.Span, p []byte) error {
	return s.get(ctx, span, p, func(sums []blockstore.Sum) error { return blockstore.Verify(p, sums) })
}

// GetRaw implements blockstore.RawReader. It does not verify the blocks.
func (s *Store) GetRaw(ctx context.Context, span blockstore.Span, p []byte, sums []blockstore.Sum) error {
	return s.get(ctx, span, p, func(stored []blockstore.Sum) error {
		copy(sums, stored)
		return nil
	})
}

// Lend implements blockstore.BlockLender. It reads large spans past the page cache, unless they are in it (DESIGN.md).
func (s *Store) Lend(
	ctx context.Context, span blockstore.Span, p []byte, use func([]byte, []blockstore.Sum) error,
) error {
	return s.withSpan(ctx, span, p, func(seg *segmentFile, e *indexEntry) error {
		if s.lendUncached(seg, span, e, len(p), use) {
			return nil
		}
		return s.readSpan(seg, span, e, p, func(sums []blockstore.Sum) error { return use(p, sums) })
	})
}

// lendUncached reports whether use has accepted n bytes that were read past the page cache. If use refuses them, the
// caller reads them again through the page cache before it reports rot. After a disk failure, the page cache may have
// good bytes that the disk lacks.
func (s *Store) lendUncached(
	seg *segmentFile, span blockstore.Span, e *indexEntry, n int, use func([]byte, []blockstore.Sum) error,
) (accepted bool) {
	f, supported := seg.file.(disk.UncachedReader)
	if !supported || span.Bytes() < largeReadBytes {
		return false
	}
	sums, err := s.readSums(seg, span.Extent, e) // first, because they lie before the blocks
	if err != nil {
		return false
	}
	first := e.heldBlocks().Rank(span.First)
	h := e.header()
	bufpool.WithContiguous(n+disk.AlignSlack, func(b []byte) {
		data, ok := f.ReadUncached(b, e.offset+h.dataOffset()+h.lenOf(first), n)
		accepted = ok && use(data, sums[first:first+span.Count]) == nil
	})
	return accepted
}

// get fills p and passes the sums of its blocks to useSums.
func (s *Store) get(ctx context.Context, span blockstore.Span, p []byte, useSums func([]blockstore.Sum) error) error {
	return s.withSpan(ctx, span, p, func(seg *segmentFile, e *indexEntry) error {
		return s.readSpan(seg, span, e, p, useSums)
	})
}

// withSpan calls read with the record that has a span, if p suits the span.
func (s *Store) withSpan(
	ctx context.Context, span blockstore.Span, p []byte, read func(*segmentFile, *indexEntry) error,
) error {
	const op = "segment get"
	if err := span.Check(p); err != nil {
		return err
	}

	want := blockset.Run{First: span.First, End: span.First + span.Count}
	found := false
	err := s.withRecord(ctx, op, span.Extent, func(seg *segmentFile, e *indexEntry) error {
		if found = e.readableBlocks().Covers(want); !found {
			return nil
		}
		if err := span.CheckRead(p, e.blocks, e.sealed); err != nil {
			return err
		}
		return read(seg, e)
	})
	if err == nil && !found {
		return fault.New(op, fault.NotExist, "%v", span)
	}
	return err
}

// withRecord calls fn with an extent's entry and the segment of its record. It does not call fn when the extent is
// unknown or the segment is lost.
func (s *Store) withRecord(
	ctx context.Context, op string, id blockstore.ID, fn func(*segmentFile, *indexEntry) error,
) error {
	var last *indexEntry
	for {
		if err := ctx.Err(); err != nil {
			return fault.WrapKind(op, fault.Canceled, err)
		}

		e, err := s.lookup(id)
		// The entry may be outdated if compaction has just moved the record. If the same segment is missing twice, it
		// is lost.
		if err != nil || e == nil || (last != nil && last.segment == e.segment) {
			return err
		}

		seg := s.acquire(e.segment)
		if seg == nil {
			last = e
			if s.isClosed() {
				return s.checkUsable()
			}
			continue
		}

		err = fn(seg, e)
		s.release(seg)
		return fault.Wrap(op, err)
	}
}

func (s *Store) isClosed() bool { return fault.KindOf(s.checkUsable()) == fault.Closed }

// readWholeMax is the largest size of a record that is read in one piece when its sums are needed too.
const readWholeMax = 64 << 10

func (s *Store) readSpan(
	seg *segmentFile, span blockstore.Span, e *indexEntry, p []byte, useSums func([]blockstore.Sum) error,
) error {
	s.queueReadAhead(seg, span, e)
	first := e.heldBlocks().Rank(span.First)
	h := e.header()
	dataOffset := e.offset + h.dataOffset() + h.lenOf(first)

	sums, cached := s.sums.get(recordAddr{e.segment, e.offset})
	if !cached && h.size() <= readWholeMax {
		b := make([]byte, h.size())
		if readAt(seg, b, e.offset) == nil {
			var err error
			if sums, err = s.decodeSums(b[:headerSize+h.metaLen()], span.Extent, e); err != nil {
				return err
			}
			copy(p, b[dataOffset-e.offset:])
			return useSums(sums[first : first+span.Count])
		}
		// The unreadable part of the record may lie outside the requested blocks.
	}

	if !cached {
		var err error
		if sums, err = s.readSums(seg, span.Extent, e); err != nil {
			return err
		}
	}

	if err := readAt(seg, p, dataOffset); err != nil {
		return err
	}
	return useSums(sums[first : first+span.Count])
}

// readAt fills b. Unreadable bytes count as rotten, because in both cases another replica is needed.
func readAt(seg *segmentFile, b []byte, off int64) error {
	if n, err := seg.file.ReadAt(b, off); n < len(b) {
		return fault.WrapKind("segment read", fault.Corrupt, err)
	}
	return nil
}

// dropPageCache drops a range from the page cache, where the system supports that, so that the next read comes from the
// disk. It does nothing for the last segment, nor after the disk has failed: bytes that could not be written, or can
// no longer be read, may exist only in the page cache.
func (s *Store) dropPageCache(seg *segmentFile, off, n int64) {
	s.mu.Lock()
	keep := seg == s.active || s.stopErr != nil
	s.mu.Unlock()
	if f, ok := seg.file.(disk.PageCacheHinter); ok && !keep {
		f.DropPages(off, n)
	}
}

// readSums returns the sums of the record's blocks, from the cache or the disk.
func (s *Store) readSums(seg *segmentFile, id blockstore.ID, e *indexEntry) ([]blockstore.Sum, error) {
	if sums, cached := s.sums.get(recordAddr{e.segment, e.offset}); cached {
		return sums, nil
	}
	h := e.header()
	b := make([]byte, headerSize+h.metaLen())
	if err := readAt(seg, b, e.offset); err != nil {
		return nil, err
	}
	return s.decodeSums(b, id, e)
}

// decodeSums returns only the sums from decodeHead, and caches them.
func (s *Store) decodeSums(b []byte, id blockstore.ID, e *indexEntry) ([]blockstore.Sum, error) {
	_, sums, err := s.decodeHead(b, id, e)
	if err == nil {
		s.sums.add(recordAddr{e.segment, e.offset}, sums)
	}
	return sums, err
}

// recordAddr identifies a record.
type recordAddr struct {
	segment uint64
	offset  int64
}

// checksumCache keeps the sums of the most recently used records, up to a number of bytes. Callers share the slices and
// must not change them.
type checksumCache struct {
	mu     sync.Mutex
	limit  int64
	bytes  int64
	order  *list.List // most recently used first
	byAddr map[recordAddr]*list.Element
}

type checksumCacheEntry struct {
	addr recordAddr
	sums []blockstore.Sum
}

func (c *checksumCacheEntry) bytes() int64 { return 128 + 4*int64(len(c.sums)) }

func newChecksumCache(limit int64) *checksumCache {
	return &checksumCache{limit: limit, order: list.New(), byAddr: map[recordAddr]*list.Element{}}
}

func (c *checksumCache) get(addr recordAddr) ([]blockstore.Sum, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	el := c.byAddr[addr]
	if el == nil {
		return nil, false
	}
	c.order.MoveToFront(el)
	return el.Value.(*checksumCacheEntry).sums, true
}

func (c *checksumCache) add(addr recordAddr, sums []blockstore.Sum) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byAddr[addr] != nil {
		return
	}
	item := &checksumCacheEntry{addr, sums}
	c.byAddr[addr] = c.order.PushFront(item)
	for c.bytes += item.bytes(); c.bytes > c.limit; {
		old := c.order.Remove(c.order.Back()).(*checksumCacheEntry)
		delete(c.byAddr, old.addr)
		c.bytes -= old.bytes()
	}
}
