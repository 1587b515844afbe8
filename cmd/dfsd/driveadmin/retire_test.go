package driveadmin

import (
	"testing"

	"dfs/cluster/admin"
	"dfs/net/cluster"
)

func TestOnlyOrderlyRemovalWaitsForTasks(t *testing.T) {
	self := cluster.PeerID{1}
	online := cluster.Peer{Member: cluster.Member{ID: cluster.PeerID{2}, State: cluster.Alive}, Seen: cluster.Alive}
	offline, leaving := online, online
	offline.Seen = cluster.Dead
	leaving.State = cluster.Lost

	for name, c := range map[string]struct {
		req    admin.RemoveAsk
		target cluster.Peer
		want   bool
	}{
		"online":          {admin.RemoveAsk{Yes: true}, online, true},
		"unconfirmed":     {admin.RemoveAsk{}, online, false},
		"now":             {admin.RemoveAsk{Yes: true, Now: true}, online, false},
		"dry run":         {admin.RemoveAsk{Yes: true, DryRun: true}, online, false},
		"offline":         {admin.RemoveAsk{Yes: true}, offline, false},
		"already leaving": {admin.RemoveAsk{Yes: true}, leaving, false},
	} {
		if got := waitsForTasks(c.req, c.target, self); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
