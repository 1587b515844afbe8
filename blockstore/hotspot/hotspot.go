// Package hotspot finds the parts of files or extents to which scattered reads return again and again. Such a part is
// called hot. Reading all of it at once costs less than the small reads that are likely to follow.
package hotspot

import (
	"sync"

	"github.com/hashicorp/golang-lru/v2/simplelru"
)

// Counter counts the reads of the most recently read keys. Reads that are scattered over more keys than it holds make
// none of them hot. It is safe for concurrent use.
type Counter[K comparable] struct {
	threshold int
	repeat    int

	mu        sync.Mutex
	readsLeft *simplelru.LRU[K, int] // until the key is hot
}

// NewCounter returns a Counter that holds up to keysMax keys, which must be positive. A key is hot at its read number
// threshold, and again after every repeat further reads.
func NewCounter[K comparable](keysMax, threshold, repeat int) *Counter[K] {
	readsLeft, err := simplelru.NewLRU[K, int](keysMax, nil)
	if err != nil {
		panic("hotspot: " + err.Error())
	}
	return &Counter[K]{threshold: threshold, repeat: repeat, readsLeft: readsLeft}
}

// CountRead counts a read of key, and reports whether that read makes it hot.
func (c *Counter[K]) CountRead(key K) (hot bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	left, known := c.readsLeft.Peek(key)
	if !known {
		left = c.threshold
	}

	hot = left == 1
	switch {
	case !hot:
		c.readsLeft.Add(key, left-1)
	case c.repeat == c.threshold: // an unknown key needs as many reads, so this one can make room
		c.readsLeft.Remove(key)
	default:
		c.readsLeft.Add(key, c.repeat)
	}
	return hot
}
