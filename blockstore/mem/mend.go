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
func (s *Store) Examine(ctx context.Context, id blockstore.ID) (c blockstore.ExtentHealth, err error) {
	if err := ctx.Err(); err != nil {
		return c, fault.WrapKind("mem examine", fault.Canceled, err)
	}
	s.mu.RLock()
	e, known := s.extents[id]
	s.mu.RUnlock()
	if !known {
		return c, nil
	}

	c = blockstore.ExtentHealth{Blocks: uint32(len(e.sums)), Live: e.liveBlocks(), Note: e.owner, Noted: true,
		Key: e.key}
	for _, run := range e.readable() {
		for b := run.First; b < run.End; b++ {
			if blockstore.SumOf(e.block(b)) != e.sums[b] {
				c.Bad = c.Bad.Add(blockset.Run{First: b, End: b + 1})
			}
		}
	}
	if e.key != 0 {
		c.Bad = c.Bad.RoundOut(blockstore.RunBlocks, c.Blocks)
	}
	return c, nil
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
func (s *Store) Mend(ctx context.Context, p blockstore.RepairPatch) error {
	if err := ctx.Err(); err != nil {
		return fault.WrapKind("mem mend", fault.Canceled, err)
	}
	if err := p.Check(); err != nil {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.extents == nil {
		s.extents = map[blockstore.ID]storedExtent{}
	}

	e, known := s.extents[p.ID]
	if !known {
		n := int(p.Blocks)
		e = storedExtent{data: make([]byte, blockstore.BytesOf(p.Blocks, p.Key != 0)), sums: make([]blockstore.Sum, n),
			owner: p.Note, lost: blockset.Of(0, p.Blocks), key: p.Key}
	} else if len(e.sums) != int(p.Blocks) || e.key != p.Key {
		return fault.New("mem mend", fault.Exist, "extent %v has %d blocks and key %d, the patch says %d and %d",
			p.ID, len(e.sums), e.key, p.Blocks, p.Key)
	}

	s.live -= e.liveBytes()

	// The synced state shares these slices, so they must not change in place.
	e.data = bytes.Clone(e.data)
	e.sums = slices.Clone(e.sums)
	at := 0
	data := p.Data
	for _, run := range p.Set {
		n := run.End - run.First
		size := blockstore.BytesOf(n, p.Key != 0)
		copy(e.data[e.offsetOf(run.First):], data[:size])
		copy(e.sums[run.First:], p.Sums[at:at+int(n)])
		at = at + int(n)
		data = data[size:]
	}

	e.lost = e.lost.Minus(p.Set)
	if len(e.liveBlocks()) > 0 {
		s.extents[p.ID] = e
	}
	s.live += e.liveBytes()
	return nil
}
