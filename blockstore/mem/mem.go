// Package mem is a blockstore.Store in memory, for tests and the simulator.
//
// A Store keeps its extents as long as it is referenced. Crash models a crash of the machine and undoes every change
// since the last Sync.
package mem

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"sync"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/net/fault"
)

// Store is a blockstore.Store in memory. The zero value is empty, ready and unlimited.
type Store struct {
	Capacity int64 // bytes; 0 is unlimited; set before use

	mu            sync.RWMutex
	extents       map[blockstore.ID]storedExtent
	syncedExtents map[blockstore.ID]storedExtent // the extents that Crash restores
	liveBytes     int64
	puts          uint64
	syncedPuts    uint64
}

// storedExtent is a value: it is replaced, never changed.
type storedExtent struct {
	data          []byte
	sums          []blockstore.Sum
	deletedBlocks blockset.Set
	missingBlocks blockset.Set // neither present nor deleted: missing from a partly mended extent
	owner         blockstore.ExtentOwner
	key           uint32
}

// offsetOf returns the position of a block in data. In a sealed extent the block must begin a run.
func (e storedExtent) offsetOf(block uint32) int64 { return blockstore.BytesOf(block, e.key != 0) }

func (e storedExtent) block(b uint32) []byte { return blockstore.BlockOf(e.data, int(b), e.key != 0) }

// readableBlocks returns the blocks that a Get finds: the live ones, and in a sealed extent the rest of their runs.
func (e storedExtent) readableBlocks() blockset.Set {
	if e.key == 0 {
		return e.liveBlocks()
	}
	return e.liveBlocks().RoundOut(blockstore.RunBlocks, uint32(len(e.sums)))
}

func (e storedExtent) liveBytes() int64 {
	return int64(e.liveBlocks().Len()) * blockstore.Size
}

func (e storedExtent) liveBlocks() blockset.Set {
	return blockset.Of(0, uint32(len(e.sums))).Minus(e.deletedBlocks).Minus(e.missingBlocks)
}

var (
	_ blockstore.Store             = (*Store)(nil)
	_ blockstore.Lister            = (*Store)(nil)
	_ blockstore.UsageReporter     = (*Store)(nil)
	_ blockstore.RawReader         = (*Store)(nil)
	_ blockstore.ExtentOwnerLookup = (*Store)(nil)
	_ blockstore.Mender            = (*Store)(nil)
)

// New returns an empty, unlimited store.
func New() *Store { return &Store{} }

func (s *Store) Put(ctx context.Context, extents ...blockstore.Extent) error {
	if err := ctx.Err(); err != nil {
		return fault.WrapKind("mem put", fault.Canceled, err)
	}
	for _, extent := range extents {
		if err := extent.Check(); err != nil {
			return err
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.extents == nil {
		s.extents = map[blockstore.ID]storedExtent{}
	}

	for _, extent := range extents {
		if old, known := s.extents[extent.ID]; known {
			if !slices.Equal(old.sums, extent.Sums) || old.key != extent.Key {
				return fault.New("mem put", fault.Exist, "extent %v has other bytes", extent.ID)
			}
			continue
		}
		if s.Capacity > 0 && s.liveBytes+int64(len(extent.Data)) > s.Capacity {
			return fault.New("mem put", fault.NoSpace, "%d of %d bytes are taken", s.liveBytes, s.Capacity)
		}
		s.extents[extent.ID] = storedExtent{
			data:  bytes.Clone(extent.Data),
			sums:  slices.Clone(extent.Sums),
			owner: extent.Note,
			key:   extent.Key,
		}
		s.liveBytes += int64(len(extent.Sums)) * blockstore.Size
		s.puts++
	}
	return nil
}

func (s *Store) Get(ctx context.Context, span blockstore.Span, p []byte) error {
	sums, err := s.readBlocks(ctx, span, p)
	if err != nil {
		return err
	}
	return fault.Wrap("mem get", blockstore.Verify(p, sums))
}

func (s *Store) GetRaw(ctx context.Context, span blockstore.Span, p []byte, sums []blockstore.Sum) error {
	stored, err := s.readBlocks(ctx, span, p)
	copy(sums, stored)
	return err
}

func (s *Store) readBlocks(ctx context.Context, span blockstore.Span, p []byte) ([]blockstore.Sum, error) {
	if err := ctx.Err(); err != nil {
		return nil, fault.WrapKind("mem get", fault.Canceled, err)
	}
	if err := span.Check(p); err != nil {
		return nil, err
	}

	s.mu.RLock()
	e, known := s.extents[span.Extent]
	s.mu.RUnlock()
	end := span.First + span.Count
	if !known || !e.readableBlocks().Covers(blockset.Run{First: span.First, End: end}) {
		return nil, fault.New("mem get", fault.NotExist, "%v", span)
	}

	if err := span.CheckRead(p, uint32(len(e.sums)), e.key != 0); err != nil {
		return nil, err
	}
	copy(p, e.data[e.offsetOf(span.First):])
	return e.sums[span.First:end], nil
}

func (s *Store) Delete(ctx context.Context, spans ...blockstore.Span) error {
	if err := ctx.Err(); err != nil {
		return fault.WrapKind("mem delete", fault.Canceled, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, span := range spans {
		e, known := s.extents[span.Extent]
		if !known {
			continue
		}
		s.liveBytes -= e.liveBytes()
		end := uint32(min(uint64(span.First)+uint64(span.Count), uint64(len(e.sums))))
		e.deletedBlocks = e.deletedBlocks.Add(blockset.Run{First: min(span.First, end), End: end})
		if len(e.liveBlocks()) == 0 {
			delete(s.extents, span.Extent)
			continue
		}
		s.liveBytes += e.liveBytes()
		s.extents[span.Extent] = e
	}
	return nil
}

func (s *Store) Sync(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return fault.WrapKind("mem sync", fault.Canceled, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.syncedExtents = make(map[blockstore.ID]storedExtent, len(s.extents))
	maps.Copy(s.syncedExtents, s.extents)
	s.syncedPuts = s.puts
	return nil
}

// Mark returns the number of puts so far; SyncedThrough returns the highest Mark that a Sync has covered.
func (s *Store) Mark() uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.puts
}

func (s *Store) SyncedThrough() uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.syncedPuts
}

// Crash undoes everything since the last Sync, as the crash of a machine may.
func (s *Store) Crash() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.extents = make(map[blockstore.ID]storedExtent, len(s.syncedExtents))
	s.liveBytes = 0
	for id, e := range s.syncedExtents {
		s.extents[id] = e
		s.liveBytes += e.liveBytes()
	}
	s.puts = s.syncedPuts
}

// Rot flips one bit of a stored block, to test readers.
func (s *Store) Rot(id blockstore.ID, block uint32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.extents[id]
	e.data = bytes.Clone(e.data)
	e.block(block)[7] ^= 0x10
	s.extents[id] = e
}

// Lose drops an extent silently, as a disk may.
func (s *Store) Lose(id blockstore.ID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.liveBytes -= s.extents[id].liveBytes()
	delete(s.extents, id)
}

func (s *Store) List(ctx context.Context, after blockstore.ID, fn func(id blockstore.ID, blocks uint32) bool) error {
	type listedExtent struct {
		id     blockstore.ID
		blocks uint32
	}
	var items []listedExtent
	s.mu.RLock()
	for id, e := range s.extents {
		if bytes.Compare(id[:], after[:]) > 0 {
			items = append(items, listedExtent{id, uint32(e.liveBytes() / blockstore.Size)})
		}
	}
	s.mu.RUnlock()
	slices.SortFunc(items, func(a, b listedExtent) int { return bytes.Compare(a.id[:], b.id[:]) })
	for _, item := range items {
		if err := ctx.Err(); err != nil {
			return fault.WrapKind("mem list", fault.Canceled, err)
		}
		if !fn(item.id, item.blocks) {
			break
		}
	}
	return nil
}

// OwnerOf implements blockstore.ExtentOwnerLookup.
func (s *Store) OwnerOf(_ context.Context, id blockstore.ID) (blockstore.ExtentOwner, uint32, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	e, known := s.extents[id]
	if !known {
		return blockstore.ExtentOwner{}, 0, fault.New("mem note", fault.NotExist, "%v", id)
	}
	return e.owner, uint32(len(e.sums)), nil
}

func (s *Store) Usage() blockstore.Usage {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return blockstore.Usage{Live: s.liveBytes, Disk: s.liveBytes, Capacity: s.Capacity}
}
