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
	arrivalsMax  = 64 // two requests wait for each, and must leave some of a connection's handlers to the parts
	arrivalBytes = 128 << 20
	arrivalIdle  = time.Minute // a transfer without a new part for so long is dropped
)

var errIndirect = fault.New("forward", fault.Refused, "no direct link to the next holder")

// Chained returns h, which must be a Handler, with the requests of a Chain. It forwards parts with caller, to the
// peers for which direct returns true.
func Chained(h peer.Handler, caller peer.Caller, direct func(cluster.PeerID) bool) peer.Handler {
	return (&holder{store: h, caller: caller, direct: direct, arrivals: map[transfer]*arrival{}}).handle
}

// holder is one peer's side of all chains.
type holder struct {
	store  peer.Handler
	caller peer.Caller
	direct func(cluster.PeerID) bool
	next   sync.Map // the *Store of each member that parts were forwarded to

	mu       sync.Mutex
	arrivals map[transfer]*arrival
	count    int // arrivals that have memory, including dropped ones that are still in use
	bytes    int // their size
}

// arrival is a transfer in memory. holder.mu guards it, except for the bytes of arrived parts, which never change.
type arrival struct {
	transfer
	data    []byte
	order   []int       // numbers of the arrived parts
	awaited []wire.Kind // requests that have not begun
	users   int         // requests in progress
	dropped bool
	changed clock.Signal
	idle    *time.Timer
}

func (h *holder) handle(ctx context.Context, from cluster.PeerID, kind wire.Kind, body wire.Body) (message, error) {
	switch kind {
	case kindPart:
		defer body.Reuse()
		var m part
		if err := body.Into(&m); err != nil {
			return nil, err
		}
		m.ticket = m.ticket.from(from)
		return &done{}, h.keep(&m)
	case kindForward:
		var m forward
		if err := body.Into(&m); err != nil {
			return nil, err
		}
		return &done{}, h.forward(ctx, &m)
	case kindPutParts:
		var m putParts
		if err := body.Into(&m); err != nil {
			return nil, err
		}
		return h.put(ctx, from, &m)
	}
	return h.store(ctx, from, kind, body)
}

func (h *holder) keep(m *part) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	a, err := h.findLocked(m.transfer)
	if err != nil {
		return err
	}
	i := int(m.number)
	if slices.Contains(a.order, i) {
		return fault.New("remote serve", fault.Invalid, "part %d came twice", i)
	}
	copy(a.data[i*partBytes:], m.data[0])
	a.order = append(a.order, i)
	a.idle.Reset(arrivalIdle)
	a.changed.Send()
	return nil
}

func (h *holder) forward(ctx context.Context, m *forward) error {
	a, err := h.use(m.transfer, kindForward)
	if err != nil {
		return err
	}
	defer h.release(a)
	if !h.direct(m.to) {
		return errIndirect
	}
	to, _ := h.next.LoadOrStore(m.to, New(h.caller, m.to, Options{}))

	onward := m.transfer
	n := -1
	onward.further--
	next := func(ctx context.Context) (int, error) {
		if !h.direct(m.to) { // the first part may have opened the link
			return 0, errIndirect
		}
		n++
		return h.await(ctx, a, n)
	}
	return to.(*Store).sendParts(ctx, onward, [][]byte{a.data}, next)
}

func (h *holder) put(ctx context.Context, from cluster.PeerID, m *putParts) (message, error) {
	a, err := h.use(m.transfer, kindPutParts)
	if err != nil {
		return nil, err
	}
	defer h.release(a)

	for n := range a.parts() {
		if _, err := h.await(ctx, a, n); err != nil {
			return nil, err
		}
		progress.Report(ctx)
	}

	body := wire.Body{Payload: a.data[:a.payload], Fields: a.data[a.payload:]}
	if uint32(blockstore.SumOf(body.Fields)) != a.sum {
		return nil, fault.New("remote serve", fault.Corrupt, "a put has changed on its way")
	}
	return h.store(ctx, from, (&put{hard: m.hard}).Kind(), body)
}

// await returns the number of the part that arrives after n others.
func (h *holder) await(ctx context.Context, a *arrival, n int) (int, error) {
	for {
		h.mu.Lock()
		order := a.order
		dropped := a.dropped
		changed := a.changed.C()
		h.mu.Unlock()
		switch {
		case n < len(order):
			return order[n], nil
		case dropped:
			return 0, fault.New("await part", fault.Timeout, "only %d of %d came", n, a.parts())
		case !clock.Await(ctx, changed):
			return 0, fault.Because("await part", fault.EndOf(ctx), ctx.Err())
		}
	}
}

// findLocked returns the arrival of t. It makes one if there is none.
func (h *holder) findLocked(t transfer) (*arrival, error) {
	if a := h.arrivals[t]; a != nil {
		return a, nil
	}
	if h.count >= arrivalsMax || h.bytes+t.bytes() > arrivalBytes {
		return nil, fault.New("remote serve", fault.Busy, "%d puts are arriving already", h.count)
	}

	a := &arrival{transfer: t, data: bufpool.Get(t.bytes()), awaited: []wire.Kind{kindPutParts}}
	if t.further > 0 {
		a.awaited = append(a.awaited, kindForward)
	}
	a.idle = time.AfterFunc(arrivalIdle, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.dropLocked(a)
	})

	h.arrivals[t] = a
	h.count = h.count + 1
	h.bytes = h.bytes + t.bytes()
	return a, nil
}

// use begins a request for t. Unless it fails, release must follow.
func (h *holder) use(t transfer, kind wire.Kind) (*arrival, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	a, err := h.findLocked(t)
	if err != nil {
		return nil, err
	}

	i := slices.Index(a.awaited, kind)
	if i < 0 {
		return nil, fault.New("remote serve", fault.Invalid, "the transfer awaits no request of kind %v", kind)
	}
	a.awaited = slices.Delete(a.awaited, i, i+1)
	a.users++
	return a, nil
}

func (h *holder) release(a *arrival) {
	h.mu.Lock()
	defer h.mu.Unlock()
	a.users--
	if a.users == 0 && (a.dropped || len(a.awaited) == 0) {
		h.dropLocked(a)
	}
}

// dropLocked ends the wait for parts, and frees the memory unless a request still uses it.
func (h *holder) dropLocked(a *arrival) {
	if !a.dropped {
		a.dropped = true
		delete(h.arrivals, a.transfer)
		a.idle.Stop()
		a.changed.Send()
	}
	if a.users == 0 && a.data != nil {
		bufpool.Put(a.data)
		a.data = nil
		h.count = h.count - 1
		h.bytes = h.bytes - a.bytes()
	}
}
