package peer

import (
	"bufio"
	"context"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"dfs/net/wire"
)

// outgoingFrame is one frame to be sent on a connection.
type outgoingFrame struct {
	header          wire.Header
	encoded         []byte // header and fields
	payload         [][]byte
	bytes           int64
	state           atomic.Int32
	payloadReleased chan struct{}              // closed when the payload is no longer read; nil without a payload
	payloadOwner    wire.BufferReclaimingReply // gets the payload back when it was written; nil: nobody does
}

// States of an outgoing frame. The side that changes the state from frameQueued owns the payload.
const (
	frameQueued    int32 = iota
	frameTaken           // by the writer
	frameAbandoned       // by the caller
)

// encode makes a frame, or returns fault.TooBig.
func (n *Net) encode(h wire.Header, m wire.Message) (*outgoingFrame, error) {
	return n.encodeAfter(nil, h, m)
}

// encodeAfter appends a frame to those in batch, which must have no payload or be nil.
func (n *Net) encodeAfter(batch *outgoingFrame, h wire.Header, m wire.Message) (*outgoingFrame, error) {
	out := batch
	if out == nil {
		out = &outgoingFrame{header: h, encoded: make([]byte, 0, 192)}
	}
	frame, payload, err := wire.Encode(out.encoded, h, m, n.opts.Limits.For(h.Type, h.Kind))
	if err != nil {
		return nil, err
	}
	out.encoded = frame
	out.payload = payload
	out.bytes = int64(len(frame))
	for _, p := range payload {
		out.bytes += int64(len(p))
	}
	if len(payload) > 0 {
		out.payloadReleased = make(chan struct{})
	}
	return out, nil
}

// send is trySend, but waits for room if necessary. It copies a small payload, because that costs less than waiting
// until it is sent.
func (c *conn) send(ctx context.Context, frame *outgoingFrame) error {
	if len(frame.payload) > 0 && frame.bytes <= inlineSendMax {
		frame.encoded = slices.Concat(append([][]byte{frame.encoded}, frame.payload...)...)
		frame.payload = nil
		frame.payloadReleased = nil
	}
	if c.trySend(frame) {
		return nil
	}
	return c.enqueue(ctx, frame)
}

// enqueue passes frame to the writer. It waits for room until ctx or the connection ends.
func (c *conn) enqueue(ctx context.Context, frame *outgoingFrame) error {
	if c.sendQueueRoom.TryAcquire(frame.bytes) || c.waitForRoom(ctx, frame.bytes) {
		select {
		case <-c.ctx.Done():
		default:
			c.unsentFrames.Add(1)
			select {
			case c.sendQueue <- frame:
				return nil
			case <-c.ctx.Done():
			case <-ctx.Done():
			}
			c.unsentFrames.Add(-1)
		}
		c.sendQueueRoom.Release(frame.bytes)
	}
	if c.ctx.Err() != nil {
		return c.brokenCallError(context.Cause(c.ctx))
	}
	return contextError(ctx)
}

func (c *conn) waitForRoom(ctx context.Context, bytes int64) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(c.ctx, cancel)
	defer stop()
	return c.sendQueueRoom.Acquire(ctx, bytes) == nil
}

// tryEnqueue is enqueue without waiting. It reports whether there was room.
func (c *conn) tryEnqueue(frame *outgoingFrame) bool {
	if c.ctx.Err() != nil || !c.sendQueueRoom.TryAcquire(frame.bytes) {
		return false
	}
	c.unsentFrames.Add(1)
	select {
	case c.sendQueue <- frame:
		return true
	default:
		c.unsentFrames.Add(-1)
		c.sendQueueRoom.Release(frame.bytes)
		return false
	}
}

// trySend is tryEnqueue, but writes a small frame itself if no frame waits before it, because a switch to the writer's
// goroutine costs more than the write. It never waits: the writer sends the bytes that the system does not accept at
// once.
func (c *conn) trySend(frame *outgoingFrame) bool {
	if frame.bytes > inlineSendMax || len(frame.payload) > 0 || !c.rawConn.canWriteNow() || c.unsentFrames.Load() > 0 ||
		!c.writeMu.TryLock() {
		return c.tryEnqueue(frame)
	}
	defer c.writeMu.Unlock()

	// A frame may have been queued before the lock was taken, and must not be overtaken.
	if c.unsentFrames.Load() > 0 || c.ctx.Err() != nil {
		return c.tryEnqueue(frame)
	}

	hasUnsent, err := c.rawConn.withoutBlocking(func() error {
		_, err := c.tls.Write(frame.encoded)
		return err
	})
	if err != nil {
		c.close(err)
		return false
	}
	if hasUnsent {
		c.tryEnqueue(&outgoingFrame{}) // wakes the writer; there is room, because no frame was waiting
	}
	return true
}

// reclaimPayload returns once frame's payload is no longer read. If the writer is sending the payload, it waits for
// payloadReclaimWait, and then makes it write the rest into memory. The connection stays, because other calls need it.
func (c *conn) reclaimPayload(frame *outgoingFrame) {
	if frame.payloadReleased == nil || frame.state.CompareAndSwap(frameQueued, frameAbandoned) {
		return
	}
	timer := time.NewTimer(payloadReclaimWait)
	defer timer.Stop()
	select {
	case <-frame.payloadReleased:
		return
	case <-timer.C:
	}
	c.rawConn.spillUntil(frame.payloadReleased)
	<-frame.payloadReleased
}

// runWriter sends queued frames until the connection ends. It flushes when the queue is empty.
func (c *conn) runWriter() {
	w := bufio.NewWriterSize(c.tls, bufferBytes)
	err := c.writeLoop(w)
	c.close(err)
	for {
		select {
		case o := <-c.sendQueue:
			c.releaseFrame(o)
		default:
			// A sender may have checked ctx already and still add a frame to the queue. It finds room there, and no
			// goroutine will read the frame. Only frames with payloads matter then, and reclaimPayload handles those.
			return
		}
	}
}

func (c *conn) writeLoop(w *bufio.Writer) error {
	var unflushedFrames int64 // frames that may not have been sent yet
	flush := func() error {
		if err := w.Flush(); err != nil {
			return err
		}
		if err := c.rawConn.drain(); err != nil {
			return err
		}
		c.writingSince.Store(0)
		c.unsentFrames.Add(-unflushedFrames)
		unflushedFrames = 0
		return nil
	}

	for {
		var frame *outgoingFrame
		select {
		case frame = <-c.sendQueue:
		default:
			// A yield lets other senders share the flush: a third more small calls a second.
			runtime.Gosched()
			if len(c.sendQueue) > 0 {
				continue
			}
			if unflushedFrames > 0 {
				if err := flush(); err != nil {
					return err
				}
				c.writeMu.Unlock()
			}
			select {
			case frame = <-c.sendQueue:
			case <-c.ctx.Done():
				return context.Cause(c.ctx)
			}
		}

		unflushedFrames++
		if unflushedFrames == 1 {
			c.writeMu.Lock() // until these frames are sent, so that no other frame overtakes them
		}

		// The caller has taken its payload back, so the frame is skipped.
		if !frame.state.CompareAndSwap(frameQueued, frameTaken) {
			c.sendQueueRoom.Release(frame.bytes)
			continue
		}

		c.writingSince.Store(c.net.clock())
		err := c.writeFrame(w, frame)
		c.releaseFrame(frame)
		if err == nil && frame.payloadReleased != nil && c.rawConn.endSpill() {
			err = c.rawConn.drain() // before the next frame, which could be spilled too
		}
		if err != nil {
			return err
		}
	}
}

func (c *conn) writeFrame(w *bufio.Writer, frame *outgoingFrame) error {
	if _, err := w.Write(frame.encoded); err != nil {
		return err
	}
	for _, p := range frame.payload {
		if len(p) <= copyMax {
			if _, err := w.Write(p); err != nil {
				return err
			}
			continue
		}

		if err := w.Flush(); err != nil {
			return err
		}
		for chunk := range slices.Chunk(p, progressStepBytes) {
			if _, err := c.tls.Write(chunk); err != nil {
				return err
			}
			c.payloadSentAt.Store(c.net.clock())
		}
	}
	return nil
}

// releaseFrame releases frame's room and payload.
func (c *conn) releaseFrame(frame *outgoingFrame) {
	c.sendQueueRoom.Release(frame.bytes)
	if frame.payloadReleased != nil {
		close(frame.payloadReleased)
	}
	if frame.payloadOwner != nil {
		frame.payloadOwner.Sent()
	}
}
