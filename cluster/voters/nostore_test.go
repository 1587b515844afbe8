package voters

import (
	"slices"
	"testing"

	"dfs/cluster/raft"
	"dfs/net/cluster"
)

func TestNoStoreMembersVoteOnlyAsStandIns(t *testing.T) {
	for _, c := range []struct {
		name        string
		members     string // s stores, u stores and is a user, n stores nothing; capitals are away
		votes, want []byte // the first voter leads
		target      int
		standIns    int
	}{
		{"a server and two laptops", "snn", []byte{1}, []byte{1}, 1, 0},
		{"two servers do not become three voters", "ssnnn", []byte{1}, []byte{1}, 1, 0},
		{"three servers do not become five", "nnsss", []byte{3}, []byte{3, 4, 5}, 3, 0},
		{"two voters switch", "snn", []byte{2, 1, 3}, []byte{1}, 1, 2},
		{"a server takes the vote", "snss", []byte{1, 2, 3}, []byte{1, 3, 4}, 3, 1},
		{"the vote of an absent server does not go to a laptop", "ssSn", []byte{1, 2, 3}, []byte{1, 2, 3}, 3, 0},
		{"the votes do not go to an absent server", "Snn", []byte{2, 1, 3}, []byte{1, 2, 3}, 1, 2},
		{"the only voter waits for the server", "nS", []byte{1}, nil, 1, 1},
		{"no admin stores", "nnnu", []byte{2, 1, 3}, []byte{2}, 1, 0},
		{"the last storing admin becomes a user", "unn", []byte{1}, []byte{2}, 1, 0},
	} {
		st := raft.Status{
			Self:   peerID(c.votes[0]),
			Voters: peerIDs(c.votes...),
			Match:  map[cluster.PeerID]raft.ReplicaProgress{},
		}
		var peers []cluster.Peer
		var absent []cluster.PeerID
		for i, kind := range c.members {
			p := cluster.Peer{Member: cluster.Member{ID: peerID(byte(i + 1)), Joined: uint64(i), NoStore: kind == 'n'}}
			p.Voter = slices.Contains(st.Voters, p.ID)
			switch kind {
			case 'u':
				p.Role = cluster.User
			case 'S':
				p.Seen = cluster.Dead
				absent = append(absent, p.ID)
			}
			peers = append(peers, p)
			st.Match[p.ID] = raft.ReplicaProgress{Recent: p.Seen == cluster.Alive}
		}

		if voters, _ := planVoters(peers, st, absent, nil); !SameSet(voters, peerIDs(c.want...)) {
			t.Errorf("%s: %v vote", c.name, voters)
		}
		if target, standIns := Target(peers); target != c.target || len(standIns) != c.standIns {
			t.Errorf("%s: the target is %d, with %d stand-ins", c.name, target, len(standIns))
		}
	}
}
