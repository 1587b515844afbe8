package striping

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/net/cluster"
	"dfs/net/fault"
)

var fourAndTwo = placement.Layout{Data: 4, Parity: 2}

func TestFits(t *testing.T) {
	plain, stripe := placement.ExtentLocation{Data: 1}, placement.ExtentLocation{Data: 4, Parity: 2}
	for _, c := range []struct {
		layout   placement.Layout
		location placement.ExtentLocation
		sparse   bool
		fits     bool
	}{
		{placement.Layout{Copies: 3}, plain, false, true},
		{placement.Layout{Copies: 3}, stripe, false, false},
		{fourAndTwo, plain, false, false},
		{fourAndTwo, stripe, false, true},
		{fourAndTwo, stripe, true, false},
		{placement.Layout{Data: 4, Parity: 3}, stripe, false, false},
		{placement.Layout{Data: 5, Parity: 2}, stripe, false, false},
	} {
		if got := Fits(c.layout, c.location, c.sparse); got != c.fits {
			t.Errorf("%v in %v, sparse %v: %v", c.layout, c.location, c.sparse, got)
		}
	}
}

func TestIsOldEnough(t *testing.T) {
	before := time.Unix(100, 0)
	if !IsOldEnough(before.Add(-1), before) || IsOldEnough(before, before) || IsOldEnough(before.Add(1), before) {
		t.Error("only older data is ripe")
	}
}

// Each stripe has as much as fits, each piece is in one stripe, and layouts do not mix. Settings that do not matter for
// a stripe do not separate pieces.
func TestCollectorFillsStripesOfOneLayout(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	layouts := []placement.Layout{
		fourAndTwo, {Data: 4, Parity: 2, CommitClose: true}, {Data: 2, Parity: 1}, {Data: 30, Parity: 2},
	}

	var collector Collector[int]
	var stripes []PendingStripe[int]
	sizes, shapes := map[int]uint32{}, map[int]placement.Layout{}
	for i := range 20_000 {
		layout := layouts[rng.IntN(len(layouts))]
		n := 1 + rng.Uint32N(1+uint32(i%3)*4000)
		sizes[i] = n
		shapes[i] = Shape(layout)
		if full, isFull := collector.Put(layout, n, i); isFull {
			if room := BlocksMax(layout); full.Blocks+n <= room && len(full.Pieces) < MaxPieces {
				t.Fatalf("%d blocks are full, with %d for %d", full.Blocks, room, n)
			}
			stripes = append(stripes, full)
		}
	}
	stripes = append(stripes, collector.Remaining(true)...)

	seen := map[int]bool{}
	for _, stripe := range stripes {
		blocks := uint32(0)
		for _, i := range stripe.Pieces {
			if seen[i] || shapes[i] != stripe.Layout {
				t.Fatalf("piece %d of %v is in a stripe of %v", i, shapes[i], stripe.Layout)
			}
			seen[i] = true
			blocks += sizes[i]
		}
		if blocks != stripe.Blocks || blocks > BlocksMax(stripe.Layout) || len(stripe.Pieces) > MaxPieces ||
			ShardBlocks(blocks, stripe.Layout) > blockstore.MaxBlocks {
			t.Fatalf("%d blocks in %d pieces for %v", blocks, len(stripe.Pieces), stripe.Layout)
		}
	}

	if len(seen) != len(sizes) {
		t.Errorf("%d of %d pieces", len(seen), len(sizes))
	}
}

func TestRemainingSkipsTooSmallStripes(t *testing.T) {
	for _, c := range []struct {
		blocks     uint32
		awaited    bool
		wantStripe bool
	}{
		{stripeBytesMin/blockstore.Size - 1, false, false}, {stripeBytesMin / blockstore.Size, false, true},
		{8, true, true}, {1, true, false},
	} {
		var collector Collector[int]
		collector.Put(fourAndTwo, c.blocks, 1)
		if got := collector.Remaining(c.awaited); (len(got) == 1) != c.wantStripe {
			t.Errorf("%d blocks, awaited %v: %v", c.blocks, c.awaited, got)
		}
	}
}

func TestPickPeersNeedsLivePeerForEachShard(t *testing.T) {
	var peers []cluster.Peer
	for i := range 6 {
		peers = append(peers, cluster.Peer{Member: cluster.Member{
			ID:       cluster.PeerID{byte(i + 1)},
			Host:     fmt.Sprint(i),
			Capacity: 1 << 30,
		}})
	}
	pickPeers := func() ([]cluster.PeerID, error) {
		p := placement.New(placement.Options{}, rand.New(rand.NewPCG(1, 2)))
		return PickPeers(p, cluster.NewView(peers[0].ID, 1, slices.Clone(peers)), fourAndTwo, 8)
	}

	got, err := pickPeers()
	slices.SortFunc(got, cluster.PeerID.Compare)
	if err != nil || len(slices.Compact(got)) != 6 {
		t.Errorf("%v, %v", got, err)
	}

	peers[2].Seen = cluster.Dead
	if _, err := pickPeers(); fault.KindOf(err) != fault.Unreachable {
		t.Errorf("one is away: %v", err)
	}
	peers[2].State = cluster.Dead
	if _, err := pickPeers(); fault.KindOf(err) != fault.NoSpace {
		t.Errorf("one is dead: %v", err)
	}
}
