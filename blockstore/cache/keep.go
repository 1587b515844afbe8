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
	return coverage(c.overlapLocked(s), s)
}

// FetchFunc fills dst with the blocks of s from the peers.
type FetchFunc func(ctx context.Context, s blockstore.Span, dst []byte) error

// Keep makes all blocks of s sound. It reads those that are present, and fetches those that are missing or damaged. It
// does nothing if the extent has no hold. Errors: those of fetch and of the disk, ErrFull and ErrDiskFull.
func (c *Cache) Keep(ctx context.Context, s blockstore.Span, fetch FetchFunc) error {
	for {
		c.mu.Lock()
		e := c.extents[s.Extent]
		held := e != nil && e.holds+e.looseHolds > 0
		evict := idle
		if held && e.holds > 0 {
			evict = written
		}
		pieces := slices.Clone(c.overlapLocked(s))
		_, sound := coverage(pieces, s)
		c.mu.Unlock()

		if !held || sound == s.Count {
			return nil
		}

		for _, p := range pieces {
			if err := c.check(ctx, p); err != nil {
				return err
			}
		}

		fresh, err := c.claim(s, evict)
		for _, p := range fresh {
			var checked int64
			if err == nil {
				checked, err = c.fill(ctx, p, fetch)
			}
			c.finish(p, checked, err)
		}
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
	}
}

// fill fetches, writes and syncs a new piece. For checked see piece.
func (c *Cache) fill(ctx context.Context, p *cachedSpan, fetch FetchFunc) (checked int64, err error) {
	data := bufpool.Get(int(p.span.Bytes()))
	defer bufpool.Put(data)
	if err := fetch(ctx, p.span, data); err != nil {
		return 0, err
	}
	if err := c.write(p, data); err != nil {
		return 0, err
	}
	if err := c.sync(p); err != nil {
		c.failed.Add(1)
		return 0, disk.Error("cache", err)
	}
	return c.modified(p)
}

// check makes a piece sound, or drops it if it is damaged.
func (c *Cache) check(ctx context.Context, p *cachedSpan) error {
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
	checked, err := c.modified(p)
	if err == nil {
		err = c.sync(p)
	}
	if err == nil {
		err = c.read(p, p.span, data)
	}
	if err != nil {
		if c.distrust(p, err) {
			return nil
		}
		return disk.Error("cache", err)
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.markLocked(p, checked)
	return nil
}

func (c *Cache) markLocked(p *cachedSpan, checked int64) {
	p.checked = checked
	c.unsynced = c.unsynced || checked != 0
}

// distrust is called when p could not be read, and reports whether it has left the cache. It stays unless the error
// proves damage: the process may only lack file descriptors.
func (c *Cache) distrust(p *cachedSpan, err error) (gone bool) {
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
		c.remove([]*cachedSpan{p})
	}
	if wasSound {
		clock.Wake(c.doubted)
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

	err := disk.Dir(c.o.Dir).Sync()
	if err != nil {
		c.Doubt()
	}
	return disk.Error("cache", err)
}

// Doubted returns a channel that gets a value after pieces have ceased to be sound. It is for one receiver.
func (c *Cache) Doubted() <-chan struct{} { return c.doubted }

// Doubt makes Keep read every piece again.
func (c *Cache) Doubt() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range c.extents {
		for _, p := range e.pieces {
			p.checked = 0
		}
	}
	clock.Wake(c.doubted)
}

// DoubtChanged is Doubt for the pieces whose files were removed or written by others. It reads no file.
func (c *Cache) DoubtChanged(ctx context.Context) error {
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
		if now, _ := c.modified(p); now != checked { // Keep meets the same error
			c.mu.Lock()
			p.checked = 0
			c.mu.Unlock()
			clock.Wake(c.doubted)
		}
	}
	return nil
}
