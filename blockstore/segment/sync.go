package segment

import (
	"context"
	"maps"
	"sync"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/net/fault"
)

// indexLag is how many changed extents the index may lack. A Sync that finds more also updates the index.
const indexLag = 2048

// Sync implements blockstore.Store. All callers that arrive during a sync share the next one. The index is updated
// separately.
func (s *Store) Sync(ctx context.Context) error { return s.sync(ctx, false) }

// PutSynced implements blockstore.SyncPutter.
func (s *Store) PutSynced(ctx context.Context, extents ...blockstore.Extent) error {
	if err := s.checkAndPut(ctx, extents, true); err != nil {
		return err
	}
	return s.sync(ctx, false)
}

// checkpoint is Sync, and also waits for the index.
func (s *Store) checkpoint(ctx context.Context) error { return s.sync(ctx, true) }

func (s *Store) sync(ctx context.Context, withIndex bool) error {
	return s.syncThrough(ctx, s.Mark(), withIndex)
}

// syncThrough returns when the records up to the sequence number target are durable.
func (s *Store) syncThrough(ctx context.Context, target uint64, withIndex bool) error {
	if err := ctx.Err(); err != nil {
		return fault.WrapKind("segment sync", fault.Canceled, err)
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	// A sync that is already running may have begun before target, so the condition is checked again after each one.
	for s.stopErr == nil && (s.syncedSeq < target || (withIndex && s.indexedSeq < target)) {
		if s.syncDone == nil {
			done := make(chan struct{})
			s.syncDone = done
			indexBehind := len(s.pendingUpdates) > indexLag
			s.mu.Unlock()
			err := s.syncOnce(withIndex || indexBehind)
			s.mu.Lock()
			s.syncDone = nil
			close(done)
			// do not wait for an index that has no room on the disk
			if err != nil || (withIndex && s.syncedSeq >= target) {
				return err
			}
			continue
		}

		wait := s.syncDone
		s.mu.Unlock()
		select {
		case <-wait:
		case <-ctx.Done():
		}
		s.mu.Lock()
		if ctx.Err() != nil {
			return fault.WrapKind("segment sync", fault.Canceled, ctx.Err())
		}
	}
	return s.stopErr
}

// syncOnce makes everything appended so far durable. It syncs the file and then, if withIndex is set, writes the index.
// After a failure of either the store stays read-only: the kernel may have dropped the pages, and a second sync would
// succeed without them. But a write of the index that fails only for lack of space is tried again later. Nothing is
// lost meanwhile: the stream has every change, and memory keeps those that the index lacks.
func (s *Store) syncOnce(withIndex bool) error {
	s.mu.Lock()
	seg := s.active
	if seg == nil {
		s.syncedSeq = s.seq
		s.indexedSeq = s.seq
		s.mu.Unlock()
		return nil
	}

	seg.refs++
	to := appendLogPosition{seg.number, seg.size, s.seq}
	victim := s.compactingSegment
	dirty := s.syncedSeq < s.seq || s.repairedTail

	// Lookups find these changes in flushingUpdates until the index has them.
	if withIndex {
		s.flushingUpdates = s.pendingUpdates
		s.pendingUpdates = pendingIndexUpdates{}
	}
	s.unsyncedBytes = 0
	s.mu.Unlock()

	var err, indexErr error
	began := time.Now()
	if dirty {
		err = seg.file.Sync()
	}
	took := time.Since(began)

	// The index must not refer to bytes that the disk lacks, so it is written only after a good sync.
	if err == nil && withIndex {
		indexErr = s.flushIndex(s.flushingUpdates, to, victim)
	}
	s.release(seg)

	if indexErr != nil && fault.KindOf(indexErr) != fault.NoSpace {
		err = indexErr
	}
	if err != nil || indexErr != nil {
		s.restoreUnflushed()
	}
	if err != nil {
		return s.fail(err)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.syncedSeq = to.seq
	if dirty {
		s.syncTimings.lastSyncDuration = took
	}
	s.advanceDurableLocked(to)
	if withIndex && indexErr == nil {
		s.flushingUpdates = pendingIndexUpdates{}
		s.entryCache.generation++
		s.indexedSeq = to.seq
	}
	return nil
}

// advanceDurableLocked records that all records before a place are on disk. Syncs may end in a different order than
// they began.
func (s *Store) advanceDurableLocked(to appendLogPosition) {
	if to.segment > s.durablePos.segment || (to.segment == s.durablePos.segment && to.offset > s.durablePos.offset) {
		s.durablePos = to
	}
}

// DurableBlocks returns the live blocks that survive a crash of the machine: none, if the extent's record may not be on
// disk.
func (s *Store) DurableBlocks(ctx context.Context, id blockstore.ID) (live blockset.Set, err error) {
	err = s.withRecord(ctx, "segment safe", id, func(_ *segmentFile, e *indexEntry) error {
		s.mu.Lock()
		defer s.mu.Unlock()
		if e.segment < s.durablePos.segment || (e.segment == s.durablePos.segment && e.offset < s.durablePos.offset) {
			live = e.liveBlocks()
		}
		return nil
	})
	return live, err
}

// restoreUnflushed restores changes that could not be written to the index, so that reads still find them.
func (s *Store) restoreUnflushed() {
	s.mu.Lock()
	defer s.mu.Unlock()

	// The changes in pendingUpdates are newer, so they overwrite the others.
	maps.Copy(s.flushingUpdates, s.pendingUpdates)
	s.pendingUpdates = s.flushingUpdates
	s.flushingUpdates = pendingIndexUpdates{}
}

// syncIfBacklog syncs when too many changes wait for it.
func (s *Store) syncIfBacklog(ctx context.Context) error {
	s.mu.Lock()
	backlog := len(s.pendingUpdates) > pendingMax || s.unsyncedBytes > unsyncedMax
	s.mu.Unlock()
	if backlog {
		return s.checkpoint(ctx)
	}
	return nil
}

// Run syncs changes after SyncEvery and compacts, until ctx ends.
func (s *Store) Run(ctx context.Context) error {
	for _, id := range s.partlyUnreadable {
		s.opts.OnBad(id)
	}

	var loops sync.WaitGroup
	loops.Go(func() { s.compactLoop(ctx) })
	loops.Go(func() { s.readAheadLoop(ctx) })
	loops.Go(func() { s.persistLoop(ctx) })
	loops.Go(func() { s.completeList(ctx) })

	for syncs := 1; ctx.Err() == nil; syncs++ {
		select {
		case <-ctx.Done():
		case <-s.opts.After(s.opts.SyncEvery):
			if syncs%syncsPerRemovalCheck == 0 {
				s.failIfRemoved()
			}
			s.postponeSync(ctx)
			if err := s.checkpoint(ctx); err != nil && s.Failed() != nil {
				<-ctx.Done() // the error was logged; the store does not retry
			}
		}
	}
	loops.Wait()
	return nil
}
