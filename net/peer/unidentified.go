package peer

import (
	"net"
	"slices"

	"dfs/net/cluster"
)

// unidentifiedConns holds the accepted connections whose callers are not identified yet, oldest first: at most
// unidentifiedMax, and at most unidentifiedPerAddr from one address. When there are too many, an old one is closed to
// make room for the new one. A handshake takes milliseconds, so an old connection is unlikely to be a member's. Thus
// members can connect however many other connections stay idle.
type unidentifiedConns []*unidentifiedConn

type unidentifiedConn struct {
	conn      net.Conn
	host      string
	acceptSeq uint64         // in the order of the dials
	viaPeer   cluster.PeerID // the member at the other end of the TCP connection, if the caller did not dial this peer
}

// connKind returns how the caller with this id reached this peer.
func (s *unidentifiedConn) connKind(id cluster.PeerID) ConnKind {
	switch s.viaPeer {
	case cluster.PeerID{}:
		return Direct
	case id:
		return Inbound
	}
	return Relayed
}

// add adds s and returns the connection that must be closed to make room, if any.
func (c *unidentifiedConns) add(s *unidentifiedConn) (evicted *unidentifiedConn) {
	switch {
	case c.count(s.host) >= unidentifiedPerAddr:
		evicted = c.oldest(s.host)
	case len(*c) >= unidentifiedMax:
		evicted = c.oldest(c.busiestHost())
	}
	c.remove(evicted)
	*c = append(*c, s)
	return evicted
}

// remove removes s if it is present.
func (c *unidentifiedConns) remove(s *unidentifiedConn) {
	if i := slices.Index(*c, s); i >= 0 {
		*c = slices.Delete(*c, i, i+1)
	}
}

func (c unidentifiedConns) count(host string) (n int) {
	for _, s := range c {
		if s.host == host {
			n++
		}
	}
	return n
}

func (c unidentifiedConns) oldest(host string) *unidentifiedConn {
	for _, s := range c {
		if s.host == host {
			return s
		}
	}
	return nil
}

// busiestHost returns the address with the most connections.
func (c unidentifiedConns) busiestHost() (host string) {
	counts := map[string]int{}
	for _, s := range c {
		counts[s.host]++
		if counts[s.host] > counts[host] {
			host = s.host
		}
	}
	return host
}
