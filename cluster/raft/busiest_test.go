package raft

import (
	"testing"
	"time"

	"dfs/net/cluster"
)

// Peer 1 leads, and peers 1 to 3 vote.
func TestBusiestEligibleVoterIsPickedAsLeader(t *testing.T) {
	id := func(n byte) cluster.PeerID { return cluster.PeerID{n} }
	for _, c := range []struct {
		name     string
		proposed [5]uint64 // by peer, from 1 on, since the last look
		unfit    byte
		behind   bool // peer 2 lacks entries
		silent   bool // peer 2 does not answer
		joint    bool
		after    time.Duration // of this term; 0: busyTenureMin
		want     byte
	}{
		{name: "nobody writes"},
		{name: "one writes alone", proposed: [5]uint64{0, 100}, want: 2},
		{name: "the leader writes", proposed: [5]uint64{100, 30}},
		{name: "one writes more than all others", proposed: [5]uint64{20, 100, 30}, want: 2},
		{name: "one writes hardly more than the others", proposed: [5]uint64{30, 100, 30}},
		{name: "one writes a little", proposed: [5]uint64{0, busyProposalsMin - 1}},
		{name: "too early", proposed: [5]uint64{0, 100}, after: busyTenureMin - 1},
		{name: "it is unfit", proposed: [5]uint64{0, 100}, unfit: 2},
		{name: "it is behind", proposed: [5]uint64{0, 100}, behind: true},
		{name: "it is silent", proposed: [5]uint64{0, 100}, silent: true},
		{name: "it does not vote", proposed: [5]uint64{0, 0, 0, 100}},
		{name: "the voters change", proposed: [5]uint64{0, 100}, joint: true},
	} {
		status := Status{
			Self:    id(1),
			Leading: true,
			Term:    7,
			Commit:  5000,
			Voters:  []cluster.PeerID{id(1), id(2), id(3)},
			Match:   map[cluster.PeerID]ReplicaProgress{},
		}
		setProposed := func(rounds uint64) {
			status.Proposed = map[cluster.PeerID]uint64{}
			for i, n := range c.proposed {
				status.Proposed[id(byte(i+1))] = 1000 + rounds*n
			}
		}

		for i := range byte(4) {
			status.Match[id(i+1)] = ReplicaProgress{Match: 5000, Recent: true}
		}
		if c.behind {
			status.Match[id(2)] = ReplicaProgress{Match: 5000 - busyLagMax - 1, Recent: true}
		}
		if c.silent {
			status.Match[id(2)] = ReplicaProgress{Match: 5000}
		}
		status.Joint = c.joint
		if c.after == 0 {
			c.after = busyTenureMin
		}

		mayLead := func(p cluster.PeerID) bool { return p != id(c.unfit) }
		var tracker busiestTracker
		setProposed(0)
		if to, ok := tracker.pickLeader(time.Hour, status, mayLead); ok {
			t.Errorf("%s: %d leads at once", c.name, to[0])
		}

		setProposed(1)
		if to, _ := tracker.pickLeader(time.Hour+c.after, status, mayLead); to[0] != c.want {
			t.Errorf("%s: %d should lead, not %d", c.name, to[0], c.want)
		}
		if to, ok := tracker.pickLeader(time.Hour+c.after+busyInterval, status, mayLead); ok {
			t.Errorf("%s: %d should lead for what it wrote earlier", c.name, to[0])
		}
	}
}
