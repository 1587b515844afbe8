package member

import (
	"testing"

	"dfs/cluster/state"
	"dfs/net/cluster"
)

// The hook is called for "peer returned", but not for "peer back".
func TestReturnOfNoStorePeerIsReportedAsPeerBack(t *testing.T) {
	var w joinLeaveDetector
	laptop := cluster.Peer{Member: cluster.Member{ID: cluster.PeerID{1}, State: cluster.Dead, NoStore: true}}
	w.detectChanges([]cluster.Peer{laptop}, map[cluster.PeerID]state.MemberDowntime{laptop.ID: {Since: 1}})
	if news := w.detectChanges([]cluster.Peer{laptop}, nil); len(news) != 1 || news[0].kind != "peer back" {
		t.Errorf("%+v", news)
	}
}
