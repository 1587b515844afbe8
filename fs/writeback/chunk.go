package writeback

import (
	"slices"

	"dfs/fs/extent"
	"dfs/fs/meta"
)

// commitChunk has the extents of one piece that are committed by the same op. A piece with too many extents for one op
// is divided into several chunks.
type commitChunk struct {
	piece         *piece
	extents       []extent.Extent
	edges         []meta.ReadModifyWriteBlock // those of piece.edges that lie in these extents
	isLastOfPiece bool
}

// uncommittedChunks returns the uncommitted pieces as chunks of at most maxExtents extents.
func uncommittedChunks(pieces []*piece, maxExtents int) []commitChunk {
	chunks := make([]commitChunk, 0, len(pieces))
	for _, p := range pieces {
		if !p.committed {
			chunks = append(chunks, commitChunk{
				piece:         p,
				extents:       p.extents,
				edges:         p.edges,
				isLastOfPiece: true,
			})
		}
	}
	return splitChunks(chunks, maxExtents)
}

// splitChunks returns the same extents in chunks of at most maxExtents extents.
func splitChunks(chunks []commitChunk, maxExtents int) []commitChunk {
	if !slices.ContainsFunc(chunks, func(c commitChunk) bool { return len(c.extents) > maxExtents }) {
		return chunks
	}
	var out []commitChunk
	for _, c := range chunks {
		for len(c.extents) > maxExtents {
			cut := c.extents[maxExtents].Off
			out = append(out, commitChunk{
				piece:   c.piece,
				extents: c.extents[:maxExtents],
				edges:   edgesWithin(c.edges, 0, cut),
			})
			c.extents = c.extents[maxExtents:]
			c.edges = edgesWithin(c.edges, cut, infinity)
		}
		out = append(out, c)
	}
	return out
}

// halveFirstExtent returns a copy of chunks in which the first extent is cut into two halves. That extent must have at
// least two blocks.
func halveFirstExtent(chunks []commitChunk) []commitChunk {
	chunks = slices.Clone(chunks)
	c := &chunks[slices.IndexFunc(chunks, func(c commitChunk) bool { return len(c.extents) > 0 })]

	e := c.extents[0]
	middle := extent.Floor(e.Off + e.Span.Bytes()/2)
	front, _ := e.Clip(e.Off, middle)
	back, _ := e.Clip(middle, e.End())
	c.extents = append([]extent.Extent{front, back}, c.extents[1:]...)
	return chunks
}

// edgesWithin returns the edges in [from, to).
func edgesWithin(edges []meta.ReadModifyWriteBlock, from, to int64) []meta.ReadModifyWriteBlock {
	return slices.DeleteFunc(slices.Clone(edges), func(e meta.ReadModifyWriteBlock) bool {
		return e.Off < from || e.Off >= to
	})
}
