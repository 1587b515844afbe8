package peer

import (
	"crypto/tls"
	"crypto/x509"
	"slices"

	"dfs/net/cluster"
	"dfs/net/fault"
)

// Protocols that share the port, named in ALPN.
const (
	protoControl  = "dfs/1"
	protoBulk     = "dfs-bulk/1"
	protoGossip   = "dfs-gossip/1"
	protoDialBack = "dfs-back/1" // the server has asked for this connection, and will use it as its client
	protoPass     = "dfs-pass/1" // the server is to pass this connection on

	// JoinProtocol is the protocol of admission. Only it and its two variants are open to callers without a
	// certificate.
	JoinProtocol = "dfs-join/1"
	// JoinLaterProtocol is the protocol of admission for callers that support epochs.
	JoinLaterProtocol = "dfs-join/2"
	// JoinAccountsProtocol is for callers that only ask for the accounts of the drive.
	JoinAccountsProtocol = "dfs-accounts/1"
)

var joinProtocols = []string{JoinProtocol, JoinLaterProtocol, JoinAccountsProtocol}

func (n *Net) baseTLSConfig() *tls.Config {
	return &tls.Config{
		MinVersion:                  tls.VersionTLS13,
		SessionTicketsDisabled:      true, // so that every handshake shows certificates
		DynamicRecordSizingDisabled: true,
	}
}

// serverTLS selects the configuration by the one protocol that the client must offer.
func (n *Net) serverTLS() *tls.Config {
	joinConfig := n.baseTLSConfig()
	memberConfig := n.baseTLSConfig()
	getCert := func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return n.opts.Identity.Certificate(), nil }
	joinConfig.GetCertificate = getCert
	memberConfig.GetCertificate = getCert
	joinConfig.NextProtos = joinProtocols

	for _, proto := range []string{protoControl, protoBulk, protoGossip, protoDialBack, protoPass} {
		memberConfig.NextProtos = append(memberConfig.NextProtos, protoForEpoch(proto, n.opts.Epoch))
	}
	memberConfig.ClientAuth = tls.RequireAnyClientCert
	memberConfig.VerifyConnection = func(s tls.ConnectionState) error {
		_, err := n.identify(s.PeerCertificates)
		return err
	}

	base := n.baseTLSConfig()
	base.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if len(hello.SupportedProtos) != 1 {
			return nil, fault.New("handshake", fault.Invalid, "%d protocols offered", len(hello.SupportedProtos))
		}
		proto := hello.SupportedProtos[0]
		_, isOtherEpoch := parseOtherEpoch(proto, n.opts.Epoch)
		switch {
		case slices.Contains(joinConfig.NextProtos, proto) && n.onJoin != nil:
			return joinConfig, nil
		case slices.Contains(memberConfig.NextProtos, proto):
			return memberConfig, nil
		case isOtherEpoch:
			return n.otherEpochTLS(memberConfig, proto), nil
		}
		return nil, fault.New("handshake", fault.Unsupported, "protocol %q", proto)
	}
	return base
}

// clientTLS returns the configuration for a link to one peer; the zero id accepts any member.
func (n *Net) clientTLS(proto string, want cluster.PeerID) *tls.Config {
	c := n.baseTLSConfig()
	c.NextProtos = []string{proto}
	c.InsecureSkipVerify = true // host names do not matter here; VerifyConnection checks the identity
	c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		return n.opts.Identity.Certificate(), nil
	}
	c.VerifyConnection = func(s tls.ConnectionState) error {
		id, err := n.identify(s.PeerCertificates)
		if err != nil {
			return err
		}
		if !want.IsZero() && id != want {
			return fault.New("handshake", fault.Refused, "%v answers where %v was expected", id.Short(), want.Short())
		}
		if s.NegotiatedProtocol != proto {
			return fault.New("handshake", fault.Unsupported, "protocol %q", s.NegotiatedProtocol)
		}
		return nil
	}
	return c
}

// identify returns the member that a certificate chain identifies.
func (n *Net) identify(chain []*x509.Certificate) (cluster.PeerID, error) {
	id, err := n.verifyChain(chain)
	if err != nil {
		return id, err
	}
	if !n.opts.Allowed(id) {
		return id, fault.New("handshake", fault.Refused, "%v is not a member", id.Short())
	}
	return id, nil
}
