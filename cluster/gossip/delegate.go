package gossip

import (
	"time"

	"github.com/hashicorp/memberlist"

	"dfs/net/cluster"
	"dfs/net/fault"
)

// delegate receives memberlist's callbacks. memberlist makes some of them under its own lock, so they must not wait
// or call it back.
type delegate struct {
	g    *Gossip
	stay *stay
}

var (
	_ memberlist.Delegate      = delegate{}
	_ memberlist.EventDelegate = delegate{}
	_ memberlist.AliveDelegate = delegate{}
	_ memberlist.PingDelegate  = delegate{}
)

func (d delegate) NodeMeta(limit int) []byte {
	d.g.mu.Lock()
	defer d.g.mu.Unlock()
	return d.g.report.fit(limit)
}

// NotifyAlive refuses nodes that are not members.
func (d delegate) NotifyAlive(n *memberlist.Node) error {
	id, err := cluster.ParsePeerID(n.Name)
	if err != nil {
		return err
	}
	if id != d.g.o.Self && !d.g.isMember(id) {
		return fault.New("gossip", fault.Refused, "%s is no member", id.Short())
	}
	return nil
}

func (d delegate) NotifyJoin(n *memberlist.Node)   { d.note(n, true) }
func (d delegate) NotifyUpdate(n *memberlist.Node) { d.note(n, true) }
func (d delegate) NotifyLeave(n *memberlist.Node)  { d.note(n, false) }

func (d delegate) note(n *memberlist.Node, up bool) {
	if id, err := cluster.ParsePeerID(n.Name); err == nil && !d.stay.over.Load() {
		d.g.note(id, up, n.Meta)
	}
}

func (d delegate) AckPayload() []byte { return nil }

func (d delegate) NotifyPingComplete(n *memberlist.Node, rtt time.Duration, _ []byte) {
	if id, err := cluster.ParsePeerID(n.Name); err == nil {
		d.g.pong(id, rtt)
	}
}

func (delegate) NotifyMsg([]byte)                {}
func (delegate) GetBroadcasts(_, _ int) [][]byte { return nil }
func (delegate) LocalState(bool) []byte          { return nil }
func (delegate) MergeRemoteState([]byte, bool)   {}
