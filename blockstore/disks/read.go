package disks

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/segment"
	"dfs/net/fault"
)

var (
	_ blockstore.RawReader         = (*Store)(nil)
	_ blockstore.BlockLender       = (*Store)(nil)
	_ blockstore.BatchLender       = (*Store)(nil)
	_ blockstore.Lister            = (*Store)(nil)
	_ blockstore.ExtentOwnerLookup = (*Store)(nil)
)

// Get implements blockstore.Store.
func (s *Store) Get(ctx context.Context, span blockstore.Span, p []byte) error {
	return s.readFromAny(ctx, span.Extent, func(d *segment.Store) error { return d.Get(ctx, span, p) })
}

// GetRaw implements blockstore.RawReader.
func (s *Store) GetRaw(ctx context.Context, span blockstore.Span, p []byte, sums []blockstore.Sum) error {
	return s.readFromAny(ctx, span.Extent, func(d *segment.Store) error { return d.GetRaw(ctx, span, p, sums) })
}

// Lend implements blockstore.BlockLender.
func (s *Store) Lend(
	ctx context.Context, span blockstore.Span, p []byte, use func([]byte, []blockstore.Sum) error,
) error {
	return s.readFromAny(ctx, span.Extent, func(d *segment.Store) error { return d.Lend(ctx, span, p, use) })
}

// LendBatch implements blockstore.BatchLender. With several disks, it seeks each span by itself.
func (s *Store) LendBatch(ctx context.Context, spans []blockstore.StoredSpan, use blockstore.BatchFunc) error {
	layout := s.layout.Load()
	if layout.singleStore == nil {
		return blockstore.LendEach(ctx, s, spans, use)
	}

	layout.usable[0].markUsed()
	return layout.singleStore.LendBatch(ctx, spans, use)
}

// OwnerOf implements blockstore.ExtentOwnerLookup.
func (s *Store) OwnerOf(
	ctx context.Context, id blockstore.ID,
) (owner blockstore.ExtentOwner, blocks uint32, err error) {
	err = s.readFromAny(ctx, id, func(d *segment.Store) (err error) {
		owner, blocks, err = d.OwnerOf(ctx, id)
		return err
	})
	return owner, blocks, err
}

// readFromAny calls fn for each disk until it succeeds. A failed disk is asked last, and only for a synced extent: a
// writer reads its extents back to find out whether a lost disk has taken them.
func (s *Store) readFromAny(ctx context.Context, id blockstore.ID, fn func(*segment.Store) error) error {
	for {
		moveSeq := s.moveSeq.Load()
		layout := s.layout.Load()
		if layout.singleStore != nil {
			layout.usable[0].markUsed()
			return fn(layout.singleStore)
		}

		var lastErr error
		for _, d := range layout.usable {
			switch err := fn(d.Store); {
			case err == nil:
				d.markUsed()
				return nil
			case !errors.Is(err, fault.NotExist) && !errors.Is(err, fault.Closed):
				s.handleDiskError(d, err)
				lastErr = err
			}
		}

		for _, d := range layout.failed {
			if safe, _ := d.DurableBlocks(ctx, id); len(safe) > 0 && fn(d.Store) == nil {
				return nil
			}
		}

		if lastErr != nil {
			return lastErr
		}

		// If extents have moved meanwhile, this one may have gone to a disk that was asked earlier.
		if s.moveSeq.Load() == moveSeq {
			return fault.New("disks get", fault.NotExist, "%v", id)
		}
	}
}

// forEachUsable calls fn for all usable disks. It calls reset and begins again if an extent may have moved meanwhile.
func (s *Store) forEachUsable(reset func(), fn func(*diskWithOpenStore) error) error {
	for {
		moveSeq := s.moveSeq.Load()
		layout := s.layout.Load()
		for _, d := range layout.usable {
			if err := fn(d); err != nil && !errors.Is(err, fault.Closed) {
				return err
			}
		}
		if s.moveSeq.Load() == moveSeq {
			return nil
		}
		reset()
	}
}

// Live returns the blocks of an extent that the usable disks have, according to their indexes.
func (s *Store) Live(ctx context.Context, id blockstore.ID) (blockset.Set, error) {
	return s.unionOverDisks(ctx, id, (*segment.Store).Live)
}

// DurableBlocks returns the live blocks that survive a crash of the machine.
func (s *Store) DurableBlocks(ctx context.Context, id blockstore.ID) (blockset.Set, error) {
	return s.unionOverDisks(ctx, id, (*segment.Store).DurableBlocks)
}

func (s *Store) unionOverDisks(
	ctx context.Context, id blockstore.ID,
	query func(*segment.Store, context.Context, blockstore.ID) (blockset.Set, error),
) (union blockset.Set, err error) {
	if only := s.layout.Load().singleStore; only != nil {
		return query(only, ctx, id)
	}
	err = s.forEachUsable(func() { union = nil }, func(d *diskWithOpenStore) error {
		set, err := query(d.Store, ctx, id)
		union = union.Union(set)
		return err
	})
	return union, err
}

// Examine implements blockstore.Mender. If several disks have the extent, a block is bad if one of them has let it rot,
// because a reader may get that one.
func (s *Store) Examine(ctx context.Context, id blockstore.ID) (health blockstore.ExtentHealth, err error) {
	if only := s.layout.Load().singleStore; only != nil {
		return only.Examine(ctx, id)
	}
	err = s.forEachUsable(func() { health = blockstore.ExtentHealth{} }, func(d *diskWithOpenStore) error {
		onDisk, err := d.Examine(ctx, id)
		if len(onDisk.Bad) > 0 {
			d.needsProbe.Store(true)
		}
		if onDisk.Noted && !health.Noted {
			health.Note = onDisk.Note
			health.Noted = true
			health.Key = onDisk.Key
		}
		health.Blocks = max(health.Blocks, onDisk.Blocks)
		health.Live = health.Live.Union(onDisk.Live)
		health.Bad = health.Bad.Union(onDisk.Bad)
		return err
	})
	return health, err
}

// listedExtent is an extent with its number of live blocks.
type listedExtent struct {
	id     blockstore.ID
	blocks uint32
}

// listPageSize is the number of extents that are listed at once.
const listPageSize = 1024

// listPage returns the next extents of a store, at most listPageSize.
func listPage(ctx context.Context, store *segment.Store, after blockstore.ID) (list []listedExtent, err error) {
	err = store.List(ctx, after, func(id blockstore.ID, blocks uint32) bool {
		list = append(list, listedExtent{id, blocks})
		return len(list) < listPageSize
	})
	return list, err
}

// List implements blockstore.Lister.
func (s *Store) List(ctx context.Context, after blockstore.ID, fn func(blockstore.ID, uint32) bool) error {
	if only := s.layout.Load().singleStore; only != nil {
		return only.List(ctx, after, fn)
	}
	for {
		var merged []listedExtent
		err := s.forEachUsable(func() { merged = nil }, func(d *diskWithOpenStore) error {
			list, err := listPage(ctx, d.Store, after)
			merged = append(merged, list...)
			return err
		})
		if err != nil || len(merged) == 0 {
			return err
		}
		slices.SortFunc(merged, func(a, b listedExtent) int { return bytes.Compare(a.id[:], b.id[:]) })
		merged = slices.CompactFunc(merged, func(a, b listedExtent) bool { return a.id == b.id })
		for _, extent := range merged[:min(len(merged), listPageSize)] { // beyond that, a disk may have more
			after = extent.id
			if !fn(extent.id, extent.blocks) {
				return nil
			}
		}
	}
}

// UnreadPages returns the number of pages that the disks could not read when they were opened.
func (s *Store) UnreadPages() (pages int) {
	for _, d := range s.layout.Load().usable {
		pages += d.UnreadPages()
	}
	return pages
}

// VerifyIndex reads all indexes from the disk and checks their sums; see segment.Store.VerifyIndex.
func (s *Store) VerifyIndex() error {
	return s.forEachUsable(func() {}, func(d *diskWithOpenStore) error { return d.VerifyIndex() })
}
