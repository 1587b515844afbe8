package peer

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

func TestOnlyMembersCanConnect(t *testing.T) {
	nets := newGroup(t, 2, nil)
	nets[1].Serve(wire.KindAdmin, wire.KindAdmin, emptyHandler)
	runNets(t, nets...)
	mustCall(t, nets[0], nets[1])

	stranger := newIdentity(t, "stranger", nil)
	for _, proto := range []string{protoControl, protoBulk, protoGossip, JoinProtocol, "h2", ""} {
		config := &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{*stranger.Certificate()}}
		if proto != "" {
			config.NextProtos = []string{proto}
		}
		c, err := tls.Dial("tcp", nets[1].Addr(), config)
		if err != nil {
			continue
		}
		c.SetDeadline(time.Now().Add(waitTimeout))
		if _, err := io.ReadFull(c, make([]byte, 1)); err == nil {
			t.Errorf("%q: the stranger was answered", proto)
		}
		c.Close()
	}

	c, err := tls.Dial("tcp", nets[1].Addr(), &tls.Config{InsecureSkipVerify: true, NextProtos: []string{protoControl}})
	if err == nil {
		if _, err := io.ReadFull(c, make([]byte, 1)); err == nil {
			t.Error("a caller without certificate was answered")
		}
		c.Close()
	}

	tls12Conn, err := tls.Dial("tcp", nets[1].Addr(), &tls.Config{
		InsecureSkipVerify: true,
		MaxVersion:         tls.VersionTLS12,
		NextProtos:         []string{protoControl},
		Certificates:       []tls.Certificate{*nets[0].opts.Identity.Certificate()},
	})
	if err == nil {
		tls12Conn.Close()
		t.Error("TLS 1.2 was accepted")
	}
	mustCall(t, nets[0], nets[1])
}

func TestWrongPeerAtAddressIsRefused(t *testing.T) {
	nets := newGroup(t, 3, nil)
	realAddrs := nets[0].opts.Addrs
	nets[0].opts.Addrs = func(id cluster.PeerID) []string {
		if id == nets[1].self {
			id = nets[2].self
		}
		return realAddrs(id)
	}
	for _, n := range nets[1:] {
		n.Serve(wire.KindAdmin, wire.KindAdmin, emptyHandler)
	}
	runNets(t, nets...)

	err := nets[0].Call(t.Context(), nets[1].self, adminRequest, nil)
	if !errors.Is(err, fault.Unreachable) || !strings.Contains(err.Error(), nets[2].self.Short()) {
		t.Errorf("%v, want Unreachable, naming who answered", err)
	}
}

func TestCloseDisallowedEndsLiveLinks(t *testing.T) {
	var disallowed atomic.Bool
	nets := newGroup(t, 2, func(i int, opts *Options) {
		if i == 1 {
			opts.Allowed = func(id cluster.PeerID) bool { return !disallowed.Load() }
		}
	})

	nets[1].Serve(wire.KindAdmin, wire.KindAdmin,
		func(ctx context.Context, _ cluster.PeerID, _ wire.Kind, body wire.UndecodedMessage) (wire.Message, error) {
			if len(body.Fields) > 0 {
				<-ctx.Done()
			}
			return nil, nil
		})

	streams := make(chan net.Conn, 1)
	nets[1].OnGossip(func(c net.Conn, _ cluster.PeerID) { streams <- c })
	runNets(t, nets...)
	mustCall(t, nets[0], nets[1])
	stream, err := nets[0].DialGossip(t.Context(), nets[1].self)
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Close()
	defer (<-streams).Close()

	done := make(chan error, 1)
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
		defer cancel()
		done <- nets[0].Call(ctx, nets[1].self, textMessage("block"), nil)
	}()
	eventually(t, "the call arrives", func() bool { return activeHandlers(nets[1]) == 1 })

	disallowed.Store(true)
	nets[1].CloseDisallowed()
	if err := <-done; !errors.Is(err, fault.Unreachable) {
		t.Errorf("call in flight: %v, want Unreachable", err)
	}
	if err := nets[0].Call(t.Context(), nets[1].self, adminRequest, nil); !errors.Is(err, fault.Unreachable) {
		t.Errorf("next call: %v, want Unreachable", err)
	}
	checkClosedByPeer(t, stream)

	disallowed.Store(false)
	mustCall(t, nets[0], nets[1])
}

func TestGarbageEndsOnlyItsConnection(t *testing.T) {
	nets := newGroup(t, 3, nil)
	nets[1].Serve(wire.KindAdmin, wire.KindAdmin, emptyHandler)
	runNets(t, nets[0], nets[1])
	mustCall(t, nets[0], nets[1])
	id := nets[2].opts.Identity

	plainConn, err := net.Dial("tcp", nets[1].Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer plainConn.Close()
	plainConn.Write(bytes.Repeat([]byte("no TLS at all "), 1000))
	checkClosedByPeer(t, plainConn)

	encodeFrame := func(h wire.Header) []byte {
		b, _, err := wire.Encode(nil, h, textMessage("x"), wire.MessageSizeLimit{Fields: 10})
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	huge := encodeFrame(wire.Header{Type: wire.Request, Kind: wire.KindBlock, ID: 1})
	binary.BigEndian.PutUint32(huge[24:], 1<<31)
	for name, b := range map[string][]byte{
		"noise":          bytes.Repeat([]byte{0xA7}, 1000),
		"a huge payload": huge,
		"a wrong sum": append(encodeFrame(wire.Header{Type: wire.Request, Kind: wire.KindAdmin})[:wire.HeaderBytes],
			'y'),
		"an answer":        encodeFrame(wire.Header{Type: wire.Reply, Kind: wire.KindAdmin, ID: 1}),
		"an unknown kind":  encodeFrame(wire.Header{Type: wire.Request, Kind: 0x7fff, ID: 1}),
		"a notice on bulk": encodeFrame(wire.Header{Type: wire.Notice, Kind: wire.KindAdmin}),
	} {
		c := dialRaw(t, id, nets[1], protoBulk)
		c.Write(b)
		checkClosedByPeer(t, c)
		if t.Failed() {
			t.Fatal(name)
		}
	}
	mustCall(t, nets[0], nets[1])
}

func TestSlowSendersTimeOut(t *testing.T) {
	checkTimesOut := func(name string, send func(t *testing.T, from, to *Net) net.Conn) {
		t.Run(name, func(t *testing.T) {
			clocktest.Run(t, func(t *testing.T) {
				nets := newGroupInMemory(t, 2, func(_ int, opts *Options) {
					opts.Ping = 5 * time.Millisecond
					opts.FrameTime = 100 * time.Millisecond
					opts.Idle = 500 * time.Millisecond
					opts.Handshake = 300 * time.Millisecond
				})
				runNets(t, nets[1])
				c := send(t, nets[0], nets[1])
				defer c.Close()
				checkClosedByPeer(t, c)
			})
		})
	}

	frame, _, err := wire.Encode(nil, wire.Header{Type: wire.Request, Kind: wire.KindAdmin, ID: 1},
		textMessage(strings.Repeat("x", 1000)), wire.MessageSizeLimit{Fields: 1000})
	if err != nil {
		t.Fatal(err)
	}

	for name, cutAt := range map[string]int{"in the header": 1, "in the fields": 100, "between frames": len(frame)} {
		checkTimesOut(name, func(t *testing.T, from, to *Net) net.Conn {
			c := dialRaw(t, from.opts.Identity, to, protoControl)
			c.Write(frame[:cutAt])
			return c
		})
	}
	checkTimesOut("in the handshake", func(t *testing.T, from, to *Net) net.Conn {
		c, err := from.opts.Network.Dial(t.Context(), to.Addr())
		if err != nil {
			t.Fatal(err)
		}
		c.Write([]byte{22, 3, 1}) // the start of a TLS hello
		return c
	})
}

// A frame may take long as long as its bytes move.
func TestSlowFrameDoesNotTimeOutWhileBytesFlow(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		nets := newGroupInMemory(t, 2, func(_ int, opts *Options) {
			opts.Ping = 5 * time.Millisecond
			opts.FrameTime = 200 * time.Millisecond
		})
		runNets(t, nets[1])

		frame, _, err := wire.Encode(nil, wire.Header{Type: wire.Request, Kind: wire.KindAdmin, ID: 1},
			textMessage(strings.Repeat("x", 1000)), wire.MessageSizeLimit{Fields: 1000})
		if err != nil {
			t.Fatal(err)
		}

		c := dialRaw(t, nets[0].opts.Identity, nets[1], protoControl)
		for part := range slices.Chunk(frame, len(frame)/10) {
			time.Sleep(40 * time.Millisecond)
			if _, err := c.Write(part); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := c.Read(make([]byte, 1)); err != nil {
			t.Errorf("no answer: %v", err)
		}
	})
}

// A peer that does not read cannot make this side hold more replies than fit into the connection's queue, and one for
// each handler. No reply leaves, so the test counts those that are produced.
func TestSlowReadersUseLimitedMemory(t *testing.T) {
	const handlers, replyBytes = 4, 4 << 20
	nets := newGroup(t, 2, func(_ int, opts *Options) {
		opts.Handlers = handlers
		opts.Ping = 5 * time.Millisecond
		opts.FrameTime = 200 * time.Millisecond
	})

	reply := make([]byte, replyBytes)
	var heldBytes atomic.Int64
	nets[1].Serve(wire.KindBlock, wire.KindBlock,
		func(ctx context.Context, _ cluster.PeerID, _ wire.Kind, _ wire.UndecodedMessage) (wire.Message, error) {
			if ctx.Err() == nil { // a closed connection drops its replies
				heldBytes.Add(replyBytes)
			}
			return blobMessage{reply}, nil
		})
	runNets(t, nets[1])

	c := dialRaw(t, nets[0].opts.Identity, nets[1], protoBulk)
	mustPing(t, c) // after the answer the connection is registered, so its absence means that it was closed
	for i := range 100 {
		b, _, _ := wire.Encode(nil, wire.Header{Type: wire.Request, Kind: wire.KindBlock, ID: uint64(i)}, nil,
			wire.MessageSizeLimit{})
		if _, err := c.Write(b); err != nil {
			break
		}
	}
	eventually(t, "the connection is given up", func() bool {
		nets[1].mu.Lock()
		defer nets[1].mu.Unlock()
		return len(nets[1].conns) == 0
	})

	const socketBytes = 48 << 20 // more than the kernel buffers on both sides
	const limit = sendQueueBytes + handlers*replyBytes + socketBytes
	if got := heldBytes.Load(); got == 0 || got > limit {
		t.Errorf("replies of %d bytes were produced, want 1 to %d", got, limit)
	}
}

func TestConnectionsOfOnePeerAreLimited(t *testing.T) {
	nets := newGroup(t, 2, nil)
	runNets(t, nets[1])

	var conns []*tls.Conn
	for range connsPerPeer + 3 {
		c := dialRaw(t, nets[0].opts.Identity, nets[1], protoBulk)
		mustPing(t, c) // after the answer the connection is registered, in this order
		conns = append(conns, c)
	}

	for _, c := range conns[:3] {
		checkClosedByPeer(t, c)
	}
	for _, c := range conns[3:] {
		mustPing(t, c)
	}
}

// Members can connect however many connections are stuck in their handshakes, because the oldest are closed.
func TestStuckHandshakesDoNotBlockMembers(t *testing.T) {
	nets := newGroup(t, 2, func(_ int, opts *Options) { opts.Handshake = time.Hour })
	nets[1].Serve(wire.KindAdmin, wire.KindAdmin, emptyHandler)
	runNets(t, nets...)

	var conns []net.Conn
	for range unidentifiedPerAddr + 3 {
		c, err := net.Dial("tcp", nets[1].Addr())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		conns = append(conns, c)
	}

	for _, c := range conns[:3] {
		checkClosedByPeer(t, c)
	}
	mustCall(t, nets[0], nets[1])
	nets[1].mu.Lock()
	defer nets[1].mu.Unlock()
	if n := len(nets[1].unidentified); n > unidentifiedPerAddr {
		t.Errorf("%d strangers", n)
	}
}

// One address cannot displace the connections of others, and the total is limited.
func TestUnidentifiedConnsAreClosedFairly(t *testing.T) {
	var conns unidentifiedConns
	var quiet []*unidentifiedConn
	for i := range 10 {
		conn := &unidentifiedConn{host: fmt.Sprint("quiet ", i)}
		quiet = append(quiet, conn)
		conns.add(conn)
	}

	for i := range 10 * unidentifiedMax {
		conns.add(&unidentifiedConn{host: fmt.Sprint("loud ", i%7)})
		if len(conns) > unidentifiedMax || conns.count("loud 3") > unidentifiedPerAddr {
			t.Fatalf("%d strangers, %d of one", len(conns), conns.count("loud 3"))
		}
	}

	for _, conn := range quiet {
		if conns.oldest(conn.host) != conn {
			t.Errorf("%s was pushed out", conn.host)
		}
		conns.remove(conn)
		conns.remove(conn)
	}
	if len(conns) != unidentifiedMax-len(quiet) {
		t.Errorf("%d left", len(conns))
	}
}
