package readahead

import (
	"cmp"
	"slices"
	"sync"
)

// Loan lets a read leave bytes in the read-ahead cache, so that a mount can pass them to the kernel without a copy.
// After the read, Parts yields the whole result, and Return frees the cached bytes. The zero value is empty.
type Loan struct {
	mu    sync.Mutex // a read fills several extents at once
	cache *Cache
	parts []lentPart
}

// lentPart is a part of a step that stands for the bytes at an offset of the file.
type lentPart struct {
	off  int64
	data []byte
	step *cachedStep
}

// add lends data, the bytes of step at file offset off, until Return. The caller holds a reference to step.
func (l *Loan) add(cache *Cache, step *cachedStep, off int64, data []byte) {
	cache.mu.Lock()
	step.refs++
	cache.mu.Unlock()

	l.mu.Lock()
	defer l.mu.Unlock()
	l.cache = cache
	l.parts = append(l.parts, lentPart{off, data, step})
}

// Empty reports whether the read has put all bytes into its buffer.
func (l *Loan) Empty() bool { return len(l.parts) == 0 }

// Parts returns the result of the read at off whose buffer is p, in order. Lent parts alternate with the parts of p
// between them. They must not be changed.
func (l *Loan) Parts(off int64, p []byte) (parts [][]byte) {
	slices.SortFunc(l.parts, func(a, b lentPart) int { return cmp.Compare(a.off, b.off) })
	pos := 0
	for _, part := range l.parts {
		begin := int(part.off - off)
		parts = append(parts, p[pos:begin], part.data)
		pos = begin + len(part.data)
	}
	return append(parts, p[pos:])
}

// Return gives the lent parts back to the cache, and empties l. l may be nil.
func (l *Loan) Return() {
	if l == nil || l.Empty() {
		return
	}
	l.cache.mu.Lock()
	defer l.cache.mu.Unlock()
	for _, part := range l.parts {
		part.step.unrefLocked()
	}
	l.parts = nil
}
