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

// Has returns how many blocks of s are in the cache, and how many of these are sound: read or written whole by this
// process, and synced. Sound blocks survive a power cut once Sync has returned.
func (c *Cache) Has(s blockstore.Span) (present, sound uint32) {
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
		evict := rankIdle
		if held && e.holds > 0 {
			evict = rankWritten
		}
		pieces := slices.Clone(c.overlappingLocked(s))
		_, sound := coverage(pieces, s)
		c.mu.Unlock()

		if !held || sound == s.Count {
			return nil
		}

		for _, p := range pieces {
			if err := c.verifyPiece(ctx, p); err != nil {
				return err
			}
		}

		fresh, err := c.reserve(s, evict)
		for _, p := range fresh {
			var checked int64

			// After an error the remaining pieces are not fetched, but each still needs its finishWrite.
			if err == nil {
				checked, err = c.fetchPiece(ctx, p, fetch)
			}
			c.finishWrite(p, checked, err)
		}
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
	}
}

// fetchPiece fetches, writes and syncs a new piece. For checked see cachedSpan.
func (c *Cache) fetchPiece(ctx context.Context, p *cachedSpan, fetch FetchFunc) (checked int64, err error) {
	data := bufpool.Get(int(p.span.Bytes()))
	defer bufpool.Put(data)
	if err := fetch(ctx, p.span, data); err != nil {
		return 0, err
	}
	if err := c.writePiece(p, data); err != nil {
		return 0, err
	}
	if err := c.syncPiece(p); err != nil {
		c.failed.Add(1)
		return 0, disk.WrapError("cache", err)
	}
	return c.modTime(p)
}

// verifyPiece makes a piece sound, or drops it if it is damaged.
func (c *Cache) verifyPiece(ctx context.Context, p *cachedSpan) error {
	c.mu.Lock()
	writing := p.writing
	c.mu.Unlock()
	if writing != nil && !clock.Await(ctx, writing) {
		return ctx.Err()
	}

	c.mu.Lock()
	done := p.gone || p.checked != 0
	c.mu.Unlock()
	if done {
		return nil
	}

	data := bufpool.Get(int(p.span.Bytes()))
	defer bufpool.Put(data)

	// The time is read before the bytes, so that ReverifyChanged notices a write in between.
	checked, err := c.modTime(p)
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
	c.markVerifiedLocked(p, checked)
	return nil
}

func (c *Cache) markVerifiedLocked(p *cachedSpan, checked int64) {
	p.checked = checked
	c.unsynced = c.unsynced || checked != 0
}

// handleReadError is called when p could not be read, and reports whether it has left the cache. It stays unless the
// error proves damage: the process may only lack file descriptors.
func (c *Cache) handleReadError(p *cachedSpan, err error) (gone bool) {
	damage := errors.Is(err, fault.Corrupt) || errors.Is(err, fs.ErrNotExist) || errors.Is(err, io.EOF) ||
		oserr.Is(err, syscall.EIO)

	c.mu.Lock()
	evicted := p.gone
	wasSound := p.checked != 0
	p.checked = 0
	if damage {
		c.dropLocked(p)
	}
	c.mu.Unlock()
	if evicted {
		return true
	}

	c.damaged.Add(1)
	c.warn("a file of the cache cannot be read; its bytes come from the other peers", err)
	if damage {
		c.removeFiles([]*cachedSpan{p})
	}
	if wasSound {
		clock.Wake(c.recheck)
	}
	return damage
}

// Sync makes the names of the sound pieces durable.
func (c *Cache) Sync(ctx context.Context) error {
	select {
	case c.syncing <- struct{}{}:
		defer func() { <-c.syncing }()
	case <-ctx.Done():
		return ctx.Err()
	}

	c.mu.Lock()
	due := c.unsynced
	c.unsynced = false
	c.mu.Unlock()
	if !due {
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
func (c *Cache) Unverified() <-chan struct{} { return c.recheck }

// ReverifyAll makes Ensure read every piece again.
func (c *Cache) ReverifyAll() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range c.extents {
		for _, p := range e.pieces {
			p.checked = 0
		}
	}
	clock.Wake(c.recheck)
}

// ReverifyChanged is ReverifyAll for the pieces whose files were removed or written by others. It reads no file.
func (c *Cache) ReverifyChanged(ctx context.Context) error {
	sound := map[*cachedSpan]int64{}
	c.mu.Lock()
	for _, e := range c.extents {
		for _, p := range e.pieces {
			if p.checked != 0 {
				sound[p] = p.checked
			}
		}
	}
	c.mu.Unlock()

	for p, checked := range sound {
		if err := ctx.Err(); err != nil {
			return err
		}
		if now, _ := c.modTime(p); now != checked { // Ensure meets the same error
			c.mu.Lock()
			p.checked = 0
			c.mu.Unlock()
			clock.Wake(c.recheck)
		}
	}
	return nil
}
