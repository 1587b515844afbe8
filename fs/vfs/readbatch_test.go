package vfs

import (
	"bytes"
	"context"
	"sync/atomic"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
)

// batchPeers is patternPeers with batches, which leave out the extent with the ID 9.
type batchPeers struct {
	patternPeers
	enabled          bool
	batches, singles atomic.Int32
}

func (p *batchPeers) ReadsBatches() bool { return p.enabled }

func (p *batchPeers) Read(ctx context.Context, s blockstore.Span, l placement.ExtentLocation, b []byte) error {
	p.singles.Add(1)
	return p.patternPeers.Read(ctx, s, l, b)
}

func (p *batchPeers) ReadPieces(ctx context.Context, pieces []extent.Extent, bufs [][]byte) (filled []bool) {
	p.batches.Add(1)
	for i, e := range pieces {
		filled = append(filled, e.Span.Extent[0] != 9 && p.patternPeers.Read(ctx, e.Span, e.Location, bufs[i]) == nil)
	}
	return filled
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
		fixture := newReadAheadFixture(t, 0, 1<<20)
		blocks := &batchPeers{enabled: tc.enabled}
		fixture.fs.blocks = blocks
		got := bytes.Repeat([]byte{0xff}, len(want))

		err := fixture.fs.fillFromMap(t.Context(), fixture.handle, &readSequence{}, m, 7, got, nil)

		if err != nil || !bytes.Equal(got, want) {
			t.Errorf("%+v: wrong bytes, or %v", tc, err)
		}
		if blocks.batches.Load() != tc.batches || blocks.singles.Load() != tc.singles {
			t.Errorf("%+v: %d batches and %d single reads", tc, blocks.batches.Load(), blocks.singles.Load())
		}
	}
}
