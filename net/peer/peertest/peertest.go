// Package peertest is the contract suite of peer.Transport. Every transport passes it: the TLS one of net/peer and
// the in-memory one of net/simnet.
package peertest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/peer"
	"dfs/net/wire"
)

// Member is one transport of a group.
type Member struct {
	ID cluster.PeerID
	peer.Transport
	Ready func() // returns once this member can call the others; nil if it can as soon as all run
}

// TransportFactory returns n transports that can reach each other once they run. The suite calls Serve and Run on them.
type TransportFactory func(t *testing.T, n int) []Member

// waitTimeout limits every wait of the suite; no step should take that long.
const waitTimeout = 20 * time.Second

// Run runs the whole contract suite.
func Run(t *testing.T, factory TransportFactory) {
	for name, test := range map[string]func(*testing.T, TransportFactory){
		"Call":              testCall,
		"CallSelf":          testCallSelf,
		"Errors":            testErrors,
		"Payloads":          testPayloads,
		"TooBig":            testTooBig,
		"Concurrent":        testConcurrent,
		"OutOfOrder":        testOutOfOrder,
		"Notices":           testNotices,
		"Cancel":            testCancel,
		"Deadline":          testDeadline,
		"HandlersDeadline":  testHandlersDeadline,
		"UnknownPeer":       testUnknownPeer,
		"UnservedKind":      testUnservedKind,
		"StoppedPeer":       testStoppedPeer,
		"StoppedCaller":     testStoppedCaller,
		"RunEndsHandlers":   testRunEndsHandlers,
		"WrongReply":        testWrongReply,
		"PayloadIsReusable": testPayloadIsReusable,
	} {
		t.Run(name, func(t *testing.T) { test(t, factory) })
	}
}

// transportGroup is a set of running transports with the suite's handlers.
type transportGroup struct {
	*testing.T
	members []Member
	stop    []func() // ends one member and waits for its Run

	handlerStarted chan struct{} // gets a value when a "block" handler has started
	handlerEnded   chan error    // gets a "block" handler's context error
	release        chan struct{} // closing it makes "wait" handlers answer

	mu            sync.Mutex
	notices       []uint64
	noticeArrived chan struct{}
}

func startGroup(t *testing.T, factory TransportFactory, n int) *transportGroup {
	g := &transportGroup{
		T:              t,
		members:        factory(t, n),
		handlerStarted: make(chan struct{}, 1000),
		handlerEnded:   make(chan error, 1000),
		release:        make(chan struct{}),
		noticeArrived:  make(chan struct{}, 1),
	}

	for _, m := range g.members {
		m.Serve(kindText, kindTextLast, g.handleText)
		m.Serve(kindBlob, kindBlobLast, g.handleBlob)
		ctx, cancel := context.WithCancel(context.Background())
		done := make(chan error, 1)
		go func() { done <- m.Run(ctx) }()
		stop := sync.OnceFunc(func() {
			cancel()
			select {
			case <-done:
			case <-time.After(waitTimeout):
				t.Error("Run did not return")
			}
		})
		g.stop = append(g.stop, stop)
		t.Cleanup(stop)
	}

	for _, m := range g.members {
		if m.Ready != nil {
			m.Ready()
		}
	}
	return g
}

func (g *transportGroup) handleText(
	ctx context.Context, from cluster.PeerID, kind wire.Kind, body wire.UndecodedMessage,
) (wire.Message, error) {
	var m TextMessage
	if err := body.DecodeInto(&m); err != nil {
		return nil, err
	}

	verb, rest, _ := strings.Cut(m.Verb, " ")
	switch verb {
	case "double":
		return &TextMessage{Verb: from.String(), N: 2 * m.N}, nil
	case "nothing":
		return nil, nil
	case "fail":
		return nil, fault.New("suite", fault.Kind(m.N), "%s", rest)
	case "block":
		g.handlerStarted <- struct{}{}
		<-ctx.Done()
		g.handlerEnded <- ctx.Err()
		return nil, ctx.Err()
	case "wait":
		g.handlerStarted <- struct{}{}
		select {
		case <-g.release:
			return &m, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	case "deadline":
		remaining := time.Duration(0)
		if deadline, ok := ctx.Deadline(); ok {
			remaining = time.Until(deadline)
		}
		return &TextMessage{N: uint64(max(remaining, 0))}, nil
	case "blob":
		return &BlobMessage{}, nil
	case "notice":
		g.mu.Lock()
		g.notices = append(g.notices, m.N)
		g.mu.Unlock()
		clock.Wake(g.noticeArrived)
		return nil, nil
	}
	return nil, fault.New("suite", fault.Unsupported, "%s", m.Verb)
}

func (g *transportGroup) handleBlob(
	ctx context.Context, from cluster.PeerID, kind wire.Kind, body wire.UndecodedMessage,
) (wire.Message, error) {
	var m BlobMessage
	if err := body.DecodeInto(&m); err != nil {
		return nil, err
	}
	p := m.Parts[0]
	if m.Name == "huge" {
		p = make([]byte, 64<<20)
	}
	return &BlobMessage{Name: m.Name + "!", Parts: [][]byte{p[:len(p)/3], p[len(p)/3:]}}, nil
}

func (g *transportGroup) ctx() context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	g.Cleanup(cancel)
	return ctx
}

func (g *transportGroup) call(from, to int, verb string, n uint64) (TextMessage, error) {
	var reply TextMessage
	err := g.members[from].Call(g.ctx(), g.members[to].ID, &TextMessage{Verb: verb, N: n}, &reply)
	return reply, err
}

// mustCall calls to from from, which also establishes the link.
func (g *transportGroup) mustCall(from, to int) {
	g.Helper()
	if r, err := g.call(from, to, "double", 21); err != nil || r.N != 42 || r.Verb != g.members[from].ID.String() {
		g.Fatalf("double 21 from %d to %d: %+v, %v", from, to, r, err)
	}
}

func (g *transportGroup) await(event string, c <-chan struct{}) {
	g.Helper()
	select {
	case <-c:
	case <-time.After(waitTimeout):
		g.Fatalf("%s: did not happen", event)
	}
}

func testCall(t *testing.T, factory TransportFactory) {
	g := startGroup(t, factory, 3)
	for from := range g.members {
		for to := range g.members {
			g.mustCall(from, to)
		}
	}
	if err := g.members[0].Call(context.Background(), g.members[1].ID, &TextMessage{Verb: "nothing"}, nil); err != nil {
		t.Errorf("an empty reply and no deadline: %v", err)
	}
}

func testCallSelf(t *testing.T, factory TransportFactory) {
	g := startGroup(t, factory, 1)
	g.mustCall(0, 0)

	sent := []byte("payload")
	var got BlobMessage
	if err := g.members[0].Call(g.ctx(), g.members[0].ID, &BlobMessage{Name: "x", Parts: [][]byte{sent}},
		&got); err != nil {
		t.Fatal(err)
	}
	if string(got.Parts[0]) != "payload" || got.Name != "x!" || &got.Parts[0][0] == &sent[0] {
		t.Errorf("%+v: want a copy of what was sent", got)
	}

	if _, err := g.call(0, 0, "fail gone", uint64(fault.Stale)); !errors.Is(err, fault.Stale) {
		t.Errorf("%v, want Stale", err)
	}
}

func testErrors(t *testing.T, factory TransportFactory) {
	g := startGroup(t, factory, 2)
	for k := fault.Other; k <= fault.Damaged; k++ {
		_, err := g.call(0, 1, "fail because of this", uint64(k))
		if !errors.Is(err, k) || !strings.Contains(err.Error(), "because of this") {
			t.Errorf("%v arrived as %v", k, err)
		}
	}
	g.mustCall(0, 1)
}

func testPayloads(t *testing.T, factory TransportFactory) {
	g := startGroup(t, factory, 2)
	for _, n := range []int{0, 1, 511, 512, 16<<10 - 1, 16 << 10, 16<<10 + 1, 64<<10 + 1, 1 << 20, 4 << 20} {
		p := bytes.Repeat([]byte("0123456789abcdef."), n/17+1)[:n]
		var got BlobMessage
		if err := g.members[0].Call(g.ctx(), g.members[1].ID,
			&BlobMessage{Name: "b", Parts: [][]byte{p[:n/2], nil, p[n/2:]}},
			&got); err != nil {
			t.Fatalf("%d bytes: %v", n, err)
		}
		if !bytes.Equal(got.Parts[0], p) || got.Name != "b!" {
			t.Errorf("%d bytes came back as %d others", n, len(got.Parts[0]))
		}
	}
}

func testTooBig(t *testing.T, factory TransportFactory) {
	g := startGroup(t, factory, 2)
	g.mustCall(0, 1)
	err := g.members[0].Call(g.ctx(), g.members[1].ID, &BlobMessage{Parts: [][]byte{oversizedPayload()}},
		&BlobMessage{})
	if !errors.Is(err, fault.TooBig) {
		t.Errorf("request: %v, want TooBig", err)
	}
	err = g.members[0].Call(g.ctx(), g.members[1].ID, &BlobMessage{Name: "huge", Parts: [][]byte{nil}}, &BlobMessage{})
	if !errors.Is(err, fault.TooBig) {
		t.Errorf("reply: %v, want TooBig", err)
	}
	g.mustCall(0, 1)
}

func oversizedPayload() []byte { return make([]byte, 64<<20) }

func testConcurrent(t *testing.T, factory TransportFactory) {
	g := startGroup(t, factory, 3)
	var wg sync.WaitGroup
	for worker := range 24 {
		wg.Go(func() {
			from, to := worker%3, worker/3%3
			for i := range 50 {
				n := uint64(worker*1000 + i)
				if i%10 == 0 {
					p := bytes.Repeat([]byte{byte(n)}, 30_000+i)
					var got BlobMessage
					if err := g.members[from].Call(g.ctx(), g.members[to].ID,
						&BlobMessage{Name: fmt.Sprint(n), Parts: [][]byte{p}},
						&got); err != nil || got.Name != fmt.Sprint(n)+"!" || !bytes.Equal(got.Parts[0], p) {
						t.Errorf("worker %d: blob %d: %v", worker, n, err)
					}
					continue
				}
				if r, err := g.call(from, to, "double", n); err != nil || r.N != 2*n {
					t.Errorf("worker %d: %d doubled is %d, %v", worker, n, r.N, err)
				}
			}
		})
	}
	wg.Wait()
}

func testOutOfOrder(t *testing.T, factory TransportFactory) {
	g := startGroup(t, factory, 2)
	slowErrs := make(chan error, 20)
	for range 20 {
		go func() {
			_, err := g.call(0, 1, "wait", 0)
			slowErrs <- err
		}()
	}
	for range 20 {
		g.await("the slow handlers begin", g.handlerStarted)
	}

	g.mustCall(0, 1)
	close(g.release)
	for range 20 {
		if err := <-slowErrs; err != nil {
			t.Error(err)
		}
	}
}

// testNotices never has more notices in flight than any transport's queue must hold, so none may be lost. It checks
// their order and number.
func testNotices(t *testing.T, factory TransportFactory) {
	g := startGroup(t, factory, 2)
	g.mustCall(0, 1)

	const batches, batch = 20, 50
	sent := uint64(0)
	for range batches {
		for range batch {
			sent++
			g.members[0].Send(g.members[1].ID, &TextMessage{Verb: "notice", N: sent})
		}
		for {
			g.mu.Lock()
			n := uint64(len(g.notices))
			g.mu.Unlock()
			if n >= sent {
				break
			}
			g.await(fmt.Sprintf("notice %d of %d", n, sent), g.noticeArrived)
		}
	}

	for i, n := range g.notices {
		if n != uint64(i+1) {
			t.Fatalf("notice %d came in place %d", n, i+1)
		}
	}
}

func testCancel(t *testing.T, factory TransportFactory) {
	g := startGroup(t, factory, 2)
	g.mustCall(0, 1)

	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- g.members[0].Call(ctx, g.members[1].ID, &TextMessage{Verb: "block"}, &TextMessage{}) }()
	g.await("the handler begins", g.handlerStarted)
	cancel()
	if err := <-done; !errors.Is(err, fault.Canceled) {
		t.Errorf("%v, want Canceled", err)
	}

	select {
	case <-g.handlerEnded:
	case <-time.After(waitTimeout):
		t.Error("the handler's context did not end")
	}
	g.mustCall(0, 1)

	canceled, cancel := context.WithCancel(context.Background())
	cancel()
	if err := g.members[0].Call(canceled, g.members[1].ID, &TextMessage{Verb: "double"}, nil); !errors.Is(err,
		fault.Canceled) {
		t.Errorf("with a context that had ended: %v, want Canceled", err)
	}
}

func testDeadline(t *testing.T, factory TransportFactory) {
	g := startGroup(t, factory, 2)
	g.mustCall(0, 1)
	for _, to := range g.members {
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Millisecond)
		if err := g.members[0].Call(ctx, to.ID, &TextMessage{Verb: "block"}, &TextMessage{}); !errors.Is(err,
			fault.Timeout) {
			t.Errorf("%v, want Timeout", err)
		}
		cancel()
		select {
		case <-g.handlerEnded:
		case <-time.After(waitTimeout):
			t.Error("the handler's context did not end")
		}
	}
}

func testHandlersDeadline(t *testing.T, factory TransportFactory) {
	g := startGroup(t, factory, 2)
	ctx, cancel := context.WithTimeout(context.Background(), time.Hour)
	defer cancel()
	for _, to := range g.members {
		var reply TextMessage
		if err := g.members[0].Call(ctx, to.ID, &TextMessage{Verb: "deadline"}, &reply); err != nil {
			t.Fatal(err)
		}
		if d := time.Duration(reply.N); d < 50*time.Minute || d > time.Hour {
			t.Errorf("the handler was given %v of an hour", d)
		}
		if err := g.members[0].Call(context.Background(), to.ID, &TextMessage{Verb: "deadline"}, &reply); err != nil ||
			reply.N == 0 {
			t.Errorf("the handler was given no time limit by default: %d, %v", reply.N, err)
		}
	}
}

func testUnknownPeer(t *testing.T, factory TransportFactory) {
	g := startGroup(t, factory, 1)
	stranger := cluster.PeerID{1, 2, 3}
	if err := g.members[0].Call(g.ctx(), stranger, &TextMessage{}, nil); !errors.Is(err, fault.Unreachable) {
		t.Errorf("%v, want Unreachable", err)
	}
	g.members[0].Send(stranger, &TextMessage{Verb: "notice"})
	if rtt := g.members[0].RTT(stranger); rtt != 0 {
		t.Errorf("RTT of a stranger: %v", rtt)
	}
}

func testUnservedKind(t *testing.T, factory TransportFactory) {
	g := startGroup(t, factory, 2)
	for _, to := range g.members {
		if err := g.members[0].Call(g.ctx(), to.ID, &unservedMessage{}, nil); !errors.Is(err, fault.Unsupported) {
			t.Errorf("%v, want Unsupported", err)
		}
	}
	g.mustCall(0, 1)
}

type unservedMessage struct{ TextMessage }

func (*unservedMessage) Kind() wire.Kind        { return wire.KindAdmin }
func (*unservedMessage) Append(b []byte) []byte { return b }

func testStoppedPeer(t *testing.T, factory TransportFactory) {
	g := startGroup(t, factory, 2)
	g.mustCall(0, 1)

	done := make(chan error, 1)
	go func() {
		_, err := g.call(0, 1, "block", 0)
		done <- err
	}()
	g.await("the handler begins", g.handlerStarted)
	g.stop[1]()
	// The handler may still have sent the error of its context.
	if err := <-done; err == nil || errors.Is(err, fault.Timeout) {
		t.Errorf("call in flight: %v, want an error at once", err)
	}

	for range 3 {
		if _, err := g.call(0, 1, "double", 0); !errors.Is(err, fault.Unreachable) {
			t.Errorf("%v, want Unreachable", err)
		}
	}
	g.members[0].Send(g.members[1].ID, &TextMessage{Verb: "notice"})
}

func testStoppedCaller(t *testing.T, factory TransportFactory) {
	g := startGroup(t, factory, 2)
	g.mustCall(0, 1)

	done := make(chan error, 1)
	go func() {
		_, err := g.call(0, 1, "block", 0)
		done <- err
	}()
	g.await("the handler begins", g.handlerStarted)
	g.stop[0]()
	if err := <-done; err == nil {
		t.Error("a call outlived its transport")
	}

	select {
	case <-g.handlerEnded:
	case <-time.After(waitTimeout):
		t.Error("the handler's context did not end with the link")
	}
	if _, err := g.call(0, 1, "double", 0); err == nil {
		t.Error("a call was made on a stopped transport")
	}
	g.members[0].Send(g.members[1].ID, &TextMessage{Verb: "notice"})
}

func testRunEndsHandlers(t *testing.T, factory TransportFactory) {
	g := startGroup(t, factory, 2)
	go g.call(0, 1, "block", 0)
	g.await("the handler begins", g.handlerStarted)
	g.stop[1]()
	select {
	case <-g.handlerEnded:
	default:
		t.Error("Run returned before its handlers")
	}
}

func testWrongReply(t *testing.T, factory TransportFactory) {
	g := startGroup(t, factory, 2)
	for _, to := range g.members {
		if err := g.members[0].Call(g.ctx(), to.ID, &TextMessage{Verb: "blob"}, &TextMessage{}); !errors.Is(err,
			fault.Invalid) {
			t.Errorf("a reply of another kind: %v, want Invalid", err)
		}
	}
}

// testPayloadIsReusable cancels calls at different moments and overwrites their payloads. With the race detector it
// proves that no payload is read after Call has returned.
func testPayloadIsReusable(t *testing.T, factory TransportFactory) {
	g := startGroup(t, factory, 2)
	p := make([]byte, 4<<20)
	for i := range 8 {
		ctx, cancel := context.WithTimeout(context.Background(), time.Duration(i*i)*200*time.Microsecond)
		g.members[0].Call(ctx, g.members[1].ID, &BlobMessage{Name: "b", Parts: [][]byte{p}}, &BlobMessage{})
		cancel()
		for j := 0; j < len(p); j += 4096 {
			p[j]++
		}
	}
	// However a cancelled transfer ended, a later call must succeed within waitTimeout.
	for deadline := time.Now().Add(waitTimeout); ; {
		if _, err := g.call(0, 1, "double", 1); err == nil || time.Now().After(deadline) {
			if err != nil {
				t.Error(err)
			}
			return
		}
	}
}
