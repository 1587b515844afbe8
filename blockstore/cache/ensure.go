package cache

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"slices"
	"syscall"

	"dfs/blockstore"
	"dfs/blockstore/disk"
	"dfs/net/bufpool"
	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
)

// Has returns how many blocks of s are in the cache, and how many of these are verified (sound): read or written whole
// by this process, and synced. Sound blocks survive a power cut once Sync has returned.
func (c *Cache) Has(s blockstore.Span) (present, verified uint32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return coverage(c.overlappingLocked(s), s)
}

// FetchFunc fills dst with the blocks of s from the peers.
type FetchFunc func(ctx context.Context, s blockstore.Span, dst []byte) error

// Ensure makes all blocks of s sound. It reads those that are present, and fetches those that are missing or damaged.
// It does nothing if the extent has no hold. Errors: those of fetch and of the disk, ErrFull and ErrDiskFull.
func (c *Cache) Ensure(ctx context.Context, s blockstore.Span, fetch FetchFunc) error {
	for {
		c.mu.Lock()
		e := c.extents[s.Extent]
		held := e != nil && e.holds+e.looseHolds > 0
		maxEvictRank := rankIdle
		if held && e.holds > 0 {
			maxEvictRank = rankWritten
		}
		pieces := slices.Clone(c.overlappingLocked(s))
		_, verified := coverage(pieces, s)
		c.mu.Unlock()

		if !held || verified == s.Count {
			return nil
		}

		for _, p := range pieces {
			if err := c.verifyPiece(ctx, p); err != nil {
				return err
			}
		}

		newPieces, err := c.reserve(s, maxEvictRank)
		for _, p := range newPieces {
			var verifiedModTime int64

			// After an error the remaining pieces are not fetched, but each still needs its finishWrite.
			if err == nil {
				verifiedModTime, err = c.fetchPiece(ctx, p, fetch)
			}
			c.finishWrite(p, verifiedModTime, err)
		}
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
	}
}

// fetchPiece fetches, writes and syncs a new piece. For verifiedModTime see cachedSpan.
func (c *Cache) fetchPiece(ctx context.Context, p *cachedSpan, fetch FetchFunc) (verifiedModTime int64, err error) {
	data := bufpool.Get(int(p.span.Bytes()))
	defer bufpool.Put(data)
	if err := fetch(ctx, p.span, data); err != nil {
		return 0, err
	}
	if err := c.writePiece(p, data); err != nil {
		return 0, err
	}
	if err := c.syncPiece(p); err != nil {
		c.failedWrites.Add(1)
		return 0, disk.WrapError("cache", err)
	}
	return c.modTime(p)
}

// verifyPiece makes a piece sound, or drops it if it is damaged.
func (c *Cache) verifyPiece(ctx context.Context, p *cachedSpan) error {
	c.mu.Lock()
	writing := p.writeDone
	c.mu.Unlock()
	if writing != nil && !clock.Await(ctx, writing) {
		return ctx.Err()
	}

	c.mu.Lock()
	done := p.dropped || p.verifiedModTime != 0
	c.mu.Unlock()
	if done {
		return nil
	}

	data := bufpool.Get(int(p.span.Bytes()))
	defer bufpool.Put(data)

	// The time is read before the bytes, so that ReverifyChanged notices a write in between.
	verifiedModTime, err := c.modTime(p)
	if err == nil {
		err = c.syncPiece(p)
	}
	if err == nil {
		err = c.readPiece(p, p.span, data)
	}
	if err != nil {
		if c.handleReadError(p, err) {
			return nil
		}
		return disk.WrapError("cache", err)
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.markVerifiedLocked(p, verifiedModTime)
	return nil
}

func (c *Cache) markVerifiedLocked(p *cachedSpan, verifiedModTime int64) {
	p.verifiedModTime = verifiedModTime
	c.needsDirSync = c.needsDirSync || verifiedModTime != 0
}

// handleReadError is called when p could not be read, and reports whether it has left the cache. It stays unless the
// error proves damage: the process may only lack file descriptors.
func (c *Cache) handleReadError(p *cachedSpan, err error) (gone bool) {
	isDamaged := errors.Is(err, fault.Corrupt) || errors.Is(err, fs.ErrNotExist) || errors.Is(err, io.EOF) ||
		oserr.Is(err, syscall.EIO)

	c.mu.Lock()
	evicted := p.dropped
	wasVerified := p.verifiedModTime != 0
	p.verifiedModTime = 0
	if isDamaged {
		c.dropLocked(p)
	}
	c.mu.Unlock()
	if evicted {
		return true
	}

	c.damagedPieces.Add(1)
	c.warn("a file of the cache cannot be read; its bytes come from the other peers", err)
	if isDamaged {
		c.removeFiles([]*cachedSpan{p})
	}
	if wasVerified {
		clock.Wake(c.unverifiedSignal)
	}
	return isDamaged
}

// Sync makes the names of the sound pieces durable.
func (c *Cache) Sync(ctx context.Context) error {
	select {
	case c.syncSlot <- struct{}{}:
		defer func() { <-c.syncSlot }()
	case <-ctx.Done():
		return ctx.Err()
	}

	c.mu.Lock()
	needsSync := c.needsDirSync
	c.needsDirSync = false
	c.mu.Unlock()
	if !needsSync {
		return nil
	}

	err := disk.Dir(c.opts.Dir).Sync()

	// It is unknown which names were lost, so no piece counts as sound any more.
	if err != nil {
		c.ReverifyAll()
	}
	return disk.WrapError("cache", err)
}

// Unverified returns a channel that gets a value after pieces have ceased to be sound. It is for one receiver.
func (c *Cache) Unverified() <-chan struct{} { return c.unverifiedSignal }

// ReverifyAll makes Ensure read every piece again.
func (c *Cache) ReverifyAll() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range c.extents {
		for _, p := range e.pieces {
			p.verifiedModTime = 0
		}
	}
	clock.Wake(c.unverifiedSignal)
}

// ReverifyChanged is ReverifyAll for the pieces whose files were removed or written by others. It reads no file.
func (c *Cache) ReverifyChanged(ctx context.Context) error {
	verifiedModTimes := map[*cachedSpan]int64{}
	c.mu.Lock()
	for _, e := range c.extents {
		for _, p := range e.pieces {
			if p.verifiedModTime != 0 {
				verifiedModTimes[p] = p.verifiedModTime
			}
		}
	}
	c.mu.Unlock()

	for p, checked := range verifiedModTimes {
		if err := ctx.Err(); err != nil {
			return err
		}
		if now, _ := c.modTime(p); now != checked { // Ensure meets the same error
			c.mu.Lock()
			p.verifiedModTime = 0
			c.mu.Unlock()
			clock.Wake(c.unverifiedSignal)
		}
	}
	return nil
}
