package control

import (
	"bufio"
	"context"
	"crypto/subtle"
	"crypto/tls"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/identity"
	"dfs/net/cluster"
	"dfs/net/fault"
)

const (
	// the first byte of TLS; a message that began with it would be longer than frameMax
	tlsHello         = 0x16
	handshakeTimeout = 5 * time.Second  // a TLS handshake
	adminCheckTTL    = 10 * time.Second // how long the gate trusts its last check that a peer is an admin
)

// clientAuth says how the client of a connection has proved its identity.
type clientAuth struct {
	trusted   bool           // it has shown the token, or needs none
	peer      cluster.PeerID // the peer whose certificate it has shown, or zero
	checkedAt time.Time      // when peer was last known to be an admin
}

// handshake identifies a client, with or without TLS, and returns the connection to use. If it returns a connection and
// an error, the error is the answer for the client.
func (g *Gate) handshake(ctx context.Context, raw net.Conn) (net.Conn, *clientAuth, error) {
	auth := &clientAuth{trusted: g.token == ""}
	in := bufio.NewReader(raw)
	raw.SetReadDeadline(time.Now().Add(gateIdleTimeout))
	first, err := in.Peek(1)
	if err != nil {
		return nil, nil, fault.WrapKind("plane", fault.Other, err)
	}

	conn := net.Conn(peekedConn{raw, in})
	if first[0] != tlsHello {
		return conn, auth, nil
	}

	// Each time anew, because certificates are renewed.
	self, err := identity.Dir{Path: filepath.Join(g.dataDir, "identity"), Lock: g.Lock}.Load(nil)
	if err != nil {
		return nil, nil, err
	}
	tlsConn := tls.Server(conn, &tls.Config{
		MinVersion:             tls.VersionTLS13,
		Certificates:           []tls.Certificate{*self.Certificate()},
		ClientAuth:             tls.RequestClientCert,
		SessionTicketsDisabled: true,
	})

	handshakeCtx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	if err := tlsConn.HandshakeContext(handshakeCtx); err != nil {
		return nil, nil, fault.WrapKind("plane", fault.Other, err)
	}

	if chain := tlsConn.ConnectionState().PeerCertificates; len(chain) > 0 && !auth.trusted {
		auth.peer, err = self.Verify(chain)
		if err == nil {
			err = g.checkAdmin(ctx, auth)
		}
	}
	return tlsConn, auth, err
}

// peekedConn is a connection whose first bytes are in a buffer.
type peekedConn struct {
	net.Conn
	in *bufio.Reader
}

// Read implements net.Conn.
func (p peekedConn) Read(b []byte) (int, error) { return p.in.Read(b) }

// admit returns an error if the client has no right to ask.
func (g *Gate) admit(ctx context.Context, auth *clientAuth, message map[string]any) error {
	token, _ := message["token"].(string)
	token = strings.TrimSpace(token) // a file that is read whole ends with a line break
	auth.trusted = auth.trusted || subtle.ConstantTimeCompare([]byte(token), []byte(g.token)) == 1
	if auth.trusted {
		return nil
	}
	if auth.peer.IsZero() {
		return fault.New("plane", fault.Permission, tokenMessage)
	}
	return g.checkAdmin(ctx, auth)
}

// checkAdmin returns an error if the peer is not a member, or no longer one.
func (g *Gate) checkAdmin(ctx context.Context, auth *clientAuth) error {
	if time.Since(auth.checkedAt) < adminCheckTTL {
		return nil
	}

	members, err := g.listAdmins(ctx)
	if err != nil {
		return err
	}
	if !slices.Contains(members, auth.peer) {
		return fault.New("plane", fault.Refused, "%s is not a member with the role admin", auth.peer.Short())
	}
	auth.checkedAt = time.Now()
	return nil
}

// adminLister returns a function that asks the daemon of a data directory for the members with the role admin. Clients
// of the protocol read and write files as the daemon's user, which may be root.
func adminLister(dataDir string) func(context.Context) ([]cluster.PeerID, error) {
	daemon := admin.NewClient(dataDir)
	return func(ctx context.Context) (ids []cluster.PeerID, err error) {
		ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
		defer cancel()
		status, err := daemon.Status(ctx)
		for _, p := range status.Peers {
			if p.Role != "" && p.Role != cluster.Admin.String() {
				continue
			}
			id, parseErr := cluster.ParsePeerID(p.ID)
			if parseErr != nil {
				return nil, parseErr
			}
			ids = append(ids, id)
		}
		return ids, err
	}
}
