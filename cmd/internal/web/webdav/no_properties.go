package webdav

import (
	"io/fs"
	"sync"
	"time"

	"dfs/net/clock"
)

const noPropertyCacheMax = 1 << 16

// inodeCtimeCacheKey names a file with its attributes at one time.
type inodeCtimeCacheKey struct {
	device, inode uint64
	ctime         int64 // in nanoseconds
}

// isSettled reports whether every further change makes a new version. The ctime never goes back, so it stays the same
// after a change by a machine whose clock is behind it.
func (k inodeCtimeCacheKey) isSettled(now time.Time) bool {
	return now.Sub(time.Unix(0, k.ctime)) > clock.SkewMax
}

// propertyNegativeCache remembers the versions of files that have no stored properties, as nearly all. Asking the
// daemon for each file would take most of the time of a listing.
type propertyNegativeCache struct {
	mu               sync.Mutex
	settledByVersion map[inodeCtimeCacheKey]bool // when it was asked; the others are asked again once they have settled
}

func (c *propertyNegativeCache) has(info fs.FileInfo, now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	v := versionOf(info)
	settled, known := c.settledByVersion[v]
	return settled || (known && !v.isSettled(now))
}

func (c *propertyNegativeCache) add(info fs.FileInfo, queriedAt time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.settledByVersion == nil || len(c.settledByVersion) >= noPropertyCacheMax {
		c.settledByVersion = map[inodeCtimeCacheKey]bool{}
	}
	v := versionOf(info)
	c.settledByVersion[v] = v.isSettled(queriedAt)
}

func (c *propertyNegativeCache) remove(info fs.FileInfo) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.settledByVersion, versionOf(info))
}
