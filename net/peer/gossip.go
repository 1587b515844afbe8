package peer

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"slices"
	"sync"

	"dfs/net/cluster"
	"dfs/net/fault"
)

// gossipStream is a gossip connection. Its user owns it, but the end of Run, CloseDisallowed and too many newer streams
// close it too.
type gossipStream struct {
	net.Conn
	reader      io.Reader // reads from Conn
	net         *Net
	peer        cluster.PeerID
	once        sync.Once
	cancelAbort func() bool
}

// DialGossip opens a gossip stream to a peer.
func (n *Net) DialGossip(ctx context.Context, to cluster.PeerID) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, n.ScaleTimeout(n.opts.Handshake))
	defer cancel()
	opened, err := n.openConn(ctx, to, protoGossip, Direct, Relayed)
	if err != nil {
		return nil, fault.WrapKind("dial gossip", fault.Unreachable, err)
	}
	return n.openStream(opened.tls, to)
}

// openStream is newStream for a stream that this side has dialled. It closes c after an error.
func (n *Net) openStream(c *tls.Conn, id cluster.PeerID) (net.Conn, error) {
	s, err := n.newStream(c, id)
	if err != nil {
		c.NetConn().Close()
		return nil, err
	}
	return s, nil
}

// newStream registers a stream, and closes the peer's oldest one if there are too many.
func (n *Net) newStream(c *tls.Conn, id cluster.PeerID) (*gossipStream, error) {
	s := &gossipStream{Conn: c, reader: n.teeToRecord(c), net: n, peer: id}
	var oldest *gossipStream
	n.mu.Lock()
	if n.ctx == nil {
		n.mu.Unlock()
		return nil, fault.New("gossip stream", fault.Closed, "transport stopped")
	}
	s.cancelAbort = context.AfterFunc(n.ctx, s.abort)
	n.gossipStreams[id] = append(n.gossipStreams[id], s)
	if len(n.gossipStreams[id]) > gossipPerPeer {
		oldest = n.gossipStreams[id][0]
	}
	n.mu.Unlock()
	if oldest != nil {
		oldest.abort()
	}
	return s, nil
}

// Read implements net.Conn.
func (s *gossipStream) Read(p []byte) (int, error) { return s.reader.Read(p) }

// Close sends TLS's closing message, for which it waits no longer than TLS allows, and closes the stream.
func (s *gossipStream) Close() error { return s.closeOnce(s.Conn.Close) }

// abort closes the stream at once.
func (s *gossipStream) abort() { s.closeOnce(s.Conn.(*tls.Conn).NetConn().Close) }

func (s *gossipStream) closeOnce(closeConn func() error) error {
	err := net.ErrClosed
	s.once.Do(func() {
		s.cancelAbort()
		n := s.net
		n.mu.Lock()
		rest := slices.DeleteFunc(n.gossipStreams[s.peer], func(other *gossipStream) bool { return other == s })
		n.gossipStreams[s.peer] = rest
		if len(rest) == 0 {
			delete(n.gossipStreams, s.peer)
		}
		n.mu.Unlock()
		err = closeConn()
	})
	return err
}
