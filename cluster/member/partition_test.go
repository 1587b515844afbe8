package member

import (
	"slices"
	"testing"
	"time"

	"dfs/cluster/raft"
	"dfs/cluster/roster"
	"dfs/cluster/voters"
	"dfs/net/cluster"
)

// Peer 1 leads; peers 1 to 5 vote.
func TestLeaderHandsOverToBetterConnectedVoter(t *testing.T) {
	for _, c := range []struct {
		name       string
		silent     []byte // to the leader
		leaderless []byte
		dead       []byte
		behind     []byte
		misses     map[byte]uint64
		want       byte // 0: it stays
	}{
		{name: "all is well"},
		{name: "a peer that is dead", silent: []byte{2}, leaderless: []byte{2}, dead: []byte{2}},
		{name: "a peer that says nothing of it: it is frozen", silent: []byte{2}},
		{name: "a peer that is heard: it will notice", leaderless: []byte{2}},
		{name: "a peer that others hear", silent: []byte{2}, leaderless: []byte{2}, want: 3},
		{name: "not to whom the leader does not reach", silent: []byte{2, 3}, leaderless: []byte{2}, want: 4},
		{name: "not to whom the leader's word does not reach", silent: []byte{2}, leaderless: []byte{2, 3}, want: 4},
		{name: "not to whom lags", silent: []byte{2}, leaderless: []byte{2}, behind: []byte{3, 4}, want: 5},
		{name: "not to whom is dead", silent: []byte{2}, leaderless: []byte{2}, dead: []byte{3}, want: 4},
		{
			name:       "to whom misses nobody",
			silent:     []byte{2},
			leaderless: []byte{2},
			misses:     map[byte]uint64{3: 1, 4: 1},
			want:       5,
		},
		{
			name:       "to whom misses fewer",
			silent:     []byte{2, 3},
			leaderless: []byte{2, 3},
			misses:     map[byte]uint64{4: 2, 5: 1},
			want:       5,
		},
		{
			name:       "a ring: nobody is better",
			silent:     []byte{2, 3},
			leaderless: []byte{2, 3},
			misses:     map[byte]uint64{4: 2, 5: 2},
		},
	} {
		status := raft.Status{
			Self:    peerID(1),
			Leading: true,
			Voters:  peerIDs(5, 4, 3, 2, 1),
			Commit:  5000,
			Match:   map[cluster.PeerID]raft.ReplicaProgress{},
		}
		hints := map[cluster.PeerID]roster.GossipedPeerStatus{}
		for i := byte(1); i <= 5; i++ {
			h := roster.GossipedPeerStatus{
				Seen:     cluster.Alive,
				NoLeader: slices.Contains(c.leaderless, i),
				Misses:   c.misses[i],
			}
			if slices.Contains(c.silent, i) {
				h.Seen = cluster.Suspect
			}
			if slices.Contains(c.dead, i) {
				h.Seen = cluster.Dead
			}
			hints[peerID(i)] = h
			status.Match[peerID(i)] = raft.ReplicaProgress{Match: 5000, Recent: h.Seen == cluster.Alive}
			if slices.Contains(c.behind, i) {
				status.Match[peerID(i)] = raft.ReplicaProgress{Match: 5000 - voters.LagMax - 1, Recent: true}
			}
		}

		silent := func(id cluster.PeerID) bool { return slices.Contains(c.silent, id[0]) }
		duties := &LeaderDuties{}
		now := time.Unix(1, 0)
		for _, elapsed := range []time.Duration{0, handOverAfter - 1} {
			if to, ok := duties.pickNextLeader(status, hints, silent, now.Add(elapsed)); ok {
				t.Errorf("%s: handed over to %d after %v", c.name, to[0], elapsed)
			}
		}

		if to, ok := duties.pickNextLeader(status, hints, silent, now.Add(handOverAfter)); ok != (c.want != 0) ||
			(ok && to != peerID(c.want)) {
			t.Errorf("%s: handed over to %d (%v), not %d", c.name, to[0], ok, c.want)
		}

		duties.pickNextLeader(status, hints, func(cluster.PeerID) bool { return false }, now.Add(handOverAfter))
		if to, ok := duties.pickNextLeader(status, hints, silent, now.Add(handOverAfter+1)); ok {
			t.Errorf("%s: what was over counts: handed over to %d", c.name, to[0])
		}
	}
}

// The leadership does not move back and forth, whatever the peers report about each other.
func TestSecondHandOverWaitsForCooldown(t *testing.T) {
	status := raft.Status{
		Self:    peerID(1),
		Leading: true,
		Voters:  peerIDs(3, 2, 1),
		Match:   map[cluster.PeerID]raft.ReplicaProgress{peerID(2): {Recent: true}},
	}
	hints := map[cluster.PeerID]roster.GossipedPeerStatus{
		peerID(2): {Seen: cluster.Alive},
		peerID(3): {Seen: cluster.Alive, NoLeader: true},
	}
	isSilent := func(id cluster.PeerID) bool { return id == peerID(3) }
	now := time.Unix(1000, 0)
	duties := &LeaderDuties{handedOverAt: now, noLeaderSince: map[cluster.PeerID]time.Time{peerID(3): now}}

	if to, ok := duties.pickNextLeader(status, hints, isSilent, now.Add(handOverCooldown-1)); ok {
		t.Errorf("handed over to %d", to[0])
	}
	if to, ok := duties.pickNextLeader(status, hints, isSilent, now.Add(handOverCooldown)); !ok || to != peerID(2) {
		t.Errorf("handed over to %d (%v), not 2", to[0], ok)
	}
}

// If gossip hears a peer and no link reaches it, all peers miss it alike, so no other leader would be better.
func TestCountUnreachable(t *testing.T) {
	var peers []cluster.Peer
	for i, seen := range []cluster.State{cluster.Alive, cluster.Alive, cluster.Alive, cluster.Suspect, cluster.Dead} {
		peers = append(peers, cluster.Peer{Member: cluster.Member{ID: peerID(byte(i + 1))}, Seen: seen})
	}
	v := cluster.NewView(peerID(1), 1, peers)
	for want, silent := range map[uint64][]cluster.PeerID{1: nil, 2: peerIDs(1, 3, 4, 5), 3: peerIDs(2, 3)} {
		if got := countUnreachable(v, func(id cluster.PeerID) bool {
			return slices.Contains(silent, id)
		}); got != want {
			t.Errorf("%d are missed where %d are silent, not %d", got, len(silent), want)
		}
	}
}
