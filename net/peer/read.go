package peer

import (
	"bufio"
	"cmp"
	"context"
	"io"
	"time"

	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/net/wire"
)

// readLoop receives frames until the connection ends, and returns the cause.
func (c *conn) readLoop() error {
	r := bufio.NewReaderSize(c.net.teeToRecord(c.tls), bufferBytes)
	frames := wire.NewFrameReader(r, c.net.opts.Limits)
	for {
		if r.Buffered() == 0 {
			c.readingSince.Store(0)
			if _, err := r.Peek(1); err != nil {
				return err
			}
		}

		c.readingSince.Store(c.net.clock())
		h, err := frames.Header()
		if err != nil {
			return err
		}

		switch {
		case h.Type == wire.Notice:
			err = c.readNotice(frames, h)
		case h.Type == wire.Request && !c.outbound:
			err = c.readRequest(frames, h)
		case h.Type != wire.Request && c.outbound:
			err = c.readAnswer(frames, h)
		default:
			err = fault.New("link", fault.Invalid, "%v from the wrong side", h.Type)
		}
		if err != nil {
			return err
		}
	}
}

// teeToRecord returns r, and copies all bytes read to Options.Record.
func (n *Net) teeToRecord(r io.Reader) io.Reader {
	if n.opts.Record == nil {
		return r
	}
	return io.TeeReader(r, n.opts.Record)
}

// readAnswer passes a reply to the call that waits for it, if there is still one.
func (c *conn) readAnswer(frames *wire.FrameReader, h wire.Header) error {
	c.link.answerBytes.Add(int64(h.Size()))
	body, err := frames.Body(h)
	c.link.answerBytes.Add(-int64(h.Size()))
	if err != nil {
		return err
	}

	result := callResult{kind: h.Kind, body: body}
	if h.Type == wire.Failure {
		var failure wire.ErrorReply
		if err := failure.Decode(body.Fields); err != nil {
			return err
		}
		result.err = failure.Err
	}

	if h.Kind == kindPing {
		if sent := c.pendingPingAt.Swap(0); sent != 0 && c.onPong != nil {
			c.lastPingRTT.Store(max(c.net.clock()-sent, 1))
			c.onPong(sent)
		}
		return nil
	}

	c.mu.Lock()
	call, ok := c.calls[h.ID]
	delete(c.calls, h.ID)
	c.mu.Unlock()
	if ok {
		call.done <- result // never blocks: it has room for one answer and gets only one
	}
	return nil
}

func (c *conn) readNotice(frames *wire.FrameReader, h wire.Header) error {
	body, err := frames.Body(h)
	if err != nil {
		return err
	}

	switch {
	case h.Kind == kindCancel && !c.outbound:
		c.mu.Lock()
		cancel := c.cancelByRequest[h.ID]
		c.mu.Unlock()
		if cancel != nil {
			cancel()
		}
	case h.Kind == kindOtherEpoch && c.outbound:
		return c.net.handleOtherEpoch(c.peer, body)
	case h.Kind == kindGreeting && c.net.compatChecker != nil:
		return c.handleGreeting(body.Fields)
	case h.Kind == kindDialBack && c.outbound:
		var m dialBackRequest
		if err := body.DecodeInto(&m); err != nil {
			return err
		}
		c.net.handleDialBack(c, m)
	case h.Kind == kindPacket && !c.outbound && c.net.onPacket != nil:
		c.net.onPacket(c.peer, body.Fields)
	case h.Kind == kindBusy:
		c.readReceipt(h.ID)
	case h.Kind < wire.KindJoin: // a kind of a newer version: its arrival alone shows that the peer is alive
	case c.outbound || c.bulk:
		return fault.New("link", fault.Invalid, "notice on the wrong connection")
	default:
		c.dispatchNotice(receivedNotice{kind: h.Kind, body: body})
	}
	return nil
}

// dispatchNotice handles a notice at once if its kind is handled inline and no other notice waits. Otherwise it queues
// the notice, or drops it when the queue is full.
func (c *conn) dispatchNotice(notice receivedNotice) {
	// Handling it here while others wait would change the order of the sender's notices.
	if c.net.isInline(notice.kind) && c.pendingNotices.Load() == 0 && c.prevNoticesHandled() {
		c.net.handleNotice(c.ctx, c.peer, notice)
		return
	}
	if !c.noticeRoom.TryAcquire(notice.bytes()) {
		c.net.opts.Log.Debug("notice dropped", "peer", c.peer.Short(), "kind", notice.kind)
		return
	}

	c.pendingNotices.Add(1)
	select {
	case c.notices <- notice:
	default:
		c.pendingNotices.Add(-1)
		c.noticeRoom.Release(notice.bytes())
		c.net.opts.Log.Debug("notice dropped", "peer", c.peer.Short(), "kind", notice.kind)
	}
}

// prevNoticesHandled reports whether all notices of the sender's previous connection are handled.
func (c *conn) prevNoticesHandled() bool {
	return c.prevNoticesDone == nil || clock.IsClosed(c.prevNoticesDone)
}

// handleNotices handles notices one by one, after those of the sender's previous connection.
func (c *conn) handleNotices() {
	if c.prevNoticesDone != nil {
		<-c.prevNoticesDone
	}
	for {
		select {
		case <-c.ctx.Done():
			return
		case notice := <-c.notices:
			c.net.handleNotice(c.ctx, c.peer, notice)
			c.pendingNotices.Add(-1)
			c.noticeRoom.Release(notice.bytes())
		}
	}
}

// readRequest reads a request and starts its handler. It first waits until another handler may run.
func (c *conn) readRequest(frames *wire.FrameReader, h wire.Header) error {
	if h.Kind == kindPing {
		if _, err := frames.Body(h); err != nil {
			return err
		}
		return c.answerPing(h.ID)
	}

	bytes := int64(h.Fields + h.Payload)
	if err := c.acquireHandlerSlot(bytes); err != nil {
		return err
	}

	body, err := frames.Body(h)
	if err != nil {
		c.releaseHandlerSlot(bytes)
		return err
	}
	if !c.net.spawn(func() { c.serveRequest(h, body, bytes) }) {
		c.releaseHandlerSlot(bytes)
		return fault.New("link", fault.Closed, "transport stopped")
	}
	return nil
}

// answerPing answers a ping. One answer may wait for room without the reader, which has receipts to read meanwhile.
func (c *conn) answerPing(id uint64) error {
	pong, err := c.net.encode(wire.Header{Type: wire.Reply, Kind: kindPing, ID: id}, nil)
	if err != nil || c.trySend(pong) {
		return err
	}
	if c.pongPending.Swap(true) {
		return c.enqueue(c.ctx, pong)
	}
	c.net.spawn(func() {
		defer c.pongPending.Store(false)
		_ = c.enqueue(c.ctx, pong) // fails only with the connection
	})
	return nil
}

// acquireHandlerSlot waits until another request of the given size may be handled. Meanwhile no frame is read, not even
// a ping, so it regularly tells the peer that this side is alive.
func (c *conn) acquireHandlerSlot(bytes int64) error {
	select {
	case c.handlerSlots <- struct{}{}:
		if c.requestMemory.TryAcquire(bytes) {
			return nil
		}
		<-c.handlerSlots
	default:
	}

	c.readingSince.Store(0) // this side causes the delay, not the peer
	acquired := make(chan error, 1)
	ctx, cancel := context.WithCancel(c.ctx)
	go func() {
		select {
		case c.handlerSlots <- struct{}{}:
		case <-ctx.Done():
			acquired <- context.Cause(c.ctx)
			return
		}
		err := c.requestMemory.Acquire(ctx, bytes)
		if err != nil {
			<-c.handlerSlots
		}
		acquired <- err
	}()

	tick := time.NewTicker(c.net.opts.Ping)
	defer tick.Stop()
	defer cancel()
	for {
		select {
		case err := <-acquired: // always arrives, because the goroutine above ends with the connection
			c.readingSince.Store(c.net.clock())
			return err
		case <-tick.C:
			if frame, err := c.net.encode(wire.Header{Type: wire.Notice, Kind: kindBusy}, nil); err == nil {
				c.tryEnqueue(frame)
			}
		}
	}
}

func (c *conn) releaseHandlerSlot(bytes int64) {
	c.requestMemory.Release(bytes)
	<-c.handlerSlots
}

// serveRequest handles one request and sends the answer.
func (c *conn) serveRequest(h wire.Header, body wire.UndecodedMessage, bytes int64) {
	defer c.releaseHandlerSlot(bytes)
	wait := time.Duration(h.Wait) * time.Millisecond
	wait = cmp.Or(wait, c.net.opts.CallTimeout)
	ctx, cancel := context.WithTimeout(c.ctx, wait)
	defer cancel()
	c.mu.Lock()
	c.cancelByRequest[h.ID] = cancel
	c.mu.Unlock()
	reply, err := c.net.handle(c.withReceipts(ctx, h.ID), c.peer, receivedNotice{kind: h.Kind, body: body})
	c.mu.Lock()
	delete(c.cancelByRequest, h.ID)
	c.mu.Unlock()

	answer, err := c.net.encodeAnswer(h, reply, err)
	if err == nil {
		err = c.send(c.ctx, answer)
	}
	if err != nil && c.ctx.Err() == nil {
		c.close(err)
	}
}

// encodeAnswer makes the frame that answers h. If the reply exceeds its limit, the answer is that error.
func (n *Net) encodeAnswer(h wire.Header, reply wire.Message, err error) (*outgoingFrame, error) {
	if err == nil {
		kind := h.Kind
		if reply != nil {
			kind = reply.Kind()
		}
		var frame *outgoingFrame
		if frame, err = n.encode(wire.Header{Type: wire.Reply, Kind: kind, ID: h.ID}, reply); err == nil {
			frame.payloadOwner, _ = reply.(wire.BufferReclaimingReply)
			return frame, nil
		}
	}
	return n.encode(wire.Header{Type: wire.Failure, Kind: h.Kind, ID: h.ID}, &wire.ErrorReply{For: h.Kind, Err: err})
}

func unservedError(k wire.Kind) error {
	return fault.New("serve", fault.Unsupported, "kind %v", k)
}
