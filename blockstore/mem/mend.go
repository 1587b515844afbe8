package mem

import (
	"bytes"
	"context"
	"slices"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/net/fault"
)

// Examine implements blockstore.Mender.
func (s *Store) Examine(ctx context.Context, id blockstore.ID) (health blockstore.ExtentHealth, err error) {
	if err := ctx.Err(); err != nil {
		return health, fault.WrapKind("mem examine", fault.Canceled, err)
	}
	s.mu.RLock()
	e, known := s.extents[id]
	s.mu.RUnlock()
	if !known {
		return health, nil
	}

	health = blockstore.ExtentHealth{
		Blocks: uint32(len(e.sums)),
		Live:   e.liveBlocks(),
		Note:   e.owner,
		Noted:  true,
		Key:    e.key,
	}
	for _, run := range e.readableBlocks() {
		for b := run.First; b < run.End; b++ {
			if blockstore.SumOf(e.block(b)) != e.sums[b] {
				health.Bad = health.Bad.Add(blockset.Run{First: b, End: b + 1})
			}
		}
	}
	if e.key != 0 {
		health.Bad = health.Bad.RoundOut(blockstore.RunBlocks, health.Blocks)
	}
	return health, nil
}

// Live returns the blocks of an extent that a Get should find.
func (s *Store) Live(ctx context.Context, id blockstore.ID) (blockset.Set, error) {
	if err := ctx.Err(); err != nil {
		return nil, fault.WrapKind("mem live", fault.Canceled, err)
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.extents[id].liveBlocks(), nil
}

// Mend implements blockstore.Mender.
func (s *Store) Mend(ctx context.Context, patch blockstore.RepairPatch) error {
	if err := ctx.Err(); err != nil {
		return fault.WrapKind("mem mend", fault.Canceled, err)
	}
	if err := patch.Check(); err != nil {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.extents == nil {
		s.extents = map[blockstore.ID]storedExtent{}
	}

	e, known := s.extents[patch.ID]
	if !known {
		n := int(patch.Blocks)
		e = storedExtent{
			data:          make([]byte, blockstore.BytesOf(patch.Blocks, patch.Key != 0)),
			sums:          make([]blockstore.Sum, n),
			owner:         patch.Note,
			missingBlocks: blockset.Of(0, patch.Blocks),
			key:           patch.Key,
		}
	} else if len(e.sums) != int(patch.Blocks) || e.key != patch.Key {
		return fault.New("mem mend", fault.Exist, "extent %v has %d blocks and key %d, the patch says %d and %d",
			patch.ID, len(e.sums), e.key, patch.Blocks, patch.Key)
	}

	s.liveBytes -= e.liveBytes()

	// The synced state shares these slices, so they must not change in place.
	e.data = bytes.Clone(e.data)
	e.sums = slices.Clone(e.sums)
	at := 0
	data := patch.Data
	for _, run := range patch.Set {
		n := run.End - run.First
		size := blockstore.BytesOf(n, patch.Key != 0)
		copy(e.data[e.offsetOf(run.First):], data[:size])
		copy(e.sums[run.First:], patch.Sums[at:at+int(n)])
		at += int(n)
		data = data[size:]
	}

	e.missingBlocks = e.missingBlocks.Minus(patch.Set)
	if len(e.liveBlocks()) > 0 {
		s.extents[patch.ID] = e
	}
	s.liveBytes += e.liveBytes()
	return nil
}
