package raft

import (
	"errors"
	"log/slog"
	"testing"

	"dfs/net/cluster"
	"dfs/net/fault"

	pb "go.etcd.io/raft/v3/raftpb"
)

// A peer cannot propose in the session of another one, and the machine is asked once for each session.
func TestProposalsOfForeignSessionsAreSkipped(t *testing.T) {
	a, b := cluster.PeerID{1}, cluster.PeerID{2}
	ownsCalls := 0
	core := &Core{
		lead: newLeaderState(),
		opts: CoreOptions{
			Session: 9,
			Log:     slog.New(slog.DiscardHandler),
			Owns: func(peer cluster.PeerID, session uint64, _ []byte) bool {
				ownsCalls++
				return session > 2 || peer == a == (session == 1)
			},
		},
	}

	for _, step := range []struct {
		from    cluster.PeerID
		session uint64
		want    int
	}{
		{b, 1, 0}, {a, 1, 1}, {a, 1, 1}, {b, 1, 0}, // a's
		{b, 2, 1}, {a, 2, 0}, // b's
		{b, 3, 1}, {a, 3, 0}, // not open yet: it belongs to the first peer that uses it
		{a, 9, 0}, // the leader's own
	} {
		if got := len(core.filterProposals(step.from, []Proposal{{Session: step.session, Seq: 1}})); got != step.want {
			t.Errorf("%d proposals of peer %d in session %d, want %d", got, step.from[0], step.session, step.want)
		}
	}
	if ownsCalls != 4 {
		t.Errorf("the machine was asked %d times", ownsCalls)
	}
}

// A peer that may never lead cannot pose as a leader or candidate, unless it still has a vote to hand over.
func TestLeaderMessagesOfIneligiblePeerAreRefused(t *testing.T) {
	self, peer := cluster.PeerID{1}, cluster.PeerID{2}
	core := &Core{
		id:   self.Raft(),
		opts: CoreOptions{MayLead: func(id cluster.PeerID) bool { return id == self }},
		conf: groupConfig{state: &pb.ConfState{}},
	}

	for n := range pb.MessageType_name {
		m := &pb.Message{Type: pb.MessageType(n).Enum(), From: new(peer.Raft()), To: new(self.Raft())}
		if !isLeaderMessage(m) {
			continue
		}
		if err := core.stepLibrary(peer, m); !errors.Is(err, fault.Permission) {
			t.Errorf("%v: %v", m.GetType(), err)
		}
	}

	core.conf.state.Voters = []uint64{peer.Raft()}
	if !core.mayLead(peer) {
		t.Error("a voter cannot hand over")
	}
}
