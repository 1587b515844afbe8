package segment

import (
	"context"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/disk"
	"dfs/net/fault"
)

var _ blockstore.Mender = (*Store)(nil)

// Examine implements blockstore.Mender. It reads the record's head once, and each run of live blocks once. It
// bypasses the cache of sums and the page cache, because only bytes on disk survive a restart. For the last segment,
// which may be unsynced, it accepts the page cache.
func (s *Store) Examine(ctx context.Context, id blockstore.ID) (health blockstore.ExtentHealth, err error) {
	err = s.withRecord(ctx, "segment examine", id, func(seg *segmentFile, e *indexEntry) error {
		health, _ = s.examine(seg, id, e)
		return nil
	})
	return health, err
}

// scrubbedBlockData is what examine reads: the blocks in set, with their sums.
type scrubbedBlockData struct {
	set    blockset.Set
	data   []byte
	sums   []blockstore.Sum
	sealed bool
}

// block returns a block and its sum, or false if f lacks it.
func (f *scrubbedBlockData) block(b uint32) ([]byte, blockstore.Sum, bool) {
	if !f.set.Covers(blockset.Run{First: b, End: b + 1}) {
		return nil, 0, false
	}
	i := int(f.set.Rank(b))
	return blockstore.BlockOf(f.data, i, f.sealed), f.sums[i], true
}

// examine reads the record of e, and returns the blocks that a Get would find. There are none if the sums themselves
// are rotten; then all live blocks count as bad.
func (s *Store) examine(
	seg *segmentFile, id blockstore.ID, e *indexEntry,
) (health blockstore.ExtentHealth, examined scrubbedBlockData) {
	health = blockstore.ExtentHealth{Blocks: e.blocks, Live: e.liveBlocks()}
	h := e.header()
	s.dropPageCache(seg, e.offset, h.size())

	readDirect := s.directReader(seg)
	readable := e.readableBlocks()
	read := func(b []byte, off int64) bool { return readDirect(b, off) || readAt(seg, b, off) == nil }
	b := make([]byte, h.dataOffset()+h.lenOf(readable.Len()))
	head := b[:headerSize+h.metaLen()]
	readWhole := readable.Len() == h.heldBlocks && readDirect(b, e.offset)
	if !readWhole && !read(head, e.offset) {
		health.Bad = readable
		return health, examined
	}

	header, allSums, err := s.decodeHead(head, id, e)
	if header.extent == id {
		health.Note = header.owner
		health.Noted = true
		health.Key = header.key
	}
	if err != nil {
		health.Bad = readable
		return health, examined
	}

	held := e.heldBlocks()
	examined = scrubbedBlockData{set: readable, data: b[h.dataOffset():], sealed: e.sealed}
	at := 0
	for _, run := range examined.set {
		first := held.Rank(run.First)
		n := run.End - run.First
		part := examined.data[at : at+int(h.lenOf(n))]
		from := e.offset + h.dataOffset() + h.lenOf(first)
		runWasRead := readWhole || read(part, from)

		for i := range int(n) {
			block := blockstore.BlockOf(part, i, e.sealed)
			sum := allSums[int(first)+i]
			// If the disk cannot read the whole run, it may still read most of its blocks.
			unreadable := !runWasRead && readAt(seg, block, from) != nil
			from += int64(len(block))
			if unreadable || blockstore.SumOf(block) != sum {
				b := run.First + uint32(i)
				health.Bad = health.Bad.Add(blockset.Run{First: b, End: b + 1})
			}
			examined.sums = append(examined.sums, sum)
		}
		at += len(part)
	}

	// A sealed run can be decrypted only as a whole, so one bad block spoils it.
	if e.sealed {
		health.Bad = health.Bad.RoundOut(blockstore.RunBlocks, e.blocks)
	}
	return health, examined
}

// directReader returns the ReadDirect of a segment. The kernel's read-ahead would be wasted, because the next record is
// dropped from the page cache before it is examined. The result always fails where dropPageCache keeps the page cache.
func (s *Store) directReader(seg *segmentFile) func(b []byte, off int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f, ok := seg.file.(disk.DirectReader); ok && seg != s.active && s.stopErr == nil {
		return f.ReadDirect
	}
	return func([]byte, int64) bool { return false }
}

// decodeHead checks that b is the head of the record that e refers to, and returns the header and sums. If only the
// runs or sums are rotten, it returns the header with the error.
func (s *Store) decodeHead(b []byte, id blockstore.ID, e *indexEntry) (recordHeader, []blockstore.Sum, error) {
	h, err := decodeHeader(s.id.Store, b)
	if err != nil {
		return recordHeader{}, nil, err
	}
	want := e.header()
	if h.extent != id || h.segment != e.segment || h.offset != e.offset || h.cluster != s.id.Cluster ||
		h.heldBlocks != want.heldBlocks || h.runs != want.runs || (h.key != 0) != e.sealed {
		return recordHeader{}, nil, fault.New("segment read", fault.Corrupt, "extent %v lies where %v should", h.extent,
			id)
	}
	_, sums, err := h.decodeMeta(b[headerSize : headerSize+h.metaLen()])
	return h, sums, err
}

// Live returns the blocks of an extent that a Get should find, according to the index.
func (s *Store) Live(ctx context.Context, id blockstore.ID) (live blockset.Set, err error) {
	err = s.withRecord(ctx, "segment live", id, func(_ *segmentFile, e *indexEntry) error {
		live = e.liveBlocks()
		return nil
	})
	return live, err
}
