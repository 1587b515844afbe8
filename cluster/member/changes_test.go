package member

import (
	"slices"
	"testing"

	"dfs/cluster/state"
	"dfs/net/cluster"
)

func TestMembershipChangesProduceNotices(t *testing.T) {
	newPeer := func(name string) cluster.Peer {
		return cluster.Peer{Member: cluster.Member{ID: cluster.PeerID{name[0]}, Name: name}}
	}
	downtimes := func(planned bool, names ...string) map[cluster.PeerID]state.MemberDowntime {
		byPeer := map[cluster.PeerID]state.MemberDowntime{}
		for _, name := range names {
			byPeer[cluster.PeerID{name[0]}] = state.MemberDowntime{Since: 1, Planned: planned}
		}
		return byPeer
	}

	dead := newPeer("c")
	dead.State = cluster.Dead
	var detector joinLeaveDetector
	for _, step := range []struct {
		members   []cluster.Peer
		downtimes map[cluster.PeerID]state.MemberDowntime
		want      []membershipNotice
	}{
		{[]cluster.Peer{newPeer("a"), newPeer("b")}, downtimes(false, "b"), nil}, // an earlier leader has reported this
		{[]cluster.Peer{newPeer("a"), newPeer("b"), newPeer("c")}, nil,
			[]membershipNotice{{"peer back", "b answers again"}, {"peer joined", "c is a member now"}}},
		{[]cluster.Peer{newPeer("a"), newPeer("b"), newPeer("c")}, downtimes(false, "b"),
			[]membershipNotice{{"peer silent", "b does not answer"}}},
		{[]cluster.Peer{newPeer("a"), newPeer("b"), newPeer("c")}, downtimes(false, "b"), nil},
		{[]cluster.Peer{newPeer("a"), newPeer("c")}, downtimes(true, "c"),
			[]membershipNotice{
				{"peer removed", "b is no member any more"},
				{"peer stopped", "c was stopped or suspended"},
			}},
		{[]cluster.Peer{newPeer("a"), dead}, downtimes(true, "c"), nil},
		{[]cluster.Peer{newPeer("a"), newPeer("c")}, downtimes(true, "c"), nil},
		{[]cluster.Peer{newPeer("a"), newPeer("c")}, nil,
			[]membershipNotice{{"peer returned", "c is back after a long absence: its copies count again"}}},
	} {
		if got := detector.detectChanges(step.members, step.downtimes); !slices.Equal(got, step.want) {
			t.Errorf("%v, want %v", got, step.want)
		}
	}
}
