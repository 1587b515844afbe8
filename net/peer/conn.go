package peer

import (
	"context"
	"crypto/tls"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// Messages of the link itself. They have no fields.
const (
	kindPing   = wire.KindLink     // request: is the peer alive?
	kindCancel = wire.KindLink + 1 // notice: the caller has given up the request with this frame's id
	kindBusy   = wire.KindLink + 2 // notice: the sender is alive but reads no frames for now; or a receipt
)

// conn is one connection to one peer. The side that dialled sends requests, the other side answers.
type conn struct {
	net       *Net
	tls       *tls.Conn
	rawConn   *activityTrackingConn
	peer      cluster.PeerID
	bulk      bool
	outbound  bool
	acceptSeq uint64
	kind      ConnKind
	relay     cluster.PeerID    // the relay, if this side dialled
	link      *outboundConnPool // if this side dialled

	approved atomic.Bool // by the CompatibilityChecker

	ctx           context.Context // ends with the connection; its cause is the reason
	cancel        context.CancelCauseFunc
	sendQueue     chan *outgoingFrame
	sendQueueRoom *semaphore.Weighted // bytes in sendQueue

	writeMu      sync.Mutex       // held while writing to tls; runWriter holds it until its frames have been sent
	unsentFrames atomic.Int64     // frames in sendQueue, or with the writer
	pingsSent    atomic.Int64     // dialled: pings sent
	onPong       func(sent int64) // dialled: called with the time of a ping when its answer arrives

	// Fields of the accepting side.
	handlerSlots    chan struct{} // a token for each running handler
	requestMemory   *semaphore.Weighted
	notices         chan receivedNotice
	pendingNotices  atomic.Int64 // notices queued or being handled
	pongPending     atomic.Bool  // the answer to a ping waits for room in sendQueue
	noticeRoom      *semaphore.Weighted
	prevNoticesDone <-chan struct{} // closed when the notices of the sender's previous connection are done; may be nil
	noticesDone     chan struct{}

	// Times that checkTimeouts checks, by clock; 0 means none.
	readingSince   atomic.Int64 // start of the frame being received
	writingSince   atomic.Int64 // start of the frame being sent
	payloadSentAt  atomic.Int64 // when bytes of a large payload were last sent
	lastTransferAt atomic.Int64 // when bytes last arrived at either side, see watchFlow
	pendingPingAt  atomic.Int64 // when the unanswered ping was sent
	lastPingAt     atomic.Int64 // when the last ping was sent
	lastPingRTT    atomic.Int64 // how long the last answer to a ping took
	delay          atomic.Int64 // Net.Delay of the peer at the last tick

	lastFlowSample receiveProgressSample // used only by watchConns

	mu              sync.Mutex
	lastID          uint64
	calls           map[uint64]call               // dialled: calls that wait for answers; nil when closed
	cancelByRequest map[uint64]context.CancelFunc // accepted: requests being handled
	activeCalls     int                           // dialled: calls that have not returned
	retireCause     error                         // see closeWhenIdle
	callsResumed    chan struct{}                 // see holdCalls; nil if calls may begin
}

// call is a request that waits for its answer.
type call struct {
	ctx  context.Context // gets the reports of progress
	done chan callResult
}

// callResult is the result of a call.
type callResult struct {
	kind wire.Kind
	body wire.UndecodedMessage
	err  error
}

// receivedNotice is a notice or request whose body is not decoded yet.
type receivedNotice struct {
	kind wire.Kind
	body wire.UndecodedMessage
}

func (n receivedNotice) bytes() int64 { return int64(len(n.body.Fields) + len(n.body.Payload)) }

func newConn(n *Net, tlsConn *tls.Conn, rawConn *activityTrackingConn, peer cluster.PeerID, bulk, outbound bool) *conn {
	c := &conn{
		net:           n,
		tls:           tlsConn,
		rawConn:       rawConn,
		peer:          peer,
		bulk:          bulk,
		outbound:      outbound,
		sendQueue:     make(chan *outgoingFrame, sendQueueFrames),
		sendQueueRoom: semaphore.NewWeighted(sendQueueBytes),
		noticesDone:   make(chan struct{}),
	}
	if outbound {
		c.calls = map[uint64]call{}
		close(c.noticesDone)
	} else {
		c.handlerSlots = make(chan struct{}, n.opts.Handlers)
		c.requestMemory = semaphore.NewWeighted(requestMemoryBytes)
		c.notices = make(chan receivedNotice, noticeFrames)
		c.noticeRoom = semaphore.NewWeighted(noticeBytes)
		c.cancelByRequest = map[uint64]context.CancelFunc{}
	}
	rawConn.counters = n.counters.forPeer(peer)
	c.ctx, c.cancel = context.WithCancelCause(context.Background())
	return c
}

// close ends the connection with err as the cause, without waiting. The first cause remains.
func (c *conn) close(err error) {
	// Before the calls return, whose callers may ask for it.
	if c.link != nil && c.ctx.Err() == nil && !isSilenceError(err) {
		c.link.brokeAt.Store(c.net.clock())
	}
	c.cancel(err)
	if t, ok := c.rawConn.Conn.(interface{ SetLinger(int) error }); ok && isSilenceError(err) {
		_ = t.SetLinger(0) // discard bytes that the system would still deliver: the link was given up
	}
	c.rawConn.Conn.Close()
}

// run serves the connection until it ends. It returns once the reader, the writer and the handling of notices have
// ended. Request handlers may still run; their contexts have ended, and the Net waits for them.
func (c *conn) run(ctx context.Context) {
	stop := context.AfterFunc(ctx, func() { c.close(fault.New("link", fault.Closed, "transport stopped")) })
	defer stop()

	var wg sync.WaitGroup
	wg.Go(c.runWriter)
	if !c.outbound {
		wg.Go(c.handleNotices)
	}

	c.close(c.readLoop())
	wg.Wait()
	if !c.outbound {
		close(c.noticesDone)
	}

	cause := context.Cause(c.ctx)
	c.net.removeConn(c)
	c.mu.Lock()
	calls := c.calls
	c.calls = nil
	c.mu.Unlock()

	// The reader has ended, so these calls will get no answer.
	for _, call := range calls {
		call.done <- callResult{err: c.brokenCallError(cause)}
	}
	c.net.opts.Log.Debug("link ended", "peer", c.peer.Short(), "bulk", c.bulk, "dialled", c.outbound, "err", cause)
}

// brokenCallError returns the error of calls that were cut off by the end of the connection. It contains the cause as
// text, because the kind of the cause describes the link, not the call.
func (c *conn) brokenCallError(cause error) error {
	return fault.New("call", fault.Unreachable, "%s: %v", c.peer.Short(), cause)
}
