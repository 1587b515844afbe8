package raft

import (
	"context"

	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"

	etcd "go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// A follower's match is the index up to which it has synced the leader's log. With a sole voter, a commit proves only
// that one disk has the entry, so a proposer that needs more waits for the matches of other followers. The leader
// relays them to a distant proposer, which saves that proposer the round trip of asking.

// relayMatch sends the match in a follower's acknowledgement m to each distant proposer whose entries that follower
// lacked so far. It does so only in a group with one voter.
func (c *Core) relayMatch(m *pb.Message) {
	// Only an acceptance in this term proves that the follower has this leader's entries.
	if m.GetType() != pb.MsgAppResp || m.GetReject() || m.GetTerm() != c.term ||
		len(c.conf.state.GetVoters()) != 1 || !c.hasShortcuts() {
		return
	}
	oldMatch := c.relayedMatches[m.GetFrom()]
	if m.GetIndex() <= oldMatch || c.opts.Delays == nil || !c.opts.Delays.RelaysMatches() {
		return
	}
	c.relayedMatches[m.GetFrom()] = m.GetIndex()
	for _, id := range c.conf.peers {
		if id.Raft() != m.GetFrom() && c.lead.lastProposedIndex[id] > oldMatch && c.opts.Far(id) {
			c.out.Send = append(c.out.Send, OutgoingMessage{id, &relayedMatch{c.term, m.GetFrom(), m.GetIndex()}})
		}
	}
}

// receiveMatch records a match that the leader has relayed. It ignores those of another leader or term, because they
// refer to another log.
func (c *Core) receiveMatch(from cluster.PeerID, body wire.UndecodedMessage) error {
	var m relayedMatch
	err := body.DecodeInto(&m)
	if _, known := c.peerIDs[m.peer]; err == nil && known && from == c.leader && m.term == c.term {
		c.relayedMatches[m.peer] = max(c.relayedMatches[m.peer], m.index)
	}
	return err
}

// Match returns the index up to which a peer is known to have synced the present leader's log. A follower knows only
// the matches that were relayed to it.
func (c *Core) Match(peer cluster.PeerID) (index uint64) {
	if !c.leading {
		return c.relayedMatches[peer.Raft()]
	}
	c.node.WithProgress(func(id uint64, _ etcd.ProgressType, pr tracker.Progress) {
		if id == peer.Raft() {
			index = pr.Match
		}
	})
	return index
}

// AwaitMatch waits until Core.Match of a peer reaches index, or until ctx ends. In both cases it returns that value. On
// a follower it may never get there. AwaitMatch returns fault.Closed unless the replica runs.
func (g *Group) AwaitMatch(ctx context.Context, peer cluster.PeerID, index uint64) (uint64, error) {
	const op = "wait for another log"
	if !g.coreRunning.Load() {
		return 0, fault.New(op, fault.Closed, "")
	}

	var matchIndex uint64
	waiter := &conditionWaiter{done: make(chan struct{}), isMet: func() bool {
		matchIndex = g.core.Match(peer)
		return matchIndex >= index || ctx.Err() != nil
	}}
	g.inbox.post(func() {
		g.core.servePromptly(peer)
		g.conditionWaiters = append(g.conditionWaiters, waiter)
	})
	defer context.AfterFunc(ctx, func() { g.inbox.post(func() {}) })() // an empty event makes a turn call isMet

	select {
	case <-waiter.done:
		return matchIndex, nil
	case <-g.closed:
		return 0, fault.New(op, fault.Closed, "")
	}
}

// relayedMatch is the leader's message that a follower has synced the log of this term up to index.
type relayedMatch struct{ term, peer, index uint64 }

func (*relayedMatch) Kind() wire.Kind             { return kindMatch }
func (a *relayedMatch) Append(b []byte) []byte    { return wire.AppendFields(b, a.fields) }
func (a *relayedMatch) Decode(b []byte) error     { return wire.ReadKnownFields(b, a.fields) }
func (a *relayedMatch) fields(f *wire.FieldCodec) { wire.Uints(f, &a.term, &a.peer, &a.index) }
