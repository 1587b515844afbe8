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
			viewWithout, viewWith := cluster.View{Peers: storing}, cluster.View{Peers: append(storing, laptop)}
			var holders []cluster.PeerID
			for _, p := range storing {
				holders = append(holders, p.ID)
			}
			for _, layout := range []Layout{{}, {Copies: 2}, {Copies: 2, Zones: 2}, {Data: 2, Parity: 1}} {
				if got, want := SpaceOf(viewWith, layout), SpaceOf(viewWithout, layout); got != want {
					t.Errorf("%v, %v: the space is %+v, not %+v", state, layout, got, want)
				}
				got := RedundancyCheckerFor(viewWith).Verdict(layout.Goal(), append(holders, laptop.ID))
				if want := RedundancyCheckerFor(viewWithout).Verdict(layout.Goal(), holders); got != want {
					t.Errorf("%v, %v: the verdict is %+v, not %+v", state, layout, got, want)
				}
			}
		}
	}
}
