package identity_test

import (
	"context"
	"errors"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"dfs/cluster/identity"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/peer"
	"dfs/net/wire"
)

// TestPeerLinksAcceptOnlyValidIdentities connects with net/peer: a peer with an identity from admission is accepted,
// others are not.
func TestPeerLinksAcceptOnlyValidIdentities(t *testing.T) {
	c := newTestCluster(t)
	expired, _, err := c.join(t, c.createToken(1), newKey(t))
	if err != nil {
		t.Fatal(err)
	}

	c.set(c.now().Add(366 * 24 * time.Hour))
	cert, err := c.ca.Issue(c.PublicKey(), c.now())
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Renew(cert); err != nil {
		t.Fatal(err)
	}

	joined, _, err := c.join(t, c.createToken(1), newKey(t))
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(t.TempDir(), "identity")
	if err := joined.Save(dir); err != nil {
		t.Fatal(err)
	}

	loaded, err := identity.Load(dir, c.now)
	if err != nil {
		t.Fatal(err)
	}
	clockBehind, err := identity.Load(dir, func() time.Time { return c.now().Add(-800 * 24 * time.Hour) })
	if err != nil {
		t.Fatal(err)
	}

	stranger, _ := createIdentity(t, c.now)
	for name, test := range map[string]struct {
		ident                       *identity.Identity
		accepted, refused, badDates bool
	}{
		"joined":                            {ident: joined, accepted: true},
		"joined, saved and loaded":          {ident: loaded, accepted: true},
		"of another cluster":                {ident: stranger},
		"with an expired certificate":       {ident: expired, refused: true},
		"with a clock that is years behind": {ident: clockBehind, badDates: true},
	} {
		network := peer.New(peer.Options{
			Identity: test.ident,
			Addrs: func(id cluster.PeerID) []string {
				if id != c.ID() {
					return nil
				}
				return []string{c.addr}
			},
		})
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() { network.Run(ctx) })

		err := network.Call(ctx, c.ID(), emptyRequest{}, nil)
		if want := fault.Unreachable; !test.accepted && !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", name, err, want)
		}
		// there is no handler, but the peer has answered
		if want := fault.Unsupported; test.accepted && !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", name, err, want)
		}
		for _, link := range network.Links() {
			if link.Refused != test.refused || link.BadCertDates != test.badDates {
				t.Errorf("%s: %+v", name, link)
			}
		}

		cancel()
		wg.Wait()
	}
}

type emptyRequest struct{}

func (emptyRequest) Kind() wire.Kind        { return wire.KindAdmin }
func (emptyRequest) Append(b []byte) []byte { return b }
func (emptyRequest) Decode([]byte) error    { return nil }

func TestProtocolNamesAgree(t *testing.T) {
	if identity.Protocol != peer.JoinProtocol {
		t.Errorf("%q and %q", identity.Protocol, peer.JoinProtocol)
	}
}
