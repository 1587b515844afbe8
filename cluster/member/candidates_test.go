package member

import (
	"testing"
	"time"

	"dfs/cluster/roster"
	"dfs/cluster/state"
	"dfs/net/cluster"
)

func TestOnlyHealthyPeersAreFitToLead(t *testing.T) {
	now := time.Unix(1000, 0)
	for _, c := range []struct {
		name     string
		peer     cluster.Peer
		hint     roster.GossipedPeerStatus
		downtime state.MemberDowntime
		want     bool
	}{
		{name: "a peer that is well", want: true},
		{name: "after maintenance", downtime: state.MemberDowntime{Until: now.UnixNano()}, want: true},
		{name: "in maintenance", downtime: state.MemberDowntime{Until: now.UnixNano() + 1}},
		{name: "being stopped", downtime: state.MemberDowntime{Since: 1}},
		{name: "being emptied", peer: cluster.Peer{Member: cluster.Member{State: cluster.Draining}}},
		{name: "leaving", peer: cluster.Peer{Member: cluster.Member{State: cluster.Lost}}},
		{name: "silent", peer: cluster.Peer{Seen: cluster.Suspect}},
		{name: "with a failing disk", peer: cluster.Peer{Trouble: "disk"}},
		{name: "cut off from a member", hint: roster.GossipedPeerStatus{Misses: 1}},
		{name: "cut off from the leader", hint: roster.GossipedPeerStatus{NoLeader: true}},
	} {
		if got := isFitToLead(&c.peer, c.hint, c.downtime, now); got != c.want {
			t.Errorf("%s: %v", c.name, got)
		}
	}

	const ms = time.Millisecond
	for _, c := range []struct {
		own    time.Duration
		others []time.Duration
		want   bool
	}{
		{10 * ms, nil, false},
		{0, []time.Duration{ms}, false},
		{6 * ms, []time.Duration{ms, 0}, false},
		{12 * ms, []time.Duration{10 * ms, 11 * ms}, false},
		{50 * ms, []time.Duration{ms, 60 * ms}, true},
	} {
		if got := isMuchSlower(c.own, c.others); got != c.want {
			t.Errorf("%v beside %v: %v", c.own, c.others, got)
		}
	}
}
