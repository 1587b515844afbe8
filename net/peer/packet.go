package peer

import (
	"dfs/net/cluster"
	"dfs/net/wire"
)

// kindPacket is a notice with a gossip packet. Only peers that cannot be dialled get it, and these know it.
const kindPacket = wire.KindLink + 6

// gossipPacket is the content of the notice kindPacket.
type gossipPacket []byte

func (gossipPacket) Kind() wire.Kind          { return kindPacket }
func (p gossipPacket) Append(b []byte) []byte { return append(b, p...) }
func (p *gossipPacket) Decode(b []byte) error { *p = b; return nil }

// OnPacket passes the gossip packets that come over links to f, which must not wait. Call it before Run.
func (n *Net) OnPacket(f func(from cluster.PeerID, packet []byte)) { n.onPacket = f }

// SendPacket sends a gossip packet over the link to a peer that this one cannot dial. The packet may be lost. For other
// peers it does nothing and returns false: UDP reaches them.
func (n *Net) SendPacket(to cluster.PeerID, b []byte) bool {
	if to == n.self || n.lastKinds.lastKind(to) <= Direct {
		return false
	}
	p := gossipPacket(b)
	n.Send(to, &p)
	return true
}
