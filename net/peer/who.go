package peer

import (
	"context"
	"crypto/tls"

	"dfs/net/cluster"
	"dfs/net/fault"
)

// WhoIsAt returns the member that proves its identity at an address. It returns fault.Unreachable if nothing answers
// there, and fault.Refused if something else does. It may be called before Run.
func (n *Net) WhoIsAt(ctx context.Context, addr string) (cluster.PeerID, error) {
	const op = "connect"
	ctx, cancel := context.WithTimeout(ctx, n.opts.Handshake)
	defer cancel()
	raw, err := n.opts.Network.Dial(ctx, addr)
	if err != nil {
		return cluster.PeerID{}, fault.New(op, fault.Unreachable, "nothing answers")
	}
	defer raw.Close()

	var id cluster.PeerID
	var identifyErr error
	config := n.clientTLS(protoForEpoch(protoGossip, n.opts.Epoch), id)
	config.VerifyConnection = func(s tls.ConnectionState) error {
		id, identifyErr = n.identify(s.PeerCertificates)
		return identifyErr
	}

	// The certificate alone proves nothing: the other side shows that it has the key only later in the handshake.
	switch err := tls.Client(raw, config).HandshakeContext(ctx); {
	case err == nil:
		return id, nil
	case isCertDateError(identifyErr):
		return cluster.PeerID{}, fault.New(op, fault.Refused, "its certificate is not valid now: a clock is wrong")
	case identifyErr != nil:
		return cluster.PeerID{}, fault.New(op, fault.Refused, "it is no member that this peer knows")
	}
	return cluster.PeerID{}, fault.New(op, fault.Unreachable, "no peer answers")
}
