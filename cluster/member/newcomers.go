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
	newcomersEvery  = time.Second
	newcomersWithin = 2 * time.Second
)

// Introductions tells other peers who has joined, and asks them.
type Introductions struct {
	Self   cluster.PeerID
	Net    *peer.Net
	State  *statelog.Client
	Roster *roster.Roster
}

// Serve tells another peer who has joined since an index.
func (in *Introductions) Serve(_ context.Context, _ cluster.PeerID, _ wire.Kind, body wire.Body) (wire.Message, error) {
	var m roster.JoinedSince
	if err := body.Into(&m); err != nil {
		return nil, err
	}
	return &roster.Newcomers{Peers: in.Roster.JoinedSince(m.Index)}, nil
}

// Run regularly asks who has joined, until ctx ends.
func (in *Introductions) Run(ctx context.Context) error {
	tick := clock.NewTicker(ctx, newcomersEvery)
	defer tick.Stop()
	for {
		if from, ok := in.peerToAsk(); ok && !clock.OnStandby(ctx) { // a standby ends when the leader is lost
			call, cancel := context.WithTimeout(ctx, newcomersWithin)
			ask := roster.JoinedSince{Index: in.State.Machine.Applied()}
			reply := roster.Newcomers{}
			if err := in.Net.Call(call, from, &ask, &reply); err == nil {
				in.Roster.Introduce(reply.Peers)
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
func (in *Introductions) peerToAsk() (who cluster.PeerID, ok bool) {
	lead := in.State.Group.Status().Leader
	if lead == in.Self {
		return who, false
	}
	var others []cluster.PeerID
	for _, id := range in.Roster.IDs() {
		switch {
		case id == in.Self || in.Net.Silent(id):
		case id == lead:
			return id, true
		default:
			others = append(others, id)
		}
	}
	if len(others) == 0 {
		return who, false
	}
	return others[rand.IntN(len(others))], true
}
