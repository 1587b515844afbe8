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
	streamPauseFactor  = 10
	streamPauseMax     = 400 * time.Millisecond
	streamPollInterval = 25 * time.Millisecond
	postponeMax        = 5 // Run updates the index after this many times SyncEvery at the latest
)

// deferredSyncTimings has the times of recent writes and syncs. Store.mu guards it.
type deferredSyncTimings struct {
	lastBulkWriteAt  time.Time // end of the last write of a bulk record
	lastRollAt       time.Time // begin of the sync that ended the previous segment
	lastSyncDuration time.Duration
}

func (t *deferredSyncTimings) isStreaming() bool {
	return time.Since(t.lastBulkWriteAt) < min(streamPauseFactor*t.lastSyncDuration, streamPauseMax)
}

// SyncDeferred is Sync for a caller that can wait about SyncEvery.
func (s *Store) SyncDeferred(ctx context.Context) error {
	target := s.Mark()
	s.waitWhileStreaming(ctx, 2*s.opts.SyncEvery, func() bool { return s.syncedSeq < target })
	return s.syncThrough(ctx, target, false)
}

// postponeSync waits while the ends of segments sync every change within SyncEvery.
func (s *Store) postponeSync(ctx context.Context) {
	s.waitWhileStreaming(ctx, postponeMax*s.opts.SyncEvery, func() bool {
		return time.Since(s.syncTimings.lastRollAt) < s.opts.SyncEvery
	})
}

// waitWhileStreaming waits while a stream goes on and keepWaiting returns true, but not beyond limit. It calls that
// with mu held.
func (s *Store) waitWhileStreaming(ctx context.Context, limit time.Duration, keepWaiting func() bool) {
	for began := time.Now(); time.Since(began) < limit; {
		s.mu.Lock()
		wait := s.syncTimings.isStreaming() && keepWaiting()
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
	if s.syncDone == nil && s.stopErr == nil { // of two syncs at the same time, only one gets the disk's error
		s.syncedSeq = s.seq
		s.unsyncedBytes = 0
		s.advanceDurableLocked(appendLogPosition{segment: s.active.number, offset: s.active.size})
		s.syncTimings.lastRollAt = began
		s.syncTimings.lastSyncDuration = time.Since(began)
	}
	return nil
}
