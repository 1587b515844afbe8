package vfs

import (
	"context"
	"errors"
	"slices"
	"sync"

	"dfs/blockstore"
	"dfs/fs/coherence"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/writeback"
	"dfs/net/fault"
)

const (
	// Blocks of an extent that are at most this far apart are read in one request, because reading the gap costs less
	// than a second request.
	blockGapMax   = 32
	groupBytesMax = 1 << 20 // limit on the bytes of such a request
)

// fetchOldBlocks carries out the action FetchBlocks. A flush that overwrites only a part of a block must store the
// whole block, so it needs the old bytes. The result lists the blocks that were freed or moved meanwhile.
func (f *FS) fetchOldBlocks(ctx context.Context, ino meta.Ino, blocks []writeback.PartialBlock) writeback.ActionResult {
	var reads []func() error
	var mu sync.Mutex
	var answer writeback.FetchResult
	for _, group := range groupNearBlocks(blocks) {
		reads = append(reads, func() error {
			missed, err := f.readBlockGroup(ctx, ino, group)
			mu.Lock()
			defer mu.Unlock()
			answer.Missed = append(answer.Missed, missed...)
			return err
		})
	}

	if err := inParallel(reads); err != nil {
		return writeback.ActionStopped{Err: fault.Wrap("vfs complete a block", err)}
	}
	return answer
}

// groupNearBlocks divides blocks, in order, into groups that one request can read: the blocks of a group lie close
// together in one extent.
func groupNearBlocks(blocks []writeback.PartialBlock) (groups [][]writeback.PartialBlock) {
	begin := 0
	for i := range blocks {
		if i == 0 {
			continue
		}
		first := blocks[begin].Span
		last := blocks[i-1].Span
		b := blocks[i].Span
		near := b.Extent == last.Extent && b.First > last.First && b.First-last.First <= blockGapMax
		if !near || (b.First-first.First)*blockstore.Size >= groupBytesMax {
			groups = append(groups, blocks[begin:i])
			begin = i
		}
	}
	return append(groups, blocks[begin:])
}

// readBlockGroup reads a group of neighbours in one request. If that fails, it reads each block alone. It returns the
// offsets of blocks that were freed or moved meanwhile.
func (f *FS) readBlockGroup(
	ctx context.Context, ino meta.Ino, group []writeback.PartialBlock,
) (movedOffsets []int64, err error) {
	if len(group) > 1 {
		span := group[0].Span
		span.Count = group[len(group)-1].Span.First + 1 - span.First
		data := make([]byte, span.Bytes())
		if f.blocks.Read(ctx, span, group[0].Location, data) == nil {
			for _, b := range group {
				copy(b.Block[:b.ValidBytes], data[(b.Span.First-span.First)*blockstore.Size:])
			}
			return nil, nil
		}
	}

	for _, b := range group {
		err := f.readOldBlock(ctx, ino, b)
		if errors.Is(err, fault.Conflict) {
			movedOffsets = append(movedOffsets, b.Off)
		} else if err != nil {
			return nil, err
		}
	}
	return movedOffsets, nil
}

// readOldBlock reads the old bytes of one block into b.Block. It returns fault.Conflict if the block was freed or moved
// meanwhile, and fault.Damaged if it is lost.
func (f *FS) readOldBlock(ctx context.Context, ino meta.Ino, b writeback.PartialBlock) error {
	for isRetry := false; ; isRetry = true {
		err := f.blocks.Read(ctx, b.Span, b.Location, b.Block)
		clear(b.Block[b.ValidBytes:])
		switch {
		case isRetry && fault.KindOf(err) == fault.NotExist:
			return fault.WrapKind("vfs read", fault.Damaged, err)
		case isRetry, !errors.Is(err, fault.NotExist):
			return err
		}

		if leaseErr := f.awaitLease(ctx); leaseErr != nil { // an older state may still have the extent
			return leaseErr
		}

		var current extent.Extent
		if err := f.awaitNewest(ctx, func(v meta.View) error {
			m, err := v.Extents(ino, b.Off, blockstore.Size)
			current, _ = blockAt(m, b.Off)
			return err
		}); err != nil && !errors.Is(err, fault.NotExist) {
			return err
		}

		// If the map still names the missing block, one more read decides whether it is lost.
		if current.Span != b.Span || !slices.Equal(current.Location.Peers, b.Location.Peers) {
			return fault.WrapKind("vfs read", fault.Conflict, err)
		}
	}
}

// awaitLease waits for the lease. After a peer was cut off, its newest state may be old until it has a lease again.
func (f *FS) awaitLease(ctx context.Context) error {
	const unusedIno = meta.Ino(0) // no change of it is ever pending
	_, err := f.coherence.Read(ctx, coherence.Attr(unusedIno), func(meta.View) error { return nil })
	return err
}
