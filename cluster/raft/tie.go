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
// draws no new timeout after a failed pre-vote, so the same tie would repeat without end. Therefore only one bid for
// each term wins ties.

// tieWindow is far shorter than an election timeout, so that a voter that cannot win holds up nobody for long.
const tieWindow = 4 * Tick

// sentVoteRequest is a message that begins an election, with its time.
type sentVoteRequest struct {
	msg    *pb.Message
	sentAt time.Duration
}

// winTie reports whether this peer ignores m in favour of its own bid, and remembers that.
func (c *Core) winTie(m *pb.Message) bool {
	wonInVain := c.wonTie.msg.GetTerm() == m.GetTerm() && c.wonTie.sentAt != c.bid.sentAt
	if wonInVain || !c.isTie(m) {
		return false
	}
	c.wonTie = c.bid
	return true
}

// isTie reports whether m asks for a pre-vote at the same time as this peer, and has no better claim.
func (c *Core) isTie(m *pb.Message) bool {
	own := c.bid.msg
	return m.GetType() == pb.MsgPreVote && own != nil && c.now-c.bid.sentAt < c.scaleTimeout(tieWindow) &&
		m.GetFrom() < c.id &&
		m.GetTerm() == own.GetTerm() && m.GetLogTerm() == own.GetLogTerm() && m.GetIndex() == own.GetIndex()
}
