package vfs

import (
	"slices"
	"sync"
	"time"

	"dfs/net/clock"
)

// The backlog is the bytes of closed files whose flush is delayed (flush_delayed.go). A recall or a stop must wait for
// them, so the backlog is limited to what the peers store in about a second. Beyond the limit, closes wait.

const (
	backlogTarget      = 750 * time.Millisecond // time in which the peers shall store it; the commits need the rest
	slowFlushThreshold = time.Second            // a flush that takes longer shows that the limit is too high
	backlogFloor       = 256 << 10              // the limit while the rate is unknown, and the lowest one
	// backlogMax is the highest limit. More would fill the buffers, and writes would flush one file at a time.
	backlogMax     = 48 << 20
	backlogGrowth  = 16               // the limit is at most this multiple of the bytes that were measured
	backlogRateTTL = 10 * time.Second // an older rate may be that of another network
)

// flushBacklog counts the bytes of delayed flushes, and derives their limit from the measured rate of the peers. No
// other mutex is taken under mu.
type flushBacklog struct {
	mu            sync.Mutex
	entries       []*backlogEntry         // in the order of their closes
	newestByNode  map[*node]*backlogEntry // each file's newest entry, until its flush ends
	bytes         int64                   // sum of all entries
	storedBytes   int64                   // bytes that delayed flushes have stored so far
	limit         int64                   // for bytes; closes wait beyond it
	measuredAt    time.Time               // when the rate was last measured
	backlogShrank clock.ChangeBroadcaster
}

// backlogEntry accounts for one delayed flush, from the close until the end of the flush.
type backlogEntry struct {
	bytes         int64
	closedAt      time.Time
	storedAtClose int64 // flushBacklog.storedBytes at the close
	ended         bool

	// These are closedAt and storedAtClose of the oldest entry at the close, which may be this one.
	oldestClosedAt      time.Time
	oldestStoredAtClose int64
}

// add returns a new entry for the delayed flush of n. If the measured rate is too old, the limit starts anew.
func (b *flushBacklog) add(n *node, bytes int64, now time.Time) *backlogEntry {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.newestByNode == nil {
		b.newestByNode = map[*node]*backlogEntry{}
	}
	if now.Sub(b.measuredAt) > backlogRateTTL {
		b.limit = backlogFloor
	}

	entry := &backlogEntry{bytes: bytes, closedAt: now, storedAtClose: b.storedBytes}
	b.entries = append(b.entries, entry)
	b.newestByNode[n] = entry
	entry.oldestClosedAt = b.entries[0].closedAt
	entry.oldestStoredAtClose = b.entries[0].storedAtClose
	b.bytes += bytes
	return entry
}

// resize changes the bytes that the delayed flush of n has to store, if there is such a flush.
func (b *flushBacklog) resize(n *node, bytes int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if e := b.newestByNode[n]; e != nil {
		b.bytes += bytes - e.bytes
		e.bytes = bytes
	}
}

// noteFlushed removes the entries of files that were flushed together, and adapts the limit to the rate since the first
// of their closes. That rate is too low if programs had little to write, so only a slow flush lowers the limit.
func (b *flushBacklog) noteFlushed(files []closedFile, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, c := range files {
		c.backlogEntry.ended = true
		b.bytes -= c.backlogEntry.bytes
		b.storedBytes += c.backlogEntry.bytes
		if b.newestByNode[c.node] == c.backlogEntry {
			delete(b.newestByNode, c.node)
		}
	}
	b.entries = slices.DeleteFunc(b.entries, func(e *backlogEntry) bool { return e.ended })

	first := files[0].backlogEntry
	elapsed := now.Sub(first.closedAt)
	newLimit := bytesInTargetTime(b.storedBytes-first.storedAtClose, elapsed)
	if newLimit >= b.limit { // a quick flush may have seen the end of older ones, whose bytes took much longer
		newLimit = max(b.limit, min(newLimit,
			bytesInTargetTime(b.storedBytes-first.oldestStoredAtClose, now.Sub(first.oldestClosedAt))))
	}
	if newLimit >= b.limit || elapsed > slowFlushThreshold {
		b.limit = min(max(newLimit, backlogFloor), backlogMax)
	}

	b.measuredAt = now
	b.backlogShrank.Send()
}

// bytesInTargetTime returns the bytes that the peers take in backlogTarget, at the given rate.
func bytesInTargetTime(bytes int64, took time.Duration) int64 {
	return int64(float64(bytes) * float64(backlogTarget) / float64(max(took, backlogTarget/backlogGrowth)))
}

// isHalfFull reports whether flushes should start at once, so that closes need not wait.
func (b *flushBacklog) isHalfFull() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.bytes > b.limit/2
}

// isOversized reports whether a file of the given size exceeds the limit by itself.
func (b *flushBacklog) isOversized(bytes int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return bytes > b.limit
}

// shouldOvertake reports whether a file of the given size is small, and would queue behind an oversized one.
func (b *flushBacklog) shouldOvertake(bytes int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return bytes <= backlogFloor && b.bytes > b.limit &&
		slices.ContainsFunc(b.entries, func(e *backlogEntry) bool { return e.bytes > b.limit })
}

// closeBlocker returns nil if the close of n may return: its flush has ended, or the backlog is neither too large nor
// too old. Otherwise it returns a channel that is closed when the caller should ask again.
func (b *flushBacklog) closeBlocker(n *node, now time.Time) <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.newestByNode[n] == nil || (b.bytes <= b.limit && now.Sub(b.entries[0].closedAt) <= slowFlushThreshold) {
		return nil
	}
	return b.backlogShrank.C()
}
