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
	const self, off, silent, partly, whole = 1, 2, 3, 4, 5
	id := func(b byte) cluster.PeerID { return cluster.PeerID{b} }
	var peers []cluster.Peer
	for _, b := range []byte{self, off, silent, partly, whole} {
		p := cluster.Peer{Member: cluster.Member{ID: id(b)}}
		if b == off {
			p.Seen = cluster.Dead
		}
		peers = append(peers, p)
	}

	asked := map[cluster.PeerID]int{}
	isElsewhere := newElsewhereCheck(cluster.NewView(id(self), 1, peers),
		func(_ context.Context, p cluster.PeerID, m ExtentHealthRequest) (*ExamineReply, error) {
			asked[p]++
			switch {
			case p == id(silent):
				return nil, fault.New("examine", fault.Unreachable, "no answer")
			case !m.Quick:
				t.Error("it has the blocks read")
			case p == id(partly):
				return &ExamineReply{Live: blockset.Of(0, 5)}, nil
			}
			return &ExamineReply{Live: blockset.Of(0, 9)}, nil
		})

	for _, c := range []struct {
		on   []byte
		want bool
	}{
		{[]byte{self}, false}, {[]byte{self, off}, false}, {[]byte{self, silent}, false}, {[]byte{silent, self, partly},
			false},
		{[]byte{self, silent, whole}, true}, {[]byte{self, 9}, false},
	} {
		e := extent.Extent{Span: blockstore.Span{First: 2, Count: 4}}
		e.Location = placement.ExtentLocation{Data: 1}
		for _, b := range c.on {
			e.Location.Peers = append(e.Location.Peers, id(b))
		}
		if got := isElsewhere(context.Background(), e); got != c.want {
			t.Errorf("on %v: %v", c.on, got)
		}
	}

	if asked[id(self)]+asked[id(off)]+asked[id(9)] > 0 || asked[id(silent)] != 1 {
		t.Errorf("asked %v", asked)
	}
}
