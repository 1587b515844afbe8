package remote

import (
	"context"
	"slices"
	"sync"
	"time"

	"dfs/blockstore"
	"dfs/net/bufpool"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/peer"
	"dfs/net/progress"
	"dfs/net/wire"
)

// Limits of the transfers in a holder's memory. Beyond them, writers send ordinary puts.
const (
	transfersMax        = 64 // two requests wait for each, and must leave some of a connection's handlers to the parts
	transferBytesMax    = 128 << 20
	transferIdleTimeout = time.Minute // a transfer without a new part for this time is dropped
)

var errIndirect = fault.New("forward", fault.Refused, "no direct link to the next holder")

// WithChains returns h, which must be a Handler, with the requests of a ReplicationChain. It forwards parts with
// caller, to the peers for which hasDirectLink returns true.
func WithChains(h peer.Handler, caller peer.Caller, hasDirectLink func(cluster.PeerID) bool) peer.Handler {
	return (&chainReplicationServer{
		storeHandler:  h,
		caller:        caller,
		hasDirectLink: hasDirectLink,
		transfers:     map[chainedPutHeader]*uploadReassemblyBuffer{},
	}).handle
}

// chainReplicationServer is one peer's side of all chains.
type chainReplicationServer struct {
	storeHandler  peer.Handler
	caller        peer.Caller
	hasDirectLink func(cluster.PeerID) bool
	nextHopStores sync.Map // the *Store of each member that parts were forwarded to

	mu          sync.Mutex
	transfers   map[chainedPutHeader]*uploadReassemblyBuffer
	bufferCount int // transfers that have memory, including dropped ones that are still in use
	bufferBytes int // their size
}

// uploadReassemblyBuffer is a transfer in memory. chainReplicationServer.mu guards it, except for the bytes of arrived
// parts, which never change.
type uploadReassemblyBuffer struct {
	chainedPutHeader
	data            []byte
	arrivedParts    []int       // numbers of the arrived parts
	awaitedRequests []wire.Kind // requests that have not begun
	activeRequests  int         // requests in progress
	dropped         bool
	changed         clock.ChangeBroadcaster
	idleTimer       *time.Timer
}

func (s *chainReplicationServer) handle(
	ctx context.Context, from cluster.PeerID, kind wire.Kind, body wire.UndecodedMessage,
) (wireMessage, error) {
	switch kind {
	case kindPart:
		defer body.Reuse()
		var m uploadPartRequest
		if err := body.DecodeInto(&m); err != nil {
			return nil, err
		}
		m.id = m.id.scopedTo(from)
		return &emptyReply{}, s.storePart(&m)
	case kindForward:
		var m relayRequest
		if err := body.DecodeInto(&m); err != nil {
			return nil, err
		}
		return &emptyReply{}, s.forward(ctx, &m)
	case kindPutParts:
		var m completeUploadRequest
		if err := body.DecodeInto(&m); err != nil {
			return nil, err
		}
		return s.put(ctx, from, &m)
	}
	return s.storeHandler(ctx, from, kind, body)
}

func (s *chainReplicationServer) storePart(m *uploadPartRequest) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	transfer, err := s.findOrCreateLocked(m.chainedPutHeader)
	if err != nil {
		return err
	}
	i := int(m.partNumber)
	if slices.Contains(transfer.arrivedParts, i) {
		return fault.New("remote serve", fault.Invalid, "part %d came twice", i)
	}
	copy(transfer.data[i*partBytes:], m.data[0])
	transfer.arrivedParts = append(transfer.arrivedParts, i)
	transfer.idleTimer.Reset(transferIdleTimeout)
	transfer.changed.Send()
	return nil
}

func (s *chainReplicationServer) forward(ctx context.Context, m *relayRequest) error {
	transfer, err := s.acquire(m.chainedPutHeader, kindForward)
	if err != nil {
		return err
	}
	defer s.release(transfer)
	if !s.hasDirectLink(m.nextPeer) {
		return errIndirect
	}
	to, _ := s.nextHopStores.LoadOrStore(m.nextPeer, New(s.caller, m.nextPeer, Options{}))

	nextHeader := m.chainedPutHeader
	n := -1
	nextHeader.remainingHops--
	next := func(ctx context.Context) (int, error) {
		if !s.hasDirectLink(m.nextPeer) { // the first part may have opened the link
			return 0, errIndirect
		}
		n++
		return s.awaitPart(ctx, transfer, n)
	}
	return to.(*Store).sendParts(ctx, nextHeader, [][]byte{transfer.data}, next)
}

func (s *chainReplicationServer) put(
	ctx context.Context, from cluster.PeerID, m *completeUploadRequest,
) (wireMessage, error) {
	transfer, err := s.acquire(m.chainedPutHeader, kindPutParts)
	if err != nil {
		return nil, err
	}
	defer s.release(transfer)

	for n := range transfer.parts() {
		if _, err := s.awaitPart(ctx, transfer, n); err != nil {
			return nil, err
		}
		progress.Report(ctx)
	}

	body := wire.UndecodedMessage{
		Payload: transfer.data[:transfer.payloadBytes],
		Fields:  transfer.data[transfer.payloadBytes:],
	}
	if uint32(blockstore.SumOf(body.Fields)) != transfer.fieldsSum {
		return nil, fault.New("remote serve", fault.Corrupt, "a put has changed on its way")
	}

	// The assembled bytes are an ordinary put request.
	return s.storeHandler(ctx, from, (&putRequest{withSync: m.withSync}).Kind(), body)
}

// awaitPart returns the number of the part that arrives after n others.
func (s *chainReplicationServer) awaitPart(ctx context.Context, transfer *uploadReassemblyBuffer, n int) (int, error) {
	for {
		s.mu.Lock()
		order := transfer.arrivedParts
		dropped := transfer.dropped
		changed := transfer.changed.C()
		s.mu.Unlock()
		switch {
		case n < len(order):
			return order[n], nil
		case dropped:
			return 0, fault.New("await part", fault.Timeout, "only %d of %d came", n, transfer.parts())
		case !clock.Await(ctx, changed):
			return 0, fault.WrapKind("await part", fault.KindOfContext(ctx), ctx.Err())
		}
	}
}

// findOrCreateLocked returns the incoming transfer for t. It makes one if there is none.
func (s *chainReplicationServer) findOrCreateLocked(t chainedPutHeader) (*uploadReassemblyBuffer, error) {
	if a := s.transfers[t]; a != nil {
		return a, nil
	}
	if s.bufferCount >= transfersMax || s.bufferBytes+t.bytes() > transferBytesMax {
		return nil, fault.New("remote serve", fault.Busy, "%d puts are arriving already", s.bufferCount)
	}

	transfer := &uploadReassemblyBuffer{
		chainedPutHeader: t,
		data:             bufpool.Get(t.bytes()),
		awaitedRequests:  []wire.Kind{kindPutParts},
	}
	if t.remainingHops > 0 {
		transfer.awaitedRequests = append(transfer.awaitedRequests, kindForward)
	}
	transfer.idleTimer = time.AfterFunc(transferIdleTimeout, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.dropLocked(transfer)
	})

	s.transfers[t] = transfer
	s.bufferCount++
	s.bufferBytes += t.bytes()
	return transfer, nil
}

// acquire begins a request for t. Unless it fails, release must follow.
func (s *chainReplicationServer) acquire(t chainedPutHeader, kind wire.Kind) (*uploadReassemblyBuffer, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	transfer, err := s.findOrCreateLocked(t)
	if err != nil {
		return nil, err
	}

	i := slices.Index(transfer.awaitedRequests, kind)
	if i < 0 {
		return nil, fault.New("remote serve", fault.Invalid, "the transfer awaits no request of kind %v", kind)
	}
	transfer.awaitedRequests = slices.Delete(transfer.awaitedRequests, i, i+1)
	transfer.activeRequests++
	return transfer, nil
}

func (s *chainReplicationServer) release(transfer *uploadReassemblyBuffer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	transfer.activeRequests--
	if transfer.activeRequests == 0 && (transfer.dropped || len(transfer.awaitedRequests) == 0) {
		s.dropLocked(transfer)
	}
}

// dropLocked ends the wait for parts, and frees the memory unless a request still uses it.
func (s *chainReplicationServer) dropLocked(transfer *uploadReassemblyBuffer) {
	if !transfer.dropped {
		transfer.dropped = true
		delete(s.transfers, transfer.chainedPutHeader)
		transfer.idleTimer.Stop()
		transfer.changed.Send()
	}
	if transfer.activeRequests == 0 && transfer.data != nil {
		bufpool.Put(transfer.data)
		transfer.data = nil
		s.bufferCount--
		s.bufferBytes -= transfer.bytes()
	}
}
