package peer

import (
	"context"
	"math"
	"sync/atomic"
	"time"

	"dfs/net/cluster"
	"dfs/net/latency"
	"dfs/net/progress"
	"dfs/net/wire"
)

// A sender cannot see its bytes move, because the system and relays buffer megabytes. So the receiver sends receipts.
// A receipt is a kindBusy with an id, which older versions ignore: one of the two below, or that of a request whose
// handler has made progress.
const (
	receiptArriving  = math.MaxUint64     // bytes have arrived since the last tick
	receiptSlowFrame = math.MaxUint64 - 1 // and their frame has been arriving for slowFrameTicks
)

const (
	receiptMinBytes  = 512 // in one tick; more than pings and receipts, and less than a full packet
	slowFrameTicks   = 4
	slowBytesPerTick = 1 << 20   // in one tick; at this rate the largest frame takes slowFrameTicks
	linkFullBytes    = 512 << 10 // on their way at once may fill a link
	streamBytes      = 4 << 10   // in one tick on a control connection; a sixth of what 2 Mbit/s carry
	streamingWindow  = 2 * time.Second
	queuedWindow     = time.Second // long enough for a frame to crawl

	// A full link drops and delays pings before they can measure that. So for congestedWindow after a frame has
	// crawled, the limits of all connections are at least those for congestedDelay.
	congestedWindow = 10 * time.Second
	congestedDelay  = 5 * latency.Usual
)

// receiveProgressSample is what watchConns knows of a connection from the last tick.
type receiveProgressSample struct {
	receivedBytes  uint64
	frameStart     int64 // conn.readingSince
	frameTicks     int   // in which bytes of that frame have arrived
	lastTransferAt int64 // conn.lastTransferTime
}

// watchFlow is called at each tick. It sends a receipt if bytes have arrived, and reports progress to the calls. Small
// frames do not count on a control connection, which always has some.
func (c *conn) watchFlow() {
	flow := &c.lastFlowSample
	received := c.rawConn.receivedBytes.Load()
	frameStart := c.readingSince.Load()
	sameFrame := frameStart != 0 && frameStart == flow.frameStart
	// The parts of a large put follow each other without a gap, and count as one frame.
	samePut := c.bulk && frameStart != 0 && flow.frameStart != 0 && received-flow.receivedBytes < slowBytesPerTick
	if !sameFrame && !samePut {
		flow.frameTicks = 0
	}

	if received-flow.receivedBytes >= receiptMinBytes && (c.bulk || sameFrame) {
		id := uint64(receiptArriving)
		flow.frameTicks++
		if flow.frameTicks >= slowFrameTicks {
			id = receiptSlowFrame
		}
		c.recordFlow(id)
		c.sendReceipt(id)
	}

	if !c.bulk && received-flow.receivedBytes >= streamBytes {
		c.rawConn.counters.lastStreamedAt.Store(c.net.clock())
	}
	flow.receivedBytes = received
	flow.frameStart = frameStart
	if c.pingIsQueued() {
		c.net.pingQueuedAt.Store(c.net.clock())
	}

	lastTransfer := c.lastTransferTime()
	if lastTransfer == flow.lastTransferAt {
		return
	}

	flow.lastTransferAt = lastTransfer
	var callCtxs []context.Context
	c.mu.Lock()
	for _, call := range c.calls {
		callCtxs = append(callCtxs, call.ctx)
	}
	c.mu.Unlock()
	for _, ctx := range callCtxs {
		progress.Report(ctx)
	}
}

// pingIsQueued reports whether a ping waits behind bulk bytes: these still move, well after the ping has left.
func (c *conn) pingIsQueued() bool {
	pinged := c.pendingPingAt.Load()
	moved := c.rawConn.counters.lastTransferAt.Load()
	return !c.bulk && pinged != 0 && time.Duration(moved-pinged) >= c.scaleTimeout(c.net.opts.SuspectAfter)/4 &&
		c.net.isRecent(moved, c.net.opts.SuspectAfter)
}

// isRecent reports whether a time of Net.clock is set, and less than limit ago.
func (n *Net) isRecent(at int64, limit time.Duration) bool {
	return at != 0 && time.Duration(n.clock()-at) < limit
}

// lastTransferTime returns when bytes last moved for which a call on c may have to wait. The bulk connections of two
// peers count together, because one can starve the other for many seconds.
func (c *conn) lastTransferTime() int64 {
	last := max(c.lastTransferAt.Load(), c.payloadSentAt.Load())
	if c.bulk {
		return max(last, c.rawConn.counters.lastTransferAt.Load())
	}
	return last
}

// recordFlow records receiptArriving or receiptSlowFrame, for either direction.
func (c *conn) recordFlow(id uint64) {
	now := c.net.clock()
	c.lastTransferAt.Store(now)
	if c.bulk {
		c.rawConn.counters.lastTransferAt.Store(now)
		c.net.transferCount.Add(1)
	}
	if id == receiptSlowFrame {
		c.net.slowFrameAt.Store(now)
	}
}

// sendReceipt sends a receipt, unless the queue is so long that receipts would crowd out other frames.
func (c *conn) sendReceipt(id uint64) {
	if len(c.sendQueue) > sendQueueFrames/4 {
		return
	}
	if frame, err := c.net.encode(wire.Header{Type: wire.Notice, Kind: kindBusy, ID: id}, nil); err == nil {
		c.trySend(frame)
	}
}

func (c *conn) readReceipt(id uint64) {
	if id >= receiptSlowFrame {
		c.recordFlow(id)
		return
	}
	c.mu.Lock()
	call, ok := c.calls[id]
	c.mu.Unlock()
	if ok {
		progress.Report(call.ctx)
	}
}

// withReceipts returns a context for the handler of a request, whose progress is sent to the caller.
func (c *conn) withReceipts(ctx context.Context, id uint64) context.Context {
	var nextReceiptAt atomic.Int64
	return progress.Observe(ctx, func() {
		if now := c.net.clock(); now >= nextReceiptAt.Load() {
			nextReceiptAt.Store(now + int64(c.net.opts.SuspectAfter))
			c.sendReceipt(id)
		}
	})
}

// isCongested reports whether a link of this peer has lately been full.
func (n *Net) isCongested() bool { return n.isRecent(n.slowFrameAt.Load(), congestedWindow) }

// isLoaded reports whether the link may be full. The first burst on a link that has become thin stops all its
// connections for seconds, before any frame is seen to crawl.
func (p *outboundConnPool) isLoaded() bool {
	n := p.control.net
	return p.requestBytes.Load()+p.answerBytes.Load() >= linkFullBytes || n.isCongested() ||
		n.isRecent(n.pingQueuedAt.Load(), queuedWindow)
}

// IsLoaded reports whether the link to a peer is up and may be full. Silent then proves little. If the peer is dead,
// the link ends after five times Options.CloseAfter.
func (n *Net) IsLoaded(id cluster.PeerID) bool {
	l := n.findLink(id)
	if l == nil || !l.isLoaded() {
		return false
	}
	kind, _ := l.control.connKind()
	return kind != 0
}

// IsStreaming reports whether a peer has just sent many bytes of messages, so that its next ones may wait behind
// others. Small messages can fill a link while no frame crawls and pings stay fast.
func (n *Net) IsStreaming(id cluster.PeerID) bool {
	return n.findLink(id) != nil && n.isRecent(n.counters.forPeer(id).lastStreamedAt.Load(), streamingWindow)
}

// effectiveDelay returns the delay by which the limits of a connection grow, given the measured one.
func (n *Net) effectiveDelay(delay time.Duration) time.Duration {
	if n.isCongested() {
		return max(delay, congestedDelay)
	}
	return delay
}

// TransferCount returns a counter that rises while blocks or snapshots move between this peer and any other. It is for
// progress.Follow, where work waits for transfers that it has not started.
func (n *Net) TransferCount() uint64 { return n.transferCount.Load() }

// FetchedBytes returns how many bytes of answers have arrived on bulk connections, from one peer and from all.
func (n *Net) FetchedBytes(id cluster.PeerID) (fromPeer, total uint64) {
	if l := n.findLink(id); l != nil {
		fromPeer = l.fetchedBytes.Load()
	}
	return fromPeer, n.fetchedBytes.Load()
}
