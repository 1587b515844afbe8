package peer

import (
	"context"
	"fmt"
	"testing"

	"dfs/net/cluster"
	"dfs/net/wire"
)

func startBenchPair(b *testing.B) (from *Net, to cluster.PeerID) {
	nets := newGroup(b, 2, nil)
	nets[1].Serve(wire.KindAdmin, wire.KindAdmin, emptyHandler)
	nets[1].Serve(wire.KindBlock, wire.KindBlock, emptyHandler)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 2)
	for _, n := range nets {
		go func() { done <- n.Run(ctx) }()
	}
	b.Cleanup(func() { cancel(); <-done; <-done })
	return nets[0], nets[1].self
}

func BenchmarkCall64(b *testing.B) {
	from, to := startBenchPair(b)
	m := textMessage(make([]byte, 64))
	b.ReportAllocs()
	for b.Loop() {
		if err := from.Call(context.Background(), to, m, nil); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkCall64By32(b *testing.B) {
	from, to := startBenchPair(b)
	m := textMessage(make([]byte, 64))
	b.ReportAllocs()
	b.SetParallelism(16)
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			if err := from.Call(context.Background(), to, m, nil); err != nil {
				b.Error(err)
				return
			}
		}
	})
}

func BenchmarkPut1MiB(b *testing.B) { benchPut(b, 1<<20) }
func BenchmarkPut4MiB(b *testing.B) { benchPut(b, 4<<20) }
func BenchmarkPut4KiB(b *testing.B) { benchPut(b, 4<<10) }

func benchPut(b *testing.B, size int) {
	from, to := startBenchPair(b)
	m := blobMessage{make([]byte, size)}
	b.ReportAllocs()
	b.SetBytes(int64(size))
	b.SetParallelism(4)
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			if err := from.Call(context.Background(), to, m, nil); err != nil {
				b.Error(err)
				return
			}
		}
	})
}

// BenchmarkWays compares calls to peers that cannot be dialled with direct ones.
func BenchmarkWays(b *testing.B) {
	nets := newUndialableGroup(b, 3)
	for _, n := range nets {
		n.Serve(wire.KindAdmin, wire.KindAdmin, emptyHandler)
		n.Serve(wire.KindBlock, wire.KindBlock, emptyHandler)
	}
	runNets(b, nets...)
	for _, pair := range [][2]*Net{{nets[1], nets[0]}, {nets[0], nets[1]}, {nets[1], nets[2]}} {
		from, to := pair[0], pair[1]
		awaitLink(b, from, to)
		for _, m := range []wire.Message{textMessage(make([]byte, 64)), blobMessage{make([]byte, 300<<10)}} {
			b.Run(fmt.Sprintf("%v/%v", from.kindOfLinkTo(to), m.Kind()), func(b *testing.B) {
				for b.Loop() {
					if err := from.Call(context.Background(), to.self, m, nil); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}
