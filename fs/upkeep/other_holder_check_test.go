package upkeep

import (
	"context"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// An extent is elsewhere only if a live peer confirms that it has the whole extent. A peer that does not answer is
// asked only once.
func TestElsewhereNeedsLivePeerWithWholeExtent(t *testing.T) {
	const self, dead, silent, partial, complete = 1, 2, 3, 4, 5
	peerID := func(b byte) cluster.PeerID { return cluster.PeerID{b} }
	var peers []cluster.Peer
	for _, b := range []byte{self, dead, silent, partial, complete} {
		p := cluster.Peer{Member: cluster.Member{ID: peerID(b)}}
		if b == dead {
			p.Seen = cluster.Dead
		}
		peers = append(peers, p)
	}

	requests := map[cluster.PeerID]int{}
	isElsewhere := newOtherHolderCheck(cluster.NewView(peerID(self), 1, peers),
		func(_ context.Context, p cluster.PeerID, m ExtentHealthRequest) (*ExamineReply, error) {
			requests[p]++
			switch {
			case p == peerID(silent):
				return nil, fault.New("examine", fault.Unreachable, "no answer")
			case !m.Quick:
				t.Error("it has the blocks read")
			case p == peerID(partial):
				return &ExamineReply{Live: blockset.Of(0, 5)}, nil
			}
			return &ExamineReply{Live: blockset.Of(0, 9)}, nil
		})

	for _, tc := range []struct {
		holders []byte
		want    bool
	}{
		{[]byte{self}, false},
		{[]byte{self, dead}, false},
		{[]byte{self, silent}, false},
		{[]byte{silent, self, partial}, false},
		{[]byte{self, silent, complete}, true},
		{[]byte{self, 9}, false},
	} {
		e := extent.Extent{Span: blockstore.Span{First: 2, Count: 4}}
		e.Location = placement.ExtentLocation{Data: 1}
		for _, b := range tc.holders {
			e.Location.Peers = append(e.Location.Peers, peerID(b))
		}
		if got := isElsewhere(context.Background(), e); got != tc.want {
			t.Errorf("on %v: %v", tc.holders, got)
		}
	}

	if requests[peerID(self)]+requests[peerID(dead)]+requests[peerID(9)] > 0 || requests[peerID(silent)] != 1 {
		t.Errorf("asked %v", requests)
	}
}
