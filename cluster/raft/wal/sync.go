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
	// syncMu is held during each sync of records, because the system may report a failure to only one of two
	// concurrent syncs of a file. It also keeps a segment open during its sync. It is locked before mu.
	syncMu  clock.Mutex
	syncErr error // the first failed sync; guarded by syncMu

	mu                    sync.Mutex
	writtenPos, syncedPos writePosition // equal if nothing waits for a sync
}

// writePosition is the position after a write.
type writePosition struct {
	seg       *segment
	end       int64
	lastIndex uint64 // the index of the newest entry
}

// recordWrite records that the bytes between from and to are written, and wait for a sync.
func (u *unsyncedRecords) recordWrite(from, to writePosition) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.writtenPos == u.syncedPos {
		u.syncedPos = from
	}
	u.writtenPos = to
}

func (u *unsyncedRecords) positions() (written, synced writePosition) {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.writtenPos, u.syncedPos
}

// Sync makes all batches durable that were saved with SyncLater before the call. Further ones may be saved meanwhile. A
// failure is permanent.
func (l *Log) Sync() error {
	l.unsynced.syncMu.Lock()
	defer l.unsynced.syncMu.Unlock()
	return l.unsynced.syncLocked()
}

// SyncUpTo is like Sync, but does nothing unless an entry up to index is unsynced.
func (l *Log) SyncUpTo(index uint64) error {
	if index < l.FirstUnsynced() {
		return nil
	}
	l.unsynced.syncMu.Lock()
	defer l.unsynced.syncMu.Unlock()
	if index < l.FirstUnsynced() {
		return nil
	}
	return l.unsynced.syncLocked()
}

// syncLocked syncs the records that are written by now, if any need it. The caller holds syncMu.
func (u *unsyncedRecords) syncLocked() error {
	written, synced := u.positions()
	if u.syncErr != nil || written == synced {
		return u.syncErr
	}
	if err := written.seg.file.Sync(); err != nil {
		u.syncErr = disk.WrapError("log sync", err)
		return u.syncErr
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.syncedPos = written
	return nil
}

// FirstUnsynced returns the index of the first entry that is written and not synced, or AllSynced.
func (l *Log) FirstUnsynced() uint64 {
	written, synced := l.unsynced.positions()
	if written.lastIndex == synced.lastIndex {
		return AllSynced
	}
	return synced.lastIndex + 1
}

// updateSyncedOffset copies the result of the last Sync into its segment, so that the next records state it. Only the
// writing goroutine may call it.
func (l *Log) updateSyncedOffset() {
	if _, synced := l.unsynced.positions(); synced.seg != nil {
		synced.seg.syncedOffset = max(synced.seg.syncedOffset, synced.end)
	}
}

// MarkSynced appends a record which states that all earlier records were synced. A later damage to the newest records
// can then be told from a torn tail. The record itself makes no promise, so it is not synced. Call MarkSynced when
// nothing is being saved. Close calls it too.
func (l *Log) MarkSynced() error {
	if l.failure != nil {
		return l.failure
	}

	l.updateSyncedOffset()
	seg := l.segs[len(l.segs)-1]

	// One marker is enough. And it can be written only when all earlier records are on disk, because that is what it
	// states.
	if l.syncMarkerWritten || len(l.buf) > 0 || seg.end != seg.syncedOffset {
		return nil
	}

	h := l.hard
	rec := appendRecord(nil, recordPosition{seg.seq, seg.end}, seg.syncedOffset, kindHard, h.appendTo)
	if seg.end+int64(len(rec)) > seg.size {
		return nil // the next segment's head will state it
	}

	if err := seg.file.WriteAll(seg.end, rec); err != nil {
		l.failure = disk.WrapError("log marker", err)
		return l.failure
	}
	seg.end += int64(len(rec))
	l.syncMarkerWritten = true
	return nil
}
