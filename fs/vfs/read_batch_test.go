package vfs

import (
	"bytes"
	"context"
	"sync/atomic"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/vfs/readahead"
)

// batchPeers serves bytes that depend on their position. Its batches leave out the extent with the ID 9.
type batchPeers struct {
	BlockPool
	enabled          bool
	batches, singles atomic.Int32
}

func (p *batchPeers) ReadsBatches() bool { return p.enabled }

func (p *batchPeers) Read(_ context.Context, s blockstore.Span, _ placement.ExtentLocation, b []byte) error {
	p.singles.Add(1)
	fillPattern(s, b)
	return nil
}

func (p *batchPeers) ReadPieces(_ context.Context, pieces []extent.Extent, bufs [][]byte) (filled []bool) {
	p.batches.Add(1)
	for i, e := range pieces {
		filled = append(filled, e.Span.Extent[0] != 9)
		if filled[i] {
			fillPattern(e.Span, bufs[i])
		}
	}
	return filled
}

func fillPattern(s blockstore.Span, b []byte) {
	for i := range b {
		b[i] = byteAt(s.Extent, int64(s.First)*blockstore.Size+int64(i))
	}
}

func byteAt(id blockstore.ID, pos int64) byte { return byte(pos/blockstore.Size) ^ byte(pos) ^ id[0] }

// newReadingFS returns as much of a file system as fillFromMap needs, and an open file.
func newReadingFS(blocks BlockPool) (*FS, *openHandle) {
	f := &FS{blocks: blocks}
	f.readAhead = f.newReadAheadCache(64 << 20)
	f.siblings.cache = f.newReadAheadCache(siblingCacheBytes)
	f.files = newOpenFileTable(f)
	return f, &openHandle{node: f.files.pin(7)}
}

func TestSmallPiecesAreReadInOneBatch(t *testing.T) {
	const pieces, hole, truncated = 100, 20, 30
	var m extent.Map
	want := make([]byte, pieces*blockstore.Size)
	for i := range int64(pieces) {
		e := extent.Extent{Off: i * blockstore.Size, Span: blockstore.Span{Extent: blockstore.ID{byte(i)}, Count: 1}}
		if i == hole {
			continue
		}
		if i == truncated {
			e.Tail = 100
		}
		for at := e.Off; at < e.ValidEnd(); at++ {
			want[at] = byteAt(e.Span.Extent, at-e.Off)
		}
		m = append(m, e)
	}
	want = want[7 : len(want)-7]

	for _, tc := range []struct {
		enabled          bool
		batches, singles int32
	}{
		{true, 1, 3}, // the two partial blocks, and the one that the batch has left out
		{false, 0, pieces - 1},
	} {
		blocks := &batchPeers{enabled: tc.enabled}
		fs, handle := newReadingFS(blocks)
		got := bytes.Repeat([]byte{0xff}, len(want))

		err := fs.fillFromMap(t.Context(), handle, &readahead.Sequence{}, m, 7, got, nil)

		if err != nil || !bytes.Equal(got, want) {
			t.Errorf("%+v: wrong bytes, or %v", tc, err)
		}
		if blocks.batches.Load() != tc.batches || blocks.singles.Load() != tc.singles {
			t.Errorf("%+v: %d batches and %d single reads", tc, blocks.batches.Load(), blocks.singles.Load())
		}
	}
}
