package disks

import (
	"context"
	"errors"
	"hash/crc32"
	"slices"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/segment"
	"dfs/net/bufpool"
	"dfs/net/clock"
	"dfs/net/fault"
)

var (
	_ blockstore.Store      = (*Store)(nil)
	_ blockstore.SyncPutter = (*Store)(nil)
	_ blockstore.Mender     = (*Store)(nil)
)

// errLost is the result of a write to a disk that is not in use any more.
var errLost = fault.New("disks", fault.ReadOnly, "the disk is not in use any more")

// errStalled is the result of a put that has not waited for a stalled disk.
var errStalled = fault.New("disks", fault.Timeout, "the disk does not answer")

// putFunc is segment.Store.Put or PutSynced.
type putFunc func(*segment.Store, context.Context, ...blockstore.Extent) error

// Put implements blockstore.Store.
func (s *Store) Put(ctx context.Context, extents ...blockstore.Extent) error {
	return s.put(ctx, extents, (*segment.Store).Put)
}

// PutSynced implements blockstore.SyncPutter. It syncs only the disks that get the extents.
func (s *Store) PutSynced(ctx context.Context, extents ...blockstore.Extent) error {
	return s.put(ctx, extents, (*segment.Store).PutSynced)
}

func (s *Store) put(ctx context.Context, extents []blockstore.Extent, put putFunc) error {
	if l := s.layout.Load(); l.singleStore != nil && !s.first.missedDeletes.needsCatchUp.Load() {
		l.usable[0].markUsed()
		defer s.followProgress(ctx, nil)()
		return put(l.singleStore, ctx, extents...)
	}

	var newExtents []blockstore.Extent
	for _, extent := range extents {
		known, err := s.putOnHolder(ctx, extent, put)
		if err != nil {
			return err
		}
		if !known {
			newExtents = append(newExtents, extent)
		}
	}

	for _, group := range s.groupBySize(newExtents) {
		if err := s.putNewExtents(ctx, group, put); err != nil {
			return err
		}
	}
	return nil
}

// putOnHolder puts an extent on the disk that has it already, and reports whether there is one.
func (s *Store) putOnHolder(ctx context.Context, extent blockstore.Extent, put putFunc) (hasHolder bool, err error) {
	holders, err := s.disksHolding(ctx, extent.ID)
	if err != nil {
		return false, err
	}
	for _, d := range holders {
		err := s.writeToDisk(d, func() error {
			if err := d.missedDeletes.cancel(extent.ID, d.dropUnlessWhole(ctx, extent)); err != nil {
				return err
			}
			return s.putOnDisk(ctx, d, put, true, extent)
		})
		if !errors.Is(err, errLost) {
			return true, err
		}
	}
	return false, nil
}

// dropUnlessWhole returns a function that carries out missed deletes of extent, unless the disk has exactly extent. The
// store would take a part of an old copy for the new one.
func (d *diskWithOpenStore) dropUnlessWhole(
	ctx context.Context, extent blockstore.Extent,
) func([]blockstore.Span) error {
	return func(missed []blockstore.Span) error {
		health, err := d.Examine(ctx, extent.ID)
		if err != nil ||
			(int(health.Blocks) == len(extent.Sums) && health.Live.Minus(health.Bad).Len() == health.Blocks) {
			return err
		}
		return d.Delete(ctx, missed...)
	}
}

// putNewExtents puts extents that no disk has. They stay together if one disk has room for all.
func (s *Store) putNewExtents(ctx context.Context, extents []blockstore.Extent, put putFunc) error {
	if len(extents) == 0 {
		return fault.WrapKind("disks put", fault.Canceled, ctx.Err())
	}

	var waitForStalled, skippedStalled bool
	store := func(d *diskWithOpenStore) error {
		for _, b := range extents {
			if err := d.missedDeletes.cancel(b.ID, nil); err != nil {
				return err
			}
		}
		err := s.putOnDisk(ctx, d, put, waitForStalled, extents...)
		skippedStalled = skippedStalled || err == errStalled
		return err
	}

	blocks := 0
	for _, extent := range extents {
		blocks = max(blocks, len(extent.Sums))
	}
	_, err := s.placeExtent(extents[0].ID, blocks, nil, store)
	// Only a stalled disk is left, which may be waking up.
	if waitForStalled = err != nil && skippedStalled; waitForStalled {
		_, err = s.placeExtent(extents[0].ID, blocks, nil, store)
	}

	if !errors.Is(err, fault.NoSpace) || len(extents) == 1 {
		return err
	}

	// No single disk has room for all of them, so each extent is placed by itself.
	for i := range extents {
		if err := s.put(ctx, extents[i:i+1], put); err != nil {
			return err
		}
	}
	return nil
}

// putOnDisk puts extents on one disk. If a further disk hangs, it returns when ctx ends or the disk is lost, and unless
// waitForStalled is set, when the disk is stalled. The write gets its own copy of the bytes, because the caller may
// reuse them.
func (s *Store) putOnDisk(
	ctx context.Context, d *diskWithOpenStore, put putFunc, waitForStalled bool, extents ...blockstore.Extent,
) error {
	defer s.followProgress(ctx, d)()
	if d.hangDetector == nil {
		return put(d.Store, ctx, extents...)
	}
	if !waitForStalled && d.isStalled() {
		return errStalled
	}

	copies := slices.Clone(extents)
	for i, b := range extents {
		if err := b.CheckShape(); err != nil {
			return err
		}
		copies[i].Data = bufpool.Get(len(b.Data))
		copies[i].Sums = slices.Clone(b.Sums)
		copy(copies[i].Data, b.Data)
	}

	done := make(chan error, 1)
	go func() {
		done <- put(d.Store, ctx, copies...)
		for _, b := range copies {
			bufpool.Put(b.Data)
		}
	}()
	for {
		select {
		case err := <-done:
			return err
		case <-d.lostSignal:
			return errLost
		case <-ctx.Done():
			return fault.WrapKind("disks put", fault.Canceled, ctx.Err())
		case <-time.After(checkInterval / 4):
			if !waitForStalled && d.isStalled() {
				return errStalled
			}
		}
	}
}

// disksHolding returns the usable disks that have blocks of an extent.
func (s *Store) disksHolding(ctx context.Context, id blockstore.ID) (found []*diskWithOpenStore, err error) {
	err = s.forEachUsable(func() { found = nil }, func(d *diskWithOpenStore) error {
		live, err := d.Live(ctx, id)
		if len(live) > 0 {
			found = append(found, d)
		}
		return err
	})
	return found, err
}

// writeToDisk calls fn, which changes d. It returns errLost if d is lost before or meanwhile, whatever fn has returned.
func (s *Store) writeToDisk(d *diskWithOpenStore, fn func() error) error {
	s.mu.Lock()
	if d.closingEmpty || clock.IsClosed(d.lostSignal) {
		s.mu.Unlock()
		return errLost
	}
	d.writers++
	s.mu.Unlock()

	d.markUsed()
	err := fn()
	s.handleDiskError(d, err)
	mark := d.Mark()

	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		d.ackedMark.Store(max(d.ackedMark.Load(), mark))
	}
	d.writers--
	if clock.IsClosed(d.lostSignal) {
		return errLost
	}
	return err
}

// placeExtent calls store with one disk after the other, until one takes an extent of so many blocks, and returns that
// disk. It does not try the disks in avoid.
func (s *Store) placeExtent(
	id blockstore.ID, blocks int, avoid []*diskWithOpenStore, store func(*diskWithOpenStore) error,
) (*diskWithOpenStore, error) {
	var fullErr, otherErr error
	for {
		d := s.chooseDisk(id, blocks, avoid)
		if d == nil {
			break
		}
		err := s.writeToDisk(d, func() error { return store(d) })
		switch fault.KindOf(err) {
		case fault.Invalid, fault.Corrupt, fault.Exist, fault.Canceled:
			return nil, err
		case fault.NoSpace:
			fullErr = err
		default:
			otherErr = err
			if err == nil {
				return d, nil
			}
		}
		avoid = append(slices.Clip(avoid), d)
	}

	for _, err := range []error{fullErr, s.Failed(), otherErr} {
		if err != nil {
			return nil, err
		}
	}
	return nil, fault.New("disks put", fault.NoSpace, "no disk takes new data")
}

// chooseDisk returns the disk for a new extent, or nil. A disk's chance is proportional to its room, so that all become
// full at the same time. The extent's ID is the random number. Disks whose writes hang come last. A small extent
// tries the preferred disks first.
func (s *Store) chooseDisk(id blockstore.ID, blocks int, avoid []*diskWithOpenStore) *diskWithOpenStore {
	var candidates []*diskWithOpenStore
	var cumulativeWeights []float64 // sum of the weights
	total := 0.0
	s.mu.Lock()
	defer s.mu.Unlock()

	isAvoided := func(d *diskWithOpenStore) bool { return slices.Contains(avoid, d) }
	choice := s.layout.Load().usable
	if isSmall(blocks) {
		if preferred := slices.DeleteFunc(s.preferredDisksLocked(), isAvoided); len(preferred) > 0 {
			choice = preferred
		}
	}

	for _, d := range choice {
		if d.Removal != nil || isAvoided(d) {
			continue
		}

		// Each disk has a weight of at least 1, so that one is chosen even if none reports room.
		total++
		if d.hangDetector == nil || d.hangDetector.WriteWait() < 2*checkInterval {
			total += float64(d.lastSpace.Load().freeBytes)
		}
		candidates = append(candidates, d)
		cumulativeWeights = append(cumulativeWeights, total)
	}

	if len(candidates) == 0 {
		return nil
	}
	i, _ := slices.BinarySearch(cumulativeWeights, float64(crc32.ChecksumIEEE(id[:]))/(1<<32)*total)
	return candidates[min(i, len(candidates)-1)]
}

// Mend implements blockstore.Mender. It mends the extent on each disk that has it, or else makes it on any disk.
func (s *Store) Mend(ctx context.Context, patch blockstore.RepairPatch) error {
	if only := s.layout.Load().singleStore; only != nil && !s.first.missedDeletes.needsCatchUp.Load() {
		return only.Mend(ctx, patch)
	}
	holders, err := s.disksHolding(ctx, patch.ID)
	if err != nil {
		return err
	}
	for _, d := range holders {
		err := s.writeToDisk(d, func() error { return d.mend(ctx, patch) })
		if errors.Is(err, errLost) { // the patch may be only a part of what is missing now
			return fault.New("disks mend", fault.Conflict, "the disk of extent %v was lost", patch.ID)
		}
		if err != nil {
			return err
		}
	}
	if len(holders) == 0 {
		mend := func(d *diskWithOpenStore) error { return d.mend(ctx, patch) }
		_, err = s.placeExtent(patch.ID, int(patch.Blocks), nil, mend)
	}
	return err
}

func (d *diskWithOpenStore) mend(ctx context.Context, patch blockstore.RepairPatch) error {
	if err := d.missedDeletes.cancel(patch.ID, nil); err != nil {
		return err
	}
	return d.Mend(ctx, patch)
}

// CancelDeletes cancels the deletes of extents that returned disks have not carried out yet, and syncs the store. A
// disk that still awaits a reclaim needs no cancellation: Options.Outdated is asked about its deletes only afterwards.
func (s *Store) CancelDeletes(ctx context.Context, ids ...blockstore.ID) error {
	if err := s.forEachUsable(func() {}, func(d *diskWithOpenStore) error {
		if s.awaitsReclaim(d) {
			return nil
		}
		return d.missedDeletes.cancelMany(ids, nil)
	}); err != nil {
		return err
	}
	return s.Sync(ctx)
}

// Delete implements blockstore.Store. A disk that is away or awaits a reclaim deletes the blocks later.
func (s *Store) Delete(ctx context.Context, spans ...blockstore.Span) error {
	if only := s.layout.Load().singleStore; only != nil {
		defer s.followProgress(ctx, nil)()
		return only.Delete(ctx, spans...)
	}

	for deletedAny := true; deletedAny; { // an extent that is being moved may reach another disk meanwhile
		deletedAny = false
		err := s.forEachUsable(func() {}, func(d *diskWithOpenStore) error {
			present, err := d.liveSpans(ctx, spans)
			if err != nil || len(present) == 0 {
				return err
			}
			if s.awaitsReclaim(d) && d.missedDeletes.add(present) == nil {
				return nil
			}
			deletedAny = true
			// A delete that is left behind could hit a later put of the same extent.
			return s.startUnlessLost(context.WithoutCancel(ctx), d, func() error { return d.Delete(ctx, present...) })()
		})
		if err != nil {
			return err
		}
	}

	for _, m := range s.layout.Load().unusable {
		if err := m.missedDeletes.add(spans); err != nil {
			s.log.Warn("cannot note deleted blocks for a disk that is offline; the sweep will find them", "err", err)
		}
	}
	return fault.WrapKind("disks delete", fault.Canceled, ctx.Err())
}

// liveSpans returns the spans of which the disk has live blocks. It reads only the index.
func (d *diskWithOpenStore) liveSpans(
	ctx context.Context, spans []blockstore.Span,
) (present []blockstore.Span, err error) {
	for _, span := range spans {
		live, err := d.Live(ctx, span.Extent)
		if err != nil {
			return nil, err
		}
		end := uint32(min(uint64(span.First)+uint64(span.Count), blockstore.MaxBlocks))
		if span.First < end && live.Overlaps(blockset.Run{First: span.First, End: end}) {
			present = append(present, span)
		}
	}
	return present, nil
}

// startUnlessLost starts fn, a call to d, and returns a function that waits for its result. That result is nil once d
// is lost, and then fn may never return. The wait also ends with ctx.
func (s *Store) startUnlessLost(ctx context.Context, d *diskWithOpenStore, fn func() error) (wait func() error) {
	done := make(chan error, 1)
	go func() { done <- s.writeToDisk(d, fn) }()
	return func() error {
		defer s.followProgress(ctx, d)()
		select {
		case <-ctx.Done():
			return fault.WrapKind("disks", fault.Canceled, ctx.Err())
		case err := <-done:
			if !errors.Is(err, errLost) {
				return err
			}
		case <-d.lostSignal:
		}
		return nil
	}
}

// Sync implements blockstore.Store for the disks that are in use when it returns: see Losses.
func (s *Store) Sync(ctx context.Context) error { return s.syncWith(ctx, (*segment.Store).Sync) }

// SyncDeferred is Sync for background work; see segment.Store.SyncDeferred.
func (s *Store) SyncDeferred(ctx context.Context) error {
	return s.syncWith(ctx, (*segment.Store).SyncDeferred)
}

func (s *Store) syncWith(ctx context.Context, syncDisk func(*segment.Store, context.Context) error) error {
	layout := s.layout.Load()
	if layout.singleStore != nil {
		defer s.followProgress(ctx, nil)()
		return syncDisk(layout.singleStore, ctx)
	}

	var waits []func() error
	for _, d := range layout.usable {
		// A stalled disk may have only puts that went on to another one.
		if synced := d.SyncedThrough(); d.Mark() > synced && (!d.isStalled() || d.ackedMark.Load() > synced) {
			waits = append(waits, s.startUnlessLost(ctx, d, func() error { return syncDisk(d.Store, ctx) }))
		}
	}

	for _, wait := range waits {
		if err := wait(); err != nil {
			return err
		}
	}
	if err := ctx.Err(); err != nil {
		return fault.WrapKind("disks sync", fault.Canceled, err)
	}
	return s.Failed()
}

// Purge is segment.Store.Purge. A disk that is away counts as one segment with plain extents.
func (s *Store) Purge(ctx context.Context) (left int, err error) {
	err = s.forEachUsable(func() { left++ }, func(d *diskWithOpenStore) error {
		n, err := d.Purge(ctx)
		left += n
		return err
	})
	return left + len(s.layout.Load().unusable), err
}
