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
	tlsHello    = 0x16             // the first byte of TLS; a message that began with it would be longer than frameMax
	greetWithin = 5 * time.Second  // a TLS handshake
	memberFor   = 10 * time.Second // how long the gate trusts its last check that a peer is an admin
)

// clientAuth says how the client of a connection has proved its identity.
type clientAuth struct {
	known  bool           // it has shown the token, or needs none
	peer   cluster.PeerID // the peer whose certificate it has shown, or zero
	member time.Time      // when peer was last known to be an admin
}

// handshake identifies a client, with or without TLS, and returns the connection to use. If it returns a connection and
// an error, the error is the answer for the client.
func (g *Gate) handshake(ctx context.Context, raw net.Conn) (net.Conn, *clientAuth, error) {
	who := &clientAuth{known: g.token == ""}
	in := bufio.NewReader(raw)
	raw.SetReadDeadline(time.Now().Add(idleGate))
	first, err := in.Peek(1)
	if err != nil {
		return nil, nil, fault.WrapKind("plane", fault.Other, err)
	}

	conn := net.Conn(peekedConn{raw, in})
	if first[0] != tlsHello {
		return conn, who, nil
	}

	// Each time anew, because certificates are renewed.
	self, err := identity.Dir{Path: filepath.Join(g.data, "identity"), Lock: g.Lock}.Load(nil)
	if err != nil {
		return nil, nil, err
	}
	secure := tls.Server(conn, &tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{*self.Certificate()},
		ClientAuth: tls.RequestClientCert, SessionTicketsDisabled: true,
	})

	bound, cancel := context.WithTimeout(ctx, greetWithin)
	defer cancel()
	if err := secure.HandshakeContext(bound); err != nil {
		return nil, nil, fault.WrapKind("plane", fault.Other, err)
	}

	if chain := secure.ConnectionState().PeerCertificates; len(chain) > 0 && !who.known {
		who.peer, err = self.Verify(chain)
		if err == nil {
			err = g.checkAdmin(ctx, who)
		}
	}
	return secure, who, err
}

// peekedConn is a connection whose first bytes are in a buffer.
type peekedConn struct {
	net.Conn
	in *bufio.Reader
}

// Read implements net.Conn.
func (p peekedConn) Read(b []byte) (int, error) { return p.in.Read(b) }

// admit returns an error if the client has no right to ask.
func (g *Gate) admit(ctx context.Context, who *clientAuth, m map[string]any) error {
	token, _ := m["token"].(string)
	token = strings.TrimSpace(token) // a file that is read whole ends with a line break
	who.known = who.known || subtle.ConstantTimeCompare([]byte(token), []byte(g.token)) == 1
	if who.known {
		return nil
	}
	if who.peer.IsZero() {
		return fault.New("plane", fault.Permission, tokenMessage)
	}
	return g.checkAdmin(ctx, who)
}

// checkAdmin returns an error if the peer is not a member, or no longer one.
func (g *Gate) checkAdmin(ctx context.Context, who *clientAuth) error {
	if time.Since(who.member) < memberFor {
		return nil
	}

	members, err := g.members(ctx)
	if err != nil {
		return err
	}
	if !slices.Contains(members, who.peer) {
		return fault.New("plane", fault.Refused, "%s is not a member with the role admin", who.peer.Short())
	}
	who.member = time.Now()
	return nil
}

// adminLister returns a function that asks the daemon of a data directory for the members with the role admin. Clients
// of the protocol read and write files as the daemon's user, which may be root.
func adminLister(data string) func(context.Context) ([]cluster.PeerID, error) {
	daemon := admin.NewClient(data)
	return func(ctx context.Context) (ids []cluster.PeerID, err error) {
		ctx, cancel := context.WithTimeout(ctx, greetWithin)
		defer cancel()
		s, err := daemon.Status(ctx)
		for _, p := range s.Peers {
			if p.Role != "" && p.Role != cluster.Admin.String() {
				continue
			}
			id, perr := cluster.ParsePeerID(p.ID)
			if perr != nil {
				return nil, perr
			}
			ids = append(ids, id)
		}
		return ids, err
	}
}
