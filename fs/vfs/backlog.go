package vfs

import (
	"slices"
	"sync"
	"time"

	"dfs/net/clock"
)

const (
	backlogTarget      = 750 * time.Millisecond // for flushing the backlog; its commits need the rest of a second
	slowFlushThreshold = time.Second            // a flush that takes longer shows that the limit is too high
	backlogFloor       = 256 << 10              // the limit while the rate is unknown, and the lowest one
	// more would fill the buffers, and writes would flush one file at a time
	backlogMax     = 48 << 20
	backlogGrowth  = 16               // the limit is at most this multiple of the bytes that were measured
	backlogRateTTL = 10 * time.Second // an older rate may be that of another network
)

// delayedFlushThrottle counts the bytes of delayed flushes, and learns how many of them the peers take in about a
// second. Its lock is the innermost one.
type delayedFlushThrottle struct {
	mu            sync.Mutex
	entries       []*delayedFlushCharge         // in the order of their closes
	newestByNode  map[*node]*delayedFlushCharge // of each file, until it ends
	bytes         int64                         // of all entries
	storedBytes   int64                         // bytes that delayed flushes have stored so far
	limit         int64
	measuredAt    time.Time
	backlogShrank clock.ChangeBroadcaster
}

// delayedFlushCharge accounts for one delayed flush, from the close until the end of the flush.
type delayedFlushCharge struct {
	bytes         int64
	closedAt      time.Time
	storedAtClose int64 // delayedFlushThrottle.storedBytes at the close
	ended         bool

	// These are closedAt and storedAtClose of the oldest entry at the close, which may be this one.
	oldestClosedAt      time.Time
	oldestStoredAtClose int64
}

func (t *delayedFlushThrottle) add(n *node, bytes int64, now time.Time) *delayedFlushCharge {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.newestByNode == nil {
		t.newestByNode = map[*node]*delayedFlushCharge{}
	}
	if now.Sub(t.measuredAt) > backlogRateTTL {
		t.limit = backlogFloor
	}

	entry := &delayedFlushCharge{bytes: bytes, closedAt: now, storedAtClose: t.storedBytes}
	t.entries = append(t.entries, entry)
	t.newestByNode[n] = entry
	entry.oldestClosedAt = t.entries[0].closedAt
	entry.oldestStoredAtClose = t.entries[0].storedAtClose
	t.bytes += bytes
	return entry
}

// resize changes the bytes that the delayed flush of n has to store, if there is such a flush.
func (t *delayedFlushThrottle) resize(n *node, bytes int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if d := t.newestByNode[n]; d != nil {
		t.bytes += bytes - d.bytes
		d.bytes = bytes
	}
}

// noteFlushed removes files that were flushed together. The rate since the first of their closes corrects the limit.
// That rate is too low if programs had little to write, so only a late flush lowers the limit.
func (t *delayedFlushThrottle) noteFlushed(files []closedFileAwaitingFlush, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range files {
		c.backlogEntry.ended = true
		t.bytes -= c.backlogEntry.bytes
		t.storedBytes += c.backlogEntry.bytes
		if t.newestByNode[c.node] == c.backlogEntry {
			delete(t.newestByNode, c.node)
		}
	}
	t.entries = slices.DeleteFunc(t.entries, func(d *delayedFlushCharge) bool { return d.ended })

	first := files[0].backlogEntry
	elapsed := now.Sub(first.closedAt)
	newLimit := bytesInTargetTime(t.storedBytes-first.storedAtClose, elapsed)
	if newLimit >= t.limit { // a quick flush may have seen the end of older ones, whose bytes took much longer
		newLimit = max(t.limit, min(newLimit,
			bytesInTargetTime(t.storedBytes-first.oldestStoredAtClose, now.Sub(first.oldestClosedAt))))
	}
	if newLimit >= t.limit || elapsed > slowFlushThreshold {
		t.limit = min(max(newLimit, backlogFloor), backlogMax)
	}

	t.measuredAt = now
	t.backlogShrank.Send()
}

// bytesInTargetTime returns the bytes that the peers take in backlogTarget, at the given rate.
func bytesInTargetTime(bytes int64, took time.Duration) int64 {
	return int64(float64(bytes) * float64(backlogTarget) / float64(max(took, backlogTarget/backlogGrowth)))
}

// isHalfFull reports whether flushes should start at once, so that closes need not wait.
func (t *delayedFlushThrottle) isHalfFull() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.bytes > t.limit/2
}

// isOversized reports whether a file of the given size exceeds the limit by itself.
func (t *delayedFlushThrottle) isOversized(bytes int64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return bytes > t.limit
}

// shouldOvertake reports whether a file of the given size is small, and would queue behind an oversized one.
func (t *delayedFlushThrottle) shouldOvertake(bytes int64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return bytes <= backlogFloor && t.bytes > t.limit &&
		slices.ContainsFunc(t.entries, func(d *delayedFlushCharge) bool { return d.bytes > t.limit })
}

// closeBlocker returns nil if the close of n may return. Otherwise ask again when the channel is closed.
func (t *delayedFlushThrottle) closeBlocker(n *node, now time.Time) <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.newestByNode[n] == nil || (t.bytes <= t.limit && now.Sub(t.entries[0].closedAt) <= slowFlushThreshold) {
		return nil
	}
	return t.backlogShrank.C()
}
