package placement

import (
	"testing"

	"dfs/net/cluster"
)

// A member that stores nothing changes no verdict and no space, wherever it is and whatever its state.
func TestNoStoreMemberAffectsNoSpaceOrVerdict(t *testing.T) {
	server := cluster.Peer{Member: cluster.Member{ID: cluster.PeerID{1}, Zone: "home", Capacity: 1 << 30}}
	second := cluster.Peer{Member: cluster.Member{ID: cluster.PeerID{2}, Zone: "home", Capacity: 1 << 30}}
	for _, state := range []cluster.State{cluster.Alive, cluster.Dead} {
		laptop := cluster.Peer{Member: cluster.Member{ID: cluster.PeerID{3}, Zone: "train", Capacity: 1 << 20}}
		laptop.NoStore = true
		laptop.State = state
		laptop.Seen = state
		for _, storing := range [][]cluster.Peer{{server}, {server, second}} {
			without, with := cluster.View{Peers: storing}, cluster.View{Peers: append(storing, laptop)}
			var holders []cluster.PeerID
			for _, p := range storing {
				holders = append(holders, p.ID)
			}
			for _, w := range []Layout{{}, {Copies: 2}, {Copies: 2, Zones: 2}, {Data: 2, Parity: 1}} {
				if got, want := SpaceOf(with, w), SpaceOf(without, w); got != want {
					t.Errorf("%v, %v: the space is %+v, not %+v", state, w, got, want)
				}
				got := RedundancyCheckerFor(with).Verdict(w.Goal(), append(holders, laptop.ID))
				if want := RedundancyCheckerFor(without).Verdict(w.Goal(), holders); got != want {
					t.Errorf("%v, %v: the verdict is %+v, not %+v", state, w, got, want)
				}
			}
		}
	}
}
