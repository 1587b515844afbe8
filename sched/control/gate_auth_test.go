package control

import (
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"encoding/json"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/cluster/identity"
	"dfs/cluster/identity/keylock"
	"dfs/net/cluster"
)

// gateFixture is a gate of a peer that has a certificate of a cluster.
type gateFixture struct {
	*Gate
	service *Service
	t       *testing.T
	addr    string
	self    *identity.Identity
	ca      *identity.CA
}

// connect returns a connection that ends with the test.
func (g *gateFixture) connect() net.Conn {
	g.t.Helper()
	conn, err := net.Dial("tcp", g.addr)
	if err != nil {
		g.t.Fatal(err)
	}
	g.t.Cleanup(func() { conn.Close() })
	return conn
}

func mustUnmarshal(t *testing.T, text string, v any) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), v); err != nil {
		t.Fatal(text, err)
	}
}

func startGate(t *testing.T, members func() []cluster.PeerID) *gateFixture {
	t.Helper()
	data := t.TempDir()
	_, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}

	gate := &gateFixture{t: t}
	lockKey := keylock.NewKey()
	gate.self, gate.ca, err = identity.Create(key, nil)
	if err == nil {
		err = identity.Dir{Path: filepath.Join(data, "identity"), Lock: lockKey}.Save(gate.self)
	}
	if err != nil {
		t.Fatal(err)
	}

	gate.service = startService(t, newTestPeer(t))
	gate.Gate, err = gate.service.NewGate(data, false, func() string { return "" })
	if err != nil {
		t.Fatal(err)
	}
	gate.Lock = lockKey
	gate.listAdmins = func(context.Context) ([]cluster.PeerID, error) { return members(), nil }

	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	gate.addr = l.Addr().String()

	ctx, cancel := context.WithCancel(context.Background())
	served := make(chan error)
	go func() { served <- gate.Serve(ctx, l) }()
	t.Cleanup(func() {
		cancel()
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
	return gate
}

// issueCertificate returns a certificate that an authority issued for a new key.
func issueCertificate(t *testing.T, ca *identity.CA) (cluster.PeerID, *tls.Certificate) {
	t.Helper()
	public, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := ca.Issue(public, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	return cluster.IDOf(public), &tls.Certificate{Certificate: [][]byte{leaf}, PrivateKey: key}
}

// dialTLS connects with TLS and verifies the certificate of the gate. clientCert may be nil.
func (g *gateFixture) dialTLS(clientCert *tls.Certificate) net.Conn {
	g.t.Helper()
	verify := func(s tls.ConnectionState) error {
		roots := x509.NewCertPool()
		roots.AddCert(g.ca.Cert)
		_, err := s.PeerCertificates[0].Verify(x509.VerifyOptions{Roots: roots})
		return err
	}
	// The usual verification would ask for a host name, and the certificate names a peer.
	config := &tls.Config{InsecureSkipVerify: true, VerifyConnection: verify}
	if clientCert != nil {
		config.Certificates = []tls.Certificate{*clientCert}
	}
	conn, err := tls.Dial("tcp", g.addr, config)
	if err != nil {
		g.t.Fatal(err)
	}
	g.t.Cleanup(func() { conn.Close() })
	return conn
}

// askForAnswerType sends a message and returns the type of the answer, or the kind of the error.
func askForAnswerType(t *testing.T, conn net.Conn, message map[string]any) string {
	t.Helper()
	b, err := json.Marshal(message)
	if err != nil {
		t.Fatal(err)
	}
	conn.SetDeadline(time.Now().Add(30 * time.Second))
	if _, err := conn.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(b))), b...)); err != nil {
		return "closed"
	}

	var head [4]byte
	if _, err := io.ReadFull(conn, head[:]); err != nil {
		return "closed"
	}
	b = make([]byte, binary.BigEndian.Uint32(head[:]))
	var answer struct{ Type, Kind string }
	if _, err := io.ReadFull(conn, b); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(b, &answer); err != nil {
		t.Fatal(err)
	}
	if answer.Type == "ERROR" {
		return answer.Kind
	}
	return answer.Type
}

func TestGateAdmitsOnlyTokenOrMemberCertificate(t *testing.T) {
	var members []cluster.PeerID
	gate := startGate(t, func() []cluster.PeerID { return members })
	member, memberCert := issueCertificate(t, gate.ca)
	members = []cluster.PeerID{gate.self.ID(), member}
	_, removedCert := issueCertificate(t, gate.ca)
	_, foreignCert := issueCertificate(t, startGate(t, nil).ca)

	text, err := os.ReadFile(filepath.Join(gate.dataDir, tokenFileName))
	if err != nil {
		t.Fatal(err)
	}
	token := strings.TrimSpace(string(text))

	dialPlain := func() net.Conn {
		conn, err := net.Dial("tcp", gate.addr)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		return conn
	}

	for _, tc := range []struct {
		name  string
		conn  net.Conn
		token string
		want  string
	}{
		{"a stranger", dialPlain(), "", "permission denied"},
		{"a client with the token", dialPlain(), token, "MEM_RESPONSE"},
		{"a stranger, by TLS", gate.dialTLS(nil), "", "permission denied"},
		{"a client with the token, by TLS", gate.dialTLS(nil), token, "MEM_RESPONSE"},
		{"a member", gate.dialTLS(memberCert), "", "MEM_RESPONSE"},
		{"this peer", gate.dialTLS(gate.self.Certificate()), "", "MEM_RESPONSE"},
		{"a peer that was removed", gate.dialTLS(removedCert), "", "refused"},
		{"another cluster's peer", gate.dialTLS(foreignCert), token, "refused"},
	} {
		if got := askForAnswerType(t, tc.conn, map[string]any{
			"type":  "SET_MEM",
			"key":   "k",
			"value": 1,
			"token": tc.token,
		}); got != tc.want {
			t.Errorf("%s: %s, want %s", tc.name, got, tc.want)
		}
	}
}

// A peer that is removed from the cluster while it is connected may not ask any more.
func TestRemovedPeerIsRefusedOnOpenConnection(t *testing.T) {
	var members []cluster.PeerID
	gate := startGate(t, func() []cluster.PeerID { return members })
	member, _ := issueCertificate(t, gate.ca)
	members = []cluster.PeerID{member}
	auth := &clientAuth{peer: member}
	if err := gate.admit(t.Context(), auth, nil); err != nil {
		t.Fatal(err)
	}

	members = nil
	if err := gate.admit(t.Context(), auth, nil); err != nil {
		t.Errorf("it was asked again at once: %v", err)
	}
	auth.checkedAt = auth.checkedAt.Add(-adminCheckTTL)
	if err := gate.admit(t.Context(), auth, nil); err == nil {
		t.Error("it may still ask")
	}
}

// Many idle strangers keep out neither a new client that has the token nor one that was admitted earlier.
func TestIdleConnectionsDoNotLockOutClients(t *testing.T) {
	gate := startGate(t, nil)
	setMessage := map[string]any{"type": "SET_MEM", "key": "k", "value": 1, "token": gate.token}
	earlyConn := gate.connect()
	if got := askForAnswerType(t, earlyConn, setMessage); got != "MEM_RESPONSE" {
		t.Fatal(got)
	}

	for range gateConnsMax {
		gate.connect()
	}

	for name, conn := range map[string]net.Conn{"early": earlyConn, "late": gate.connect()} {
		if got := askForAnswerType(t, conn, setMessage); got != "MEM_RESPONSE" {
			t.Errorf("%s: %s", name, got)
		}
	}
}
