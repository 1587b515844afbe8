package segment

import (
	"context"
	"time"

	"dfs/blockstore/kv"
	"dfs/net/clock"
)

// A power cut takes the part of the index that is not in its tables yet. Opening then reads the header of each later
// record, which costs a seek unless the records are small.
const (
	persistCheckInterval = 10 * time.Second
	persistIdleRecords   = 16   // an idle store persists its index if it lacks this many records
	persistBulkRecords   = 1000 // a busy store does so after this many large records
)

// persistLoop makes the index durable whenever that saves many seeks, until ctx ends.
func (s *Store) persistLoop(ctx context.Context) {
	index, ok := s.index.(kv.Flusher)
	if !ok {
		return
	}

	var persistedSeq, lastIndexedSeq uint64 // sequence numbers; an earlier process may have persisted nothing
	var grownBytes int64
	size := s.Usage().Disk
	for clock.Sleep(ctx, persistCheckInterval) {
		s.mu.Lock()
		indexed := s.indexedSeq
		grownBytes += max(0, s.diskBytes-size)
		size = s.diskBytes
		s.mu.Unlock()

		unpersisted := indexed - persistedSeq

		// The store is idle if the index has not advanced since the last check.
		if (indexed == lastIndexedSeq && unpersisted >= persistIdleRecords) ||
			(unpersisted >= persistBulkRecords && grownBytes >= persistBulkRecords*bulkBytes) {
			if err := index.Flush(ctx); err != nil { // the segments have every change
				s.opts.Log.Debug("segment: cannot persist the index", "err", err)
			}
			persistedSeq = indexed
			grownBytes = 0
		}
		lastIndexedSeq = indexed
	}
}
