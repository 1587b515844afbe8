package raft

import (
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// All peers tick at the same moments (clock.Ticker), so two voters often begin an election together. Each would grant
// the other's pre-vote, both would become candidates, and nobody would lead for another timeout. So of two equal
// pre-candidates, the one with the higher id does not answer the other, and wins.

// tieWithin is far shorter than an election timeout, so that a voter that cannot win holds up nobody for long.
const tieWithin = 4 * Tick

// bid is a message that begins an election, with its time.
type bid struct {
	m  *pb.Message
	at time.Duration
}

// winsTie reports whether m asks for a pre-vote at the same time as this peer, and has no better claim.
func (c *Core) winsTie(m *pb.Message) bool {
	own := c.bid.m
	return m.GetType() == pb.MsgPreVote && own != nil && c.now-c.bid.at < c.stretch(tieWithin) && m.GetFrom() < c.id &&
		m.GetTerm() == own.GetTerm() && m.GetLogTerm() == own.GetLogTerm() && m.GetIndex() == own.GetIndex()
}
