package cache

import (
	"container/list"
	"slices"

	"dfs/blockstore"
	"dfs/net/clock"
	"dfs/net/fault"
)

// Reasons why Ensure finds no room. Both are fault.NoSpace.
var (
	ErrFull     = fault.New("cache", fault.NoSpace, "pinned files fill it")
	ErrDiskFull = fault.New("cache", fault.NoSpace, "its disk is nearly full")
)

// evictionRank is the order of eviction.
type evictionRank int

const (
	rankIdle    evictionRank = iota // no pin needs it
	rankLoose                       // see HoldLoosely
	rankWritten                     // see AddWritten
	rankHeld                        // never evicted: it has a Hold, or is busy
)

// evictionTier is the entries of one rank.
type evictionTier struct {
	lru   list.List // of *extentEntry: those that can be evicted, the most recently used first
	bytes int64
}

// Hold protects the blocks of an extent from eviction, including those that come later, until Release is called as
// often.
func (c *Cache) Hold(id blockstore.ID) { c.adjustHolds(id, 1, 0) }

// Release ends one Hold.
func (c *Cache) Release(id blockstore.ID) { c.adjustHolds(id, -1, 0) }

// HoldLoosely is like Hold, but the blocks give way to extents with a Hold, and to AddWritten. Unverified tells of
// that.
func (c *Cache) HoldLoosely(id blockstore.ID) { c.adjustHolds(id, 0, 1) }

// ReleaseLoose ends one HoldLoosely.
func (c *Cache) ReleaseLoose(id blockstore.ID) { c.adjustHolds(id, 0, -1) }

func (c *Cache) adjustHolds(id blockstore.ID, holds, looseHolds int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entryLocked(id)
	e.holds += holds
	e.looseHolds += looseHolds
	e.pinWaitDeadline = 0
	c.rerankLocked(e)
}

// Capacity returns how many bytes the cache can have now. A full disk makes that less than Options.Size.
func (c *Cache) Capacity() int64 {
	spareBytes := c.opts.Spare()
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.usedBytes + min(c.opts.Size-c.usedBytes, spareBytes)
}

// BeginEvicting says that the holds from before the last stop are in place again. Until then nothing is evicted. If the
// cache is larger than Options.Size, it shrinks now, and held extents go last.
func (c *Cache) BeginEvicting() {
	c.mu.Lock()
	c.evictionEnabled = true
	victims := c.evictLocked(c.usedBytes-c.opts.Size, 0, rankWritten)
	for _, e := range c.extents {
		if c.usedBytes <= c.opts.Size {
			break
		}
		victims = c.evictExtentLocked(e, victims)
	}
	c.mu.Unlock()
	c.removeFiles(victims)
}

// trim evicts extents while the disk is too full.
func (c *Cache) trim() {
	spare := c.opts.Spare()
	c.mu.Lock()
	c.expireLocked()
	victims := c.evictLocked(-spare, 0, rankIdle)
	c.mu.Unlock()
	c.removeFiles(victims)
}

// reserve makes room for the blocks of s that are in no piece, and returns new pieces for them. The caller must write
// each of them and call finishWrite. It evicts extents up to the given rank.
func (c *Cache) reserve(s blockstore.Span, maxEvictRank evictionRank) (newPieces []*cachedSpan, err error) {
	spare := c.opts.Spare()
	c.mu.Lock()
	c.expireLocked()

	// While the extent is busy, the eviction below cannot take its own pieces.
	c.addPendingWritesLocked(s.Extent, 1)

	var neededBytes int64
	for _, gap := range findGaps(c.overlappingLocked(s), s) {
		p := &cachedSpan{span: gap, cipher: newPieceCipher, writeDone: make(chan struct{})}
		newPieces = append(newPieces, p)
		neededBytes += p.diskBytes()
	}

	var evictableBytes int64
	for r := rankIdle; c.evictionEnabled && r <= maxEvictRank; r++ {
		evictableBytes += c.tiers[r].bytes
	}

	var victims []*cachedSpan
	switch {
	case len(newPieces) == 0:
	case c.usedBytes+neededBytes-c.opts.Size > evictableBytes:
		err = ErrFull
	case neededBytes-evictableBytes > spare:
		err = ErrDiskFull
	default:
		victims = c.evictLocked(max(c.usedBytes+neededBytes-c.opts.Size, neededBytes-spare), len(newPieces),
			maxEvictRank)
		if c.pieceCount+len(newPieces) > c.piecesMax {
			err = ErrFull
		}
	}
	if err != nil {
		newPieces = nil
	}

	for _, p := range newPieces {
		c.lastSerial++
		p.serial = c.lastSerial
		c.addPendingWritesLocked(s.Extent, 1)
		c.insertLocked(p)
	}

	c.addPendingWritesLocked(s.Extent, -1)
	c.mu.Unlock()
	c.removeFiles(victims)
	return newPieces, err
}

// findGaps returns the parts of s that are in none of the pieces.
func findGaps(pieces []*cachedSpan, s blockstore.Span) (gaps []blockstore.Span) {
	next := s.First
	addGapUpTo := func(block uint32) {
		if block > next {
			gaps = append(gaps, blockstore.Span{Extent: s.Extent, First: next, Count: block - next})
		}
	}
	for _, p := range pieces {
		addGapUpTo(p.span.First)
		next = spanEnd(p.span)
	}
	addGapUpTo(spanEnd(s))
	return gaps
}

// finishWrite ends the writing of a piece from reserve. After an error the piece is dropped. For verifiedModTime see
// cachedSpan.
func (c *Cache) finishWrite(p *cachedSpan, verifiedModTime int64, err error) {
	c.mu.Lock()
	if err != nil {
		c.dropLocked(p)
	}
	gone := p.dropped
	c.markVerifiedLocked(p, verifiedModTime)
	close(p.writeDone)
	p.writeDone = nil
	c.addPendingWritesLocked(p.span.Extent, -1)
	c.mu.Unlock()
	if gone {
		c.removeFiles([]*cachedSpan{p})
	}
}

// evictLocked drops extents up to a rank until the given bytes are freed and the given pieces fit. It returns their
// pieces, whose files the caller must remove.
func (c *Cache) evictLocked(bytes int64, pieces int, maxRank evictionRank) (victims []*cachedSpan) {
	goal := c.usedBytes - max(0, bytes)
	for r := rankIdle; c.evictionEnabled && r <= maxRank; r++ {
		for order := &c.tiers[r].lru; order.Len() > 0 && (c.usedBytes > goal || c.pieceCount+pieces > c.piecesMax); {
			victims = c.evictExtentLocked(order.Back().Value.(*extentEntry), victims)
			if r == rankLoose {
				clock.Wake(c.unverifiedSignal)
			}
		}
	}
	return victims
}

func (c *Cache) evictExtentLocked(e *extentEntry, victims []*cachedSpan) []*cachedSpan {
	c.evictedBytes.Add(e.bytes)
	victims = append(victims, e.pieces...)
	for len(e.pieces) > 0 {
		c.dropLocked(e.pieces[len(e.pieces)-1])
	}
	return victims
}

func (c *Cache) entryLocked(id blockstore.ID) *extentEntry {
	e := c.extents[id]
	if e == nil {
		e = &extentEntry{id: id}
		c.extents[id] = e
	}
	return e
}

func (c *Cache) addPendingWritesLocked(id blockstore.ID, change int) {
	e := c.entryLocked(id)
	e.pendingWrites += change
	c.rerankLocked(e)
}

func (c *Cache) insertLocked(p *cachedSpan) {
	e := c.entryLocked(p.span.Extent)
	e.pieces = slices.Insert(e.pieces, e.searchPiece(p.span.First), p)
	c.pieceCount++
	c.growLocked(e, p.diskBytes())
}

// dropLocked takes p out of the index, and reports whether it was there.
func (c *Cache) dropLocked(p *cachedSpan) bool {
	if p.dropped {
		return false
	}
	p.dropped = true
	e := c.extents[p.span.Extent]
	i := e.searchPiece(p.span.First)
	e.pieces = slices.Delete(e.pieces, i, i+1)
	c.pieceCount--
	c.growLocked(e, -p.diskBytes())
	return true
}

func (c *Cache) growLocked(e *extentEntry, bytes int64) {
	e.bytes += bytes
	c.usedBytes += bytes
	c.tiers[e.rank].bytes += bytes
	c.rerankLocked(e)
}

// rerankLocked makes an entry the most recently used one of its rank, or forgets it if it has neither pieces nor holds.
func (c *Cache) rerankLocked(e *extentEntry) {
	if e.lruElem != nil {
		c.tiers[e.rank].lru.Remove(e.lruElem)
		e.lruElem = nil
	}

	c.tiers[e.rank].bytes -= e.bytes
	switch {
	case e.holds > 0 || e.pendingWrites > 0:
		e.rank = rankHeld
	case e.looseHolds > 0:
		e.rank = rankLoose
	case e.pinWaitDeadline != 0:
		e.rank = rankWritten
	default:
		e.rank = rankIdle
	}
	c.tiers[e.rank].bytes += e.bytes

	switch {
	case e.rank == rankHeld:
	case len(e.pieces) > 0:
		e.lruElem = c.tiers[e.rank].lru.PushFront(e)
	case e.rank != rankLoose:
		delete(c.extents, e.id)
	}
}
