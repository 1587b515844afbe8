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
func (d *gateFixture) connect() net.Conn {
	d.t.Helper()
	conn, err := net.Dial("tcp", d.addr)
	if err != nil {
		d.t.Fatal(err)
	}
	d.t.Cleanup(func() { conn.Close() })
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

	d := &gateFixture{t: t}
	lock := keylock.NewKey()
	d.self, d.ca, err = identity.Create(key, nil)
	if err == nil {
		err = identity.Dir{Path: filepath.Join(data, "identity"), Lock: lock}.Save(d.self)
	}
	if err != nil {
		t.Fatal(err)
	}

	d.service = startService(t, newTestPeer(t))
	d.Gate, err = d.service.NewGate(data, false, func() string { return "" })
	if err != nil {
		t.Fatal(err)
	}
	d.Lock = lock
	d.listAdmins = func(context.Context) ([]cluster.PeerID, error) { return members(), nil }

	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	d.addr = l.Addr().String()

	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error)
	go func() { ended <- d.Serve(ctx, l) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return d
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

// dialTLS connects with TLS and verifies the certificate of the gate. Shown is the client's own certificate, nil for
// none.
func (d *gateFixture) dialTLS(shown *tls.Certificate) net.Conn {
	d.t.Helper()
	verify := func(s tls.ConnectionState) error {
		roots := x509.NewCertPool()
		roots.AddCert(d.ca.Cert)
		_, err := s.PeerCertificates[0].Verify(x509.VerifyOptions{Roots: roots})
		return err
	}
	// The usual verification would ask for a host name, and the certificate names a peer.
	config := &tls.Config{InsecureSkipVerify: true, VerifyConnection: verify}
	if shown != nil {
		config.Certificates = []tls.Certificate{*shown}
	}
	conn, err := tls.Dial("tcp", d.addr, config)
	if err != nil {
		d.t.Fatal(err)
	}
	d.t.Cleanup(func() { conn.Close() })
	return conn
}

// askForAnswerType sends a message and returns the type of the answer, or the kind of the error.
func askForAnswerType(t *testing.T, conn net.Conn, m map[string]any) string {
	t.Helper()
	b, err := json.Marshal(m)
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
	d := startGate(t, func() []cluster.PeerID { return members })
	member, shown := issueCertificate(t, d.ca)
	members = []cluster.PeerID{d.self.ID(), member}
	_, removed := issueCertificate(t, d.ca)
	_, foreign := issueCertificate(t, startGate(t, nil).ca)

	text, err := os.ReadFile(filepath.Join(d.dataDir, tokenFileName))
	if err != nil {
		t.Fatal(err)
	}
	token := strings.TrimSpace(string(text))

	dialPlain := func() net.Conn {
		conn, err := net.Dial("tcp", d.addr)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		return conn
	}

	for _, c := range []struct {
		who   string
		conn  net.Conn
		token string
		want  string
	}{
		{"a stranger", dialPlain(), "", "permission denied"},
		{"a client with the token", dialPlain(), token, "MEM_RESPONSE"},
		{"a stranger, by TLS", d.dialTLS(nil), "", "permission denied"},
		{"a client with the token, by TLS", d.dialTLS(nil), token, "MEM_RESPONSE"},
		{"a member", d.dialTLS(shown), "", "MEM_RESPONSE"},
		{"this peer", d.dialTLS(d.self.Certificate()), "", "MEM_RESPONSE"},
		{"a peer that was removed", d.dialTLS(removed), "", "refused"},
		{"another cluster's peer", d.dialTLS(foreign), token, "refused"},
	} {
		if got := askForAnswerType(t, c.conn, map[string]any{
			"type":  "SET_MEM",
			"key":   "k",
			"value": 1,
			"token": c.token,
		}); got != c.want {
			t.Errorf("%s: %s, want %s", c.who, got, c.want)
		}
	}
}

// A peer that is removed from the cluster while it is connected may not ask any more.
func TestRemovedPeerIsRefusedOnOpenConnection(t *testing.T) {
	var members []cluster.PeerID
	d := startGate(t, func() []cluster.PeerID { return members })
	member, _ := issueCertificate(t, d.ca)
	members = []cluster.PeerID{member}
	who := &clientAuth{peer: member}
	if err := d.admit(t.Context(), who, nil); err != nil {
		t.Fatal(err)
	}

	members = nil
	if err := d.admit(t.Context(), who, nil); err != nil {
		t.Errorf("it was asked again at once: %v", err)
	}
	who.checkedAt = who.checkedAt.Add(-adminCheckTTL)
	if err := d.admit(t.Context(), who, nil); err == nil {
		t.Error("it may still ask")
	}
}

// Many idle strangers keep out neither a new client that has the token nor one that was admitted earlier.
func TestIdleConnectionsDoNotLockOutClients(t *testing.T) {
	d := startGate(t, nil)
	set := map[string]any{"type": "SET_MEM", "key": "k", "value": 1, "token": d.token}
	early := d.connect()
	if got := askForAnswerType(t, early, set); got != "MEM_RESPONSE" {
		t.Fatal(got)
	}

	for range gateConnsMax {
		d.connect()
	}

	for who, conn := range map[string]net.Conn{"early": early, "late": d.connect()} {
		if got := askForAnswerType(t, conn, set); got != "MEM_RESPONSE" {
			t.Errorf("%s: %s", who, got)
		}
	}
}
