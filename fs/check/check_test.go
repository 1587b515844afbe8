package check

import (
	"slices"
	"testing"

	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/net/cluster"
)

func TestOnlyNearCopiesReplaceAFormerMember(t *testing.T) {
	// Each letter is a peer: f is far, and x has left.
	parsePeerIDs := func(letters string) (list []cluster.PeerID) {
		for _, letter := range []byte(letters) {
			list = append(list, cluster.PeerID{letter})
		}
		return list
	}

	for _, tc := range []struct{ members, layout, holders, want string }{
		{"a", "unit=64K", "ax", "a"},
		{"a", "copies=2", "ax", "ax"},
		{"ab", "unit=64K", "ax", "ax"},
		{"ab", "unit=64K", "axb", "ab"},
		{"af", "unit=64K", "ax", "a"},
		{"af", "unit=64K", "axf", "af"},
		{"af", "unit=64K", "xf", "xf"},
		{"af", "copies=2", "ax", "a"},
		{"af", "copies=3", "axf", "axf"},
		{"abf", "unit=64K", "axf", "axf"},
		{"abf", "copies=3", "axb", "ab"},
		{"f", "unit=64K", "xf", "f"},
		{"f", "unit=64K", "x", "x"},
	} {
		var members cluster.View
		for _, id := range parsePeerIDs(tc.members) {
			m := cluster.Member{ID: id}
			if id[0] == 'f' {
				m.CopyLater = 1 << 20
			}
			members.Peers = append(members.Peers, cluster.Peer{Member: m})
		}
		layout, err := placement.ParseLayout(tc.layout)
		if err != nil {
			t.Fatal(err)
		}

		e := extent.Extent{Location: placement.ExtentLocation{Data: 1, Peers: parsePeerIDs(tc.holders)}}
		got := NewReplicaFilter(members).WithoutReplaced(e, layout).Location.Peers
		if !slices.Equal(got, parsePeerIDs(tc.want)) {
			t.Errorf("%+v: got %v", tc, got)
		}
	}
}
