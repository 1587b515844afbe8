package peer

import (
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"math/big"
	"net"
	"testing"
	"time"

	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/memnet"
	"dfs/net/porttest"
)

// testIdentity is an identity without a cluster: a self-signed certificate, valid if the group contains its key. The
// real identity has its own tests.
type testIdentity struct {
	cert  tls.Certificate
	group map[cluster.PeerID]bool
}

func newIdentity(t testing.TB, seed string, group map[cluster.PeerID]bool) *testIdentity {
	sum := sha256.Sum256([]byte(seed))
	key := ed25519.NewKeyFromSeed(sum[:])
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1),
		NotBefore:    time.Unix(0, 0),
		NotAfter:     time.Unix(1<<33, 0),
	}
	der, err := x509.CreateCertificate(nil, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	id := &testIdentity{cert: tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, group: group}
	if group != nil {
		group[id.ID()] = true
	}
	return id
}

func (i *testIdentity) ID() cluster.PeerID {
	return cluster.IDOf(i.cert.PrivateKey.(ed25519.PrivateKey).Public().(ed25519.PublicKey))
}

func (i *testIdentity) Certificate() *tls.Certificate { return &i.cert }

func (i *testIdentity) Verify(chain []*x509.Certificate) (cluster.PeerID, error) {
	key, ok := chain[0].PublicKey.(ed25519.PublicKey)
	if !ok || !i.group[cluster.IDOf(key)] {
		return cluster.PeerID{}, fault.New("verify", fault.Refused, "stranger")
	}
	return cluster.IDOf(key), nil
}

// newGroup returns n Nets that listen on loopback and know each other's addresses. adjust changes their options. On a
// fake clock it must give each a memnet.Host.
func newGroup(t testing.TB, n int, adjust func(i int, opts *Options)) []*Net {
	group := map[cluster.PeerID]bool{}
	addrs := map[cluster.PeerID][]string{}
	var nets []*Net
	for i := range n {
		opts := Options{
			Identity: newIdentity(t, fmt.Sprint(t.Name(), i), group),
			Addrs:    func(id cluster.PeerID) []string { return addrs[id] },
			// A busy machine must not look like a dead peer. Tests of silence set their own limit.
			CloseAfter: 20 * time.Second,
		}
		if adjust != nil {
			adjust(i, &opts)
		}

		var listenAddr string
		if host, ok := opts.Network.(*memnet.Host); ok {
			listenAddr = host.FreeAddr()
		} else {
			listenAddr = porttest.Reserve(t)
		}
		net := New(opts)
		addr, err := net.Listen(listenAddr)
		if err != nil {
			t.Fatal(err)
		}
		addrs[net.self] = []string{addr}
		nets = append(nets, net)
	}
	return nets
}

// newGroupInMemory is newGroup for a fake clock.
func newGroupInMemory(t testing.TB, n int, adjust func(i int, opts *Options)) []*Net {
	var network memnet.Network
	return newGroup(t, n, func(i int, opts *Options) {
		opts.Network = network.Add(memnet.Link{Delay: 50 * time.Microsecond})
		adjust(i, opts)
	})
}

// listenBeside listens on another port of the host of n, which is in memory.
func listenBeside(t testing.TB, n *Net) net.Listener {
	host := n.opts.Network.(*memnet.Host)
	ln, err := host.Listen(host.FreeAddr())
	if err != nil {
		t.Fatal(err)
	}
	return ln
}
