package raft

import (
	"context"

	"dfs/net/cluster"
	"dfs/net/fault"

	etcd "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

// AwaitMatch waits until a peer has synced the log up to index, or until ctx ends. In both cases it returns the newest
// entry that the peer has acknowledged. It returns fault.NotLeader unless this peer leads, or fault.Closed.
func (g *Group) AwaitMatch(ctx context.Context, peer cluster.PeerID, index uint64) (uint64, error) {
	const op = "wait for another log"
	var match uint64
	var leading bool
	w := &watch{done: make(chan struct{}), met: func() bool {
		g.core.node.WithProgress(func(id uint64, _ etcd.ProgressType, pr tracker.Progress) {
			if id == peer.Raft() {
				match = pr.Match
			}
		})
		leading = g.core.leading
		return !leading || match >= index || ctx.Err() != nil
	}}
	g.inbox.post(func() {
		g.core.rouse(peer)
		g.watches = append(g.watches, w)
	})
	defer context.AfterFunc(ctx, func() { g.inbox.post(func() {}) })() // a turn calls met
	select {
	case <-w.done:
	case <-g.closed:
		return 0, fault.New(op, fault.Closed, "")
	}
	if !leading {
		return 0, fault.New(op, fault.NotLeader, "")
	}
	return match, nil
}
