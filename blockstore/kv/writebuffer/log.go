package writebuffer

import "math"

// SourceLog is the log from which the transactions come. Its indexes are their versions.
type SourceLog interface {
	// FirstUnsynced returns the lowest index that a power cut could take from the log. It must not block.
	FirstUnsynced() uint64
	// SyncUpTo returns when FirstUnsynced is above index.
	SyncUpTo(index uint64) error
}

// GateOnLog keeps each transaction from the store below until log has synced it, because that store may make it
// durable at any moment. Only a full buffer, a large transaction, Drain, Flush and Close wait for such a sync.
func (s *Store) GateOnLog(log SourceLog) {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	s.log = log
}

// syncedLog is a SourceLog that syncs each entry before it is applied.
type syncedLog struct{}

var _ SourceLog = syncedLog{}

func (syncedLog) FirstUnsynced() uint64 { return math.MaxUint64 }
func (syncedLog) SyncUpTo(uint64) error { return nil }
