package peer

import (
	"bytes"
	"cmp"
	"context"
	"math"
	"time"

	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/latency"
	"dfs/net/progress"
	"dfs/net/wire"
)

// Call sends req and waits for the answer. Messages of block kinds or of wire.KindPlaneBulk, and those with a payload,
// use a bulk connection, but few bytes do not wait for its dial.
// A call made before Run waits for Run.
func (n *Net) Call(ctx context.Context, to cluster.PeerID, req, reply wire.Message) error {
	deadline, ok := ctx.Deadline() // of the handler
	if !ok {
		limit := latency.ScaleTimeout(n.opts.CallTimeout, n.effectiveDelay(n.Delay(to)))
		withLimit := progress.WithIdleTimeout
		deadline = time.Now().Add(limit)
		if to == n.self {
			withLimit = context.WithTimeout
		}
		var cancel context.CancelFunc
		ctx, cancel = withLimit(ctx, limit)
		defer cancel()
	}

	if ctx.Err() != nil {
		return contextError(ctx)
	}
	select {
	case <-n.runStarted:
	case <-ctx.Done():
		return contextError(ctx)
	}

	var result callResult
	if to == n.self {
		result = n.callSelf(ctx, req)
	} else {
		result = n.link(to).roundTrip(ctx, req, deadline)
	}

	switch {
	case result.err != nil:
		return result.err
	case reply == nil:
		return nil
	case result.kind != reply.Kind():
		return fault.New("call", fault.Invalid, "answer of kind %v where %v was expected", result.kind, reply.Kind())
	}
	return result.body.DecodeInto(reply)
}

// roundTrip sends a request on one of the connections and waits for the answer.
func (p *outboundConnPool) roundTrip(ctx context.Context, req wire.Message, deadline time.Time) (result callResult) {
	bulk := isBulk(req)
	began := time.Now()
	p.usedSinceTick.Store(true)
	p.activeCalls.Add(1)
	defer p.activeCalls.Add(-1)

	payload := payloadBytes(req)
	p.payloadBytes.Add(payload)
	defer p.payloadBytes.Add(-payload)
	if w, ok := req.(UploadAwaitingRequest); ok {
		p.requestBytes.Add(w.AwaitedBytes())
		defer p.requestBytes.Add(-w.AwaitedBytes())
	}

	// A retired connection refuses a call before it is sent, so the call can safely go to its successor.
	for retry := true; retry; retry = result.err == errConnRetired {
		result = p.roundTripOnce(ctx, req, bulk, deadline)
	}
	if bulk {
		p.control.net.counters.forPeer(p.control.peer).recordRequest(time.Since(began), result.err)
	}
	return result
}

func (p *outboundConnPool) roundTripOnce(
	ctx context.Context, req wire.Message, bulk bool, deadline time.Time,
) callResult {
	if bulk {
		if c := p.expressConnFor(ctx, req); c != nil {
			return c.roundTrip(ctx, req, deadline)
		}
		if c := p.liveConnFor(req); c != nil {
			return c.roundTrip(ctx, req, deadline)
		}
	}
	c, err := p.pickSlot(bulk).get(ctx)
	if err != nil {
		return callResult{err: err}
	}
	if bulk { // large requests may have waited for the same dial
		c = cmp.Or(p.expressConnFor(ctx, req), c)
	}
	return c.roundTrip(ctx, req, deadline)
}

// Send sends notices on the control connection, at once if no frame waits before them. It drops them when the
// connection's queue is full, or when there is no connection yet; it starts a dial then.
func (n *Net) Send(to cluster.PeerID, msgs ...wire.Message) {
	if to == n.self {
		for _, m := range msgs {
			n.sendSelf(wire.Header{Type: wire.Notice, Kind: m.Kind()}, m)
		}
		return
	}

	l := n.link(to)
	if len(msgs) > 0 {
		l.usedSinceTick.Store(true)
	}
	c := l.control.peek()
	if c == nil {
		return
	}

	var batch *outgoingFrame // small notices that are sent together
	flush := func() {
		if batch != nil && !c.trySend(batch) {
			n.opts.Log.Debug("notice dropped", "peer", to.Short(), "kind", batch.header.Kind)
		}
		batch = nil
	}

	for _, m := range msgs {
		h := wire.Header{Type: wire.Notice, Kind: m.Kind()}
		frame, err := n.encodeAfter(batch, h, m)
		if err != nil {
			n.opts.Log.Error("notice dropped", "peer", to.Short(), "err", err)
			continue
		}

		// Send returns before the frame is written, so the frame needs its own copy of the payload.
		if len(frame.payload) > 0 {
			frame.payload = [][]byte{bytes.Join(frame.payload, nil)}
		}
		batch = frame
		if len(frame.payload) > 0 || frame.bytes > inlineSendMax {
			flush()
		}
	}
	flush()
}

func isBulk(m wire.Message) bool {
	if k := m.Kind(); (k >= wire.KindBlock && k < wire.KindRecall) || k == wire.KindPlaneBulk {
		return true
	}
	b, ok := m.(wire.BulkMessage)
	return ok && len(b.Payload()) > 0
}

// beginCall registers a call. Unless it fails, endCall must follow.
func (c *conn) beginCall(ctx context.Context, done chan callResult) (id uint64, err error) {
	c.mu.Lock()
	if held := c.callsResumed; held != nil {
		c.mu.Unlock()
		if !clock.Await(ctx, held) {
			return 0, contextError(ctx)
		}
		c.mu.Lock()
	}
	defer c.mu.Unlock()
	switch {
	case c.retireCause != nil && c.wasReplaced():
		return 0, errConnRetired
	case c.calls == nil:
		return 0, c.brokenCallError(context.Cause(c.ctx))
	}
	c.lastID++
	c.activeCalls++
	c.calls[c.lastID] = call{ctx, done}
	return c.lastID, nil
}

func (c *conn) endCall(id uint64) {
	c.mu.Lock()
	delete(c.calls, id)
	c.activeCalls--
	c.unlockAndCloseIfIdle()
}

// roundTrip sends a request on this connection and waits for the answer.
func (c *conn) roundTrip(ctx context.Context, req wire.Message, deadline time.Time) callResult {
	done := make(chan callResult, 1)
	id, err := c.beginCall(ctx, done)
	if err != nil {
		return callResult{err: err}
	}
	defer c.endCall(id)

	frame, err := c.net.encode(wire.Header{Type: wire.Request, Kind: req.Kind(), ID: id, Wait: millisUntil(deadline)},
		req)
	if err == nil {
		c.link.requestBytes.Add(frame.bytes)
		defer c.link.requestBytes.Add(-frame.bytes)
		err = c.send(ctx, frame)
	}
	if err != nil {
		return callResult{err: err}
	}

	select {
	case result := <-done:
		c.reclaimPayload(frame)
		if result.err == nil && c.bulk {
			progress.Report(ctx)
		}
		return result
	case <-ctx.Done():
	}

	// The caller has given up. The notice only saves the peer work, so it may be dropped.
	if cancel, err := c.net.encode(wire.Header{Type: wire.Notice, Kind: kindCancel, ID: id}, nil); err == nil {
		c.tryEnqueue(cancel)
	}
	c.reclaimPayload(frame)
	return callResult{err: contextError(ctx)}
}

// millisUntil returns the milliseconds left until the deadline, rounded up.
func millisUntil(deadline time.Time) uint32 {
	left := (time.Until(deadline) + time.Millisecond - 1) / time.Millisecond
	return uint32(min(max(left, 1), math.MaxUint32))
}

// contextError returns the error of a call whose context has ended.
func contextError(ctx context.Context) error {
	return fault.WrapKind("call", wire.FaultOf(ctx.Err()), ctx.Err())
}

// handle finds the handler for a request and calls it.
func (n *Net) handle(ctx context.Context, from cluster.PeerID, r receivedNotice) (wire.Message, error) {
	if r.kind == kindRelayQuery {
		return n.answerRelayQuery(r.body)
	}
	h := n.handler(r.kind)
	if h == nil {
		return nil, unservedError(r.kind)
	}
	return h(ctx, from, r.kind, r.body)
}

// handleNotice handles a notice. It can only log an error, because the sender does not wait for an answer.
func (n *Net) handleNotice(ctx context.Context, from cluster.PeerID, r receivedNotice) {
	if _, err := n.handle(ctx, from, r); err != nil {
		n.opts.Log.Debug("notice failed", "peer", from.Short(), "kind", r.kind, "err", err)
	}
}
