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
		want   placement.Layout
		is     placement.ExtentLocation
		sparse bool
		fits   bool
	}{
		{placement.Layout{Copies: 3}, plain, false, true},
		{placement.Layout{Copies: 3}, stripe, false, false},
		{fourAndTwo, plain, false, false},
		{fourAndTwo, stripe, false, true},
		{fourAndTwo, stripe, true, false},
		{placement.Layout{Data: 4, Parity: 3}, stripe, false, false},
		{placement.Layout{Data: 5, Parity: 2}, stripe, false, false},
	} {
		if got := Fits(c.want, c.is, c.sparse); got != c.fits {
			t.Errorf("%v in %v, sparse %v: %v", c.want, c.is, c.sparse, got)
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

	var p Collector[int]
	var loads []PendingStripe[int]
	sizes, shapes := map[int]uint32{}, map[int]placement.Layout{}
	for i := range 20_000 {
		w := layouts[rng.IntN(len(layouts))]
		n := 1 + rng.Uint32N(1+uint32(i%3)*4000)
		sizes[i] = n
		shapes[i] = Shape(w)
		if full, any := p.Put(w, n, i); any {
			if room := BlocksMax(w); full.Blocks+n <= room && len(full.Pieces) < MaxPieces {
				t.Fatalf("%d blocks are full, with %d for %d", full.Blocks, room, n)
			}
			loads = append(loads, full)
		}
	}
	loads = append(loads, p.Remaining(true)...)

	seen := map[int]bool{}
	for _, l := range loads {
		blocks := uint32(0)
		for _, i := range l.Pieces {
			if seen[i] || shapes[i] != l.Layout {
				t.Fatalf("piece %d of %v is in a stripe of %v", i, shapes[i], l.Layout)
			}
			seen[i] = true
			blocks += sizes[i]
		}
		if blocks != l.Blocks || blocks > BlocksMax(l.Layout) || len(l.Pieces) > MaxPieces ||
			ShardBlocks(blocks, l.Layout) > blockstore.MaxBlocks {
			t.Fatalf("%d blocks in %d pieces for %v", blocks, len(l.Pieces), l.Layout)
		}
	}

	if len(seen) != len(sizes) {
		t.Errorf("%d of %d pieces", len(seen), len(sizes))
	}
}

func TestRemainingSkipsTooSmallStripes(t *testing.T) {
	for _, c := range []struct {
		blocks uint32

		awaited bool
		packs   bool
	}{
		{stripeBytesMin/blockstore.Size - 1, false, false}, {stripeBytesMin / blockstore.Size, false, true},
		{8, true, true}, {1, true, false},
	} {
		var p Collector[int]
		p.Put(fourAndTwo, c.blocks, 1)
		if got := p.Remaining(c.awaited); (len(got) == 1) != c.packs {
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
	pick := func() ([]cluster.PeerID, error) {
		p := placement.New(placement.Options{}, rand.New(rand.NewPCG(1, 2)))
		return PickPeers(p, cluster.NewView(peers[0].ID, 1, slices.Clone(peers)), fourAndTwo, 8)
	}

	got, err := pick()
	slices.SortFunc(got, cluster.PeerID.Compare)
	if err != nil || len(slices.Compact(got)) != 6 {
		t.Errorf("%v, %v", got, err)
	}

	peers[2].Seen = cluster.Dead
	if _, err := pick(); fault.KindOf(err) != fault.Unreachable {
		t.Errorf("one is away: %v", err)
	}
	peers[2].State = cluster.Dead
	if _, err := pick(); fault.KindOf(err) != fault.NoSpace {
		t.Errorf("one is dead: %v", err)
	}
}
