package pool

import (
	"bytes"
	"context"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/mem"
	"dfs/blockstore/placement"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// lendingStore lends its blocks from memory of its own, with one bit changed at each of rotOffsets.
type lendingStore struct {
	*mem.Store
	rotOffsets []int
}

func (l *lendingStore) Lend(
	ctx context.Context, s blockstore.Span, p []byte, use func([]byte, []blockstore.Sum) error,
) error {
	lent, sums := make([]byte, len(p)), make([]blockstore.Sum, s.Count)
	if err := l.GetRaw(ctx, s, lent, sums); err != nil {
		return err
	}
	for _, offset := range l.rotOffsets {
		lent[offset] ^= 1
	}
	return use(lent, sums)
}

// A reader that relies on tags still reports a rotten block or tag, and reads the other replica.
func TestRotInLentBlocksIsReported(t *testing.T) {
	for name, rot := range map[string][]int{"none": nil, "block": {5000}, "tag": {4096 + 3}} {
		for badPeer := range 2 { // this peer, and another one
			stores := map[cluster.PeerID]*lendingStore{}
			var reported []cluster.PeerID
			fx := newFixture(3, 1, func(opts *Options) {
				opts.Keys = newKeyRing(1)
				opts.Store = func(id cluster.PeerID) blockstore.Store { return stores[id] }
				opts.OnBad = func(id cluster.PeerID, _ blockstore.Span, kind fault.Kind) {
					if kind == fault.Corrupt {
						reported = append(reported, id)
					}
				}
			})
			for _, id := range fx.ids {
				stores[id] = &lendingStore{Store: mem.New()}
			}

			data := randomBlocks(20, 1)
			pieces, err := fx.Write(t.Context(), data, blockstore.ExtentOwner{}, placement.Layout{Copies: 3})
			if err != nil {
				t.Fatal(err)
			}

			piece := pieces[0]
			got := make([]byte, len(data))
			stores[fx.ids[badPeer]].rotOffsets = rot
			err = fx.Read(t.Context(), piece.Span, piece.Location.OnPeer(fx.ids[badPeer]), got)
			if rot == nil {
				if err != nil || !bytes.Equal(got, data) || len(reported) > 0 {
					t.Errorf("no rot at peer %d: %v, %d reports", badPeer, err, len(reported))
				}
				continue
			}

			if fault.KindOf(err) != fault.Damaged || len(reported) != 1 || reported[0] != fx.ids[badPeer] {
				t.Errorf("a rotten %s at peer %d: %v, reports: %v", name, badPeer, err, reported)
			}
			if !bytes.Equal(fx.readAll(t, pieces), data) {
				t.Errorf("a rotten %s at peer %d: other bytes with all replicas", name, badPeer)
			}
		}
	}
}
