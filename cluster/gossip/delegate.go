package gossip

import (
	"time"

	"github.com/hashicorp/memberlist"

	"dfs/net/cluster"
	"dfs/net/fault"
)

// memberlistDelegate receives memberlist's callbacks. memberlist makes some of them under its own lock, so they must
// not wait or call it back.
type memberlistDelegate struct {
	g       *Gossip
	session *memberlistSession
}

var (
	_ memberlist.Delegate      = memberlistDelegate{}
	_ memberlist.EventDelegate = memberlistDelegate{}
	_ memberlist.AliveDelegate = memberlistDelegate{}
	_ memberlist.PingDelegate  = memberlistDelegate{}
)

func (d memberlistDelegate) NodeMeta(limit int) []byte {
	d.g.mu.Lock()
	defer d.g.mu.Unlock()
	return d.g.report.encodeWithin(limit)
}

// NotifyAlive refuses nodes that are not members.
func (d memberlistDelegate) NotifyAlive(n *memberlist.Node) error {
	id, err := cluster.ParsePeerID(n.Name)
	if err != nil {
		return err
	}
	if id != d.g.opts.Self && !d.g.isMember(id) {
		return fault.New("gossip", fault.Refused, "%s is no member", id.Short())
	}
	return nil
}

func (d memberlistDelegate) NotifyJoin(n *memberlist.Node)   { d.recordNode(n, true) }
func (d memberlistDelegate) NotifyUpdate(n *memberlist.Node) { d.recordNode(n, true) }
func (d memberlistDelegate) NotifyLeave(n *memberlist.Node)  { d.recordNode(n, false) }

func (d memberlistDelegate) recordNode(n *memberlist.Node, up bool) {
	if id, err := cluster.ParsePeerID(n.Name); err == nil && !d.session.ended.Load() {
		d.g.recordStatus(id, up, n.Meta)
	}
}

func (d memberlistDelegate) AckPayload() []byte { return nil }

func (d memberlistDelegate) NotifyPingComplete(n *memberlist.Node, rtt time.Duration, _ []byte) {
	if id, err := cluster.ParsePeerID(n.Name); err == nil {
		d.g.recordAnswer(id, rtt)
	}
}

func (memberlistDelegate) NotifyMsg([]byte)                {}
func (memberlistDelegate) GetBroadcasts(_, _ int) [][]byte { return nil }
func (memberlistDelegate) LocalState(bool) []byte          { return nil }
func (memberlistDelegate) MergeRemoteState([]byte, bool)   {}
