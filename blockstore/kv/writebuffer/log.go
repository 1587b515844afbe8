package writebuffer

import "math"

// WriteAheadLogSyncer is the log from which the transactions come. Its indexes are their versions.
type WriteAheadLogSyncer interface {
	// FirstUnsynced returns the lowest index that a power cut could take from the log. It must not block.
	FirstUnsynced() uint64
	// SyncUpTo returns when FirstUnsynced is above index.
	SyncUpTo(index uint64) error
}

// GateOnLog keeps each transaction from the store below until log has synced it, because that store may make it
// durable at any moment. Only a full buffer, a large transaction, Drain, Flush and Close wait for such a sync.
func (s *Store) GateOnLog(log WriteAheadLogSyncer) {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	s.log = log
}

// noopLogSyncer is a WriteAheadLogSyncer that syncs each entry before it is applied.
type noopLogSyncer struct{}

var _ WriteAheadLogSyncer = noopLogSyncer{}

func (noopLogSyncer) FirstUnsynced() uint64 { return math.MaxUint64 }
func (noopLogSyncer) SyncUpTo(uint64) error { return nil }
