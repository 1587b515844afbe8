package raft

import (
	"slices"
	"testing"
	"time"

	"dfs/blockstore/disk/disktest"
	"dfs/cluster/lease"
	"dfs/cluster/raft/wal"
	"dfs/net/cluster"

	pb "go.etcd.io/raft/v3/raftpb"
)

// A snapshot may arrive while the machine applies an older change of the members. That change must not alter the
// members of the snapshot.
func TestOlderConfChangeDoesNotAlterSnapshotMembers(t *testing.T) {
	self, first, leader := cluster.PeerID{1}, cluster.PeerID{2}, cluster.PeerID{3}
	log, err := wal.Open(disktest.NewMemory(), "test", wal.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	core, err := NewCore(CoreOptions{Self: self, Session: 1}, log, 0)
	if err != nil {
		t.Fatal(err)
	}

	var batches []*ApplyBatch
	receive := func(m *pb.Message) {
		m.From = new(leader.Raft())
		m.To = new(self.Raft())
		m.Term = new(uint64(2))
		if err := core.stepLibrary(leader, m); err != nil {
			t.Fatal(err)
		}
		for range 2 { // entries are applied after they are written
			actions := core.Next()
			batches = append(batches, actions.Apply...)
			for _, w := range actions.Write {
				if err := log.Save(w.Batch); err != nil {
					t.Fatal(err)
				}
				core.Persisted(0, w)
			}
		}
	}

	addFirstEntry, _ := Bootstrap(first)
	receive(&pb.Message{Type: pb.MsgApp.Enum(), Commit: new(uint64(1)), Entries: []*pb.Entry{
		{Index: new(uint64(1)), Term: new(uint64(1)), Type: pb.EntryConfChangeV2.Enum(), Data: addFirstEntry},
	}})
	if len(batches) != 1 {
		t.Fatalf("%d batches to apply", len(batches))
	}

	newSnapshotMessage := func() *pb.Message {
		state := &pb.ConfState{Voters: []uint64{leader.Raft()}, Learners: []uint64{self.Raft()}}
		return &pb.Message{Type: pb.MsgSnap.Enum(), Snapshot: &pb.Snapshot{
			Data:     groupConfig{state: state, peers: []cluster.PeerID{self, leader}}.appendTo(nil),
			Metadata: &pb.SnapshotMetadata{Index: new(uint64(10)), Term: new(uint64(2)), ConfState: state},
		}}
	}

	receive(newSnapshotMessage())
	core.Applied(0, batches[0])
	receive(newSnapshotMessage()) // the leader repeats it
	if got := core.node.Status().Config.Voters[0].Slice(); !slices.Equal(got, []uint64{leader.Raft()}) {
		t.Errorf("the voters are %x, want only %x", got, leader.Raft())
	}
}

// A snapshot hides the removal of a peer, whose long lease may outlast the next election. That peer never reports.
func TestLeaderOutwaitsPeersThatASnapshotHides(t *testing.T) {
	self, leader := cluster.PeerID{1}, cluster.PeerID{2}
	log, err := wal.Open(disktest.NewMemory(), "test", wal.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	core, err := NewCore(CoreOptions{Self: self, Session: 1}, log, 0)
	if err != nil {
		t.Fatal(err)
	}

	state := &pb.ConfState{Voters: []uint64{self.Raft()}}
	err = core.stepLibrary(leader, &pb.Message{
		Type: pb.MsgSnap.Enum(),
		From: new(leader.Raft()),
		To:   new(self.Raft()),
		Term: new(uint64(2)),
		Snapshot: &pb.Snapshot{
			Data: groupConfig{
				state:      state,
				peers:      []cluster.PeerID{self},
				leaseLimit: lease.LengthMax,
			}.appendTo(nil),
			Metadata: &pb.SnapshotMetadata{Index: new(uint64(10)), Term: new(uint64(2)), ConfState: state},
		},
	})
	if err != nil {
		t.Fatal(err)
	}

	var now time.Duration
	for ; !core.Released().Has(11); now += Tick { // the first entry of its own term
		if now > 2*lease.LeaderWait(lease.LengthMax) {
			t.Fatal("nothing is released")
		}
		core.Tick(now)
		actions := core.Next()
		for _, w := range actions.Write {
			if err := log.Save(w.Batch); err != nil {
				t.Fatal(err)
			}
			core.Persisted(now, w)
		}
		for _, a := range actions.Apply {
			core.Applied(now, a)
		}
	}

	if now < lease.LeaderWait(lease.LengthMax) {
		t.Errorf("an entry was released after %v", now)
	}
}
