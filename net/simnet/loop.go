package simnet

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/peer"
	"dfs/net/wire"
)

const op = "call"

const (
	noticesMax         = 4096            // waiting at one endpoint from one sender; further ones are lost
	defaultCallTimeout = 5 * time.Second // deadline of a call whose context has none
)

// RealTimeNet is a network in real time. Safe for concurrent use.
type RealTimeNet struct {
	mu         sync.Mutex
	endpoints  map[cluster.PeerID]*Endpoint
	links      linkFaults
	conditions LinkConditions
	rng        *rand.Rand
}

// NewRealTimeNet returns a network without peers, delays or losses. The seed draws delays and losses.
func NewRealTimeNet(seed uint64) *RealTimeNet {
	return &RealTimeNet{
		endpoints: map[cluster.PeerID]*Endpoint{},
		links:     newLinkFaults(),
		rng:       rand.New(rand.NewPCG(seed, seed)),
	}
}

// NewEndpoint returns a new transport for the peer. It replaces an earlier endpoint of the same peer, which receives no
// more messages.
func (n *RealTimeNet) NewEndpoint(id cluster.PeerID) *Endpoint {
	endpoint := &Endpoint{net: n, id: id, inbox: map[cluster.PeerID]chan queuedNotice{}, started: make(chan struct{})}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.endpoints[id] = endpoint
	return endpoint
}

// SetConditions changes how all links treat messages from now on.
func (n *RealTimeNet) SetConditions(conditions LinkConditions) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.conditions = conditions
}

// Cut drops every message from one peer to another, until Heal.
func (n *RealTimeNet) Cut(from, to cluster.PeerID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.links.cut[directedPeerPair{from, to}] = true
}

// Isolate drops every message from and to a peer, until Heal.
func (n *RealTimeNet) Isolate(id cluster.PeerID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.links.down[id] = true
}

// Heal opens every link.
func (n *RealTimeNet) Heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.links = newLinkFaults()
}

// route decides whether a message arrives, where, and after which delay.
func (n *RealTimeNet) route(from, to cluster.PeerID) (dst *Endpoint, delay time.Duration, ok bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	dst = n.endpoints[to]
	if dst == nil || !n.links.isOpen(from, to) || (n.conditions.Loss > 0 && n.rng.Float64() < n.conditions.Loss) {
		return nil, 0, false
	}
	return dst, n.conditions.delay(n.rng), true
}

// Endpoint is one peer's transport on a RealTimeNet.
type Endpoint struct {
	net     *RealTimeNet
	id      cluster.PeerID
	routes  []handlerRoute // fixed once Run has started
	started chan struct{}

	mu    sync.Mutex
	ctx   context.Context // nil unless running
	wg    sync.WaitGroup
	inbox map[cluster.PeerID]chan queuedNotice
}

var _ peer.Transport = (*Endpoint)(nil)

type handlerRoute struct {
	lo, hi wire.Kind
	handle peer.Handler
}

type queuedNotice struct {
	deliverAt time.Time
	kind      wire.Kind
	body      wire.UndecodedMessage
}

// Serve implements peer.Transport.
func (e *Endpoint) Serve(lo, hi wire.Kind, h peer.Handler) {
	e.routes = append(e.routes, handlerRoute{lo, hi, h})
}

// RTT implements peer.Transport. It returns twice the mean delay.
func (e *Endpoint) RTT(cluster.PeerID) time.Duration {
	e.net.mu.Lock()
	defer e.net.mu.Unlock()
	return e.net.conditions.Min + e.net.conditions.Max
}

// Run implements peer.Transport. Notices that arrive before Run, and all messages after the end of ctx, are lost.
func (e *Endpoint) Run(ctx context.Context) error {
	e.mu.Lock()
	e.ctx = ctx
	e.mu.Unlock()
	close(e.started)
	<-ctx.Done()
	e.mu.Lock()
	e.ctx = nil
	e.mu.Unlock()
	e.wg.Wait()
	return nil
}

// spawn runs fn in a goroutine that Run waits for. It returns false if the endpoint is not running.
func (e *Endpoint) spawn(fn func(context.Context)) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.ctx == nil || e.ctx.Err() != nil {
		return false
	}
	e.wg.Add(1)
	ctx := e.ctx
	go func() {
		defer e.wg.Done()
		fn(ctx)
	}()
	return true
}

func (e *Endpoint) awaitRun(ctx context.Context) bool {
	select {
	case <-e.started:
		return true
	case <-ctx.Done():
		return false
	}
}

// runContext returns the context of Run, or nil if the endpoint is not running.
func (e *Endpoint) runContext() context.Context {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.ctx == nil || e.ctx.Err() != nil {
		return nil
	}
	return e.ctx
}

func (e *Endpoint) handler(kind wire.Kind) peer.Handler {
	for _, s := range e.routes {
		if s.lo <= kind && kind <= s.hi {
			return s.handle
		}
	}
	return nil
}

// Send implements peer.Transport.
func (e *Endpoint) Send(to cluster.PeerID, msgs ...wire.Message) {
	for _, m := range msgs {
		e.send(to, m)
	}
}

func (e *Endpoint) send(to cluster.PeerID, m wire.Message) {
	dst, delay, ok := e.net.route(e.id, to)
	if !ok || e.runContext() == nil {
		return
	}
	body := encode(m)
	if checkSize(m.Kind(), body) != nil {
		return
	}
	queue := dst.queueFrom(e.id)
	if queue == nil {
		return
	}
	select {
	case queue <- queuedNotice{time.Now().Add(delay), m.Kind(), body}:
	default:
	}
}

// queueFrom returns the queue for notices from one sender to e, or nil if e is not running.
func (e *Endpoint) queueFrom(from cluster.PeerID) chan queuedNotice {
	e.mu.Lock()
	queue, known := e.inbox[from]
	e.mu.Unlock()
	if known {
		return queue
	}
	queue = make(chan queuedNotice, noticesMax)
	ok := e.spawn(func(ctx context.Context) { e.deliverNotices(ctx, from, queue) })
	if !ok {
		return nil
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if first, known := e.inbox[from]; known { // a concurrent call made a queue first; this one stays empty
		return first
	}
	e.inbox[from] = queue
	return queue
}

func (e *Endpoint) deliverNotices(ctx context.Context, from cluster.PeerID, queue chan queuedNotice) {
	for {
		select {
		case <-ctx.Done():
			return
		case n := <-queue:
			if !clock.Sleep(ctx, time.Until(n.deliverAt)) {
				return
			}
			if handle := e.handler(n.kind); handle != nil {
				handle(ctx, from, n.kind, n.body)
			}
		}
	}
}

type callResult struct {
	kind wire.Kind
	body wire.UndecodedMessage
	err  error
}

// Call implements peer.Transport. It waits until Run has started on both ends.
func (e *Endpoint) Call(ctx context.Context, to cluster.PeerID, req, reply wire.Message) error {
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, defaultCallTimeout)
		defer cancel()
	}
	if !e.awaitRun(ctx) {
		return contextError(ctx)
	}

	callCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	runCtx := e.runContext()
	if runCtx == nil {
		return unreachableError(to)
	}
	defer context.AfterFunc(runCtx, cancel)()

	result := e.roundTrip(callCtx, to, req)
	switch {
	case ctx.Err() != nil:
		return contextError(ctx)
	case callCtx.Err() != nil: // this endpoint was stopped
		return unreachableError(to)
	case result.err != nil:
		return result.err
	case reply == nil:
		return nil
	case result.kind != reply.Kind():
		return fault.New(op, fault.Invalid, "answer of kind %v where %v was expected", result.kind, reply.Kind())
	}
	return result.body.DecodeInto(reply)
}

// roundTrip delivers a request and returns the answer.
func (e *Endpoint) roundTrip(ctx context.Context, to cluster.PeerID, req wire.Message) callResult {
	dst, delay, ok := e.net.route(e.id, to)
	if !ok || !dst.awaitRun(ctx) {
		return callResult{err: unreachableError(to)}
	}

	body := encode(req)
	if err := checkSize(req.Kind(), body); err != nil {
		return callResult{err: err}
	}
	if !clock.Sleep(ctx, delay) {
		return callResult{err: ctx.Err()}
	}

	answers := make(chan callResult, 1)
	ok = dst.spawn(func(runCtx context.Context) {
		deadline, _ := ctx.Deadline()
		handlerCtx, cancel := context.WithDeadline(runCtx, deadline)
		defer cancel()
		defer context.AfterFunc(ctx, cancel)()
		answers <- dst.serveRequest(handlerCtx, e.id, req.Kind(), body)
	})
	if !ok {
		return callResult{err: unreachableError(to)}
	}

	select {
	case <-ctx.Done():
		return callResult{err: ctx.Err()}
	case result := <-answers:
		// The answer takes the way back, and may be lost although the request was handled.
		if _, delay, ok = e.net.route(to, e.id); !ok || dst.runContext() == nil {
			return callResult{err: unreachableError(to)}
		}
		clock.Sleep(ctx, delay)
		return result
	}
}

func (e *Endpoint) serveRequest(
	ctx context.Context, from cluster.PeerID, kind wire.Kind, body wire.UndecodedMessage,
) callResult {
	handle := e.handler(kind)
	if handle == nil {
		return callResult{err: fault.New(op, fault.Unsupported, "kind %v", kind)}
	}
	m, err := handle(ctx, from, kind, body)
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return callResult{err: fault.WrapKind(op, fault.Timeout, err)}
	case err != nil:
		return callResult{err: fault.New(op, fault.KindOf(err), "%s", err)}
	}
	if m == nil {
		return callResult{kind: kind}
	}
	body = encode(m)
	return callResult{kind: m.Kind(), body: body, err: checkSize(m.Kind(), body)}
}

// checkSize returns fault.TooBig for a message that a real link would refuse.
func checkSize(kind wire.Kind, body wire.UndecodedMessage) error {
	limit := wire.DefaultLimits(kind)
	if len(body.Fields) > limit.Fields || len(body.Payload) > limit.Payload {
		return fault.New(op, fault.TooBig, "kind %v: %d+%d bytes", kind, len(body.Fields), len(body.Payload))
	}
	return nil
}

func unreachableError(to cluster.PeerID) error {
	return fault.New(op, fault.Unreachable, "%s", to.Short())
}

// contextError returns the fault for the way ctx ended.
func contextError(ctx context.Context) error {
	return fault.WrapKind(op, fault.KindOfContext(ctx), ctx.Err())
}
