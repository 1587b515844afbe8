package peer

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// The sender may change a notice once Send has returned, and Send does not change it.
func TestPayloadOfNoticeIsCopied(t *testing.T) {
	nets := newGroup(t, 2, nil)
	got := make(chan string, 1)
	nets[1].Serve(wire.KindRaft, wire.KindRaft,
		func(_ context.Context, _ cluster.PeerID, _ wire.Kind, body wire.UndecodedMessage) (wire.Message, error) {
			got <- string(body.Payload)
			return nil, nil
		})
	nets[1].Serve(wire.KindAdmin, wire.KindAdmin, emptyHandler)
	runNets(t, nets...)
	mustCall(t, nets[0], nets[1])

	payload := []byte("first")
	m := &payloadMessage{[][]byte{payload, []byte(" second")}}
	nets[0].Send(nets[1].self, m)
	copy(payload, "xxxxx")

	if s := <-got; s != "first second" {
		t.Errorf("%q", s)
	}
	if len(m.parts) != 2 || &m.parts[0][0] != &payload[0] {
		t.Error("the message was changed")
	}
}

type payloadMessage struct{ parts [][]byte }

func (m *payloadMessage) Kind() wire.Kind           { return wire.KindRaft }
func (m *payloadMessage) Append(b []byte) []byte    { return b }
func (m *payloadMessage) Decode([]byte) error       { return nil }
func (m *payloadMessage) Payload() [][]byte         { return m.parts }
func (m *payloadMessage) SetPayload(p []byte) error { return nil }

// The notices of a sender's earlier connection are handled before those of its newer one, or not at all.
func TestNoticesStayInOrderAcrossConnections(t *testing.T) {
	nets := newGroup(t, 2, nil)
	var mu sync.Mutex
	var got []uint64
	releaseFirst := make(chan struct{})
	firstBegun := make(chan struct{})
	nets[1].Serve(wire.KindAdmin, wire.KindAdmin,
		func(_ context.Context, _ cluster.PeerID, _ wire.Kind, body wire.UndecodedMessage) (wire.Message, error) {
			n := binary.BigEndian.Uint64(body.Fields)
			if n == 1 {
				close(firstBegun)
				<-releaseFirst
			}
			mu.Lock()
			got = append(got, n)
			mu.Unlock()
			return nil, nil
		})

	runNets(t, nets[1])
	encodeNotice := func(n uint64) []byte {
		frame, _, _ := wire.Encode(nil, wire.Header{Type: wire.Notice, Kind: wire.KindAdmin},
			textMessage(binary.BigEndian.AppendUint64(nil, n)), wire.MessageSizeLimit{Fields: 8})
		return frame
	}

	oldConn := dialRaw(t, nets[0].opts.Identity, nets[1], protoControl)
	for n := uint64(1); n <= 5; n++ {
		oldConn.Write(encodeNotice(n))
	}
	<-firstBegun
	mustPing(t, oldConn) // the answer proves that all five have arrived

	newConn := dialRaw(t, nets[0].opts.Identity, nets[1], protoControl)
	newConn.Write(encodeNotice(6))
	mustPing(t, newConn)
	checkClosedByPeer(t, oldConn)

	close(releaseFirst)
	eventually(t, "the newest notice is handled", func() bool {
		mu.Lock()
		defer mu.Unlock()
		return len(got) > 0 && got[len(got)-1] == 6
	})
	for i := 1; i < len(got); i++ {
		if got[i] <= got[i-1] {
			t.Errorf("handled in the order %v", got)
		}
	}
}

func TestGossipStreamsCarryBytesBothWays(t *testing.T) {
	nets := newGroup(t, 2, nil)
	nets[1].OnGossip(func(c net.Conn, from cluster.PeerID) {
		if from != nets[0].self {
			t.Errorf("from %v", from)
		}
		defer c.Close()
		io.Copy(c, c)
	})

	stop := runNets(t, nets...)
	first, err := nets[0].DialGossip(t.Context(), nets[1].self)
	if err != nil {
		t.Fatal(err)
	}
	second, err := nets[0].DialGossip(t.Context(), nets[1].self)
	if err != nil {
		t.Fatal(err)
	}

	for _, c := range []net.Conn{first, second} {
		c.SetDeadline(time.Now().Add(waitTimeout))
		c.Write([]byte("hello"))
		echo := make([]byte, 5)
		if _, err := io.ReadFull(c, echo); err != nil || string(echo) != "hello" {
			t.Errorf("%q, %v", echo, err)
		}
	}

	first.Close()
	stop()
	if _, err := second.Read(make([]byte, 1)); err == nil {
		t.Error("a stream outlived its transport")
	}
	if _, err := nets[0].DialGossip(t.Context(), nets[1].self); !errors.Is(err, fault.Unreachable) {
		t.Errorf("%v, want Unreachable", err)
	}
}

func TestJoinConnectionsReachHandlerAndEnd(t *testing.T) {
	nets := newGroup(t, 1, func(_ int, opts *Options) { opts.JoinTime = 100 * time.Millisecond })
	ended := make(chan struct{})
	nets[0].OnJoin(func(ctx context.Context, c *tls.Conn) {
		c.Write([]byte("who are you"))
		<-ctx.Done()
		close(ended)
	})
	runNets(t, nets...)

	c, err := tls.Dial("tcp", nets[0].Addr(), &tls.Config{InsecureSkipVerify: true, NextProtos: []string{JoinProtocol}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	b := make([]byte, 11)
	if _, err := io.ReadFull(c, b); err != nil || string(b) != "who are you" {
		t.Errorf("%q, %v", b, err)
	}
	<-ended
	checkClosedByPeer(t, c)
}

// Opening a connection takes several round trips. A small payload does not wait for that, and a large one does not if
// another bulk connection is open.
func TestPayloadsDoNotWaitForBulkDial(t *testing.T) {
	nets := newGroup(t, 2, nil)
	nets[1].Serve(wire.KindRaft, wire.KindRaft, emptyHandler)
	nets[1].Serve(wire.KindAdmin, wire.KindAdmin, emptyHandler)
	runNets(t, nets...)
	mustCall(t, nets[0], nets[1])
	link := nets[0].link(nets[1].self)

	setDialling := func(slot *redialingConnSlot, dialling bool) {
		slot.mu.Lock()
		defer slot.mu.Unlock()
		slot.dialDone = nil
		if dialling {
			slot.dialDone = make(chan struct{})
		}
	}
	sendPayload := func(size int) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
		defer cancel()
		if err := nets[0].Call(ctx, nets[1].self, &payloadMessage{[][]byte{make([]byte, size)}}, nil); err != nil {
			t.Errorf("%d bytes: %v", size, err)
		}
	}

	for i := range link.bulk {
		setDialling(&link.bulk[i], true)
	}
	sendPayload(inlineSendMax)
	setDialling(&link.bulk[0], false)
	eventually(t, "the other connection is open", func() bool { return link.bulk[0].peek() != nil })
	sendPayload(1 << 20)
	sendPayload(1 << 20)
}
