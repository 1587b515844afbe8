package raft

import (
	"slices"
	"time"

	"dfs/cluster/raft/wal"
	"dfs/net/cluster"
	"dfs/net/fault"

	etcd "go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// catchUpLagMax is the largest number of entries that a learner may lack when it becomes a voter.
const catchUpLagMax = 1000

// memberChange is a requested membership that is not reached yet.
type memberChange struct {
	voters, learners []cluster.PeerID // sorted, disjoint
	token            uint64           // names the MemberChangeResult
	stepProposed     bool             // a step is proposed and not yet applied
	proposedAt       time.Duration    // when the step was proposed
}

// stepRetryDelay is the time after which a step is proposed again. The first proposal may have been refused.
const stepRetryDelay = 2 * time.Second

// SetMembers begins to change the group to exactly these voters and learners. The answer is a MemberChangeResult with
// the token. New voters are learners until they have caught up. All roles then change together, by joint consensus. A
// later SetMembers replaces a request that is still in progress. A request for the current membership succeeds.
// SetMembers returns fault.NotLeader or fault.Invalid.
func (c *Core) SetMembers(now time.Duration, voters, learners []cluster.PeerID) (token uint64, err error) {
	const op = "set members"
	c.now = now
	voters = sortedIDs(voters)
	learners = sortedIDs(learners)
	switch {
	case !c.leading:
		return 0, fault.New(op, fault.NotLeader, "%s leads", c.leader.Short())
	case len(voters) == 0 || len(voters)+len(learners) > membersMax:
		return 0, fault.New(op, fault.Invalid, "%d voters, %d learners", len(voters), len(learners))
	case slices.ContainsFunc(learners, func(id cluster.PeerID) bool { return slices.Contains(voters, id) }):
		return 0, fault.New(op, fault.Invalid, "a peer both votes and learns")
	}

	c.endChange(fault.New(op, fault.Conflict, "replaced by another wish"))
	c.lastToken++
	c.pendingChange = &memberChange{voters: voters, learners: learners, token: c.lastToken}
	c.advanceChange()
	return c.lastToken, nil
}

// sortedIDs returns the ids in order, without duplicates.
func sortedIDs(ids []cluster.PeerID) []cluster.PeerID {
	ids = slices.Clone(ids)
	slices.SortFunc(ids, cluster.PeerID.Compare)
	return slices.Compact(ids)
}

// endChange answers the request of SetMembers with err, if one is in progress. nil means success.
func (c *Core) endChange(err error) {
	if c.pendingChange == nil {
		return
	}
	c.out.MemberChanges = append(c.out.MemberChanges, MemberChangeResult{c.pendingChange.token, err})
	c.pendingChange = nil
}

// advanceChange takes the next step towards the requested membership, if a step is possible.
func (c *Core) advanceChange() {
	// A joint configuration must end before the next step can be proposed.
	if c.pendingChange == nil || !c.leading || len(c.conf.state.GetVotersOutgoing()) > 0 {
		return
	}

	// The last step may still be on its way.
	if c.pendingChange.stepProposed && c.now-c.pendingChange.proposedAt < c.scaleTimeout(stepRetryDelay) {
		return
	}

	steps, successor := c.nextConfSteps()
	switch {
	case !successor.IsZero():
		c.node.TransferLeader(successor.Raft())
	case len(steps) > 0 && (c.lead.termIndex == 0 || c.appliedIndex < c.lead.termIndex):
		// The library would drop the step, because an entry of an earlier term might be a change too.
	case len(steps) > 0:
		peers := append(slices.Clone(c.conf.peers), c.pendingChange.voters...)
		cc := &pb.ConfChangeV2{
			Transition: pb.ConfChangeTransitionJointImplicit.Enum(),
			Changes:    steps,
			Context:    appendPeers(nil, sortedIDs(append(peers, c.pendingChange.learners...))),
		}

		// A single change is safe without joint consensus.
		if len(steps) == 1 {
			cc.Transition = pb.ConfChangeTransitionAuto.Enum()
		}
		c.pendingChange.stepProposed = true
		c.pendingChange.proposedAt = c.now
		_ = c.node.ProposeConfChange(cc)
	case c.isChangeComplete() && !c.unsavedConfChanges.anyUpTo(c.commitIndex): // the others have been told
		c.endChange(nil)
	}
}

// nextConfSteps returns the changes that are possible now, or else the voter that must take over before the change can
// go on. It returns neither while the change must wait, or is complete.
//
// A leader never removes its own vote. It would step down before the remaining voters know that they may continue
// without it. They would still need its vote in an election, and it would refuse because its log is longer. So if this
// peer is to lose its vote, the successor takes over the leadership, and then removes that vote.
//
// A leader also never creates a configuration whose majority is absent. No peer could change such a configuration
// again.
func (c *Core) nextConfSteps() (steps []*pb.ConfChangeSingle, successor cluster.PeerID) {
	add := func(kind pb.ConfChangeType, id cluster.PeerID) {
		steps = append(steps, &pb.ConfChangeSingle{Type: kind.Enum(), NodeId: new(id.Raft())})
	}
	state := c.conf.state
	has := func(list []uint64, id cluster.PeerID) bool { return slices.Contains(list, id.Raft()) }
	replicas := c.progress()
	caughtUp := func(id cluster.PeerID) bool {
		pr := replicas[id.Raft()]
		return pr.RecentActive && pr.Match > 0 && pr.Match+catchUpLagMax >= c.commitIndex
	}

	// New voters begin as learners, and get their votes only when all of them have caught up.
	allCaughtUp := true
	for _, id := range c.pendingChange.voters {
		if has(state.Voters, id) {
			continue
		}
		if !has(state.Learners, id) {
			add(pb.ConfChangeAddLearnerNode, id)
		}
		allCaughtUp = allCaughtUp && caughtUp(id)
	}
	if len(steps) > 0 || !allCaughtUp {
		return steps, cluster.PeerID{}
	}

	// This leader keeps its own vote. A successor must remove it.
	nextVoters := slices.Clone(c.pendingChange.voters)
	keepSelf := !slices.Contains(nextVoters, c.opts.Self)
	if keepSelf {
		for _, id := range nextVoters { // one that already votes; if none does, all become voters first
			if has(state.Voters, id) && caughtUp(id) {
				return nil, id
			}
		}
		nextVoters = append(nextVoters, c.opts.Self)
	}

	// A majority of the next voters must be able to take part.
	if present := slices.DeleteFunc(slices.Clone(nextVoters),
		func(id cluster.PeerID) bool { return !caughtUp(id) }); 2*len(present) <= len(nextVoters) {
		return nil, cluster.PeerID{}
	}

	for _, id := range c.pendingChange.voters {
		if !has(state.Voters, id) {
			add(pb.ConfChangeAddNode, id)
		}
	}
	for _, id := range c.pendingChange.learners {
		if !has(state.Learners, id) && !has(state.LearnersNext, id) && !(keepSelf && id == c.opts.Self) {
			add(pb.ConfChangeAddLearnerNode, id)
		}
	}
	for _, id := range c.conf.peers {
		removed := !slices.Contains(c.pendingChange.voters, id) && !slices.Contains(c.pendingChange.learners, id)
		if removed && (has(state.Voters, id) || has(state.Learners, id)) && !(keepSelf && id == c.opts.Self) {
			add(pb.ConfChangeRemoveNode, id)
		}
	}
	return steps, cluster.PeerID{}
}

// isChangeComplete reports whether the configuration is the requested one.
func (c *Core) isChangeComplete() bool {
	voters, learners := c.Members()
	return slices.Equal(voters, c.pendingChange.voters) && slices.Equal(learners, c.pendingChange.learners)
}

// progress returns the library's record of each replica, by its number. RecentActive is replaced by the result of
// isResponsive, because the library clears its own flag at the end of each election timeout.
func (c *Core) progress() map[uint64]tracker.Progress {
	replicas := map[uint64]tracker.Progress{}
	c.node.WithProgress(func(id uint64, _ etcd.ProgressType, pr tracker.Progress) {
		pr.RecentActive = id == c.id || c.isResponsive(id)
		replicas[id] = pr
	})
	return replicas
}

// Members returns the voters and the learners, sorted. During a change it includes the voters of both configurations.
func (c *Core) Members() (voters, learners []cluster.PeerID) {
	for _, id := range c.conf.peers {
		n := id.Raft()
		switch {
		case slices.Contains(c.conf.state.Voters, n) || slices.Contains(c.conf.state.VotersOutgoing, n):
			voters = append(voters, id)
		case slices.Contains(c.conf.state.Learners, n):
			learners = append(learners, id)
		}
	}
	return voters, learners
}

// reconfigure applies a committed change of the configuration.
func (c *Core) reconfigure(e *Entry) {
	c.registerPeers(e.peers...)
	c.confIndex = e.Index
	c.conf.state = c.node.ApplyConfChange(e.change)
	if c.pendingChange != nil {
		c.pendingChange.stepProposed = false
	}
	if removesPeer(e.change) {
		c.lastRemoval = c.now
	}

	known := append(slices.Clone(c.conf.peers), e.peers...)
	state := c.conf.state
	// Outgoing voters count, so that Members never omits one. The entry that ends a joint configuration names no
	// peers.
	isMember := func(id cluster.PeerID) bool {
		n := id.Raft()
		return slices.Contains(state.Voters, n) || slices.Contains(state.VotersOutgoing, n) ||
			slices.Contains(state.Learners, n) || slices.Contains(state.LearnersNext, n)
	}
	c.conf.peers = slices.DeleteFunc(sortedIDs(known), func(id cluster.PeerID) bool { return !isMember(id) })
}

// Bootstrap returns the first entry and the configuration of a new cluster's log. They make self the only voter.
func Bootstrap(self cluster.PeerID) (entry []byte, conf []byte) {
	cc := &pb.ConfChangeV2{
		Changes: []*pb.ConfChangeSingle{{Type: pb.ConfChangeAddNode.Enum(), NodeId: new(self.Raft())}},
		Context: appendPeers(nil, []cluster.PeerID{self}),
	}
	_, entry, err := pb.MarshalConfChange(cc)
	if err != nil {
		panic(err)
	}
	c := groupConfig{state: &pb.ConfState{Voters: []uint64{self.Raft()}}, peers: []cluster.PeerID{self}}
	return entry, c.appendTo(nil)
}

// Conf returns the configuration as of the newest applied entry. Compaction of the log needs it.
func (c *Core) Conf() wal.Conf {
	return wal.Conf{Index: c.appliedIndex, Data: c.conf.appendTo(nil)}
}

// logHasRemoval reports whether the log still contains the removal of a peer. That peer may hold a lease from before
// its removal. An unreadable change counts as a removal.
func (c *Core) logHasRemoval() bool {
	for i := c.log.First(); i <= c.log.Last(); i++ {
		if kind, ok := c.log.Kind(i); !ok || pb.EntryType(kind) != pb.EntryConfChangeV2 {
			continue
		}
		es, err := c.log.Entries(i, i+1, 0)
		if err != nil {
			return true
		}
		cc, _, err := decodeChange(es[0].Data)
		if err != nil || removesPeer(cc) {
			return true
		}
	}
	return false
}

// removesPeer reports whether cc takes a peer out of the group.
func removesPeer(cc *pb.ConfChangeV2) bool {
	return slices.ContainsFunc(cc.GetChanges(), func(s *pb.ConfChangeSingle) bool {
		return s.GetType() == pb.ConfChangeRemoveNode
	})
}
