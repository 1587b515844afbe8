package segment

import (
	"context"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/net/fault"
)

const mendTries = 8 // attempts while deletes and compaction change the extent

// Mend implements blockstore.Mender. It appends a new record with the patch and the other live blocks of the extent,
// and points the index to it. The old record stays until its segment is compacted.
func (s *Store) Mend(ctx context.Context, patch blockstore.RepairPatch) error {
	const op = "segment mend"
	if err := patch.Check(); err != nil {
		return err
	}

	for range mendTries {
		if err := ctx.Err(); err != nil {
			return fault.WrapKind(op, fault.Canceled, err)
		}

		var rec *pendingRecord
		err := s.withRecord(ctx, op, patch.ID, func(seg *segmentFile, e *indexEntry) error {
			rec = s.patchedRecord(seg, e, patch)
			return nil
		})
		if err != nil {
			return err
		}
		if rec == nil { // the extent is unknown, or its segment is lost
			if rec, err = s.recordFromPatch(patch); err != nil {
				return err
			}
		}

		done, err := s.appendMended(ctx, op, rec)
		if err != nil {
			return err
		}
		if done {
			return s.syncIfBacklog(ctx)
		}
	}
	return fault.New(op, fault.Conflict, "extent %v keeps changing", patch.ID)
}

// recordFromPatch returns the record for an extent whose old record, if any, is lost.
func (s *Store) recordFromPatch(patch blockstore.RepairPatch) (*pendingRecord, error) {
	before, err := s.lookup(patch.ID)
	if err != nil {
		return nil, err
	}
	set := patch.Set
	if before != nil {
		set = before.liveAfterPatch(set)
	}
	return newRecord(patch, patch.Note, set, &scrubbedBlockData{}, before), nil
}

// patchedRecord returns the record that replaces e's.
func (s *Store) patchedRecord(seg *segmentFile, e *indexEntry, patch blockstore.RepairPatch) *pendingRecord {
	health, existing := s.examine(seg, patch.ID, e)
	if existing.sums == nil {
		health.Live = nil // without sums no block can be trusted
	}
	owner := patch.Note
	if health.Noted {
		owner = health.Note
	}
	return newRecord(patch, owner, health.Live.Union(e.liveAfterPatch(patch.Set)), &existing, e)
}

// liveAfterPatch returns the blocks of a patch that are alive once it is applied. Deleted ones stay deleted, also those
// that a sealed extent's record still holds, or no longer is about.
func (e *indexEntry) liveAfterPatch(patch blockset.Set) blockset.Set {
	return e.liveBlocks().Intersect(patch).Union(patch.Minus(e.heldBlocks()))
}

// newRecord returns a record about the blocks in set. It takes their bytes from p, and those that p lacks from
// existing.
func newRecord(
	p blockstore.RepairPatch, owner blockstore.ExtentOwner, set blockset.Set, existing *scrubbedBlockData,
	prev *indexEntry,
) *pendingRecord {
	sealed := p.Key != 0
	rec := &pendingRecord{
		header:   recordHeader{kind: kindMove, extent: p.ID, owner: owner, blocks: p.Blocks, key: p.Key},
		newEntry: &indexEntry{blocks: p.Blocks, sealed: sealed},
		oldEntry: prev,
	}
	if set.Len() < p.Blocks {
		rec.set = set
		rec.newEntry.keptBlocks = set
	}

	patch := scrubbedBlockData{set: p.Set, data: p.Data, sums: p.Sums, sealed: sealed}
	for _, run := range storedBlocks(set, p.Blocks, sealed) {
		for b := run.First; b < run.End; b++ {
			block, sum, ok := patch.block(b)
			if !ok {
				block, sum, ok = existing.block(b)
			}
			if ok {
				rec.data = append(rec.data, block...)
				rec.sums = append(rec.sums, sum)
			}
		}
	}
	rec.header.heldBlocks = uint32(len(rec.sums))
	rec.header.runs = uint32(len(rec.set))
	return rec
}

// appendMended appends rec unless the extent has changed since rec was made. It skips an empty record, whose blocks
// were all deleted.
func (s *Store) appendMended(ctx context.Context, op string, rec *pendingRecord) (bool, error) {
	s.appendMu.Lock()
	defer s.appendMu.Unlock()
	if err := s.checkUsable(); err != nil {
		return false, err
	}

	e, err := s.lookup(rec.header.extent)
	if err != nil || !sameEntry(e, rec.oldEntry) {
		return false, err
	}
	if len(rec.sums) == 0 {
		return true, nil
	}

	if e != nil && (e.blocks != rec.header.blocks || e.sealed != rec.newEntry.sealed) {
		return false, fault.New(op, fault.Exist, "extent %v has %d blocks, encrypted: %t, the patch says %d, %t",
			rec.header.extent, e.blocks, e.sealed, rec.header.blocks, rec.newEntry.sealed)
	}
	if err := s.checkRoom(rec.header.size(), useOrdinary); err != nil {
		return false, err
	}

	if err := s.appendRecords(ctx, op, []pendingRecord{*rec}); err != nil {
		return false, err
	}
	s.retryCompaction(e)
	return true, nil
}

// retryCompaction lets compaction retry the segment of e's old record.
func (s *Store) retryCompaction(e *indexEntry) {
	if e == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if seg := s.segments[e.segment]; seg != nil && seg.unreadable {
		seg.unreadable = false
		s.wakeCompactorLocked()
	}
}

func sameEntry(a, b *indexEntry) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.segment == b.segment && a.offset == b.offset && a.deadBlocks.Len() == b.deadBlocks.Len()
}
