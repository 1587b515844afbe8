package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"dfs/net/cluster"
	"dfs/net/wire"
)

const waitTimeout = 20 * time.Second

// emptyRequest is a request of any kind, without fields.
type emptyRequest wire.Kind

func (r emptyRequest) Kind() wire.Kind        { return wire.Kind(r) }
func (r emptyRequest) Append(b []byte) []byte { return b }
func (r emptyRequest) Decode([]byte) error    { return nil }

const adminRequest = emptyRequest(wire.KindAdmin)

// textMessage is a request with one string.
type textMessage string

func (m textMessage) Kind() wire.Kind        { return wire.KindAdmin }
func (m textMessage) Append(b []byte) []byte { return append(b, m...) }
func (m textMessage) Decode([]byte) error    { return nil }

// emptyHandler is a handler with an empty answer.
func emptyHandler(context.Context, cluster.PeerID, wire.Kind, wire.UndecodedMessage) (wire.Message, error) {
	return nil, nil
}

func runNets(t testing.TB, nets ...*Net) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	for _, n := range nets {
		wg.Go(func() {
			if err := n.Run(ctx); err != nil {
				t.Error(err)
			}
		})
	}
	stop = sync.OnceFunc(func() { cancel(); wg.Wait() })
	t.Cleanup(stop)
	return stop
}

func mustCall(t *testing.T, from, to *Net) {
	t.Helper()
	// The first attempts may meet a back-off.
	eventually(t, "a call succeeds", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
		defer cancel()
		return from.Call(ctx, to.self, adminRequest, nil) == nil
	})
}

// eventually waits until another goroutine makes the condition true. It checks every millisecond.
func eventually(t testing.TB, event string, condition func() bool) {
	t.Helper()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(waitTimeout); !condition(); <-tick.C {
		if time.Now().After(deadline) {
			t.Fatalf("%s: did not happen", event)
		}
	}
}

// dialRaw connects as a member and returns the TLS connection, to which the test may write any bytes.
func dialRaw(t *testing.T, id Identity, to *Net, proto string) *tls.Conn {
	t.Helper()
	raw, err := to.opts.Network.Dial(t.Context(), to.Addr())
	if err != nil {
		t.Fatal(err)
	}
	c := tls.Client(raw, &tls.Config{
		InsecureSkipVerify: true,
		NextProtos:         []string{proto},
		Certificates:       []tls.Certificate{*id.Certificate()},
	})
	t.Cleanup(func() { c.Close() })
	c.SetDeadline(time.Now().Add(waitTimeout))
	if err := c.Handshake(); err != nil {
		t.Fatal(err)
	}
	return c
}

// checkClosedByPeer fails unless the other side ends the connection.
func checkClosedByPeer(t *testing.T, c net.Conn) {
	t.Helper()
	c.SetReadDeadline(time.Now().Add(waitTimeout))
	_, err := io.Copy(io.Discard, c)
	var timeout net.Error
	if errors.As(err, &timeout) && timeout.Timeout() {
		t.Error("the connection stayed open")
	}
}

func activeHandlers(n *Net) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	sum := 0
	for c := range n.conns {
		c.mu.Lock()
		sum += len(c.cancelByRequest)
		c.mu.Unlock()
	}
	return sum
}

type blobMessage [1][]byte

func (b blobMessage) Kind() wire.Kind           { return wire.KindBlock }
func (b blobMessage) Append(to []byte) []byte   { return to }
func (b blobMessage) Decode([]byte) error       { return nil }
func (b blobMessage) Payload() [][]byte         { return b[:] }
func (b blobMessage) SetPayload(p []byte) error { return nil }

func mustPing(t *testing.T, c *tls.Conn) {
	t.Helper()
	b, _, _ := wire.Encode(nil, wire.Header{Type: wire.Request, Kind: kindPing, ID: 9}, nil, wire.MessageSizeLimit{})
	if _, err := c.Write(b); err != nil {
		t.Fatal(err)
	}
	frames := wire.NewFrameReader(c, nil)
	h, err := frames.Header()
	for err == nil && h.Kind == kindBusy && h.ID == receiptArriving { // a receipt for the bytes of the handshake
		h, err = frames.Header()
	}
	if err != nil || h.Type != wire.Reply || h.ID != 9 {
		t.Fatalf("ping: %+v, %v", h, err)
	}
}
