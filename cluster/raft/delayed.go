package raft

import (
	"slices"
	"time"

	"dfs/cluster/lease"
	"dfs/net/cluster"

	pb "go.etcd.io/raft/v3/raftpb"
)

// MaxDelay is the longest delay of a message that is not urgent. These messages are not urgent:
//
//   - a higher commit index, if the receiver has already acknowledged the changes;
//   - a release, if no caller waits for it;
//   - an acknowledgement that confirms nothing new.
//
// Delayed messages travel with the next urgent message to the same peer. So a stream of ops costs one message each way
// per op. A peer with a waiting caller asks for its delayed messages with Hurry. While a peer waits for the release of
// its own proposal, its messages are delayed by only shortDelay. Messages for an idle peer wait longer (batches.go).
const (
	MaxDelay   = 20 * time.Millisecond
	shortDelay = time.Millisecond
)

// delayedMessages holds the delayed messages for one peer. Of each kind only the newest is kept.
type delayedMessages struct {
	to         cluster.PeerID
	sendAt     time.Duration // when they are sent, unless an urgent message takes them along
	appendMsg  *pb.Message   // MsgApp without entries, or a batch for an idle learner
	bytes      int           // of the entries in appendMsg
	appendResp *pb.Message   // MsgAppResp that acknowledges nothing new
	release    *lease.AllAckedChangesNotice
}

// delayedFor returns the delayed messages for a peer, to which the caller adds one. It creates the record if there is
// none, and brings its time forward if the peer cannot wait so long.
func (c *Core) delayedFor(to cluster.PeerID) *delayedMessages {
	n := slices.IndexFunc(c.delayed, func(w *delayedMessages) bool { return w.to == to })
	if n < 0 {
		n = len(c.delayed)
		c.delayed = append(c.delayed,
			&delayedMessages{to: to, sendAt: c.now + c.maxDelayFor(to.Raft())})
	}

	delayed := c.delayed[n]
	if !c.mayDelay(to.Raft()) {
		delayed.sendAt = min(delayed.sendAt, c.now+MaxDelay)
	}
	if len(c.lead.awaitedBy[to]) > 0 {
		delayed.sendAt = min(delayed.sendAt, c.now+shortDelay)
	}
	return delayed
}

// Hurry asks the leader to send the delayed messages for this peer, because a caller here waits for a release.
func (c *Core) Hurry(now time.Duration) {
	c.now = now
	if !c.leading && !c.leader.IsZero() {
		c.out.Send = append(c.out.Send, OutgoingMessage{c.leader, &lease.AllAckedChangesRequest{}})
	}
}

// takeDelayed removes and returns the delayed messages for a peer. outgoing is the message that the caller is about to
// send, or nil. Delayed messages that it makes redundant are dropped.
func (c *Core) takeDelayed(to cluster.PeerID, outgoing *pb.Message) (out []OutgoingMessage) {
	n := slices.IndexFunc(c.delayed, func(w *delayedMessages) bool { return w.to == to })
	if n < 0 {
		return nil
	}
	delayed := c.delayed[n]
	c.delayed = slices.Delete(c.delayed, n, n+1)

	covers := func(old *pb.Message, t pb.MessageType) bool {
		return outgoing != nil && outgoing.GetType() == t && outgoing.GetTerm() == old.GetTerm() &&
			outgoing.GetCommit() >= old.GetCommit() && outgoing.GetIndex() >= old.GetIndex() && !outgoing.GetReject()
	}

	// A message with entries is never redundant: the library believes that they were sent.
	if m := delayed.appendMsg; m != nil && (len(m.GetEntries()) > 0 || !covers(m, pb.MsgApp)) {
		out = append(out, OutgoingMessage{to, &libraryMessage{m}})
	}
	if m := delayed.appendResp; m != nil && !covers(m, pb.MsgAppResp) {
		out = append(out, OutgoingMessage{to, &libraryMessage{m}})
	}
	if delayed.release != nil {
		out = append(out, OutgoingMessage{to, delayed.release})
	}
	return out
}

// SendDelayed sends the messages whose delay has ended. Call it at Effects.Wake.
func (c *Core) SendDelayed(now time.Duration) {
	c.now = now
	for _, delayed := range slices.Clone(c.delayed) {
		if delayed.sendAt > now {
			continue
		}
		if delayed.appendMsg != nil && c.leading && c.lead.leaseTable.LacksAck(delayed.to, c.commitIndex) {
			delete(c.lead.acksEarly, delayed.to) // it did not acknowledge early, so stop delaying its commit index
		}
		c.out.Send = append(c.out.Send, c.takeDelayed(delayed.to, nil)...)
	}
}

// sendNow sends m after the delayed messages for its receiver.
func (c *Core) sendNow(to cluster.PeerID, m *pb.Message) {
	c.out.Send = append(c.out.Send, c.takeDelayed(to, m)...)
	c.out.Send = append(c.out.Send, OutgoingMessage{to, &libraryMessage{m}})
}

// delayIfNotUrgent reports whether m is not urgent, and then keeps it for later.
func (c *Core) delayIfNotUrgent(to cluster.PeerID, m *pb.Message) bool {
	switch m.GetType() {
	case pb.MsgApp:
		if len(m.GetEntries()) > 0 || !c.leading || c.isChangingMembers() {
			return false
		}

		// A kernel normally acknowledges only after it hears of the commit, so a delay would hold up the release. That
		// is not so if the peer acknowledges early, and could prepare this entry.
		ackIsOnItsWay := c.lead.acksEarly[to] && c.lead.soloEntry == m.GetCommit()
		if c.lead.leaseTable.LacksAck(to, m.GetCommit()) && !ackIsOnItsWay {
			return false
		}

		delayed := c.delayedFor(to)
		if len(delayed.appendMsg.GetEntries()) > 0 { // the peer has just stopped getting batches
			return false
		}
		delayed.appendMsg = m
	case pb.MsgAppResp:
		// The leader waits for a refusal or a new acknowledgement, so these go out at once.
		if m.GetReject() || m.GetIndex() > c.ackedToLeader {
			if !m.GetReject() {
				c.ackedToLeader = m.GetIndex()
			}
			return false
		}
		c.delayedFor(to).appendResp = m
	default:
		return false
	}
	return true
}

// isChangingMembers reports whether the membership is about to change or has just changed. The other peers must then
// learn of each commit at once. If this leader died before that, they might be unable to continue without it.
func (c *Core) isChangingMembers() bool {
	return c.pendingChange != nil || len(c.conf.state.GetVotersOutgoing()) > 0 || c.confIndex == c.commitIndex
}

// nextWake returns when SendDelayed must be called, or 0 for never. The Next after that call also begins a lease round
// that is due.
func (c *Core) nextWake() (at time.Duration) {
	at = c.lead.nextLeaseRound
	for _, w := range c.delayed {
		if at == 0 || w.sendAt < at {
			at = w.sendAt
		}
	}
	return at
}
