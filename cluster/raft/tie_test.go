package raft

import (
	"slices"
	"testing"
	"time"

	"dfs/net/cluster"

	pb "go.etcd.io/raft/v3/raftpb"
)

func TestOnlyOneOfTwoEqualPreCandidatesIsAnswered(t *testing.T) {
	lower, higher := cluster.PeerID{0, 1}, cluster.PeerID{2}
	newPreVote := func(from, to, index uint64) *pb.Message {
		return &pb.Message{Type: pb.MsgPreVote.Enum(), From: &from, To: &to, Term: new(uint64(1)), Index: &index}
	}
	for _, test := range []struct {
		name      string
		from      cluster.PeerID
		index     uint64
		after     time.Duration
		secondTie bool // the same tie has happened one timeout before
		answered  bool
	}{
		{"a lower id", lower, 0, 0, false, false},
		{"a higher id", higher, 0, 0, false, true},
		{"a longer log", lower, 1, 0, false, true},
		{"later", lower, 0, tieWindow, false, true},
		{"a second tie", lower, 0, 0, true, true},
	} {
		core := newLoneCore(t)
		core.registerPeers(test.from)
		if test.secondTie {
			core.send(newPreVote(core.id, test.from.Raft(), 0))
			if err := core.stepLibrary(test.from, newPreVote(test.from.Raft(), core.id, 0)); err != nil {
				t.Fatal(err)
			}
			core.now += electionTicks * Tick
		}

		core.send(newPreVote(core.id, test.from.Raft(), 0))
		core.now += test.after
		core.out = Effects{}
		if err := core.stepLibrary(test.from, newPreVote(test.from.Raft(), core.id, test.index)); err != nil {
			t.Fatal(err)
		}

		actions := core.Next()
		for _, w := range actions.Write {
			core.Persisted(core.now, w)
		}
		answered := slices.ContainsFunc(slices.Concat(actions.Send, core.Next().Send), func(out OutgoingMessage) bool {
			m, ok := out.Message.(*libraryMessage)
			return ok && m.msg.GetType() == pb.MsgPreVoteResp && !m.msg.GetReject()
		})
		if answered != test.answered {
			t.Errorf("%s: answered is %v", test.name, answered)
		}
	}
}
