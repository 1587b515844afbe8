package peer

import (
	"bytes"
	"context"

	"dfs/net/wire"
)

// callSelf is roundTrip for a call to this peer itself, without a network. The message is still encoded, checked
// against its limits and decoded, so that a call to self behaves like any other.
func (n *Net) callSelf(ctx context.Context, req wire.Message) callResult {
	if _, err := n.runContext(); err != nil {
		return callResult{err: err}
	}
	frame, err := n.encode(wire.Header{Type: wire.Request, Kind: req.Kind()}, req)
	if err != nil {
		return callResult{err: err}
	}

	received := frame.asReceived(req.Kind())
	done := make(chan callResult, 1)
	if !n.spawn(func() { done <- n.serveSelfCall(ctx, received) }) {
		_, err := n.runContext()
		return callResult{err: err}
	}
	select {
	case a := <-done:
		return a
	case <-ctx.Done():
	}
	return callResult{err: contextError(ctx)}
}

// serveSelfCall is serveRequest for a call to self.
func (n *Net) serveSelfCall(ctx context.Context, req receivedNotice) callResult {
	runCtx, err := n.runContext()
	if err != nil {
		return callResult{err: err}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(runCtx, cancel)
	defer stop()

	reply, err := n.handle(ctx, n.self, req)
	answer, err := n.encodeAnswer(wire.Header{Kind: req.kind}, reply, err)
	if err != nil {
		return callResult{err: err}
	}

	if answer.header.Type == wire.Failure {
		var failure wire.ErrorReply
		if err := failure.Decode(answer.encoded[wire.HeaderBytes:]); err != nil {
			return callResult{err: err}
		}
		return callResult{err: failure.Err}
	}
	received := answer.asReceived(answer.header.Kind)
	return callResult{kind: received.kind, body: received.body}
}

// asReceived returns the message as another peer would receive it, with a copy of the payload.
func (o *outgoingFrame) asReceived(kind wire.Kind) receivedNotice {
	return receivedNotice{
		kind: kind,
		body: wire.UndecodedMessage{Fields: o.encoded[wire.HeaderBytes:], Payload: bytes.Join(o.payload, nil)},
	}
}

// sendSelf queues a notice to self, or drops it when the queue is full.
func (n *Net) sendSelf(h wire.Header, m wire.Message) {
	frame, err := n.encode(h, m)
	if err != nil {
		n.opts.Log.Error("notice dropped", "err", err)
		return
	}
	select {
	case n.selfNotices <- frame.asReceived(h.Kind):
	default:
		n.opts.Log.Debug("notice dropped", "kind", h.Kind)
	}
}

// serveSelf handles notices to self, in order.
func (n *Net) serveSelf(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case r := <-n.selfNotices:
			n.handleNotice(ctx, n.self, r)
		}
	}
}
