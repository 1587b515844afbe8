package node

import (
	"context"

	"dfs/cluster"
	"dfs/cluster/fault"
	"dfs/cluster/state"
	"dfs/cmd/dfsd/node/message"
	"dfs/fs/meta"
	"dfs/net/peer"
	"dfs/net/wire"
)

// recalls asks other mounts to end their delegations, and answers their requests.
type recalls struct {
	self    cluster.PeerID
	net     *peer.Net
	store   *store
	roster  *roster
	mounted *mounted
}

// recall implements vfs.Options.Recall. It sends the request to the peer whose session has the delegation. If that peer
// is silent, recall sends the request through a third peer, in case only the direct connection is broken.
func (r *recalls) recall(ctx context.Context, session uint64, ino meta.Ino) error {
	to, err := r.holderOf(session)
	if err != nil {
		return err
	}
	m := &message.Recall{Session: session, Ino: ino}
	if r.net.Silent(to) {
		if bridge, ok := r.bridge(to); ok {
			to, m.PassOn = bridge, true
		}
	}
	return r.net.Call(ctx, to, m, &message.Recalled{})
}

// bridge returns a third peer through which the target may be reachable.
func (r *recalls) bridge(target cluster.PeerID) (cluster.PeerID, bool) {
	fit := func(id cluster.PeerID) bool { return id != target && id != r.self && !r.net.Silent(id) }
	if lead := r.store.group.Status().Leader; !lead.IsZero() && fit(lead) {
		return lead, true
	}
	for _, p := range r.roster.view().Peers {
		if p.Seen == cluster.Alive && fit(p.ID) {
			return p.ID, true
		}
	}
	return cluster.PeerID{}, false
}

// holderOf returns the peer of a session.
func (r *recalls) holderOf(session uint64) (who cluster.PeerID, err error) {
	err = r.store.facts(func(v state.View) error {
		s, err := v.Session(session)
		who = s.Peer
		return err
	})
	return who, err
}

// serve answers another mount's recall.
func (r *recalls) serve(ctx context.Context, _ cluster.PeerID, _ wire.Kind, body wire.Body) (wire.Message, error) {
	var m message.Recall
	if err := body.Into(&m); err != nil {
		return nil, err
	}
	if m.PassOn {
		to, err := r.holderOf(m.Session)
		if err != nil {
			return nil, err
		}
		if to != r.self {
			m.PassOn = false
			return &message.Recalled{}, r.net.Call(ctx, to, &m, &message.Recalled{})
		}
	}
	if m.Session != r.mounted.session.id.Load() || r.mounted.fs == nil {
		return nil, fault.New("recall", fault.Stale, "session %x is not this daemon's", m.Session)
	}
	return &message.Recalled{}, r.mounted.fs.AnswerRecall(ctx, m.Ino)
}
