package drive

import (
	"slices"
	"testing"

	"dfs/cluster/roster"
	"dfs/net/cluster"
)

func TestExpiredFlushHoldReportsAllPeersAsMissed(t *testing.T) {
	f := &ClusterFlusher{Roster: &roster.Roster{}}
	peers := []cluster.PeerID{{1}, {2}}
	names := []string{peers[0].Short(), peers[1].Short()}
	if got := f.missedPeerNames(holdTimeout-1, peers, names[1:]); !slices.Equal(got, names[1:]) {
		t.Errorf("in time: %q", got)
	}
	if got := f.missedPeerNames(holdTimeout, peers, names[1:]); !slices.Equal(got,
		slices.Sorted(slices.Values(names))) {
		t.Errorf("too late: %q", got)
	}
}
