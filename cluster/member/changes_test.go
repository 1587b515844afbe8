package member

import (
	"slices"
	"testing"

	"dfs/cluster/state"
	"dfs/net/cluster"
)

func TestMembershipChangesProduceNotices(t *testing.T) {
	peer := func(name string) cluster.Peer {
		return cluster.Peer{Member: cluster.Member{ID: cluster.PeerID{name[0]}, Name: name}}
	}
	away := func(planned bool, names ...string) map[cluster.PeerID]state.MemberDowntime {
		all := map[cluster.PeerID]state.MemberDowntime{}
		for _, name := range names {
			all[cluster.PeerID{name[0]}] = state.MemberDowntime{Since: 1, Planned: planned}
		}
		return all
	}

	dead := peer("c")
	dead.State = cluster.Dead
	var c joinLeaveDetector
	for _, step := range []struct {
		members []cluster.Peer
		away    map[cluster.PeerID]state.MemberDowntime
		want    []membershipNotice
	}{
		{[]cluster.Peer{peer("a"), peer("b")}, away(false, "b"), nil}, // another leader told that
		{[]cluster.Peer{peer("a"), peer("b"), peer("c")}, nil,
			[]membershipNotice{{"peer back", "b answers again"}, {"peer joined", "c is a member now"}}},
		{[]cluster.Peer{peer("a"), peer("b"), peer("c")}, away(false, "b"),
			[]membershipNotice{{"peer silent", "b does not answer"}}},
		{[]cluster.Peer{peer("a"), peer("b"), peer("c")}, away(false, "b"), nil},
		{[]cluster.Peer{peer("a"), peer("c")}, away(true, "c"),
			[]membershipNotice{
				{"peer removed", "b is no member any more"},
				{"peer stopped", "c was stopped or suspended"},
			}},
		{[]cluster.Peer{peer("a"), dead}, away(true, "c"), nil},
		{[]cluster.Peer{peer("a"), peer("c")}, away(true, "c"), nil},
		{[]cluster.Peer{peer("a"), peer("c")}, nil,
			[]membershipNotice{{"peer returned", "c is back after a long absence: its copies count again"}}},
	} {
		if got := c.detectChanges(step.members, step.away); !slices.Equal(got, step.want) {
			t.Errorf("%v, want %v", got, step.want)
		}
	}
}
