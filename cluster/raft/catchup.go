package raft

import (
	"maps"

	etcd "go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// The leader compares a snapshot with the log by weight, measured in bytes of state. Applying one entry takes a
// follower about as long as receiving and installing entryWeight bytes of state. The entry's own bytes are added.
const (
	entryWeight           = 8 << 10
	snapshotWeightDefault = 16 << 20 // fixed cost of a snapshot: the follower's kernel drops all its caches
)

// catchUpChooser is the leader's record of the followers that get a snapshot instead of the log, because that is less
// work. Only a follower whose position in the log is still being probed is considered. A follower that already accepts
// entries continues with them, however far behind it is. Otherwise a busy log could send it one snapshot after another.
type catchUpChooser struct {
	matchIndex map[uint64]uint64 // newest entry acknowledged by each follower
	// followers waiting for a snapshot, with the first entry they will need after it
	awaitingSnapshot map[uint64]uint64
	// followers installing a snapshot, with the index of the first one they were sent
	sentSnapshotIndex map[uint64]uint64
}

func newCatchUpChooser() catchUpChooser {
	return catchUpChooser{
		matchIndex:        map[uint64]uint64{},
		awaitingSnapshot:  map[uint64]uint64{},
		sentSnapshotIndex: map[uint64]uint64{},
	}
}

// breakEvenIndex returns the index after which the log is cheaper for a follower than a snapshot.
func (c *Core) breakEvenIndex() uint64 {
	return c.log.OldestWithin(c.stateSize+c.opts.SnapshotWeight, entryWeight)
}

// firstVisible returns the first entry that the library may see while it handles a follower's answer m, or 0 for no
// restriction. If the follower needs an earlier entry, the library believes that the log was cut, and offers a
// snapshot.
func (c *Core) firstVisible(m *pb.Message) uint64 {
	chooser := &c.lead.catchUp
	id := m.GetFrom()
	refused := m.GetReject()
	if m.GetType() == pb.MsgAppResp && !refused {
		chooser.matchIndex[id] = max(chooser.matchIndex[id], m.GetIndex())

		// The follower has reached the snapshot's index, so the log need not be kept for it any more.
		if m.GetIndex() >= chooser.sentSnapshotIndex[id] {
			delete(chooser.sentSnapshotIndex, id)
		}
		return 0
	}

	// A snapshot contains only applied entries, so later ones always stay visible.
	firstIndex := min(c.breakEvenIndex(), c.appliedIndex) + 1
	if !refused && chooser.matchIndex[id]+1 >= firstIndex {
		return 0
	}

	var follower tracker.Progress
	c.node.WithProgress(func(progressID uint64, _ etcd.ProgressType, p tracker.Progress) {
		if progressID == id {
			follower = p
		}
	})

	// The follower installs a snapshot or accepts entries, so there is nothing to choose.
	if follower.State == tracker.StateSnapshot || (follower.State == tracker.StateReplicate && !refused) {
		delete(chooser.awaitingSnapshot, id)
		return 0
	}

	// A follower that waits for a snapshot keeps its limit, although the log grows meanwhile.
	if owed := chooser.awaitingSnapshot[id]; owed != 0 {
		return owed
	}

	next := follower.Next

	// A refusal says where the follower's log may end, which can be far before the next probe.
	if refused {
		next = max(min(next, m.GetRejectHint()+1), follower.Match+1)
	}
	if next >= firstIndex {
		return 0
	}

	chooser.awaitingSnapshot[id] = firstIndex
	return firstIndex
}

// shouldWithhold reports whether the outgoing message m carries entries for a follower that will get a snapshot
// instead. The Core drops such a message. If m offers a snapshot, shouldWithhold records that.
func (c *catchUpChooser) shouldWithhold(m *pb.Message) bool {
	id := m.GetTo()
	switch m.GetType() {
	case pb.MsgApp:
		return m.GetIndex()+1 < c.awaitingSnapshot[id]
	case pb.MsgSnap:
		delete(c.awaitingSnapshot, id)
		if c.sentSnapshotIndex[id] == 0 {
			c.sentSnapshotIndex[id] = m.GetSnapshot().GetMetadata().GetIndex()
		}
	}
	return false
}

// forgetSilent forgets the followers that no longer answer, so that the log is not kept for them. They are assessed
// again when they return.
func (c *catchUpChooser) forgetSilent(isResponsive func(id uint64) bool) {
	silent := func(id, _ uint64) bool { return !isResponsive(id) }
	maps.DeleteFunc(c.awaitingSnapshot, silent)
	maps.DeleteFunc(c.sentSnapshotIndex, silent)
}

// SetStateSize tells the core the approximate size of a snapshot in bytes.
func (c *Core) SetStateSize(bytes int64) { c.stateSize = bytes }

// followerCutLimit returns the index up to which the log may be cut without harm to followers that are catching up. A
// follower catches up while it installs a snapshot or receives entries. If the log were cut after this index, the
// follower would need another snapshot, and might never finish while others write.
func (c *Core) followerCutLimit() uint64 {
	limit := c.appliedIndex
	if !c.leading {
		return limit
	}
	for _, snapIndex := range c.lead.catchUp.sentSnapshotIndex {
		limit = min(limit, snapIndex)
	}
	c.node.WithProgress(func(id uint64, _ etcd.ProgressType, pr tracker.Progress) {
		if id != c.id && pr.State == tracker.StateReplicate && c.isResponsive(id) {
			limit = min(limit, pr.Match)
		}
	})
	return limit
}
