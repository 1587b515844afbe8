package drive

import (
	"testing"

	"dfs/blockstore/placement"
	"dfs/net/cluster"
)

func TestMajoritiesMeetGoal(t *testing.T) {
	for _, tc := range []struct {
		name         string
		zones, hosts string // a letter for each member
		voters, self int    // the first members vote
		goal         placement.RedundancyGoal
		want         bool
	}{
		{"one peer", "a", "a", 1, 0, placement.RedundancyGoal{}, true},
		{"the voter of two", "aa", "ab", 1, 0, placement.RedundancyGoal{}, false},
		{"the learner of two", "aa", "ab", 1, 1, placement.RedundancyGoal{}, true},
		{"one copy", "aa", "ab", 1, 0, placement.RedundancyGoal{Copies: 1}, true},
		{"two of three", "aaa", "abc", 3, 0, placement.RedundancyGoal{Copies: 2}, true},
		{"three of three", "aaa", "abc", 3, 0, placement.RedundancyGoal{Copies: 3}, false},
		{"three of five", "aaaaa", "abcde", 5, 0, placement.RedundancyGoal{Copies: 3}, true},
		{"a majority in this zone", "aab", "abc", 3, 0, placement.RedundancyGoal{Copies: 2}, false},
		{"a majority in the other zone", "aab", "abc", 3, 2, placement.RedundancyGoal{Copies: 2}, true},
		{"one zone is enough", "aab", "abc", 3, 0, placement.RedundancyGoal{Copies: 2, Zones: 1}, true},
		{"a majority on this machine", "aaa", "aab", 3, 0, placement.RedundancyGoal{Copies: 2}, false},
		{"no known voter", "a", "a", 0, 0, placement.RedundancyGoal{}, false},
	} {
		var members []cluster.Member
		var ids []cluster.PeerID
		for i := range tc.zones {
			ids = append(ids, cluster.PeerID{byte(i + 1)})
			members = append(members, cluster.Member{ID: ids[i], Zone: tc.zones[i : i+1], Host: tc.hosts[i : i+1]})
		}
		if got := majoritiesMeetGoal(placement.NewRedundancyChecker(members), tc.goal, ids[tc.self],
			ids[:tc.voters]); got != tc.want {
			t.Errorf("%s: %v", tc.name, got)
		}
	}
}

func TestTwoLogsMeetLayout(t *testing.T) {
	for _, tc := range []struct {
		name, zones string // a letter for each member, or - if it stores nothing; the first one votes
		copies      uint8
		want        bool
	}{
		{"two servers and a laptop", "aa-", 0, true},
		{"one server", "a-", 2, false},
		{"the voter stores nothing", "-aa", 2, false},
		{"three copies", "aaa", 3, false},
		{"all others are in another zone", "abb", 2, true},
		{"the voter's zone may answer first", "aab", 2, false},
	} {
		var peers []cluster.Peer
		for i, zone := range tc.zones {
			m := cluster.Member{ID: cluster.PeerID{byte(i + 1)}, Zone: string(zone), NoStore: zone == '-'}
			peers = append(peers, cluster.Peer{Member: m})
		}
		voter := peers[0].ID
		layout := placement.Layout{Copies: tc.copies}
		if got := twoLogsMeetLayout(cluster.NewView(voter, 1, peers), layout, voter); got != tc.want {
			t.Errorf("%s: %v", tc.name, got)
		}
	}
}

func TestAllStoreNearby(t *testing.T) {
	for name, tc := range map[string]struct {
		second cluster.Peer
		want   bool
	}{
		"server":      {cluster.Peer{}, true},
		"laptop":      {cluster.Peer{Member: cluster.Member{NoStore: true}}, false},
		"lost laptop": {cluster.Peer{Member: cluster.Member{NoStore: true, State: cluster.Lost}}, true},
		"far":         {cluster.Peer{Member: cluster.Member{CopyLater: 1 << 20}}, false},
		"relayed":     {cluster.Peer{Relayed: true}, false},
	} {
		tc.second.ID[0] = 1
		if got := allStoreNearby(cluster.View{Peers: []cluster.Peer{{}, tc.second}}); got != tc.want {
			t.Errorf("%s: got %v, want %v", name, got, tc.want)
		}
	}
}
