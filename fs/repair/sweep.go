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

// SweepableStore is the part of a peer's own store that an OrphanSweeper uses.
type SweepableStore interface {
	blockstore.Store
	blockstore.Lister
	blockstore.ExtentOwnerLookup
}

// OrphanSweeper deletes orphaned extents from a peer's own store. Their writer died after writing them and before the
// commit.
//
// An extent is orphaned when the session that wrote it has ended and a later state names it nowhere. It can never be
// named again, because ops of ended sessions are refused, and all other ops only name extents that a map names already.
// A further replica that was copied here and never committed is deleted when the extent itself is gone.
//
// A session that is missing in the state may also be about to begin: a peer that was cut off writes in its new session
// before the others know it. So a session counts as ended only if it was also missing in the previous pass.
//
// The session is in the extent's header, which costs a seek. So a pass first compares the store's index with the maps,
// and reads only the headers of extents that it has not found there.
type OrphanSweeper struct {
	Store SweepableStore

	// Latest returns the living sessions and then a view. Neither is older than the call.
	LatestView func(ctx context.Context) (sessions []uint64, v *meta.StateView, err error)
	// Released returns when an index and all earlier ones are released, so that nobody reads an older state any more.
	AwaitRelease func(ctx context.Context, index uint64) error
	// Rest is called between steps with the time that the last one has worked. It returns an error to end the sweep.
	Throttle func(ctx context.Context, worked time.Duration) error

	State SweepState // only Pass changes it; Rest may read it
}

// SweepState is the progress of an OrphanSweeper. Another OrphanSweeper can continue from it.
type SweepState struct {
	Ended         time.Time       `json:"ended"`   // of the previous pass
	MissingBefore map[uint64]bool `json:"over"`    // sessions that were missing in the previous pass
	Missing       map[uint64]bool `json:"missing"` // sessions that are missing in this pass
	After         blockstore.ID   `json:"after"`   // the last extent that this pass has checked; zero between passes
}

const sweepStep = 1024 // extents per view

var sweepBatch = caps.New("extents in a walk of the sweep", 1<<20, 16) // each takes 17 bytes of memory

// storedExtent is an extent of the store. isMapped says that a walk has seen it in a map.
type storedExtent struct {
	id       blockstore.ID
	isMapped bool
}

// Pass checks every extent of the store once, and returns the number of deleted orphans.
// If ctx ends or the error is fault.Busy, the next call continues the pass.
func (s *OrphanSweeper) Pass(ctx context.Context) (swept int, err error) {
	if s.State.Missing == nil {
		s.State.Missing = map[uint64]bool{}
	}

	// A pass that was interrupted keeps its position. Any other end begins a new one.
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

		if !sweepBatch.Full(len(batch)) { // later extents are not worth another walk
			return swept, nil
		}
	}
}

// markMapped walks over all maps, and marks their extents in the sorted batch. The maps change meanwhile, so a missing
// mark proves nothing.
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

// sweepPart deletes the orphans in a part of a batch, and rests.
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

// readOwners returns the extents that were not seen in a map, with their owners.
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

// deleteOrphans deletes the orphans of list, which was read from the store before.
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

		// The session may be about to begin, so it counts as ended only in the next pass.
		s.State.Missing[replica.Note.Session] = true
		if s.State.MissingBefore[replica.Note.Session] {
			ofEndedSessions = append(ofEndedSessions, replica)
		}
	}

	isReferenced, err := AreReferenced(v, ofEndedSessions)
	if err != nil {
		return nil, err
	}

	copyIsReferenced := map[blockstore.ID]bool{} // true if a map names it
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

// findInAllMaps searches the whole drive for replicas that were copied or healed. Their notes may name a file that
// shared only a part of the extent, and is gone. Few such replicas ever look like orphans.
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

// AreReferenced reports for each extent whether v names it, in the file that it was written for or in another. It also
// counts an extent that unsynced commits have replaced, because MarkCommitsDurable will free it.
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

// isNamedAtOffset reports whether x is shared, or named at the offset that it was written for, as it almost always is.
// This check is fast.
func isReferencedAtOffset(v *meta.StateView, replica pool.OrphanReplica) (bool, error) {
	if shared, err := v.Shared(replica.Span.Extent); err != nil || len(shared) > 0 {
		return true, err // other files share it
	}
	if _, isShard, err := v.Stripe(replica.Span.Extent); err != nil || isShard {
		return true, err
	}

	// The map hides the records beyond a truncation, but a snapshot may still see them. Trim frees or shares them.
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

// findInMap searches a file's map once for the given extents.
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
