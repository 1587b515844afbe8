package identity_test

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"dfs/cluster/identity"
	"dfs/cluster/level"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/peer"
	"dfs/net/porttest"
	"dfs/net/wire"
)

// testCluster is a cluster of one peer with an open port. It implements Admitter.
type testCluster struct {
	*identity.Identity
	ca   *identity.CA
	net  *peer.Net
	addr string
	*fakeClock

	mu        sync.Mutex
	tokens    map[identity.TokenID]*storedToken
	members   []cluster.Member
	admitErr  error // returned by Admit
	stateless bool  // the peer has no state yet

	missedRevocations []identity.TokenID // RefreshTokens learns of them
	withholdsAccounts bool               // from a member with a used-up token, as 0.11.0 does
}

type storedToken struct {
	key      [32]byte
	expiry   time.Time
	usesLeft int
}

var _ identity.Admitter = (*testCluster)(nil)
var _ peer.Identity = (*identity.Identity)(nil)

func (c *testCluster) TokenKey(id identity.TokenID) ([]byte, time.Time, int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stateless {
		return nil, time.Time{}, 0, fault.New("state", fault.CutOff, "it is being fetched")
	}
	t := c.tokens[id]
	if t == nil {
		return nil, time.Time{}, 0, fault.New("token", fault.NotExist, "%v", id)
	}
	return t.key[:], t.expiry, t.usesLeft, nil
}

func (c *testCluster) RefreshTokens(context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, id := range c.missedRevocations {
		delete(c.tokens, id)
	}
	return nil
}

func (c *testCluster) IsAdmitted(id cluster.PeerID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.withholdsAccounts && slices.ContainsFunc(c.members, func(m cluster.Member) bool { return m.ID == id })
}

func (c *testCluster) Admit(ctx context.Context, req identity.JoinRequest) (identity.JoinReply, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.admitErr != nil {
		return identity.JoinReply{}, c.admitErr
	}

	joiner := cluster.Member{
		ID:       req.ID(),
		Key:      req.PublicKey,
		Name:     req.Name,
		Addr:     req.Addr,
		Zone:     req.Zone,
		Host:     req.Host,
		Capacity: req.Capacity,
	}
	known := false
	for _, m := range c.members {
		known = known || m.ID == joiner.ID
	}
	if !known {
		token := c.tokens[req.TokenID]
		if token.usesLeft == 0 {
			return identity.JoinReply{}, fault.New("admit", fault.Refused, "no use left")
		}
		if token.usesLeft > 0 {
			token.usesLeft--
		}
		c.members = append(c.members, joiner)
	}

	cert, err := c.ca.Issue(req.PublicKey, c.now())
	return identity.JoinReply{
		Cert:     cert,
		CA:       c.CA(),
		Cluster:  c.Cluster,
		Name:     c.Name,
		Secret:   c.Secret,
		Encrypts: c.Encrypts.Load(),
		Members:  c.members,
		Self:     joiner,
	}, err
}

func newTestCluster(t *testing.T) *testCluster { return newClusterInEpoch(t, cluster.Epoch{}) }

func newClusterInEpoch(t *testing.T, epoch cluster.Epoch) *testCluster {
	t.Helper()
	return newClusterAtLevel(t, epoch, level.First)
}

func newClusterAtLevel(t *testing.T, epoch cluster.Epoch, formatLevel uint32) *testCluster {
	c := &testCluster{fakeClock: &fakeClock{t: noon}, tokens: map[identity.TokenID]*storedToken{}}
	c.Identity, c.ca = createIdentity(t, c.now)
	c.members = []cluster.Member{{ID: c.ID(), Key: c.PublicKey(), Name: "first"}}
	admission := identity.NewAdmissionServer(identity.AdmissionOptions{
		Admitter: c,
		Accounts: func() []byte { return []byte(testAccounts) },
		Epoch:    epoch,
		Level:    func() uint32 { return formatLevel },
		Now:      c.now,
	})

	c.net = peer.New(peer.Options{
		Identity: c.Identity,
		Epoch:    epoch,
		Addrs:    func(cluster.PeerID) []string { return nil },
	})
	c.net.OnJoin(admission.Serve)
	addr, err := c.net.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	c.addr = addr

	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { c.net.Run(ctx) })
	t.Cleanup(func() { cancel(); wg.Wait() })
	return c
}

// createToken makes a token for so many joins; a negative number allows any.
func (c *testCluster) createToken(uses int, addrs ...string) identity.Token {
	if addrs == nil {
		addrs = []string{c.addr}
	}
	t := c.NewToken(c.now().Add(time.Hour), addrs)
	c.mu.Lock()
	c.tokens[t.ID] = &storedToken{key: t.Key(), expiry: t.Expiry, usesLeft: uses}
	c.mu.Unlock()
	return t
}

func (c *testCluster) join(
	t *testing.T, token identity.Token, key ed25519.PrivateKey,
) (*identity.Identity, identity.JoinReply, error) {
	return identity.Join(t.Context(), token, key, identity.JoinRequest{
		Name:     "host-b",
		Addr:     ":9001",
		Zone:     "z",
		Host:     "h",
		Capacity: 1 << 40,
	}, identity.JoinOptions{Now: c.now})
}

// The first address of the token does not answer, and another machine answers at the second.
func TestJoinTriesTheTokensAddresses(t *testing.T) {
	c, other := newTestCluster(t), newTestCluster(t)
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()

	token := c.createToken(1, silent.Addr().String(), other.addr, c.addr)
	_, reply, err := identity.Join(t.Context(), token, newKey(t), identity.JoinRequest{Name: "host-b"},
		identity.JoinOptions{Now: c.now, Addr: func(local net.Addr) string {
			host, _, _ := net.SplitHostPort(local.String())
			return net.JoinHostPort(host, "9001")
		}})
	if err != nil || reply.By != c.ID() || reply.At != c.addr || reply.Self.Addr != "127.0.0.1:9001" {
		t.Errorf("%+v, %v", reply, err)
	}
}

func TestJoinWithTokenGivesTrustedIdentity(t *testing.T) {
	c := newTestCluster(t)
	if joiner, _, err := c.join(t, c.createToken(1), newKey(t)); err != nil || joiner.Encrypts.Load() {
		t.Errorf("a joiner of a cluster that does not encrypt: %v", err)
	}

	c.Encrypts.Store(true)
	key := newKey(t)
	joiner, reply, err := c.join(t, c.createToken(1), key)
	if err != nil {
		t.Fatal(err)
	}

	if !joiner.Encrypts.Load() {
		t.Error("the joiner was not told that the cluster encrypts")
	}
	if joiner.Cluster != c.Cluster || joiner.Name != c.Name || joiner.Secret != c.Secret ||
		joiner.ID() != cluster.IDOf(publicKeyOf(key)) {
		t.Errorf("%v joined %v", joiner, c.Identity)
	}
	if len(reply.Members) != 3 || reply.Members[0].Name != "first" {
		t.Errorf("members: %+v", reply.Members)
	}
	want := cluster.Member{
		ID:       joiner.ID(),
		Key:      joiner.PublicKey(),
		Name:     "host-b",
		Addr:     "127.0.0.1:9001",
		Zone:     "z",
		Host:     "h",
		Capacity: 1 << 40,
	}
	if got := reply.Self; got.ID != want.ID || !got.Key.Equal(want.Key) || got.Name != want.Name ||
		got.Addr != want.Addr || got.Zone != want.Zone || got.Host != want.Host || got.Capacity != want.Capacity {
		t.Errorf("self is %+v, want %+v (an unspecified host is the caller's)", got, want)
	}

	if _, err := c.Verify(chainOf(joiner)); err != nil {
		t.Errorf("the old peer does not know the new one: %v", err)
	}
	if _, err := joiner.Verify(chainOf(c.Identity)); err != nil {
		t.Errorf("the new peer does not know the old one: %v", err)
	}
}

// A machine with a version too old for the cluster is refused before it becomes a member, with a message that any
// version can show.
func TestTooOldVersionIsRefused(t *testing.T) {
	c := newClusterAtLevel(t, cluster.Epoch{}, level.Newest+1)
	token := c.createToken(2)
	_, err := identity.JoinAsOldVersion(t.Context(), token, newKey(t), c.now)
	if !errors.Is(err, fault.Refused) || !strings.Contains(err.Error(), "update it") {
		t.Errorf("one that knows no levels: %v", err)
	}

	_, _, err = c.join(t, token, newKey(t))
	if !errors.Is(err, fault.Refused) || !errors.Is(err, fault.Unsupported) ||
		!strings.Contains(fault.NextStep(err), "install") {
		t.Errorf("%v; next: %s", err, fault.NextStep(err))
	}
	if len(c.members) != 1 {
		t.Errorf("%d members", len(c.members))
	}

	key := newKey(t)
	req := identity.JoinRequest{Name: "newest", Addr: ":9001", Level: level.Newest + 1}
	if _, _, err := identity.Join(t.Context(), token, key, req, identity.JoinOptions{Now: c.now}); err != nil {
		t.Errorf("a version that understands the level: %v", err)
	}
}

func TestRepeatedJoinUsesTokenOnce(t *testing.T) {
	c := newTestCluster(t)
	token := c.createToken(1)
	key := newKey(t)
	for range 3 {
		if _, _, err := c.join(t, token, key); err != nil {
			t.Fatal(err)
		}
	}
	if len(c.members) != 2 {
		t.Errorf("%d members", len(c.members))
	}
}

func TestJoinRefusalGivesReasonAndNextStep(t *testing.T) {
	for name, test := range map[string]struct {
		token    func(c *testCluster) identity.Token
		wantKind fault.Kind
		wantText string
	}{
		"revoked": {func(c *testCluster) identity.Token {
			token := c.createToken(1)
			delete(c.tokens, token.ID)
			return token
		}, fault.NotExist, "token create"},
		"wrong secret": {func(c *testCluster) identity.Token {
			token := c.createToken(1)
			token.Secret[3] ^= 1
			return token
		}, fault.Permission, "token create"},
		"expired": {func(c *testCluster) identity.Token {
			token := c.createToken(1)
			c.tokens[token.ID].expiry = c.now()
			return token
		}, fault.Stale, "token create"},
		"used up": {func(c *testCluster) identity.Token { return c.createToken(0) }, fault.Quota, "token create"},
		"another cluster": {func(c *testCluster) identity.Token { return newTestCluster(t).createToken(1, c.addr) },
			fault.Conflict, "nothing was sent"},
		"same cluster id, another authority": {func(c *testCluster) identity.Token {
			token := c.createToken(1)
			token.CAHash[0] ^= 1
			return token
		}, fault.Conflict, "nothing was sent"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newTestCluster(t)
			_, _, err := c.join(t, test.token(c), newKey(t))
			if !errors.Is(err, fault.Refused) || fault.KindOf(err) != fault.Refused || !errors.Is(err, test.wantKind) ||
				!strings.Contains(err.Error()+fault.NextStep(err), test.wantText) {
				t.Errorf("%v, want Refused because %v, with a next step", err, test.wantKind)
			}
			if strings.Contains(err.Error(), "\n") {
				t.Errorf("more than a line: %q", err)
			}
			if len(c.members) != 1 {
				t.Error("it became a member")
			}
		})
	}
}

func TestUnreachableClusterIsNotReportedAsRefusal(t *testing.T) {
	c := newTestCluster(t)
	closedAddr := porttest.Reserve(t)
	if _, _, err := c.join(t, c.createToken(1, closedAddr), newKey(t)); !errors.Is(err, fault.Unreachable) ||
		errors.Is(err, fault.Refused) || !strings.Contains(err.Error(), "open its TCP and UDP port ") {
		t.Errorf("nobody there: %v, want Unreachable, and what to open", err)
	}

	foreign := newTestCluster(t)
	if _, _, err := c.join(t, c.createToken(1, closedAddr, foreign.addr, c.addr), newKey(t)); err != nil {
		t.Errorf("the third address is right: %v", err)
	}

	c.admitErr = fault.New("propose", fault.CutOff, "no quorum")
	if _, _, err := c.join(t, c.createToken(1), newKey(t)); !errors.Is(err, fault.Unreachable) ||
		!strings.Contains(err.Error(), "no quorum") {
		t.Errorf("no quorum: %v, want Unreachable and why", err)
	}
	if _, _, err := c.join(t, c.createToken(0), newKey(t)); !errors.Is(err, fault.Unreachable) {
		t.Errorf("no quorum, by a token that is used up, maybe by this very machine: %v, want Unreachable", err)
	}

	c.admitErr = nil
	c.stateless = true
	for range 6 { // more often than failures are allowed
		if _, _, err := c.join(t, c.createToken(1), newKey(t)); !errors.Is(err, fault.Unreachable) ||
			errors.Is(err, fault.Refused) {
			t.Errorf("the only member fetches its state: %v, want Unreachable", err)
		}
	}

	if _, _, err := c.join(t, c.NewToken(noon, nil), newKey(t)); !errors.Is(err, fault.Invalid) {
		t.Errorf("a token without addresses: %v, want Invalid", err)
	}
}

func TestFailedJoinsAreRateLimited(t *testing.T) {
	c := newTestCluster(t)
	good, bad := c.createToken(-1), c.createToken(-1)
	bad.Secret[0] ^= 1
	for range 5 {
		if _, _, err := c.join(t, bad, newKey(t)); !errors.Is(err, fault.Permission) {
			t.Fatalf("%v, want Permission", err)
		}
	}

	if _, _, err := c.join(t, good, newKey(t)); !errors.Is(err, fault.Busy) || !errors.Is(err, fault.Refused) {
		t.Errorf("the sixth: %v, want Busy", err)
	}
	c.set(c.now().Add(time.Minute))
	if _, _, err := c.join(t, good, newKey(t)); err != nil {
		t.Errorf("a minute later: %v", err)
	}
}

// dialJoin connects like a joiner, but without any checks.
func dialJoin(t *testing.T, addr string) *tls.Conn {
	t.Helper()
	c, err := tls.Dial("tcp", addr, &tls.Config{InsecureSkipVerify: true, NextProtos: []string{identity.Protocol}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	c.SetDeadline(time.Now().Add(20 * time.Second))
	return c
}

func TestProofIsValidOnOneConnectionOnly(t *testing.T) {
	c := newTestCluster(t)
	token := c.createToken(-1)
	key := newKey(t)
	first, second := dialJoin(t, c.addr), dialJoin(t, c.addr)
	frame, err := identity.JoinFrameFor(first, token, key, identity.JoinRequest{PublicKey: publicKeyOf(key), Name: "x"})
	if err != nil {
		t.Fatal(err)
	}

	second.Write(frame)
	if _, err := identity.ReadJoinReply(second); !errors.Is(err, fault.Permission) {
		t.Errorf("replayed: %v, want Permission", err)
	}
	first.Write(frame)
	if _, err := identity.ReadJoinReply(first); err != nil {
		t.Errorf("in its place: %v", err)
	}
}

func TestJoinRequiresProofOfPrivateKey(t *testing.T) {
	c := newTestCluster(t)
	conn := dialJoin(t, c.addr)
	frame, err := identity.JoinFrameFor(conn, c.createToken(-1), newKey(t),
		identity.JoinRequest{PublicKey: publicKeyOf(newKey(t)), Name: "x"})
	if err != nil {
		t.Fatal(err)
	}

	conn.Write(frame)
	if _, err := identity.ReadJoinReply(conn); !errors.Is(err, fault.Permission) {
		t.Errorf("%v, want Permission", err)
	}
}

func TestGarbageRequestIsRefused(t *testing.T) {
	c := newTestCluster(t)
	for name, b := range map[string][]byte{
		"text":      []byte("GET / HTTP/1.1\r\nHost: x\r\n\r\n plus enough bytes for a header"),
		"huge":      encodeFrame(t, wire.Request, wire.KindJoin, make([]byte, 100_000)),
		"empty":     encodeFrame(t, wire.Request, wire.KindJoin, nil),
		"foreign":   encodeFrame(t, wire.Request, wire.KindRaft, nil),
		"truncated": encodeFrame(t, wire.Request, wire.KindJoin, []byte{200, 1, 2, 3}),
	} {
		c.set(c.now().Add(time.Hour)) // so that the limiter allows it
		conn := dialJoin(t, c.addr)
		conn.Write(b)
		if _, err := identity.ReadJoinReply(conn); !errors.Is(err, fault.Refused) {
			t.Errorf("%s: %v, want Refused", name, err)
		}
	}
}

type rawMessage struct {
	kind wire.Kind
	b    []byte
}

func (r rawMessage) Kind() wire.Kind        { return r.kind }
func (r rawMessage) Append(b []byte) []byte { return append(b, r.b...) }
func (r rawMessage) Decode([]byte) error    { return nil }

func encodeFrame(t *testing.T, typ wire.FrameType, k wire.Kind, b []byte) []byte {
	frame, _, err := wire.Encode(nil, wire.Header{Type: typ, Kind: k}, rawMessage{k, b},
		wire.MessageSizeLimit{Fields: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	return frame
}

// A server of another cluster listens at a member's former address. It sees the handshake, but not one byte after it.
func TestForeignServerLearnsNothing(t *testing.T) {
	c := newTestCluster(t)
	stranger, _ := createIdentity(t, c.now)
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()

	type received struct {
		raw, plain bytes.Buffer
		err        error
	}
	done := make(chan *received, 1)
	go func() {
		result := &received{}
		defer func() { done <- result }()
		conn, err := ln.Accept()
		if err != nil {
			result.err = err
			return
		}
		defer conn.Close()
		s := tls.Server(recordingConn{conn, &result.raw}, &tls.Config{
			Certificates: []tls.Certificate{*stranger.Certificate()},
			NextProtos:   []string{identity.Protocol},
		})
		_, result.err = io.Copy(&result.plain, s)
		io.Copy(io.Discard, recordingConn{conn, &result.raw})
	}()

	token := c.createToken(-1, ln.Addr().String())
	if _, _, err := c.join(t, token, newKey(t)); !errors.Is(err, fault.Conflict) {
		t.Fatalf("%v, want Conflict", err)
	}

	result := <-done
	if result.plain.Len() != 0 || result.err == nil {
		t.Errorf("the foreign server read %d bytes after the handshake, %v", result.plain.Len(), result.err)
	}

	key := token.Key()
	for _, secret := range [][]byte{token.Secret[:], key[:], token.ID[:], []byte(token.Text())} {
		if bytes.Contains(result.raw.Bytes(), secret) {
			t.Error("the secret was sent")
		}
	}
	if result.raw.Len() == 0 {
		t.Error("the recorder does not record")
	}
}

type recordingConn struct {
	net.Conn
	recorded *bytes.Buffer
}

func (r recordingConn) Read(p []byte) (int, error) {
	n, err := r.Conn.Read(p)
	r.recorded.Write(p[:n])
	return n, err
}

func TestJoinerChecksReply(t *testing.T) {
	c := newTestCluster(t)
	token := c.createToken(-1)
	key := newKey(t)
	_, goodReply, err := c.join(t, token, key)
	if err != nil {
		t.Fatal(err)
	}

	other, _ := createIdentity(t, c.now)
	for name, tamper := range map[string]func(*identity.JoinReply){
		"another authority":     func(r *identity.JoinReply) { r.CA = other.CA() },
		"another cluster":       func(r *identity.JoinReply) { r.Cluster = other.Cluster },
		"another's certificate": func(r *identity.JoinReply) { r.Cert = c.Certificate().Certificate[0] },
		"another member":        func(r *identity.JoinReply) { r.Self = r.Members[0] },
		"no certificate":        func(r *identity.JoinReply) { r.Cert = nil },
	} {
		r := goodReply
		tamper(&r)
		if i, err := identity.AcceptReply(token, r, key, c.now); err == nil {
			t.Errorf("%s: accepted as %v", name, i)
		}
	}

	if _, err := identity.AcceptReply(token, goodReply, key, c.now); err != nil {
		t.Error(err)
	}
}

func FuzzJoinRequest(f *testing.F) {
	_, key, _ := ed25519.GenerateKey(nil)
	f.Add(identity.EncodeRequest(identity.JoinRequest{
		PublicKey: publicKeyOf(key),
		Name:      "host-b",
		Addr:      "10.0.0.2:9001",
		Zone:      "z",
		Host:      "h",
		Capacity:  1 << 40,
	}))
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := identity.DecodeRequest(b)
		if err != nil {
			if errors.Is(err, fault.Other) {
				t.Fatal(err)
			}
			return
		}
		decoded, err := identity.DecodeRequest(identity.EncodeRequest(r))
		if err != nil || decoded.Name != r.Name || decoded.Addr != r.Addr || decoded.Capacity != r.Capacity ||
			decoded.ID() != r.ID() {
			t.Fatalf("%+v came back as %+v, %v", r, decoded, err)
		}
	})
}

func FuzzJoinReply(f *testing.F) {
	_, key, _ := ed25519.GenerateKey(nil)
	m := cluster.Member{ID: cluster.IDOf(publicKeyOf(key)), Key: publicKeyOf(key), Name: "a", Addr: "b:1"}
	f.Add((&identity.JoinReply{
		Cert:    []byte{1},
		CA:      []byte{2},
		Name:    "amber-otter",
		Members: []cluster.Member{m, m},
		Self:    m,
	}).Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		var r, decoded identity.JoinReply
		if r.Decode(b) != nil {
			return
		}
		if err := decoded.Decode(r.Append(nil)); err != nil || len(decoded.Members) != len(r.Members) {
			t.Fatalf("%+v came back as %+v, %v", r, decoded, err)
		}
	})
}
