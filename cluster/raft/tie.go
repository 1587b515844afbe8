package raft

import (
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// All peers tick at the same moments (clock.AlignedTicker), so two voters often begin an election together. Each would
// grant the other's pre-vote, both would become candidates, and nobody would lead for another timeout. So of two equal
// pre-candidates, the one with the higher id does not answer the other, and wins.
//
// But it may be unable to win, if it reaches too few voters or has missed the commit of a change of voters. The library
// draws no new timeout after a failed pre-vote, so the same tie would repeat without end. Therefore only one request
// for each term wins ties.

// tieWindow is far shorter than an election timeout, so that a voter that cannot win holds up nobody for long.
const tieWindow = 4 * Tick

// timedMessage is a message of the library, with the time at which it was sent or received.
type timedMessage struct {
	msg *pb.Message
	at  time.Duration
}

// winTie reports whether this peer ignores the request m for a pre-vote, in favour of its own. It records the win,
// because no later request of this peer for the same term may win again.
func (c *Core) winTie(m *pb.Message) bool {
	wonEarlierTie := c.tieWinningPreVote.msg.GetTerm() == m.GetTerm() &&
		c.tieWinningPreVote.at != c.lastPreVote.at
	if wonEarlierTie || !c.isTie(m) {
		return false
	}
	c.tieWinningPreVote = c.lastPreVote
	return true
}

// isTie reports whether m asks for a pre-vote at about the same time as this peer, for the same term and with an equal
// log, and comes from a lower id.
func (c *Core) isTie(m *pb.Message) bool {
	ownPreVote := c.lastPreVote.msg
	return m.GetType() == pb.MsgPreVote && ownPreVote != nil &&
		c.now-c.lastPreVote.at < c.scaleTimeout(tieWindow) &&
		m.GetFrom() < c.id &&
		m.GetTerm() == ownPreVote.GetTerm() && m.GetLogTerm() == ownPreVote.GetLogTerm() &&
		m.GetIndex() == ownPreVote.GetIndex()
}
