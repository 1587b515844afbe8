package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"testing"
	"time"

	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// Peers of two epochs exchange only a refusal, and both learn the other's epoch from it. Peers of one epoch can call
// each other.
func TestPeersOfTwoEpochsRefuseEachOther(t *testing.T) {
	now := time.Now()
	later := cluster.Epoch{}.Next(7, 3, now)
	nets := newGroup(t, 4, func(i int, opts *Options) {
		opts.Epoch = []cluster.Epoch{{}, later, later, cluster.Epoch{}.Next(9, 3, now)}[i]
	})

	handled := make(chan cluster.PeerID, 100)
	for _, n := range nets {
		n.Serve(wire.KindAdmin, wire.KindAdmin, func(_ context.Context, from cluster.PeerID, _ wire.Kind,
			_ wire.UndecodedMessage) (wire.Message, error) {
			handled <- from
			return nil, nil
		})
	}

	runNets(t, nets...)
	mustCall(t, nets[1], nets[2])
	<-handled

	for _, from := range nets {
		for _, to := range nets {
			if from.opts.Epoch.Same(to.opts.Epoch) {
				continue
			}
			if err := from.Call(t.Context(), to.self, adminRequest, nil); !errors.Is(err, fault.Unreachable) {
				t.Errorf("%s to %s: %v, want Unreachable", from.opts.Epoch, to.opts.Epoch, err)
			}
			if c, err := from.DialGossip(t.Context(), to.self); err == nil {
				c.Close()
				t.Errorf("%s to %s: a gossip stream was accepted", from.opts.Epoch, to.opts.Epoch)
			}
		}
	}

	for _, n := range nets {
		known := n.OtherEpochPeers()
		for _, other := range nets {
			knows := false
			for _, entry := range known {
				knows = knows ||
					(entry.Peer == other.self && entry.Epoch == other.opts.Epoch && entry.Member && !entry.Older)
			}
			if knows == n.opts.Epoch.Same(other.opts.Epoch) {
				t.Errorf("%s knows of %s: %v; it knows %+v", n.opts.Epoch, other.opts.Epoch, knows, known)
			}
		}
	}

	if len(handled) > 0 {
		t.Errorf("a request of %s got through", (<-handled).Short())
	}
}

// A caller without epochs gets no frame that it could mistake for an answer. A server without epochs is recognized by
// its refusal.
func TestPeerWithoutEpochsIsRefusedAndRecognized(t *testing.T) {
	nets := newGroup(t, 2, func(i int, opts *Options) {
		if i == 0 {
			opts.Epoch = cluster.Epoch{}.Next(7, 3, time.Now())
		}
	})
	runNets(t, nets[0])

	c, err := tls.Dial("tcp", nets[0].Addr(), &tls.Config{
		InsecureSkipVerify: true,
		NextProtos:         []string{"dfs/1"},
		Certificates:       []tls.Certificate{*nets[1].opts.Identity.Certificate()},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	frames := wire.NewFrameReader(c, nil)
	h, err := frames.Header()
	if err != nil || h.Type != wire.Notice || h.Kind >= wire.KindJoin {
		t.Fatalf("%+v, %v: want a notice that it skips", h, err)
	}
	if _, err := frames.Body(h); err != nil {
		t.Fatal(err)
	}
	c.CloseWrite()
	if n, err := io.Copy(io.Discard, c); n > 0 {
		t.Errorf("%d bytes more, %v", n, err)
	}

	ln, err := tls.Listen("tcp", "127.0.0.1:0",
		&tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			return nil, fault.New("handshake", fault.Unsupported, "protocol %q", hello.SupportedProtos[0])
		}})
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()

	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			c.(*tls.Conn).Handshake()
			c.Close()
		}
	}()

	nets[0].opts.Addrs = func(cluster.PeerID) []string { return []string{ln.Addr().String()} }
	if err := nets[0].Call(t.Context(), nets[1].self, adminRequest, nil); !errors.Is(err, fault.Unreachable) {
		t.Error(err)
	}
	if known := nets[0].OtherEpochPeers(); len(known) != 1 || !known[0].Older {
		t.Errorf("%+v", known)
	}
}
