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
	header  wire.Header
	encoded []byte // header and fields
	payload [][]byte
	bytes   int64
	state   atomic.Int32
	done    chan struct{}              // closed when the payload is no longer read; nil without a payload
	lender  wire.BufferReclaimingReply // gets the payload back when it was written; nil: nobody does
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

// encodeAfter appends a frame to those in before, which must have no payload or be nil.
func (n *Net) encodeAfter(before *outgoingFrame, h wire.Header, m wire.Message) (*outgoingFrame, error) {
	out := before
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
		out.done = make(chan struct{})
	}
	return out, nil
}

// send is trySend, but waits for room if necessary. It copies a small payload, because that costs less than waiting
// until it is sent.
func (c *conn) send(ctx context.Context, frame *outgoingFrame) error {
	if len(frame.payload) > 0 && frame.bytes <= promptMax {
		frame.encoded = slices.Concat(append([][]byte{frame.encoded}, frame.payload...)...)
		frame.payload = nil
		frame.done = nil
	}
	if c.trySend(frame) {
		return nil
	}
	return c.enqueue(ctx, frame)
}

// enqueue passes frame to the writer. It waits for room until ctx or the connection ends.
func (c *conn) enqueue(ctx context.Context, frame *outgoingFrame) error {
	if c.outRoom.TryAcquire(frame.bytes) || c.waitForRoom(ctx, frame.bytes) {
		select {
		case <-c.ctx.Done():
		default:
			c.waiting.Add(1)
			select {
			case c.out <- frame:
				return nil
			case <-c.ctx.Done():
			case <-ctx.Done():
			}
			c.waiting.Add(-1)
		}
		c.outRoom.Release(frame.bytes)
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
	return c.outRoom.Acquire(ctx, bytes) == nil
}

// tryEnqueue is enqueue without waiting. It reports whether there was room.
func (c *conn) tryEnqueue(frame *outgoingFrame) bool {
	if c.ctx.Err() != nil || !c.outRoom.TryAcquire(frame.bytes) {
		return false
	}
	c.waiting.Add(1)
	select {
	case c.out <- frame:
		return true
	default:
		c.waiting.Add(-1)
		c.outRoom.Release(frame.bytes)
		return false
	}
}

// trySend is tryEnqueue, but writes a small frame itself if no frame waits before it, because a switch to the writer's
// goroutine costs more than the write. It never waits: the writer sends the bytes that the system does not accept at
// once.
func (c *conn) trySend(frame *outgoingFrame) bool {
	if frame.bytes > promptMax || len(frame.payload) > 0 || !c.wire.canWriteNow() || c.waiting.Load() > 0 ||
		!c.writeMu.TryLock() {
		return c.tryEnqueue(frame)
	}
	defer c.writeMu.Unlock()

	// A frame may have been queued before the lock was taken, and must not be overtaken.
	if c.waiting.Load() > 0 || c.ctx.Err() != nil {
		return c.tryEnqueue(frame)
	}

	left, err := c.wire.withoutBlocking(func() error {
		_, err := c.tls.Write(frame.encoded)
		return err
	})
	if err != nil {
		c.close(err)
		return false
	}
	if left {
		c.tryEnqueue(&outgoingFrame{}) // wakes the writer; there is room, because no frame was waiting
	}
	return true
}

// reclaimPayload returns once frame's payload is no longer read. If the writer is sending the payload, it waits for
// reclaimTime, and then makes it write the rest into memory. The connection stays, because other calls need it.
func (c *conn) reclaimPayload(frame *outgoingFrame) {
	if frame.done == nil || frame.state.CompareAndSwap(frameQueued, frameAbandoned) {
		return
	}
	timer := time.NewTimer(reclaimTime)
	defer timer.Stop()
	select {
	case <-frame.done:
		return
	case <-timer.C:
	}
	c.wire.spillUntil(frame.done)
	<-frame.done
}

// runWriter sends queued frames until the connection ends. It flushes when the queue is empty.
func (c *conn) runWriter() {
	w := bufio.NewWriterSize(c.tls, bufferBytes)
	err := c.writeLoop(w)
	c.close(err)
	for {
		select {
		case o := <-c.out:
			c.releaseFrame(o)
		default:
			// A sender may have checked ctx already and still add a frame to the queue. It finds room there, and no
			// goroutine will read the frame. Only frames with payloads matter then, and reclaimPayload handles those.
			return
		}
	}
}

func (c *conn) writeLoop(w *bufio.Writer) error {
	var held int64 // frames that may not have been sent yet
	flush := func() error {
		if err := w.Flush(); err != nil {
			return err
		}
		if err := c.wire.drain(); err != nil {
			return err
		}
		c.writingSince.Store(0)
		c.waiting.Add(-held)
		held = 0
		return nil
	}

	for {
		var frame *outgoingFrame
		select {
		case frame = <-c.out:
		default:
			// A yield lets other senders share the flush: a third more small calls a second.
			runtime.Gosched()
			if len(c.out) > 0 {
				continue
			}
			if held > 0 {
				if err := flush(); err != nil {
					return err
				}
				c.writeMu.Unlock()
			}
			select {
			case frame = <-c.out:
			case <-c.ctx.Done():
				return context.Cause(c.ctx)
			}
		}

		held++
		if held == 1 {
			c.writeMu.Lock() // until these frames are sent, so that no other frame overtakes them
		}

		// The caller has taken its payload back, so the frame is skipped.
		if !frame.state.CompareAndSwap(frameQueued, frameTaken) {
			c.outRoom.Release(frame.bytes)
			continue
		}

		c.writingSince.Store(c.net.clock())
		err := c.writeFrame(w, frame)
		c.releaseFrame(frame)
		if err == nil && frame.done != nil && c.wire.endSpill() {
			err = c.wire.drain() // before the next frame, which could be spilled too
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
		for chunk := range slices.Chunk(p, stepBytes) {
			if _, err := c.tls.Write(chunk); err != nil {
				return err
			}
			c.progressAt.Store(c.net.clock())
		}
	}
	return nil
}

// releaseFrame releases frame's room and payload.
func (c *conn) releaseFrame(frame *outgoingFrame) {
	c.outRoom.Release(frame.bytes)
	if frame.done != nil {
		close(frame.done)
	}
	if frame.lender != nil {
		frame.lender.Sent()
	}
}
