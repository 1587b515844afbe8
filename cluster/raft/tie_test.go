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
	preVote := func(from, to, index uint64) *pb.Message {
		return &pb.Message{Type: pb.MsgPreVote.Enum(), From: &from, To: &to, Term: new(uint64(1)), Index: &index}
	}
	for _, test := range []struct {
		name     string
		from     cluster.PeerID
		index    uint64
		after    time.Duration
		again    bool // the same tie has happened one timeout before
		answered bool
	}{
		{"a lower id", lower, 0, 0, false, false},
		{"a higher id", higher, 0, 0, false, true},
		{"a longer log", lower, 1, 0, false, true},
		{"later", lower, 0, tieWindow, false, true},
		{"a second tie", lower, 0, 0, true, true},
	} {
		c := newLoneCore(t)
		c.registerPeers(test.from)
		if test.again {
			c.send(preVote(c.id, test.from.Raft(), 0))
			if err := c.stepLibrary(test.from, preVote(test.from.Raft(), c.id, 0)); err != nil {
				t.Fatal(err)
			}
			c.now += electionTicks * Tick
		}

		c.send(preVote(c.id, test.from.Raft(), 0))
		c.now += test.after
		c.out = PendingIOActions{}
		if err := c.stepLibrary(test.from, preVote(test.from.Raft(), c.id, test.index)); err != nil {
			t.Fatal(err)
		}

		first := c.Next()
		for _, w := range first.Write {
			c.Persisted(c.now, w)
		}
		answered := slices.ContainsFunc(slices.Concat(first.Send, c.Next().Send), func(l OutgoingMessage) bool {
			m, ok := l.Message.(*etcdMessageEnvelope)
			return ok && m.msg.GetType() == pb.MsgPreVoteResp && !m.msg.GetReject()
		})
		if answered != test.answered {
			t.Errorf("%s: answered is %v", test.name, answered)
		}
	}
}
