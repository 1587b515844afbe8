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
	arrivalsMax        = 64 // two requests wait for each, and must leave some of a connection's handlers to the parts
	arrivalBytesMax    = 128 << 20
	arrivalIdleTimeout = time.Minute // a transfer without a new part for this time is dropped
)

var errIndirect = fault.New("forward", fault.Refused, "no direct link to the next holder")

// WithChains returns h, which must be a Handler, with the requests of a ReplicationChain. It forwards parts with
// caller, to the peers for which direct returns true.
func WithChains(h peer.Handler, caller peer.Caller, direct func(cluster.PeerID) bool) peer.Handler {
	return (&chainReplicationServer{store: h, caller: caller, direct: direct,
		arrivals: map[chainedPutHeader]*uploadReassemblyBuffer{}}).handle
}

// chainReplicationServer is one peer's side of all chains.
type chainReplicationServer struct {
	store  peer.Handler
	caller peer.Caller
	direct func(cluster.PeerID) bool
	next   sync.Map // the *Store of each member that parts were forwarded to

	mu       sync.Mutex
	arrivals map[chainedPutHeader]*uploadReassemblyBuffer
	count    int // arrivals that have memory, including dropped ones that are still in use
	bytes    int // their size
}

// uploadReassemblyBuffer is a transfer in memory. chainReplicationServer.mu guards it, except for the bytes of arrived
// parts, which never change.
type uploadReassemblyBuffer struct {
	chainedPutHeader
	data    []byte
	order   []int       // numbers of the arrived parts
	awaited []wire.Kind // requests that have not begun
	users   int         // requests in progress
	dropped bool
	changed clock.ChangeBroadcaster
	idle    *time.Timer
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
		m.ticket = m.ticket.scopedTo(from)
		return &emptyReply{}, s.storePart(&m)
	case kindForward:
		var m relayToNextPeerRequest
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
	return s.store(ctx, from, kind, body)
}

func (s *chainReplicationServer) storePart(m *uploadPartRequest) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	transfer, err := s.findOrCreateLocked(m.chainedPutHeader)
	if err != nil {
		return err
	}
	i := int(m.number)
	if slices.Contains(transfer.order, i) {
		return fault.New("remote serve", fault.Invalid, "part %d came twice", i)
	}
	copy(transfer.data[i*partBytes:], m.data[0])
	transfer.order = append(transfer.order, i)
	transfer.idle.Reset(arrivalIdleTimeout)
	transfer.changed.Send()
	return nil
}

func (s *chainReplicationServer) forward(ctx context.Context, m *relayToNextPeerRequest) error {
	transfer, err := s.acquire(m.chainedPutHeader, kindForward)
	if err != nil {
		return err
	}
	defer s.release(transfer)
	if !s.direct(m.to) {
		return errIndirect
	}
	to, _ := s.next.LoadOrStore(m.to, New(s.caller, m.to, Options{}))

	onward := m.chainedPutHeader
	n := -1
	onward.further--
	next := func(ctx context.Context) (int, error) {
		if !s.direct(m.to) { // the first part may have opened the link
			return 0, errIndirect
		}
		n++
		return s.awaitPart(ctx, transfer, n)
	}
	return to.(*Store).sendParts(ctx, onward, [][]byte{transfer.data}, next)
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

	body := wire.UndecodedMessage{Payload: transfer.data[:transfer.payload], Fields: transfer.data[transfer.payload:]}
	if uint32(blockstore.SumOf(body.Fields)) != transfer.sum {
		return nil, fault.New("remote serve", fault.Corrupt, "a put has changed on its way")
	}

	// The assembled bytes are an ordinary put request.
	return s.store(ctx, from, (&putRequest{withSync: m.withSync}).Kind(), body)
}

// awaitPart returns the number of the part that arrives after n others.
func (s *chainReplicationServer) awaitPart(ctx context.Context, transfer *uploadReassemblyBuffer, n int) (int, error) {
	for {
		s.mu.Lock()
		order := transfer.order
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
	if a := s.arrivals[t]; a != nil {
		return a, nil
	}
	if s.count >= arrivalsMax || s.bytes+t.bytes() > arrivalBytesMax {
		return nil, fault.New("remote serve", fault.Busy, "%d puts are arriving already", s.count)
	}

	transfer := &uploadReassemblyBuffer{chainedPutHeader: t, data: bufpool.Get(t.bytes()),
		awaited: []wire.Kind{kindPutParts}}
	if t.further > 0 {
		transfer.awaited = append(transfer.awaited, kindForward)
	}
	transfer.idle = time.AfterFunc(arrivalIdleTimeout, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.dropLocked(transfer)
	})

	s.arrivals[t] = transfer
	s.count++
	s.bytes += t.bytes()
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

	i := slices.Index(transfer.awaited, kind)
	if i < 0 {
		return nil, fault.New("remote serve", fault.Invalid, "the transfer awaits no request of kind %v", kind)
	}
	transfer.awaited = slices.Delete(transfer.awaited, i, i+1)
	transfer.users++
	return transfer, nil
}

func (s *chainReplicationServer) release(transfer *uploadReassemblyBuffer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	transfer.users--
	if transfer.users == 0 && (transfer.dropped || len(transfer.awaited) == 0) {
		s.dropLocked(transfer)
	}
}

// dropLocked ends the wait for parts, and frees the memory unless a request still uses it.
func (s *chainReplicationServer) dropLocked(transfer *uploadReassemblyBuffer) {
	if !transfer.dropped {
		transfer.dropped = true
		delete(s.arrivals, transfer.chainedPutHeader)
		transfer.idle.Stop()
		transfer.changed.Send()
	}
	if transfer.users == 0 && transfer.data != nil {
		bufpool.Put(transfer.data)
		transfer.data = nil
		s.count--
		s.bytes -= transfer.bytes()
	}
}
