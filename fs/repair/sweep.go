package repair

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/pool"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/caps"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// SweepableStore is the part of the local store that an OrphanSweeper uses.
type SweepableStore interface {
	blockstore.Store
	blockstore.Lister
	blockstore.ExtentOwnerLookup
}

// OrphanSweeper deletes orphaned extents from the local store: extents whose writer died before committing them.
//
// An extent is orphaned if the session that wrote it has ended and a later state does not refer to it. It can never be
// referenced again, because the log rejects ops from ended sessions, and other ops use only extents that are already
// referenced. An uncommitted extra replica is deleted once the extent itself is unreferenced.
//
// A session that is missing from the state may not have been registered yet: a partitioned peer writes in its new
// session before the others learn of it. A session therefore counts as ended only if it is missing in two consecutive
// passes.
//
// Finding an extent's session costs a seek to its header. A pass first matches the store's index against the maps, and
// reads headers only for the extents that it did not find there.
type OrphanSweeper struct {
	Store SweepableStore

	// LatestView returns the live sessions and a view taken after them. Both are at least as new as the call.
	LatestView func(ctx context.Context) (sessions []uint64, v *meta.StateView, err error)
	// AwaitRelease blocks until the log is released up to index, so that no mount still reads an older state.
	AwaitRelease func(ctx context.Context, index uint64) error
	// Throttle is called between steps with the duration of the last one. If it returns an error, the pass stops.
	Throttle func(ctx context.Context, worked time.Duration) error

	State SweepState // only Pass changes it; Throttle may read it
}

// SweepState is the progress of an OrphanSweeper. Another OrphanSweeper can continue from it.
type SweepState struct {
	Ended         time.Time       `json:"ended"`   // end of the previous pass
	MissingBefore map[uint64]bool `json:"over"`    // sessions that were missing in the previous pass
	Missing       map[uint64]bool `json:"missing"` // sessions that are missing in this pass
	After         blockstore.ID   `json:"after"`   // the last extent that this pass has checked; zero between passes
}

const sweepStep = 1024 // extents per view

var sweepBatch = caps.New("extents in a walk of the sweep", 1<<20, 16) // each takes 17 bytes of memory

// storedExtent is an extent in the local store. isMapped is set once a map is found to refer to it.
type storedExtent struct {
	id       blockstore.ID
	isMapped bool
}

// Pass checks every extent in the store once, and returns the number of orphans deleted. If ctx is cancelled or the
// error is fault.Busy, the next call resumes the pass.
func (s *OrphanSweeper) Pass(ctx context.Context) (swept int, err error) {
	if s.State.Missing == nil {
		s.State.Missing = map[uint64]bool{}
	}

	// An interrupted pass keeps its position. In all other cases the next call starts over.
	defer func() {
		if ctx.Err() == nil && !errors.Is(err, fault.Busy) {
			s.State = SweepState{Ended: time.Now().UTC(), MissingBefore: s.State.Missing}
		}
	}()

	for {
		var batch []storedExtent
		err := s.Store.List(ctx, s.State.After, func(id blockstore.ID, _ uint32) bool {
			batch = append(batch, storedExtent{id: id})
			return !sweepBatch.Full(len(batch))
		})
		if err != nil || len(batch) == 0 {
			return swept, err
		}

		if err := s.markMapped(ctx, batch); err != nil {
			return swept, err
		}
		for part := range slices.Chunk(batch, sweepStep) {
			n, err := s.sweepPart(ctx, part)
			swept += n
			if err != nil {
				return swept, err
			}
		}

		if !sweepBatch.Full(len(batch)) { // extents stored since are not worth another scan
			return swept, nil
		}
	}
}

// markMapped scans all maps, and sets isMapped in the sorted batch. Maps change during the scan, so an unmarked extent
// is only a candidate.
func (s *OrphanSweeper) markMapped(ctx context.Context, batch []storedExtent) error {
	compare := func(replica storedExtent, id blockstore.ID) int { return bytes.Compare(replica.id[:], id[:]) }
	for pos := (meta.ExtentScanCursor{}); ; {
		_, v, err := s.LatestView(ctx)
		if err != nil {
			return err
		}
		began := time.Now()
		list, next, done, err := v.Replicas(cluster.PeerID{}, pos, WalkStep)
		v.Close()
		for _, piece := range list {
			if i, found := slices.BinarySearchFunc(batch, piece.Extent.Span.Extent, compare); found {
				batch[i].isMapped = true
			}
		}
		pos = next
		if err != nil || done {
			return err
		}
		if err := s.Throttle(ctx, time.Since(began)); err != nil {
			return err
		}
	}
}

// sweepPart deletes the orphans in one part of a batch, and then calls Throttle.
func (s *OrphanSweeper) sweepPart(ctx context.Context, part []storedExtent) (swept int, err error) {
	began := time.Now()
	list, err := s.readOwners(ctx, part)
	workTime := time.Since(began)
	if len(list) > 0 {
		swept, err = s.deleteOrphans(ctx, list)
	}
	if err != nil {
		return swept, err
	}
	s.State.After = part[len(part)-1].id
	return swept, s.Throttle(ctx, workTime)
}

// readOwners reads the headers of the unmarked extents, and returns those extents with their owners.
func (s *OrphanSweeper) readOwners(ctx context.Context, part []storedExtent) (list []pool.OrphanReplica, err error) {
	for _, stored := range part {
		if stored.isMapped {
			continue
		}
		replica := pool.OrphanReplica{Span: blockstore.Span{Extent: stored.id}}
		replica.Note, replica.Span.Count, err = s.Store.OwnerOf(ctx, stored.id)
		switch {
		case err == nil:
			list = append(list, replica)
		case errors.Is(err, fault.NotExist), errors.Is(err, fault.Corrupt): // deleted meanwhile, or left to the scrub
		default:
			return nil, err
		}
	}
	return list, nil
}

// deleteOrphans deletes the extents in list that are orphaned in the newest state.
func (s *OrphanSweeper) deleteOrphans(ctx context.Context, list []pool.OrphanReplica) (int, error) {
	sessions, v, err := s.LatestView(ctx)
	if err != nil {
		return 0, err
	}
	index := v.Index()
	orphans, err := s.orphansOf(v, sessions, list)
	v.Close()
	if err != nil || len(orphans) == 0 {
		return 0, err
	}

	// A reader of an older state may still need these extents.
	if err := s.AwaitRelease(ctx, index); err != nil {
		return 0, err
	}
	return len(orphans), s.Store.Delete(ctx, orphans...)
}

// orphansOf returns the orphans in list. v must be newer than list.
func (s *OrphanSweeper) orphansOf(v *meta.StateView, sessions []uint64, list []pool.OrphanReplica) (
	orphans []blockstore.Span, err error,
) {
	var ofEndedSessions []pool.OrphanReplica
	for _, replica := range list {
		if replica.Note.Ino == 0 || slices.Contains(sessions, replica.Note.Session) {
			continue
		}

		// The session may not be registered yet, so it counts as ended only in the next pass.
		s.State.Missing[replica.Note.Session] = true
		if s.State.MissingBefore[replica.Note.Session] {
			ofEndedSessions = append(ofEndedSessions, replica)
		}
	}

	isReferenced, err := AreReferenced(v, ofEndedSessions)
	if err != nil {
		return nil, err
	}

	copyIsReferenced := map[blockstore.ID]bool{} // true if any map refers to the extent
	for i, replica := range ofEndedSessions {
		if !isReferenced[i] && replica.Note.Session == 0 {
			copyIsReferenced[replica.Span.Extent] = false
		}
	}
	if err := findInAllMaps(v, copyIsReferenced); err != nil {
		return nil, err
	}

	for i, replica := range ofEndedSessions {
		if !isReferenced[i] && !copyIsReferenced[replica.Span.Extent] {
			orphans = append(orphans, replica.Span)
		}
	}
	return orphans, nil
}

// findInAllMaps scans all maps, and sets found[id] for each key that is referenced. Copied and healed replicas need
// this, because their header may name a deleted file that shared only part of the extent. Such candidates are rare.
func findInAllMaps(v *meta.StateView, found map[blockstore.ID]bool) error {
	shared, err := v.EverShared()
	var pos meta.ExtentScanCursor
	for done := !shared || len(found) == 0; !done && err == nil; {
		var list []meta.InodeExtentPair
		list, pos, done, err = v.Replicas(cluster.PeerID{}, pos, WalkStep)
		for _, piece := range list {
			if _, wanted := found[piece.Extent.Span.Extent]; wanted {
				found[piece.Extent.Span.Extent] = true
			}
		}
	}
	return err
}

// AreReferenced reports for each extent whether v refers to it, from its original file or any other. An extent that an
// unsynced commit has replaced counts as referenced, because MarkCommitsDurable will free it.
func AreReferenced(v *meta.StateView, list []pool.OrphanReplica) ([]bool, error) {
	isReferenced := make([]bool, len(list))
	replaced := map[uint64]map[blockstore.ID]bool{} // by file, extents that unsynced commits have replaced
	// By file, extents that were not found near their offset; true if found elsewhere.
	displaced := map[uint64]map[blockstore.ID]bool{}
	for i, replica := range list {
		ino := replica.Note.Ino
		var err error
		if replaced[ino] == nil {
			replaced[ino], err = v.ReplacedExtents(meta.Ino(ino))
			if err != nil {
				return nil, err
			}
		}

		if replaced[ino][replica.Span.Extent] {
			isReferenced[i] = true
			continue
		}

		isReferenced[i], err = isReferencedAtOffset(v, replica)
		if err != nil {
			return nil, err
		}
		if !isReferenced[i] {
			if displaced[replica.Note.Ino] == nil {
				displaced[replica.Note.Ino] = map[blockstore.ID]bool{}
			}
			displaced[replica.Note.Ino][replica.Span.Extent] = false
		}
	}

	for ino, found := range displaced {
		if err := findInMap(v, meta.Ino(ino), found); err != nil {
			return nil, err
		}
	}

	for i, replica := range list {
		isReferenced[i] = isReferenced[i] || displaced[replica.Note.Ino][replica.Span.Extent]
	}
	return isReferenced, nil
}

// isReferencedAtOffset is the fast path of AreReferenced. It reports whether the extent is shared, or is still at the
// file offset for which it was written, as it almost always is.
func isReferencedAtOffset(v *meta.StateView, replica pool.OrphanReplica) (bool, error) {
	if shared, err := v.Shared(replica.Span.Extent); err != nil || len(shared) > 0 {
		return true, err // other files share it
	}
	if _, isShard, err := v.Stripe(replica.Span.Extent); err != nil || isShard {
		return true, err
	}

	// A pending truncation hides records that a snapshot may still need. Trimming will free or share them.
	if pending, err := v.TrimPending(meta.Ino(replica.Note.Ino)-1, 1); err != nil ||
		slices.Contains(pending, meta.Ino(replica.Note.Ino)) {
		return true, err
	}

	m, err := v.Extents(meta.Ino(replica.Note.Ino), replica.Note.Off&^blockstore.FlagScattered, replica.Span.Bytes())
	if errors.Is(err, fault.NotExist) {
		return false, nil
	}
	return slices.ContainsFunc(m, func(e extent.Extent) bool { return e.Span.Extent == replica.Span.Extent }), err
}

const mapStep = 4096 // records of a file's map per read

// findInMap scans one file's map, and sets found[id] for each key that the map refers to.
func findInMap(v *meta.StateView, ino meta.Ino, found map[blockstore.ID]bool) error {
	for off := int64(0); ; {
		m, err := v.ExtentsFrom(ino, off, mapStep)
		if errors.Is(err, fault.NotExist) {
			return nil
		}
		if err != nil || len(m) == 0 {
			return err
		}
		for _, e := range m {
			if _, wanted := found[e.Span.Extent]; wanted {
				found[e.Span.Extent] = true
			}
		}
		off = m[len(m)-1].End()
	}
}
