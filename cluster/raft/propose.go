package raft

import (
	"slices"
	"time"

	"dfs/net/cluster"
	"dfs/net/fault"
)

// proposalOverhead is an upper bound for the encoded size of a proposal without its body.
const proposalOverhead = 64

// proposalKey identifies a proposal among those of all peers.
type proposalKey struct{ session, seq uint64 }

// pendingProposal is a proposal of this peer that is not yet applied here.
type pendingProposal struct {
	proposal   Proposal
	resendAt   time.Duration // when it is sent again
	retryDelay time.Duration
}

// appliedProposal is a proposal of this peer that was applied here, in the entry at index.
type appliedProposal struct{ seq, index uint64 }

// Propose begins to add body to the log. It returns the number under which the outcome will be reported. The proposal
// is sent to the leader when the caller next collects the Core's effects (Core.Next). The proposal is sent again until
// this peer has applied it, however long that takes. wallTime is the time of day in UTC nanoseconds. Propose returns
// fault.TooBig, or fault.Busy when WindowMax proposals are in progress.
func (c *Core) Propose(now time.Duration, wallTime int64, body []byte) (seq uint64, err error) {
	c.now = now
	if len(body) > BodyMax {
		return 0, fault.New("propose", fault.TooBig, "%d bytes", len(body))
	}
	if len(c.inFlight) >= WindowMax {
		return 0, fault.New("propose", fault.Busy, "%d proposals under way", len(c.inFlight))
	}
	c.lastSeq++
	p := &pendingProposal{
		proposal:   Proposal{Session: c.opts.Session, Seq: c.lastSeq, Time: wallTime, Body: body},
		resendAt:   now,
		retryDelay: c.scaleTimeout(retryFirst),
	}
	c.inFlight = append(c.inFlight, p)
	return c.lastSeq, nil
}

// RenewSession begins another session, because the previous one has ended. Proposals of the previous session that are
// not applied by now will never be applied. The session number must be new, and its first proposal must open the
// session.
func (c *Core) RenewSession(now time.Duration, session uint64) {
	c.now = now
	for _, p := range c.inFlight {
		c.out.Applied = append(c.out.Applied, ProposalOutcome{Seq: p.proposal.Seq, Ended: true})
	}
	c.inFlight = nil
	c.opts.Session = session
}

// Withdraw stops sending a proposal whose caller no longer waits. It reports whether the proposal was still in
// progress. A proposal that was already sent may still be applied.
func (c *Core) Withdraw(seq uint64) bool {
	n, ok := c.findInFlight(seq)
	if ok {
		c.inFlight = slices.Delete(c.inFlight, n, n+1)
	}
	return ok
}

// sendDueProposals sends proposals to the leader: new ones, and those that were sent some time ago and are not applied
// yet.
func (c *Core) sendDueProposals() {
	if c.leader.IsZero() {
		return
	}

	var batch []Proposal
	batchSize := 0
	flush := func() {
		if len(batch) == 0 {
			return
		}
		if c.leading {
			c.enqueue(c.opts.Self, batch)
		} else {
			c.out.Send = append(c.out.Send, OutgoingMessage{c.leader, &forwardedProposals{batch}})
		}
		batch = nil
		batchSize = 0
	}

	queuedBytes := 0 // of the bodies up to p, which may still be on their way
	for _, p := range c.inFlight {
		queuedBytes += len(p.proposal.Body)
		if p.resendAt > c.now {
			continue
		}

		// Wait longer behind large bodies. They need time on a thin link, and an early copy would only add to them.
		p.resendAt = c.now + p.retryDelay + min(time.Duration(queuedBytes/largeBytes)*time.Second, 2*retryMax)
		p.retryDelay = min(2*p.retryDelay, c.scaleTimeout(retryMax))

		// Proposals before the oldest one in flight have their answers, so the machine may forget them.
		p.proposal.Low = c.inFlight[0].proposal.Seq

		if len(batch) == entryProposalsMax || batchSize+len(p.proposal.Body) > entryBytesMax {
			flush()
		}
		batch = append(batch, p.proposal)
		batchSize += len(p.proposal.Body) + proposalOverhead
	}
	flush()
}

// filterProposals returns those of a peer's proposals that may enter the log, and records which peer sent them.
func (c *Core) filterProposals(from cluster.PeerID, ps []Proposal) []Proposal {
	return slices.DeleteFunc(ps, func(p Proposal) bool {
		if c.opts.Knows != nil && !c.opts.Knows(p.Body) {
			c.opts.Log.Warn("proposal skipped: this version of dfs does not know it; update this machine", "peer",
				from.Short())
			return true
		}
		if c.opts.Admits != nil {
			// The proposer will retry. It may already know of a higher format level than this peer.
			if err := c.opts.Admits(p.Body); err != nil {
				c.opts.Log.Warn("proposal skipped", "peer", from.Short(), "err", err)
				return true
			}
		}
		if !c.ownsSession(from, p) {
			c.opts.Log.Warn("proposal skipped: its session belongs to another peer", "peer", from.Short())
			return true
		}
		c.lead.sessionOwner[p.Session] = from
		return false
	})
}

// ownsSession reports whether the session of p belongs to the peer that sent p. It asks the state machine only until a
// proposal of the session has been accepted. From then on c.lead.sessionOwner has the owner.
func (c *Core) ownsSession(from cluster.PeerID, p Proposal) bool {
	if owner, known := c.lead.sessionOwner[p.Session]; known {
		return owner == from
	}

	// No other peer may use this peer's own session, even before the machine knows of it.
	return p.Session != c.opts.Session && (c.opts.Owns == nil || c.opts.Owns(from, p.Session, p.Body))
}

// enqueue queues a peer's proposals at the leader. It skips those that are already queued, or in the log and not yet
// applied. It drops those beyond queueMax, which their proposers send again.
func (c *Core) enqueue(from cluster.PeerID, ps []Proposal) {
	if !c.leading {
		return
	}
	for _, p := range ps {
		key := proposalKey{p.Session, p.Seq}
		if _, known := c.lead.acceptedProposals[key]; known || len(c.lead.queue) >= queueMax {
			continue
		}
		c.lead.acceptedProposals[key] = struct{}{}
		c.lead.proposalCounts[from]++
		c.lead.queue = append(c.lead.queue, p)
	}
}

// packProposals sends this peer's due proposals. On the leader it then packs the queued proposals into entries.
//
// While a write to the log is in progress, it makes only full entries. The rest stays in the queue, where further
// proposals can join it. That adds no delay, because the next write cannot begin before the current one ends.
func (c *Core) packProposals() {
	c.sendDueProposals()
	if !c.leading || c.proposalsRefused {
		return
	}

	for len(c.lead.queue) > 0 {
		n := 0
		total := 0
		for n < len(c.lead.queue) && n < entryProposalsMax {
			size := len(c.lead.queue[n].Body) + proposalOverhead
			if n > 0 && total+size > entryBytesMax {
				break
			}
			total += size
			n++
		}

		full := n == entryProposalsMax || n < len(c.lead.queue)
		if len(c.pendingWrites) > 0 && !full {
			return
		}
		if err := c.node.Propose(appendProposals(make([]byte, 0, total), c.lead.queue[:n])); err != nil {
			c.proposalsRefused = true // the leadership is being handed over, or too many entries are uncommitted
			return
		}
		c.lead.queue = c.lead.queue[n:]
	}
	c.lead.queue = nil
}

// findInFlight returns the position in c.inFlight of the proposal seq, and whether it is there.
func (c *Core) findInFlight(seq uint64) (int, bool) {
	return slices.BinarySearchFunc(c.inFlight, seq, func(p *pendingProposal, seq uint64) int {
		return int(int64(p.proposal.Seq) - int64(seq))
	})
}
