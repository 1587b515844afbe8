package peer

import (
	"context"
	"crypto/tls"
	"slices"

	"dfs/net/addr"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// securedConn is a connection after its handshake.
type securedConn struct {
	tls     *tls.Conn
	rawConn *activityTrackingConn
}

// errLostRace is the error of a dial whose peer has already proved its identity at another address.
var errLostRace = fault.New("dial", fault.Canceled, "another address answered first")

// addrs returns the addresses of a peer. The one that answered last comes first, if the peer still has it.
func (n *Net) addrs(to cluster.PeerID) []string {
	addrs := n.opts.Addrs(to)
	l := n.findLink(to)
	if l == nil {
		return addrs
	}
	last, _ := l.lastAddr.Load().(string)
	return toFront(addrs, last)
}

// toFront returns the list with first at its start, if it is in the list. It does not change its argument.
func toFront[T comparable](list []T, first T) []T {
	if i := slices.Index(list, first); i > 0 {
		return slices.Concat(list[i:i+1], list[:i], list[i+1:])
	}
	return list
}

// dial opens a connection to a peer, at the first of addrs where the peer proves its identity. The zero id accepts any
// member. Other machines may have the same address in their networks, so an address alone proves nothing. config must
// come from firstHandshakeOnly, which lets only one handshake finish. Something is sent to tcpAccepted, if there is
// room, when an address accepts the connection.
func (n *Net) dial(ctx context.Context, addrs []string, config *tls.Config, wantPeer cluster.PeerID,
	tcpAccepted chan<- struct{}) (*tls.Conn, *activityTrackingConn, error) {
	if len(addrs) == 0 {
		return nil, nil, fault.New("dial", fault.Unreachable, "no address is known")
	}
	c, address, errs := addr.First(ctx, addrs, func(ctx context.Context, at string) (c securedConn, err error) {
		raw, err := n.opts.Network.Dial(ctx, at)
		if err != nil {
			return c, err
		}
		clock.Wake(tcpAccepted)
		c.tls, c.rawConn, err = n.clientHandshake(ctx, raw, config)
		return c, err
	}, func(c securedConn) { c.rawConn.Conn.Close() })
	if address == "" {
		return nil, nil, mostInformative(errs)
	}
	if l := n.findLink(wantPeer); l != nil {
		l.lastAddr.Store(address)
	}
	return c.tls, c.rawConn, nil
}

// mostInformative returns the error that explains most: a peer's refusal, or a certificate out of its time, rather than
// an address that does not answer.
func mostInformative(errs []error) error {
	for _, err := range errs {
		if isCertRefused(err) || isCertDateError(err) {
			return err
		}
	}
	return errs[0]
}

// DialledAddr returns the address at which a peer answers now, or "" if it was not dialled there.
func (n *Net) DialledAddr(id cluster.PeerID) string {
	l := n.findLink(id)
	if l == nil {
		return ""
	}
	if kind, _ := n.ConnKindTo(id); kind != Direct {
		return ""
	}
	address, _ := l.lastAddr.Load().(string)
	return address
}
