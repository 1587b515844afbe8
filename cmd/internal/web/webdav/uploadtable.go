package webdav

import (
	"crypto/sha256"
	"slices"
	"sync"
	"time"
)

// Limits of each login and link, for uploads without a request under way. Those that have waited longest go first.
const (
	pausedUploadsMax = 64 // each has an open file, and takes room in the drive
	pausedRetention  = time.Hour
	endedUploadsMax  = 4096
	endedRetention   = 7 * 24 * time.Hour // a phone may fall asleep just before its answer
)

// uploadTable keeps uploads between their requests.
type uploadTable struct {
	mu        sync.Mutex
	byVisitor map[string][]*uploadTableEntry // in the order of their last use
}

type uploadTableEntry struct {
	resumableUpload // while it has no requests, the table's mutex guards it
	key             [sha256.Size]byte
	activeRequests  int
	lastUsed        time.Time
}

// acquire finds or adds an upload. It stays at least until release is called.
func (t *uploadTable) acquire(
	visitor string, key [sha256.Size]byte, now func() time.Time,
) (_ *resumableUpload, release func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byVisitor == nil {
		t.byVisitor = map[string][]*uploadTableEntry{}
	}

	entries := t.byVisitor[visitor]
	u := &uploadTableEntry{key: key}
	hasKey := func(other *uploadTableEntry) bool { return other.key == key }
	if i := slices.IndexFunc(entries, hasKey); i >= 0 {
		u = entries[i]
	} else {
		t.byVisitor[visitor] = append(entries, u)
	}

	u.activeRequests++
	return &u.resumableUpload, func() {
		leftAt := now()
		t.mu.Lock()
		u.activeRequests--
		u.lastUsed = leftAt
		t.byVisitor[visitor] = append(slices.DeleteFunc(t.byVisitor[visitor], hasKey), u)
		dropped := t.trim(visitor, leftAt)
		t.mu.Unlock()
		releaseAll(dropped)
	}
}

// expire frees the uploads that have waited too long.
func (t *uploadTable) expire(now time.Time) {
	var dropped []*uploadTableEntry
	t.mu.Lock()
	for visitor := range t.byVisitor {
		dropped = append(dropped, t.trim(visitor, now)...)
	}
	t.mu.Unlock()
	releaseAll(dropped)
}

// trim removes a visitor's uploads that are beyond the limits, and returns them.
func (t *uploadTable) trim(visitor string, now time.Time) (dropped []*uploadTableEntry) {
	entries := t.byVisitor[visitor]
	paused := 0
	ended := 0

	// The most recently used uploads come first, so the limits drop those that have waited longest.
	for i, u := range slices.Backward(entries) {
		if u.activeRequests > 0 {
			continue
		}

		count := &paused
		limit := pausedUploadsMax
		retention := pausedRetention
		if u.ended {
			count = &ended
			limit = endedUploadsMax
			retention = endedRetention
		}

		*count++
		if *count > limit || now.Sub(u.lastUsed) > retention {
			dropped = append(dropped, u)
			entries = slices.Delete(entries, i, i+1)
		}
	}

	t.byVisitor[visitor] = entries
	if len(entries) == 0 {
		delete(t.byVisitor, visitor)
	}
	return dropped
}

func releaseAll(uploads []*uploadTableEntry) {
	for _, u := range uploads {
		u.release()
	}
}
