package meta

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/kv"
	"dfs/blockstore/kv/badger"
	"dfs/blockstore/kv/mem"
	"dfs/blockstore/kv/writebuffer"
	"dfs/blockstore/placement"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/extent"
)

// BenchmarkSmallFile measures the cost of a small file: a create with a delegation, and a commit of one extent that
// ends it. These are two entries with one proposal each.
func BenchmarkSmallFile(b *testing.B) {
	b.Run("mem", func(b *testing.B) { benchmarkSmallFiles(b, mem.New()) })
	b.Run("badger", func(b *testing.B) {
		s, err := badger.Open(b.TempDir(), badger.Options{})
		if err != nil {
			b.Fatal(err)
		}
		defer s.Close()
		benchmarkSmallFiles(b, s)
	})
}

func benchmarkSmallFiles(b *testing.B, s kv.Store) {
	l, err := NewLocal(s, LocalOptions{Peers: 2})
	if err != nil {
		b.Fatal(err)
	}

	ctx := context.Background()
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		r, err := l.Apply(ctx,
			Create{Dir: Root, Name: fmt.Sprint(i), Type: File, Mode: 0o644, Time: Time(i), Delegate: true})
		if err != nil {
			b.Fatal(err)
		}
		e := extent.Extent{Location: placement.ExtentLocation{Data: 1, Peers: l.peers}, Span: blockstore.Span{Count: 8}}
		appendUint64(e.Span.Extent[:0], uint64(i))
		_, err = l.Apply(ctx, Commit{
			Ino:           r.Inode.Ino,
			Extents:       []extent.Extent{e},
			End:           4096,
			Mtime:         1,
			EndDelegation: true,
			Time:          Time(i),
		})
		if err != nil {
			b.Fatal(err)
		}
		s.SetFloor(l.Index())
	}
}

func BenchmarkLookup(b *testing.B) {
	s, err := badger.Open(b.TempDir(), badger.Options{})
	if err != nil {
		b.Fatal(err)
	}
	defer s.Close()
	l, err := NewLocal(s, LocalOptions{})
	if err != nil {
		b.Fatal(err)
	}

	for i := range 1000 {
		if _, err := l.Apply(context.Background(), Create{Dir: Root, Name: fmt.Sprint(i), Type: File}); err != nil {
			b.Fatal(err)
		}
	}

	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		v, _ := l.At(0)
		if _, err := v.Lookup(Root, fmt.Sprint(i%1000)); err != nil {
			b.Fatal(err)
		}
		v.Close()
	}
}

// BenchmarkScattered measures a commit of a thousand 4 KiB pieces spread over a file of 256 MiB: the cost of random
// writes on each peer.
func BenchmarkScattered(b *testing.B) {
	const (
		window = blockstore.MaxBlocks * blockstore.Size
		pieces = 1000
	)
	disk, err := badger.Open(b.TempDir(), badger.Options{Key: &[32]byte{1}, Encrypt: func() bool { return true }})
	if err != nil {
		b.Fatal(err)
	}
	s := writebuffer.New(disk, writebuffer.Options{})
	defer s.Close()
	l, err := NewLocal(s, LocalOptions{Peers: 2})
	if err != nil {
		b.Fatal(err)
	}

	ctx := context.Background()
	r, err := l.Apply(ctx, Create{Dir: Root, Name: "f", Type: File, Mode: 0o644, Time: 1})
	if err != nil {
		b.Fatal(err)
	}

	commitCount := uint64(0)
	commit := func(extents ...extent.Extent) {
		commitCount++
		for i := range extents {
			extents[i].Location = placement.ExtentLocation{Data: 1, Peers: l.peers}
			appendUint64(extents[i].Span.Extent[:0], commitCount)
		}
		if _, err := l.Apply(ctx, Commit{
			Ino:     r.Inode.Ino,
			Extents: extents,
			End:     extents[len(extents)-1].End(),
			Mtime:   1,
			Synced:  true,
			Time:    Time(commitCount),
		}); err != nil {
			b.Fatal(err)
		}
		s.SetFloor(l.Index())
	}

	for i := range int64(64) {
		commit(extent.Extent{Off: i * window, Span: blockstore.Span{Count: blockstore.MaxBlocks}})
	}

	rng := rand.New(rand.NewPCG(1, 1))
	b.ReportAllocs()
	for b.Loop() {
		pages := rng.Perm(64 * window / 4096)[:pieces]
		slices.Sort(pages)
		extents := make([]extent.Extent, pieces)
		for i, p := range pages {
			extents[i] = extent.Extent{Off: int64(p) * 4096, Span: blockstore.Span{First: uint32(i) * 8, Count: 8}}
		}
		commit(extents...)
	}
}

// BenchmarkRemoval measures the removal of a file into the trash, without and with a record of the remover.
func BenchmarkRemoval(b *testing.B) {
	s := must(badger.Open(b.TempDir(), badger.Options{}))
	defer s.Close()
	l := must(NewLocal(s, LocalOptions{Peers: 2}))
	must(l.Propose(state.Encode(state.RaiseFormatLevel{Level: level.Newest})))
	must(l.Apply(b.Context(), SetTrashRetention{Dir: Root, Keep: 3600}))
	for i := range b.N {
		must(l.Apply(b.Context(), Create{Dir: Root, Name: fmt.Sprint(i), Type: File, Mode: 0o644, Time: 1}))
	}

	b.ReportAllocs()
	b.ResetTimer()
	for i := range b.N {
		must(l.Apply(b.Context(), Unlink{
			Dir:    Root,
			Name:   fmt.Sprint(i),
			Time:   2,
			Origin: RemovalOrigin{Removal: 1 << 30, Kind: Deliberate},
			By:     ActorOf(1000),
		}))
		s.SetFloor(l.Index())
	}
	b.StopTimer()
}
