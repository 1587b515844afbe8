package vfs

import (
	"context"
	"slices"

	"dfs/blockstore"
	"dfs/fs/extent"
	"dfs/fs/meta"
)

const (
	smallPieceBlocks = 16  // pieces up to this size are read in batches
	batchPiecesMax   = 512 // a longer read has several batches, which run in parallel
)

// BatchReader is implemented by a BlockPool that can read many small extents with few requests.
type BatchReader interface {
	// ReadsBatches reports whether ReadPieces may be called. Once true, it stays so.
	ReadsBatches() bool
	// ReadPieces fills each buffer with the verified blocks of its piece, and reports for which it has succeeded. The
	// caller passes the others to BlockPool.Read.
	ReadPieces(ctx context.Context, pieces []extent.Extent, bufs [][]byte) (filled []bool)
}

// batchReader returns the BlockPool as a BatchReader, or nil if pieces must be read one by one.
func (f *FS) batchReader() BatchReader {
	if reader, ok := f.blocks.(BatchReader); ok && reader.ReadsBatches() {
		return reader
	}
	return nil
}

// isSmallPiece reports whether e is stored at peers, and is small enough for a batch.
func isSmallPiece(e extent.Extent) bool { return e.Span.Count <= smallPieceBlocks && e.Inline == "" }

// mapForRead is piecesToRead for a program's read. A file of small extents gets no read-ahead: its steps would be
// single extents again, and each read would decode thousands of them. The kernel's own read-ahead fills the batches.
func (f *FS) mapForRead(v meta.View, st *meta.Inode, off, n, ahead int64) (extent.Map, error) {
	if ahead > 0 && st.Layout.Unit() <= smallPieceBlocks && f.batchReader() != nil {
		// A file may still have large extents from an earlier layout.
		m, err := piecesToRead(v, st, off, n, 0)
		if err != nil || !slices.ContainsFunc(m, func(e extent.Extent) bool { return !isSmallPiece(e) }) {
			return m, err
		}
	}
	return piecesToRead(v, st, off, n, ahead)
}

// readSmallPieces reads in batches the small pieces of m that lie wholly in p, which begins at off. It returns for each
// piece of m whether p has it now, or nil if there are so few that single reads are as fast.
func (f *FS) readSmallPieces(ctx context.Context, ino meta.Ino, m extent.Map, off int64, p []byte) (filled []bool) {
	if len(m) <= parallelExtentsMax {
		return nil
	}

	var wanted []int // indexes of m
	for i, e := range m {
		if e.End() > off+int64(len(p)) {
			break
		}
		if isSmallPiece(e) && e.Off >= off && !f.readAhead.HasAny(ino, m[i:i+1]) &&
			!f.siblings.cache.HasAny(ino, m[i:i+1]) {
			wanted = append(wanted, i)
		}
	}
	reader := f.batchReader()
	if len(wanted) <= parallelExtentsMax || reader == nil {
		return nil
	}

	filled = make([]bool, len(m))
	var batches []func() error
	for batch := range slices.Chunk(wanted, batchPiecesMax) {
		batches = append(batches, func() error {
			pieces := make([]extent.Extent, len(batch))
			bufs := make([][]byte, len(batch))
			for k, i := range batch {
				pieces[k] = m[i]
				bufs[k] = p[m[i].Off-off:][:m[i].Span.Count*blockstore.Size]
			}

			for k, ok := range reader.ReadPieces(ctx, pieces, bufs) {
				filled[batch[k]] = ok
				clearBeyondTail(pieces[k], pieces[k].Off, bufs[k])
			}
			return nil
		})
	}
	_ = inParallel(batches) // they return no errors
	return filled
}
