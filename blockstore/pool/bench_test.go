package pool

import (
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/placement"
)

// BenchmarkWrite4MiB writes 4 MiB to two of five stores in memory, as one extent and as 8,192 extents.
func BenchmarkWrite4MiB(b *testing.B) {
	for name, unit := range map[string]uint32{"unit=4M": 0, "unit=512": 1} {
		b.Run(name, func(b *testing.B) {
			fx := newFixture(5, 1)
			data := randomBlocks(8192, 1)
			b.SetBytes(int64(len(data)))
			b.ReportAllocs()
			for b.Loop() {
				pieces, err := fx.Write(b.Context(), data, blockstore.ExtentOwner{}, placement.Layout{UnitBlocks: unit})
				if err != nil {
					b.Fatal(err)
				}
				b.StopTimer()
				for _, piece := range pieces {
					for _, peer := range piece.Location.Peers {
						delete(fx.storeOf(peer).extents, piece.Span.Extent)
						delete(fx.storeOf(peer).notes, piece.Span.Extent)
					}
				}
				b.StartTimer()
			}
		})
	}
}

// BenchmarkReadFromOtherPeer reads one block from a store in memory, which leaves the cost of the pool itself.
func BenchmarkReadFromOtherPeer(b *testing.B) {
	fx := newFixture(3, 1)
	data := randomBlocks(1, 1)
	pieces, err := fx.Write(b.Context(), data, blockstore.ExtentOwner{}, placement.Layout{Copies: 3})
	if err != nil {
		b.Fatal(err)
	}
	location := pieces[0].Location
	location.Peers = fx.ids[1:]

	b.ReportAllocs()
	for b.Loop() {
		if err := fx.Read(b.Context(), pieces[0].Span, location, data); err != nil {
			b.Fatal(err)
		}
	}
}
