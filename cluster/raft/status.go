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
	Commit, Applied  uint64
	First, Last      uint64
	Voters, Learners []cluster.PeerID
	Joint            bool // a change of voters is in progress
	Changing         bool // on the leader: the last SetMembers is not met yet
	Released         lease.LogIndexSet
	Lease            lease.State
	// on the leader: changes keep waiting for its mount; may be zero
	Laggard      cluster.PeerID
	Holders      []cluster.PeerID                   // on the leader: mounts that hold, or may hold, a lease
	HoldersKnown bool                               // on the leader: no other peer can hold a lease
	Match        map[cluster.PeerID]ReplicaProgress // on the leader
	Proposed     map[cluster.PeerID]uint64          // on the leader: proposals of each peer in this term
	Window       int                                // proposals of this peer in progress
	CatchUp      CatchUpProgress                    // progress of this replica while it lacks many entries
}

// ReplicaProgress is the position of a replica's log, as known to the leader.
type ReplicaProgress struct {
	Match   uint64
	Recent  bool   // it answered within the last election timeout, or the last seconds if it is idle
	Unseen  uint64 // see lease.HolderTable.FirstUnseen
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
