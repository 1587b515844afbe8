package rafttest

import (
	"slices"
	"time"

	"dfs/cluster/lease"
	"dfs/cluster/raft"
	"dfs/cluster/raft/wal"
)

// BrokenRule names a rule of the late sync that the replicas break on purpose, to prove that the checks of this file
// notice it.
type BrokenRule string

// The values of Cluster.Break.
const (
	SkipSync     BrokenRule = "a background sync is reported without being done"
	FlushAhead   BrokenRule = "the state is flushed before the log is synced"
	LateProposer BrokenRule = "a learner syncs its own proposals late"
	LatePromoted BrokenRule = "a promoted learner goes on syncing late"
)

// syncLate carries out Effects.Sync. The writes between the sync and its report stay unsynced.
func (r *Replica) syncLate() {
	c := r.cluster
	r.After(c.RandomDuration(0, 300*time.Millisecond), func() {
		if c.Break != SkipSync {
			r.checkNoError("sync", r.log.Sync())
		}
		r.After(c.RandomDuration(0, 300*time.Millisecond), func() { r.Core.Synced(r.Clock()) })
	})
}

// batchToSave returns the batch to save for a write, changed as Cluster.Break demands. The run fails if the Core wants
// to sync a term or a vote late.
func (r *Replica) batchToSave(w *raft.LogWrite) wal.Batch {
	b := w.Batch
	if b.SyncLater {
		r.cluster.Counts.LateWrites++
		r.hadLateWrite = true
		if old := r.hardState; b.Hard != nil && (b.Hard.Term != old.Term || b.Hard.Vote != old.Vote) {
			r.cluster.failf("replica %d syncs a term or a vote late", r.N)
		}
	}
	if b.Hard != nil {
		r.hardState = *b.Hard
	}

	switch {
	case !r.hadLateWrite:
	case r.cluster.Break == LateProposer && r.Core.Status(r.Clock()).Window > 0,
		r.cluster.Break == LatePromoted && slices.Contains(r.Core.Status(r.Clock()).Voters, r.ID):
		b.SyncLater = true
	}
	return b
}

// checkUnsynced checks that nothing counts on entries which a power cut could take from this replica now.
func (r *Replica) checkUnsynced(effects raft.Effects) {
	c := r.cluster
	first := r.log.FirstUnsynced()
	if first == wal.AllSynced {
		return
	}

	status := r.Core.Status(r.Clock())
	if !r.StoresNothing || status.Joint || len(status.Voters) < 3 || slices.Contains(status.Voters, r.ID) {
		c.failf("replica %d is no bystander, and has not synced entry %d", r.N, first)
	}
	for _, out := range effects.Applied {
		if out.Index >= first {
			c.failf("replica %d has not synced its own proposal in entry %d", r.N, out.Index)
		}
	}

	term, _ := r.log.Term(first)
	for _, other := range c.Replicas {
		if other.Core == nil || other.Epoch != r.Epoch || other.ID != status.Leader {
			continue
		}
		if leader := other.Core.Status(other.Clock()); leader.Leading && leader.Term == term {
			r.checkLeader(leader, first, effects.Send)
		}
	}
}

// checkLeader checks that neither the leader nor a shortcut counts this replica's entries from first on.
func (r *Replica) checkLeader(leader raft.Status, first uint64, sent []raft.OutgoingMessage) {
	if leader.Match[r.ID].Match >= first {
		r.cluster.failf("the leader counts on entry %d, which replica %d has not synced", first, r.N)
	}
	for _, out := range sent {
		ack, isAck := out.Message.(*lease.EarlyInvalidationAck)

		// A shortcut counts a voter's early acknowledgement as a sync.
		if isAck && ack.Index >= first && leader.Applied+1 == ack.Index && slices.Contains(leader.Voters, r.ID) {
			r.cluster.failf("replica %d votes, and has prepared entry %d without a sync", r.N, ack.Index)
		}
	}
}

// checkRestart checks that a power cut has not left the state ahead of the log. Only a snapshot may be ahead.
func (r *Replica) checkRestart() {
	last := r.log.Last()
	if r.unsyncedAtCrash > last {
		r.cluster.Counts.LostTails++
		if applied := r.machine.Applied(); applied > max(last, r.snapshotIndex) {
			r.cluster.failf("replica %d has the state of entry %d, and its log ends at %d", r.N, applied, last)
		}
	}
	r.unsyncedAtCrash = 0
}

// HasUnsynced reports whether the replica runs, and has applied an entry that its log has not synced.
func (r *Replica) HasUnsynced() bool { return r.Core != nil && r.LastApplied >= r.log.FirstUnsynced() }

// CutPowerOfUnsynced cuts the power of replicas that have applied unsynced entries, again and again until EndFaults.
func (c *Cluster) CutPowerOfUnsynced() {
	if c.FaultsEnded {
		return
	}
	c.After(c.RandomDuration(0, 500*time.Millisecond), c.CutPowerOfUnsynced)
	if r := c.Replicas[c.Rand.IntN(len(c.Replicas))]; r.HasUnsynced() {
		r.Crash(true)
		c.After(c.RandomDuration(0, 500*time.Millisecond), r.Start)
	}
}
