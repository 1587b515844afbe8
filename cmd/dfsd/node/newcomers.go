package node

import (
	"context"
	"math/rand/v2"
	"time"

	"dfs/cluster"
	"dfs/cluster/clock"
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

// introductions tells other peers who has joined, and asks them.
type introductions struct {
	self   cluster.PeerID
	net    *peer.Net
	store  *stateLog
	roster *roster
}

func (in *introductions) serve(_ context.Context, _ cluster.PeerID, _ wire.Kind, body wire.Body) (wire.Message, error) {
	var m JoinedSince
	if err := body.Into(&m); err != nil {
		return nil, err
	}
	return &Newcomers{Peers: in.roster.joinedSince(m.Index)}, nil
}

// run regularly asks who has joined, until ctx ends.
func (in *introductions) run(ctx context.Context) error {
	tick := clock.NewTicker(newcomersEvery)
	defer tick.Stop()
	for {
		if from, ok := in.peerToAsk(); ok {
			call, cancel := context.WithTimeout(ctx, newcomersWithin)
			ask, reply := JoinedSince{Index: in.store.machine.Applied()}, Newcomers{}
			if err := in.net.Call(call, from, &ask, &reply); err == nil {
				in.roster.introduce(reply.Peers)
			}
			cancel()
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}

// peerToAsk returns the peer to ask. It is a member by the facts, never a newcomer. It prefers the leader, to which
// there is a link anyway. Even a former leader may have news: a learner may not know of the new leader yet.
func (in *introductions) peerToAsk() (who cluster.PeerID, ok bool) {
	lead := in.store.group.Status().Leader
	if lead == in.self {
		return who, false
	}
	var others []cluster.PeerID
	for _, id := range in.roster.ids() {
		switch {
		case id == in.self || in.net.Silent(id):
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
