package raft

import (
	"slices"
	"time"

	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"

	pb "go.etcd.io/raft/v3/raftpb"
)

// Receive handles a notice of the kinds that start at KindRaft or KindLease. It returns fault.Invalid for a malformed
// notice.
func (c *Core) Receive(now time.Duration, from cluster.PeerID, kind wire.Kind, body wire.UndecodedMessage) error {
	c.now = now

	// stepLibrary checks the library's messages itself, because the news of a later term must pass.
	if kind != kindLibrary && c.isShunned(from) {
		return nil
	}

	switch kind {
	case kindLibrary:
		var m libraryMessage
		if err := body.DecodeInto(&m); err != nil {
			return err
		}
		return c.stepLibrary(from, m.msg)
	case kindForward:
		var m forwardedProposals
		if err := body.DecodeInto(&m); err != nil {
			return err
		}
		c.servePromptly(from)
		c.enqueue(from, c.filterProposals(from, m.proposals))
		return nil
	case kindAckCopy:
		var m ackCopyRequest
		err := body.DecodeInto(&m)
		if err == nil && from == c.leader {
			c.shortcut.ackCopyRequest = m
		}
		return err
	case kindRequiredAcks:
		var m requiredAcks
		err := body.DecodeInto(&m)
		if err == nil && from == c.leader && m.term == c.term {
			c.shortcut.requiredAcks = &m
		}
		return err
	case kindMatch:
		return c.receiveMatch(from, body)
	}
	return c.receiveLease(from, kind, body)
}

// stepLibrary passes a peer's message to the library, unless it must be ignored. It returns fault.Invalid if the
// message names another sender or receiver, and fault.Permission if its sender acts as a leader and may not.
func (c *Core) stepLibrary(from cluster.PeerID, m *pb.Message) error {
	if m.GetFrom() != from.Raft() || m.GetTo() != c.id {
		return fault.New("raft message", fault.Invalid, "from %x to %x", m.GetFrom(), m.GetTo())
	}
	if isLeaderMessage(m) && !c.mayLead(from) {
		return fault.New("raft message", fault.Permission, "%s may not lead", from.Short())
	}

	// A shunned peer is heard only if it brings a later term, which ends this leadership.
	if c.winTie(m) || (m.GetTerm() <= c.term && c.isShunned(from)) {
		return nil
	}

	c.registerPeers(from)
	switch m.GetType() {
	case pb.MsgHeartbeat:
		if from == c.leader {
			c.heartbeatTick = c.ticks
			c.idle.lastHeartbeat = c.now
		}
	case pb.MsgReadIndex:
		// Only a leader answers, and only once an entry of its term is committed. A single voter would otherwise answer
		// with a commit index that may be too old. The follower asks again.
		if !c.leading || c.lead.termIndex == 0 {
			return nil
		}
	case pb.MsgSnap:
		conf, err := readConfig(m.GetSnapshot().GetData())
		if err != nil {
			return err
		}
		c.registerPeers(conf.peers...)
		if c.isInstalling() { // the leader has repeated its offer; the running installation will do
			return nil
		}

		// Ignore the snapshot while a change of members is being applied; the leader offers it again. The library would
		// install the snapshot's members at once, and then apply that older change to them.
		if c.dispatchedConfIndex > c.appliedIndex {
			return nil
		}

		c.snapFrom = from
		c.snapSize = snapshotSize(m)
		c.lag.observe(c.appliedIndex, m.GetSnapshot().GetMetadata().GetIndex())
	case pb.MsgTimeoutNow:
		c.takeOverRequest = timedMessage{m, c.now}
	case pb.MsgApp:
		c.lag.observe(c.appliedIndex, m.GetCommit())
	case pb.MsgAppResp, pb.MsgHeartbeatResp:
		c.lead.lastAnswer[m.GetFrom()] = c.now
		if m.GetReject() {
			c.servePromptly(from)
		}
		if c.leading {
			// While the library handles this answer, hide the entries that a snapshot should replace (catchup.go).
			c.storage.firstVisible = c.firstVisible(m)
			c.relayMatch(m)
		}
	}

	_ = c.node.Step(m) // it returns errors only for messages that arrive too late
	c.storage.firstVisible = 0
	return nil
}

// isLeaderMessage reports whether only leaders and candidates send messages of m's type.
func isLeaderMessage(m *pb.Message) bool {
	switch m.GetType() {
	case pb.MsgApp, pb.MsgHeartbeat, pb.MsgSnap, pb.MsgTimeoutNow, pb.MsgReadIndexResp, pb.MsgVote, pb.MsgPreVote:
		return true
	}
	return false
}

// mayLead reports whether a peer may be a leader or a candidate. A current voter always may, because a leader that has
// lost its role must still hand over.
func (c *Core) mayLead(id cluster.PeerID) bool {
	if c.opts.MayLead == nil || c.opts.MayLead(id) {
		return true
	}
	return slices.Contains(c.conf.state.GetVoters(), id.Raft()) ||
		slices.Contains(c.conf.state.GetVotersOutgoing(), id.Raft())
}

// deliverResponses delivers the library's messages that waited for a write or an apply. Some are for this peer itself.
func (c *Core) deliverResponses(ms []*pb.Message) {
	for _, m := range ms {
		if m.GetTo() == c.id {
			_ = c.node.Step(m)
		} else {
			c.send(m)
		}
	}
}

// send sends a message of the library, now or later. It drops a message that must be withheld or is redundant; the
// library treats that like a loss on the network.
func (c *Core) send(m *pb.Message) {
	c.unsavedConfChanges.capCommitIndex(m)
	to, ok := c.peerIDs[m.GetTo()]
	if !ok || c.withholdSnapshot(to, m) || c.lead.catchUp.shouldWithhold(m) || c.isRedundantHeartbeat(m) ||
		c.isRepeatedHeartbeat(m) {
		return
	}

	// A distant proposer may know of a commit before the library does, and a read must include it.
	if m.GetType() == pb.MsgReadIndexResp {
		m.Index = new(max(m.GetIndex(), c.shortcut.promisedIndex))
	}
	if m.GetType() == pb.MsgPreVote {
		c.lastPreVote = timedMessage{m, c.now}
	}
	if m.GetType() == pb.MsgSnap {
		c.lead.lastPull[m.GetTo()] = c.now
		setSnapshotSize(m, c.stateSize)
	}

	// Each of the three reports whether it has taken the message over.
	if !c.holdUntilSynced(m) && !c.sendToIdlePeer(to, m) && !c.delayIfNotUrgent(to, m) {
		c.sendNow(to, m)
	}
	c.recordLogged(m)
}

// isRedundantHeartbeat reports whether the heartbeat m can be left out. Each ReadIndex round also sends heartbeats, so
// a follower that has just got one of those needs no periodic heartbeat.
func (c *Core) isRedundantHeartbeat(m *pb.Message) bool {
	if m.GetType() != pb.MsgHeartbeat {
		return false
	}
	if len(m.GetContext()) > 0 {
		c.lead.roundHeartbeat[m.GetTo()] = c.now
		return false
	}
	at, ok := c.lead.roundHeartbeat[m.GetTo()]
	return ok && c.now-at < (heartbeatTicks+1)*Tick
}

// isShunned reports whether this peer leads, and lacks entries that the peer id has applied. The leader sends such a
// peer nothing, and accepts only the news of a later term from it.
//
// This leader is either deposed, or was restored from a backup. In the second case the other peer would take new
// entries for the continuation of its own log.
func (c *Core) isShunned(id cluster.PeerID) bool {
	return c.leading && c.opts.Ahead != nil && c.opts.Ahead(id)
}

// withoutShunned returns messages without those to shunned peers. It reuses the slice.
func (c *Core) withoutShunned(messages []OutgoingMessage) []OutgoingMessage {
	return slices.DeleteFunc(messages, func(o OutgoingMessage) bool { return c.isShunned(o.To) })
}
