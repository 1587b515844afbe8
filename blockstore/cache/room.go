package cache

import (
	"slices"

	"dfs/blockstore"
	"dfs/net/fault"
)

// Reasons why Keep finds no room. Both are fault.NoSpace.
var (
	ErrFull     = fault.New("cache", fault.NoSpace, "pinned files fill it")
	ErrDiskFull = fault.New("cache", fault.NoSpace, "its disk is nearly full")
)

// Hold protects the blocks of an extent from eviction, including those that come later, until Release is called as
// often.
func (c *Cache) Hold(id blockstore.ID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.holdLocked(id)
}

// Release ends one Hold.
func (c *Cache) Release(id blockstore.ID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.releaseLocked(id)
}

// BeginEvicting says that the holds from before the last stop are in place again. Until then nothing is evicted. If the
// cache is larger than Options.Size, it shrinks now, and held extents go last.
func (c *Cache) BeginEvicting() {
	c.mu.Lock()
	c.evicting = true
	victims := c.evictLocked(c.bytes-c.o.Size, 0, nil)
	for _, e := range c.extents {
		if c.bytes <= c.o.Size {
			break
		}
		victims = c.emptyLocked(e, victims)
	}
	c.mu.Unlock()
	c.remove(victims)
}

// trim evicts extents while the disk is too full.
func (c *Cache) trim() {
	spare := c.o.Spare()
	c.mu.Lock()
	victims := c.evictLocked(-spare, 0, nil)
	c.mu.Unlock()
	c.remove(victims)
}

// claim makes room for the blocks of s that are in no piece, and returns new pieces for them. The caller must write
// each of them and call finish.
func (c *Cache) claim(s blockstore.Span) (fresh []*piece, err error) {
	spare := c.o.Spare()
	c.mu.Lock()
	c.holdLocked(s.Extent)
	var need int64
	for _, gap := range gaps(c.overlapLocked(s), s) {
		p := &piece{span: gap, cipher: ownCipher, writing: make(chan struct{})}
		fresh, need = append(fresh, p), need+p.room()
	}
	idle := c.bytes - c.held
	if !c.evicting {
		idle = 0
	}
	var victims []*piece
	switch {
	case len(fresh) == 0:
	case c.bytes+need-c.o.Size > idle:
		err = ErrFull
	case need-idle > spare:
		err = ErrDiskFull
	default:
		victims = c.evictLocked(max(c.bytes+need-c.o.Size, need-spare), len(fresh), nil)
		if c.pieces+len(fresh) > c.piecesMax {
			err = ErrFull
		}
	}
	if err != nil {
		fresh = nil
	}
	for _, p := range fresh {
		c.serial++
		p.serial = c.serial
		c.holdLocked(s.Extent)
		c.insertLocked(p)
	}
	c.releaseLocked(s.Extent)
	c.mu.Unlock()
	c.remove(victims)
	return fresh, err
}

// gaps returns the parts of s that are in none of the pieces.
func gaps(pieces []*piece, s blockstore.Span) (list []blockstore.Span) {
	at := s.First
	upTo := func(block uint32) {
		if block > at {
			list = append(list, blockstore.Span{Extent: s.Extent, First: at, Count: block - at})
		}
	}
	for _, p := range pieces {
		upTo(p.span.First)
		at = end(p.span)
	}
	upTo(end(s))
	return list
}

// finish ends the writing of a piece from claim. After an error the piece is dropped. For checked see piece.
func (c *Cache) finish(p *piece, checked int64, err error) {
	c.mu.Lock()
	if err != nil {
		c.dropLocked(p)
	}
	gone := p.gone
	c.markLocked(p, checked)
	close(p.writing)
	p.writing = nil
	c.releaseLocked(p.span.Extent)
	c.mu.Unlock()
	if gone {
		c.remove([]*piece{p})
	}
}

// evictLocked drops idle extents until so many bytes are freed and so many more pieces fit. It adds their pieces to
// victims, whose files the caller must remove.
func (c *Cache) evictLocked(bytes int64, pieces int, victims []*piece) []*piece {
	for before := c.bytes; c.evicting && c.idle.Len() > 0; {
		if before-c.bytes >= bytes && c.pieces+pieces <= c.piecesMax {
			break
		}
		victims = c.emptyLocked(c.idle.Back().Value.(*entry), victims)
	}
	return victims
}

func (c *Cache) emptyLocked(e *entry, victims []*piece) []*piece {
	c.evicted.Add(e.bytes)
	victims = append(victims, e.pieces...)
	for len(e.pieces) > 0 {
		c.dropLocked(e.pieces[len(e.pieces)-1])
	}
	return victims
}

func (c *Cache) entryLocked(id blockstore.ID) *entry {
	e := c.extents[id]
	if e == nil {
		e = &entry{id: id}
		c.extents[id] = e
	}
	return e
}

func (c *Cache) holdLocked(id blockstore.ID) {
	e := c.entryLocked(id)
	if e.holds++; e.holds == 1 {
		c.held += e.bytes
		c.placeLocked(e)
	}
}

func (c *Cache) releaseLocked(id blockstore.ID) {
	e := c.extents[id]
	if e.holds--; e.holds == 0 {
		c.held -= e.bytes
		c.placeLocked(e)
	}
}

func (c *Cache) insertLocked(p *piece) {
	e := c.entryLocked(p.span.Extent)
	e.pieces = slices.Insert(e.pieces, e.after(p.span.First), p)
	c.pieces++
	c.growLocked(e, p.room())
}

// dropLocked takes p out of the index, and reports whether it was there.
func (c *Cache) dropLocked(p *piece) bool {
	if p.gone {
		return false
	}
	p.gone = true
	e := c.extents[p.span.Extent]
	i := e.after(p.span.First)
	e.pieces = slices.Delete(e.pieces, i, i+1)
	c.pieces--
	c.growLocked(e, -p.room())
	return true
}

func (c *Cache) growLocked(e *entry, bytes int64) {
	e.bytes += bytes
	c.bytes += bytes
	if e.holds > 0 {
		c.held += bytes
	}
	c.placeLocked(e)
}

// placeLocked makes an entry without holds the most recently used one, or forgets it if it has no pieces.
func (c *Cache) placeLocked(e *entry) {
	if e.place != nil {
		c.idle.Remove(e.place)
		e.place = nil
	}
	switch {
	case e.holds > 0:
	case len(e.pieces) > 0:
		e.place = c.idle.PushFront(e)
	default:
		delete(c.extents, e.id)
	}
}
