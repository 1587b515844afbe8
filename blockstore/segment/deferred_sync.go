package segment

import (
	"context"
	"time"

	"dfs/net/clock"
)

// A sync in the middle of a stream of bulk records costs a hard disk several seeks and flushes. So background work then
// shares the syncs that happen anyway: that of Run, and the one at the end of each segment.

const (
	// a stream has paused if no bulk record came for this many times the duration of the last sync
	lullFactor         = 10
	lullMax            = 400 * time.Millisecond
	streamPollInterval = 25 * time.Millisecond
	postponeMax        = 5 // Run updates the index after this many times SyncEvery at the latest
)

// deferredSyncTimings has the times of recent writes and syncs. Store.mu guards it.
type deferredSyncTimings struct {
	lastBulk time.Time // end of the last write of a bulk record
	lastRoll time.Time // begin of the sync that ended the previous segment
	syncTook time.Duration
}

func (t *deferredSyncTimings) isStreaming() bool {
	return time.Since(t.lastBulk) < min(lullFactor*t.syncTook, lullMax)
}

// SyncDeferred is Sync for a caller that can wait about SyncEvery.
func (s *Store) SyncDeferred(ctx context.Context) error {
	target := s.Mark()
	s.waitWhileStreaming(ctx, 2*s.opts.SyncEvery, func() bool { return s.synced < target })
	return s.syncThrough(ctx, target, false)
}

// postponeSync waits while the ends of segments sync every change within SyncEvery.
func (s *Store) postponeSync(ctx context.Context) {
	s.waitWhileStreaming(ctx, postponeMax*s.opts.SyncEvery, func() bool {
		return time.Since(s.times.lastRoll) < s.opts.SyncEvery
	})
}

// waitWhileStreaming waits while a stream goes on and more returns true, but not beyond limit. It calls more with mu
// held.
func (s *Store) waitWhileStreaming(ctx context.Context, limit time.Duration, more func() bool) {
	for began := time.Now(); time.Since(began) < limit; {
		s.mu.Lock()
		wait := s.times.isStreaming() && more()
		s.mu.Unlock()
		if !wait || !clock.Sleep(ctx, streamPollInterval) {
			return
		}
	}
}

// syncLast syncs the last segment before the next one starts. appendMu is held.
func (s *Store) syncLast() error {
	began := time.Now()
	if err := s.active.file.Sync(); err != nil {
		return s.fail(err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.syncing == nil && s.failed == nil { // of two syncs at the same time, only one gets the disk's error
		s.synced = s.seq
		s.unsynced = 0
		s.advanceDurableLocked(appendLogPosition{segment: s.active.number, offset: s.active.size})
		s.times.lastRoll = began
		s.times.syncTook = time.Since(began)
	}
	return nil
}
