package member

import (
	"context"
	"math/rand/v2"
	"time"

	"dfs/cluster/roster"
	"dfs/cluster/statelog"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/peer"
	"dfs/net/wire"
)

// A peer that was away learns from the log who has joined meanwhile. But only the leader sends the log, and a newcomer
// may be the leader now. The two peers must connect before the log can introduce them. So each peer asks a known member
// who has joined since its own newest entry, and opens links to those.

const (
	newcomersInterval = time.Second
	newcomersTimeout  = 2 * time.Second
)

// NewcomerExchange tells other peers who has joined, and asks them.
type NewcomerExchange struct {
	Self   cluster.PeerID
	Net    *peer.Net
	State  *statelog.Client
	Roster *roster.Roster
}

// Serve tells another peer who has joined since an index.
func (e *NewcomerExchange) Serve(
	_ context.Context, _ cluster.PeerID, _ wire.Kind, body wire.UndecodedMessage,
) (wire.Message, error) {
	var m roster.NewcomersRequest
	if err := body.DecodeInto(&m); err != nil {
		return nil, err
	}
	return &roster.NewcomersReply{Peers: e.Roster.JoinedSince(m.Index)}, nil
}

// Run regularly asks who has joined, until ctx ends.
func (e *NewcomerExchange) Run(ctx context.Context) error {
	tick := clock.NewAlignedTicker(ctx, newcomersInterval)
	defer tick.Stop()
	for {
		if from, ok := e.peerToAsk(); ok && !clock.OnStandby(ctx) { // a standby ends when the leader is lost
			callCtx, cancel := context.WithTimeout(ctx, newcomersTimeout)
			req := roster.NewcomersRequest{Index: e.State.Machine.Applied()}
			reply := roster.NewcomersReply{}
			if err := e.Net.Call(callCtx, from, &req, &reply); err == nil {
				e.Roster.Introduce(reply.Peers)
			}
			cancel()
		}
		if !clock.Await(ctx, tick.C) {
			return nil
		}
	}
}

// peerToAsk returns the peer to ask. It is a member by the facts, never a newcomer. It prefers the leader, to which
// there is a link anyway. Even a former leader may have news: a learner may not know of the new leader yet.
func (e *NewcomerExchange) peerToAsk() (target cluster.PeerID, ok bool) {
	leader := e.State.Group.Status().Leader
	if leader == e.Self {
		return target, false
	}
	var others []cluster.PeerID
	for _, id := range e.Roster.IDs() {
		switch {
		case id == e.Self || e.Net.IsSilent(id):
		case id == leader:
			return id, true
		default:
			others = append(others, id)
		}
	}
	if len(others) == 0 {
		return target, false
	}
	return others[rand.IntN(len(others))], true
}
