package driveadmin

import (
	"testing"

	"dfs/fs/meta"
	"dfs/net/cluster"
)

func TestDescribeNextFailure(t *testing.T) {
	peer := func(name string, seen cluster.State, voter bool) cluster.Peer {
		return cluster.Peer{Member: cluster.Member{ID: cluster.PeerID{name[0]}, Name: name}, Seen: seen, Voter: voter}
	}
	const alive, away = cluster.Alive, cluster.Dead
	stalled := peer("c", alive, true)
	stalled.Stalled = true
	gigabyte := meta.DataAmount{Extents: 500, Blocks: 2_000_000}

	for _, c := range []struct {
		name  string
		peers []cluster.Peer
		sole  map[cluster.PeerID]meta.DataAmount
		want  string
	}{
		{"all is copied and enough vote",
			[]cluster.Peer{peer("a", alive, true), peer("b", alive, false), peer("c", away, false)}, nil,
			"if a fails too, the drive stops until it is back"},
		{"nothing", []cluster.Peer{peer("a", alive, true), peer("b", alive, true), peer("c", alive, true),
			peer("d", away, false)}, nil,
			"if one more peer fails, the drive goes on and all data can be read"},
		{"data", []cluster.Peer{peer("a", alive, true), peer("b", alive, true), peer("c", alive, true),
			peer("d", away, false)},
			map[cluster.PeerID]meta.DataAmount{{'b'}: gigabyte, {'c'}: {Extents: 1, Blocks: 1}},
			"if b fails too, 1.0 GB cannot be read until a peer that has it is back"},
		{"both", []cluster.Peer{peer("a", alive, true), peer("b", alive, true), peer("c", away, true)},
			map[cluster.PeerID]meta.DataAmount{{'b'}: gigabyte},
			"if b fails too, the drive stops until a quorum is back, and 1.0 GB would become unreadable"},
		{"one has the vote, and the other the data", []cluster.Peer{peer("a", alive, true), peer("b", alive, false)},
			map[cluster.PeerID]meta.DataAmount{{'b'}: gigabyte},
			"if a fails, the drive stops until it is back; 1.0 GB depends on b alone"},
		{"a voter's disk stalls", []cluster.Peer{peer("a", alive, true), peer("b", alive, true), stalled}, nil,
			"if a fails, the drive stops until a quorum is back"},
		{"nobody else", []cluster.Peer{peer("a", alive, true)}, nil, "if a fails, the drive stops until it is back"},
		{"all are there", []cluster.Peer{peer("a", alive, true), peer("b", alive, true), peer("c", alive, true)}, nil,
			"if one peer fails, the drive goes on and all data can be read"},
	} {
		risk := dataLossRiskSummary{soleCopies: c.sole}
		if got := risk.describeNextFailure(cluster.NewView(cluster.PeerID{'a'}, 1, c.peers)); got != c.want {
			t.Errorf("%s: %q", c.name, got)
		}
	}
}

func TestLossHeadlineSaysCountIsUnfinished(t *testing.T) {
	const want = "2.0 MB cannot be read now (dfsctl fsck lists the files); the count is not finished"
	if got := (dataLossRiskSummary{unreadableBytes: 2e6, hasDamagedData: true, stillCounting: true}).headline(); got !=
		want {
		t.Errorf("%q", got)
	}
}
