package peer

import (
	"context"
	"crypto/tls"
	"time"

	"dfs/net/addr"
	"dfs/net/fault"
)

// twinTimeout is how long FindTwin waits for an address to accept a connection. It delays the start of a machine whose
// former address is silent.
const twinTimeout = 500 * time.Millisecond

// FindTwin returns the one of addrs at which another process proves that it has this peer's identity, or "". Call it
// before Listen, so that this process cannot be the one that answers.
func (n *Net) FindTwin(ctx context.Context, addrs []string) string {
	ctx, cancel := context.WithTimeout(ctx, n.opts.Handshake)
	defer cancel()
	config := n.clientTLS(protoForEpoch(protoGossip, n.opts.Epoch), n.self)
	config.VerifyConnection = func(s tls.ConnectionState) error { // the usual check refuses this peer's own identity
		id, err := n.opts.Identity.Verify(s.PeerCertificates)
		if err == nil && id != n.self {
			err = fault.New("handshake", fault.Refused, "%v is another peer", id.Short())
		}
		return err
	}

	deadline := time.Now().Add(twinTimeout)
	_, address, _ := addr.First(ctx, addrs, func(ctx context.Context, at string) (none struct{}, err error) {
		dialCtx, cancel := context.WithDeadline(ctx, deadline)
		defer cancel()
		raw, err := n.opts.Network.Dial(dialCtx, at)
		if err != nil {
			return none, err
		}
		defer raw.Close()
		return none, tls.Client(raw, config).HandshakeContext(ctx)
	}, func(struct{}) {})
	return address
}
