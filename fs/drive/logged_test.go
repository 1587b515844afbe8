package drive

import (
	"testing"

	"dfs/blockstore/placement"
	"dfs/net/cluster"
)

func TestTheLogMeetsALayout(t *testing.T) {
	for _, c := range []struct {
		name         string
		zones, hosts string // a letter for each member
		voters, self int    // the first members vote
		goal         placement.Goal
		want         bool
	}{
		{"one peer", "a", "a", 1, 0, placement.Goal{}, true},
		{"the voter of two", "aa", "ab", 1, 0, placement.Goal{}, false},
		{"the learner of two", "aa", "ab", 1, 1, placement.Goal{}, true},
		{"one copy", "aa", "ab", 1, 0, placement.Goal{Copies: 1}, true},
		{"two of three", "aaa", "abc", 3, 0, placement.Goal{Copies: 2}, true},
		{"three of three", "aaa", "abc", 3, 0, placement.Goal{Copies: 3}, false},
		{"three of five", "aaaaa", "abcde", 5, 0, placement.Goal{Copies: 3}, true},
		{"a majority in this zone", "aab", "abc", 3, 0, placement.Goal{Copies: 2}, false},
		{"a majority in the other zone", "aab", "abc", 3, 2, placement.Goal{Copies: 2}, true},
		{"one zone is enough", "aab", "abc", 3, 0, placement.Goal{Copies: 2, Zones: 1}, true},
		{"a majority on this machine", "aaa", "aab", 3, 0, placement.Goal{Copies: 2}, false},
		{"no known voter", "a", "a", 0, 0, placement.Goal{}, false},
	} {
		var members []cluster.Member
		var ids []cluster.PeerID
		for i := range c.zones {
			ids = append(ids, cluster.PeerID{byte(i + 1)})
			members = append(members, cluster.Member{ID: ids[i], Zone: c.zones[i : i+1], Host: c.hosts[i : i+1]})
		}
		if got := majoritiesMeet(placement.NewJudge(members), c.goal, ids[c.self], ids[:c.voters]); got != c.want {
			t.Errorf("%s: %v", c.name, got)
		}
	}
}
