package raft

import (
	"slices"
	"testing"
	"time"

	"dfs/blockstore/disk/disktest"
	"dfs/cluster/raft/wal"
	"dfs/net/cluster"

	pb "go.etcd.io/raft/v3/raftpb"
)

func newLoneCore(t *testing.T) *Core {
	log, err := wal.Open(disktest.NewMemory(), "test", wal.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { log.Close() })
	core, err := NewCore(CoreOptions{Self: cluster.PeerID{1}, Session: 1}, log, 0)
	if err != nil {
		t.Fatal(err)
	}
	return core
}

// A follower may skip ticks only while it hears the leader, so that it times an election in single ticks.
func TestFollowerIsSteadyWhileItHearsTheLeader(t *testing.T) {
	core := newLoneCore(t)
	leader := cluster.PeerID{2}
	if core.MaySkipTick() {
		t.Error("calm without a leader")
	}

	heartbeat := &pb.Message{
		Type: pb.MsgHeartbeat.Enum(),
		From: new(leader.Raft()),
		To:   new(core.id),
		Term: new(uint64(1)),
	}
	if err := core.stepLibrary(leader, heartbeat); err != nil {
		t.Fatal(err)
	}
	for _, w := range core.Next().Write {
		core.Persisted(0, w)
	}

	for n := range electionTicks / 2 {
		if want := n <= 2*heartbeatTicks; core.MaySkipTick() != want {
			t.Errorf("%d ticks after a heartbeat calm is %v", n, core.MaySkipTick())
		}
		core.Tick(time.Duration(n) * Tick)
	}
}

// The heartbeat of a round replaces the next plain one for that follower, and no other.
func TestRoundReplacesHeartbeat(t *testing.T) {
	core := newLoneCore(t)
	a := cluster.PeerID{2}
	b := cluster.PeerID{3}
	core.registerPeers(a, b)
	for _, step := range []struct {
		ticks time.Duration
		to    cluster.PeerID
		round []byte
		sent  bool
	}{
		{0, a, nil, true},
		{0, a, []byte{1}, true},
		{1, a, []byte{2}, true},
		{3, a, nil, false},
		{3, b, nil, true},
		{5, a, nil, true},
		{7, a, nil, true},
	} {
		core.now = step.ticks * Tick
		core.out = Effects{}
		core.send(&pb.Message{Type: pb.MsgHeartbeat.Enum(), To: new(step.to.Raft()), Context: step.round})
		sent := slices.ContainsFunc(core.out.Send, func(out OutgoingMessage) bool { return out.To == step.to })
		if sent != step.sent {
			t.Errorf("%+v: sent is %v", step, sent)
		}
	}
}
