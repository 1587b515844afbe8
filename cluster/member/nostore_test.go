package member

import (
	"testing"

	"dfs/cluster/state"
	"dfs/net/cluster"
)

// The hook is called for "peer returned", but not for "peer back".
func TestReturnOfNoStorePeerIsReportedAsPeerBack(t *testing.T) {
	var detector joinLeaveDetector
	laptop := cluster.Peer{Member: cluster.Member{ID: cluster.PeerID{1}, State: cluster.Dead, NoStore: true}}
	detector.detectChanges([]cluster.Peer{laptop}, map[cluster.PeerID]state.MemberDowntime{laptop.ID: {Since: 1}})
	if notices := detector.detectChanges([]cluster.Peer{laptop}, nil); len(notices) != 1 ||
		notices[0].kind != "peer back" {
		t.Errorf("%+v", notices)
	}
}
