package raft

import (
	"slices"
	"time"

	"dfs/cluster/lease"
	"dfs/net/cluster"
	"dfs/net/fault"

	etcd "go.etcd.io/raft/v3"
)

// leaderState is everything that a leader knows for one term only. The Core replaces it whole when this peer begins or
// stops leading, so no field can outlive its term. Maps with numbers as keys use the consensus library's peer numbers.
type leaderState struct {
	termIndex uint64 // a committed index of this term; 0 until there is one

	// Proposals on their way into the log.
	queue             []Proposal                // accepted, and not yet in an entry
	acceptedProposals map[proposalKey]struct{}  // in queue, or in the log and not yet applied
	sessionOwner      map[uint64]cluster.PeerID // by session: the peer that forwards its proposals
	proposalCounts    map[cluster.PeerID]uint64 // the number of each peer's accepted proposals
	lastProposedIndex map[cluster.PeerID]uint64 // the newest entry with a proposal of each follower
	soloEntry         uint64                    // the newest entry written alone, after all others were committed
	shortcutOffer     *shortcutOffer            // nil: none is open

	// Leases and releases.
	leaseTable      *lease.HolderTable          // the leases of all peers; nil unless this peer leads
	limitKnown      bool                        // leaseTable knows the limit of a lease's length
	nextLeaseRound  time.Duration               // when the next lease round begins; 0: no renewal waits for one
	awaitedBy       map[cluster.PeerID][]uint64 // entries with a peer's proposals, until it hears of their release
	acksEarly       map[cluster.PeerID]bool     // peers whose kernel acknowledges changes before the commit
	wantsReleaseNow map[cluster.PeerID]bool     // peers that asked to hear of the next release at once
	laggards        laggardTracker

	// Followers.
	lastAnswer     map[uint64]time.Duration // when each last answered
	lastPull       map[uint64]time.Duration // when each last pulled a part of a snapshot, or was offered one
	roundHeartbeat map[uint64]time.Duration // when each was last sent the heartbeat of a round
	catchUp        catchUpChooser
	idlePeers      idlePeerTable
}

// newLeaderState returns an empty state. A peer that begins to lead adds the lease table.
func newLeaderState() leaderState {
	return leaderState{
		acceptedProposals: map[proposalKey]struct{}{},
		sessionOwner:      map[uint64]cluster.PeerID{},
		proposalCounts:    map[cluster.PeerID]uint64{},
		lastProposedIndex: map[cluster.PeerID]uint64{},
		awaitedBy:         map[cluster.PeerID][]uint64{},
		acksEarly:         map[cluster.PeerID]bool{},
		wantsReleaseNow:   map[cluster.PeerID]bool{},
		laggards:          laggardTracker{mounts: map[cluster.PeerID]ackLateness{}},
		lastAnswer:        map[uint64]time.Duration{},
		lastPull:          map[uint64]time.Duration{},
		roundHeartbeat:    map[uint64]time.Duration{},
		catchUp:           newCatchUpChooser(),
		idlePeers:         idlePeerTable{byID: map[uint64]*idlePeer{}},
	}
}

// observeLeader copies the term, the leader and the commit index from the library, and reacts to their changes.
func (c *Core) observeLeader() {
	status := c.node.BasicStatus()
	leading := status.RaftState == etcd.StateLeader
	term := status.GetTerm()
	leader := c.peerIDs[status.Lead]
	c.commitIndex = status.GetCommit()
	c.lag.observe(c.appliedIndex, c.commitIndex)

	if leading != c.leading || leader != c.leader || term != c.term {
		c.leaderChanged(term, leader, leading)
	}

	if !c.leading {
		return
	}

	// The commit index is certain to be complete only once an entry of this term is committed.
	if c.lead.termIndex == 0 {
		if t, err := c.log.Term(c.commitIndex); err == nil && t == c.term {
			c.lead.termIndex = c.commitIndex
		}
	}
	c.lead.leaseTable.Committed(c.now, c.commitIndex, c.lead.termIndex)
	c.watchLaggards()
}

// leaderChanged begins a new term, or a new leadership within a term. It drops the state that belonged to the old one,
// and repeats this peer's proposals and reads at the new leader.
func (c *Core) leaderChanged(term uint64, leader cluster.PeerID, leading bool) {
	newlyLeading := leading && (!c.leading || term != c.term)
	changed := leader != c.leader || term != c.term
	c.term = term
	c.leader = leader
	c.leading = leading

	if newlyLeading || !leading {
		c.lead = newLeaderState()
	}

	if changed {
		c.delayed = nil
		c.ackedToLeader = 0
		c.preparedLogged = false
		c.heartbeatTick = c.ticks
		clear(c.relayedMatches)
	}

	if newlyLeading {
		// A removed peer never reports, so the table must wait until its lease has certainly ended.
		recentRemoval := c.now-c.lastRemoval < lease.LeaderWait(lease.LengthMax)
		c.lead.leaseTable = lease.NewHolderTable(c.now, c.conf.peers, recentRemoval)
	}

	if !leading {
		c.endChange(fault.New("set members", fault.NotLeader, "%s leads", leader.Short()))
	}

	if changed && !leader.IsZero() {
		c.leaseHolder.LeaderChanged()
		for _, p := range c.inFlight { // proposals sent to the previous leader may be lost
			p.resendAt = c.now
			p.retryDelay = c.scaleTimeout(retryFirst)
		}
		c.sendDueProposals()
		c.retryRounds()
	}
}

// forgetSilentLeader clears a leader that has been silent for two election timeouts. A voter campaigns earlier. A
// replica without a vote would otherwise keep the last known leader for ever.
func (c *Core) forgetSilentLeader() {
	silent := time.Duration(c.ticks-c.heartbeatTick) * Tick
	if !c.leading && !c.leader.IsZero() && silent > c.scaleTimeout(2*electionTicks*Tick) {
		_ = c.node.ForgetLeader() // it fails only when the library manages the leases
	}
}

// campaignAlone begins an election at once if this peer is the only voter, so that it need not wait for a timeout. The
// library refuses while it has yet to apply changes of the members, so the first ticks try again.
func (c *Core) campaignAlone() {
	v := c.conf.state.GetVoters()
	if len(v) == 1 && v[0] == c.id && len(c.conf.state.GetVotersOutgoing()) == 0 &&
		c.node.BasicStatus().RaftState == etcd.StateFollower {
		_ = c.node.Campaign()
	}
}

// Transfer begins to hand leadership to a voter. A zero id selects the voter with the longest log, among those
// whose disks answer. It returns fault.NotLeader on a follower, and fault.NotExist if there is no such voter.
func (c *Core) Transfer(now time.Duration, to cluster.PeerID) error {
	const op = "transfer"
	c.now = now
	if !c.leading {
		return fault.New(op, fault.NotLeader, "%s leads", c.leader.Short())
	}

	if to.IsZero() {
		var bestMatch uint64
		progress := c.progress()
		for _, id := range c.conf.peers {
			pr, ok := progress[id.Raft()]
			isVoter := slices.Contains(c.conf.state.Voters, id.Raft())

			// The successor must answer now, and its disk must work.
			if ok && isVoter && id != c.opts.Self && pr.RecentActive && pr.Match >= bestMatch && !c.isStalled(id) {
				to = id
				bestMatch = pr.Match
			}
		}
	}

	if to.IsZero() || to == c.opts.Self {
		return fault.New(op, fault.NotExist, "no other voter can lead")
	}
	if !slices.Contains(c.conf.state.Voters, to.Raft()) {
		return fault.New(op, fault.Invalid, "%s does not vote", to.Short())
	}
	c.node.TransferLeader(to.Raft())
	return nil
}

// IsTransferring reports whether a Transfer is in progress. The consensus library gives it up after an election
// timeout.
func (c *Core) IsTransferring() bool { return c.node.BasicStatus().LeadTransferee != etcd.None }

// retryTakeOver repeats the leader's recent request to take over. The library ignores the request until this peer has
// applied the change that gives it a vote, and the log would stand still until the leader gives up.
func (c *Core) retryTakeOver() {
	if m := c.takeOverRequest.msg; m != nil && m.GetTerm() == c.term &&
		c.now-c.takeOverRequest.at < c.scaleTimeout(electionTicks*Tick) {
		_ = c.node.Step(m)
	}
	c.takeOverRequest = timedMessage{}
}
