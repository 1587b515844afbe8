package raft

import (
	"time"

	"dfs/net/cluster"
	"dfs/net/latency"

	etcd "go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"
)

// SnapshotOpened reports that followers can pull a snapshot of the machine as of index. Every Apply up to index must
// have been passed to Applied before.
func (c *Core) SnapshotOpened(now time.Duration, index uint64) {
	c.now = now
	term, err := c.log.Term(index)

	// The offer carries c.conf, which is the configuration as of appliedIndex only.
	if err != nil || index != c.appliedIndex {
		return // too late; the consensus library will ask again
	}
	c.storage.snap = &pb.Snapshot{
		Data: c.conf.appendTo(nil),
		Metadata: &pb.SnapshotMetadata{
			Index:     new(index),
			Term:      new(term),
			ConfState: proto.Clone(c.conf.state).(*pb.ConfState),
		},
	}
}

// SnapshotPulled reports that a peer has just requested a chunk of a snapshot, so its offer need not be repeated.
func (c *Core) SnapshotPulled(now time.Duration, by cluster.PeerID) {
	c.now = now
	c.lead.lastPull[by.Raft()] = now
}

// readsSnapshots reports whether a peer is known to understand a snapshot of the present state.
func (c *Core) readsSnapshots(id cluster.PeerID) bool {
	return c.opts.ReadsSnapshots == nil || c.opts.ReadsSnapshots(id)
}

// withholdSnapshot reports whether m offers a snapshot to a peer that may misread it. The library then waits for that
// peer until watchSnapshots lets it offer another one.
func (c *Core) withholdSnapshot(to cluster.PeerID, m *pb.Message) bool {
	if m.GetType() != pb.MsgSnap || c.readsSnapshots(to) {
		return false
	}
	delete(c.lead.lastPull, m.GetTo())
	return true
}

// watchSnapshots lets the library offer another snapshot to each follower that has stopped pulling its own, or whose
// offer was withheld and may now be made.
func (c *Core) watchSnapshots() {
	if !c.leading {
		return
	}
	c.lead.catchUp.forgetSilent(c.isResponsive)
	c.node.WithProgress(func(id uint64, _ etcd.ProgressType, pr tracker.Progress) {
		if pr.State != tracker.StateSnapshot || !c.readsSnapshots(c.peerIDs[id]) {
			return
		}
		lastPull, offered := c.lead.lastPull[id]
		if !offered || c.now-lastPull > latency.ScaleTimeout(snapshotIdleTimeout, c.delayOf(c.peerIDs[id])) {
			c.lead.lastPull[id] = c.now
			c.storage.snap = nil // the next follower pulls from a new snapshot
			c.node.ReportSnapshot(id, etcd.SnapshotFailure)
		}
	})
}
