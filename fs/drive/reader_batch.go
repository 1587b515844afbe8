package drive

import (
	"context"
	"slices"

	"dfs/blockstore/pool"
	"dfs/cluster/level"
	"dfs/fs/extent"
	"dfs/fs/vfs"
)

var _ vfs.BatchReader = (*CachingBlockAdapter)(nil)

// ReadsBatches implements vfs.BatchReader. Below the floor, an early mount reads from old programs.
func (b *CachingBlockAdapter) ReadsBatches() bool {
	return b.Store.Machine.Level() >= level.TrueResults
}

// ReadPieces implements vfs.BatchReader. It uses the cache as Read does.
func (b *CachingBlockAdapter) ReadPieces(ctx context.Context, pieces []extent.Extent, bufs [][]byte) (filled []bool) {
	filled = make([]bool, len(pieces))
	reads := make([]pool.SpanRead, 0, len(pieces))
	pieceOf := make([]int, 0, len(pieces)) // for each read
	for i, e := range pieces {
		filled[i] = b.Cache != nil && b.Cache.Read(e.Span, bufs[i])
		if !filled[i] {
			reads = append(reads, pool.SpanRead{Span: e.Span, Location: e.Location, Dst: bufs[i]})
			pieceOf = append(pieceOf, i)
		}
	}

	for i, ok := range b.Pool.ReadBatch(ctx, reads) {
		filled[pieceOf[i]] = ok
		if r := &reads[i]; ok && b.Cache != nil && !slices.Contains(r.Location.Peers, b.Self) {
			b.Cache.Add(r.Span, r.Dst)
		}
	}
	return filled
}
