package peer

import (
	"io"
	"maps"
	"slices"
	"time"

	"dfs/net/cluster"
	"dfs/net/wire"
)

const kindGreeting = wire.KindLink + 12 // notice: a greeting, or its answer. Older versions skip it

// CompatibilityChecker decides whether two members may work together. The side that dials sends a greeting before its
// first ping, and the other side answers the greeting before that ping. So both have decided before a connection
// carries anything else. Older versions neither greet nor answer, and are accepted.
type CompatibilityChecker interface {
	Greeting() []byte
	// Greeted takes a peer's greeting, or its answer to this peer's. An error ends all connections with that peer.
	// The result is sent as the answer to a greeting, also after an error.
	Greeted(from cluster.PeerID, greeting []byte) (answer []byte, err error)
}

// compatibilityHello is the content of the notice kindGreeting.
type compatibilityHello []byte

func (compatibilityHello) Kind() wire.Kind          { return kindGreeting }
func (h compatibilityHello) Append(b []byte) []byte { return append(b, h...) }
func (h *compatibilityHello) Decode(b []byte) error { *h = b; return nil }

// OnGreeting lets g greet on all connections. Call it before Run.
func (n *Net) OnGreeting(g CompatibilityChecker) { n.compatChecker = g }

// Greet greets a peer again, or dials it. It does not wait.
func (n *Net) Greet(to cluster.PeerID) {
	if c := n.link(to).control.peek(); c != nil {
		c.greet()
	}
}

func (c *conn) greet() {
	if c.net.compatChecker != nil {
		c.postGreeting(c.net.compatChecker.Greeting())
	}
}

func (c *conn) postGreeting(g compatibilityHello) {
	frame, err := c.net.encode(wire.Header{Type: wire.Notice, Kind: kindGreeting}, &g)
	if err != nil {
		c.close(err)
		return
	}
	c.trySend(frame) // a new connection has room for it
}

// handleGreeting handles the notice kindGreeting. An error ends the connection.
func (c *conn) handleGreeting(g compatibilityHello) error {
	answer, err := c.net.compatChecker.Greeted(c.peer, g)
	if !c.outbound {
		c.postGreeting(answer)
	}
	c.approved.Store(err == nil)
	if err == nil {
		return nil
	}

	c.net.mu.Lock()
	conns := slices.Collect(maps.Keys(c.net.conns))
	c.net.mu.Unlock()
	for _, other := range conns {
		if other.peer == c.peer && other != c && other.approved.Load() { // the others get their own answers
			other.close(err)
		}
	}

	if !c.outbound { // unread bytes of the caller would make the system discard the answer
		c.tls.SetReadDeadline(time.Now().Add(otherEpochLinger))
		io.Copy(io.Discard, c.tls)
	}
	return err
}
