package raft

import (
	"fmt"
	"maps"
	"time"

	"dfs/cluster/lease"
	"dfs/net/cluster"
)

// Status is a replica's state at one moment.
type Status struct {
	Self, Leader     cluster.PeerID // Leader is zero while there is no known leader
	Leading          bool
	Term             uint64
	Commit, Applied  uint64 // the newest committed and the newest applied entry
	First, Last      uint64 // the oldest and the newest entry in the log
	Voters, Learners []cluster.PeerID
	Joint            bool              // a change of voters is in progress
	Released         lease.LogIndexSet // the entries that are known to be released
	Lease            lease.State       // of this peer
	Window           int               // proposals of this peer that are not yet applied here
	CatchUp          CatchUpProgress   // progress of this replica while it lacks many entries

	// The remaining fields are set only on the leader.
	Changing     bool                               // the last SetMembers is not met yet
	Laggard      cluster.PeerID                     // changes keep waiting for its mount; zero: no such peer
	Holders      []cluster.PeerID                   // mounts that hold, or may hold, a lease
	HoldersKnown bool                               // no other peer can hold a lease
	Match        map[cluster.PeerID]ReplicaProgress // of each member
	Proposed     map[cluster.PeerID]uint64          // the number of each peer's proposals in this term
}

// ReplicaProgress is the position of a replica's log, as known to the leader.
type ReplicaProgress struct {
	Match   uint64 // it has synced the leader's log up to this index
	Recent  bool   // it answered within the last election timeout, or the last seconds if it is idle
	Unseen  uint64 // it cannot have shown other mounts' changes from this index on; 0: it may have a lease
	Idle    bool   // it reports regularly, but needs no lease
	Batched bool   // it gets the log in batches
}

// Status returns the replica's state.
func (c *Core) Status(now time.Duration) Status {
	status := Status{
		Self:     c.opts.Self,
		Leader:   c.leader,
		Leading:  c.leading,
		Term:     c.term,
		Commit:   c.commitIndex,
		Applied:  c.appliedIndex,
		First:    c.log.First(),
		Last:     c.log.Last(),
		Joint:    len(c.conf.state.GetVotersOutgoing()) > 0,
		Released: c.leaseHolder.Released(),
		Window:   len(c.inFlight),
	}
	status.Voters, status.Learners = c.Members()
	status.Lease, _ = c.Lease(now)
	if !c.leading {
		return status
	}

	status.Changing = c.pendingChange != nil
	status.Laggard = c.worstLaggard()
	status.Holders, status.HoldersKnown = c.lead.leaseTable.Holders()
	status.Proposed = maps.Clone(c.lead.proposalCounts)
	status.Match = map[cluster.PeerID]ReplicaProgress{}
	for id, pr := range c.progress() {
		peer := c.peerIDs[id]
		status.Match[peer] = ReplicaProgress{pr.Match, pr.RecentActive, c.lead.leaseTable.FirstUnseen(peer),
			c.isPeerIdle(peer), c.getsBatches(id)}
	}
	return status
}

func (s Status) String() string {
	return fmt.Sprintf("term %d, leader %s, log %d-%d, commit %d, applied %d", s.Term, s.Leader.Short(), s.First,
		s.Last, s.Commit, s.Applied)
}
