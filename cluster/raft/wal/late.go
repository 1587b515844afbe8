package wal

import (
	"math"
	"sync"

	"dfs/blockstore/disk"
	"dfs/net/clock"
)

// AllSynced is the result of FirstUnsynced if no entry waits for a sync.
const AllSynced = math.MaxUint64

// unsyncedRecords tracks the records that wait for a sync. They are all in the newest segment, because a segment is
// synced before the next one begins.
type unsyncedRecords struct {
	// syncing is held during each sync of records, and is locked before mu. Of two concurrent syncs of a file, the
	// system may tell only one of a failure. It also keeps a segment open during its sync.
	syncing clock.Mutex
	failed  error // guarded by syncing

	mu              sync.Mutex
	written, synced writePosition // equal if nothing waits for a sync
}

// writePosition is the position after a write.
type writePosition struct {
	seg  *segment
	end  int64
	last uint64 // the index of the newest entry
}

// recordWrite records a write between two positions.
func (u *unsyncedRecords) recordWrite(from, to writePosition) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.written == u.synced {
		u.synced = from
	}
	u.written = to
}

func (u *unsyncedRecords) positions() (written, synced writePosition) {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.written, u.synced
}

// Sync makes the batches with SyncLater durable that were saved before the call. Further ones may be saved meanwhile. A
// failure is permanent.
func (l *Log) Sync() error {
	l.late.syncing.Lock()
	defer l.late.syncing.Unlock()
	return l.late.syncLocked()
}

// SyncUpTo is Sync, but does nothing unless an entry up to index needs it.
func (l *Log) SyncUpTo(index uint64) error {
	if index < l.FirstUnsynced() {
		return nil
	}
	l.late.syncing.Lock()
	defer l.late.syncing.Unlock()
	if index < l.FirstUnsynced() {
		return nil
	}
	return l.late.syncLocked()
}

func (u *unsyncedRecords) syncLocked() error {
	written, synced := u.positions()
	if u.failed != nil || written == synced {
		return u.failed
	}
	if err := written.seg.file.Sync(); err != nil {
		u.failed = disk.WrapError("log sync", err)
		return u.failed
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.synced = written
	return nil
}

// FirstUnsynced returns the index of the first entry that is written and not synced, or AllSynced.
func (l *Log) FirstUnsynced() uint64 {
	written, synced := l.late.positions()
	if written.last == synced.last {
		return AllSynced
	}
	return synced.last + 1
}

// updateSyncedOffset lets the next records state how far their segment is synced by now.
func (l *Log) updateSyncedOffset() {
	if _, synced := l.late.positions(); synced.seg != nil {
		synced.seg.synced = max(synced.seg.synced, synced.end)
	}
}
