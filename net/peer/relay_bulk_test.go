package peer

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/memnet"
	"dfs/net/wire"
)

// relayFixture is a link between two peers that nobody can dial, and two members that can relay it.
type relayFixture struct {
	*testing.T
	nets     []*Net // the relays, from, to
	from, to *Net
	link     *outboundConnPool
	refuses  [2]atomic.Bool     // this relay takes no new connection
	holdNext chan chan struct{} // a request that finds a channel here waits until that is closed
}

type blockRequest struct{}

func (*blockRequest) Kind() wire.Kind        { return wire.KindBlock + 1 }
func (*blockRequest) Append(b []byte) []byte { return b }
func (*blockRequest) Decode([]byte) error    { return nil }

func newRelayFixture(t *testing.T) *relayFixture {
	r := &relayFixture{T: t, holdNext: make(chan chan struct{}, 1)}
	restrict := restrictDialing(&r.nets, func(_, to int) bool { return to < 2 && !r.refuses[to].Load() })
	var network memnet.Network
	r.nets = newGroup(t, 4, func(i int, opts *Options) {
		restrict(i, opts)
		opts.Network = network.Add(memnet.Link{Delay: 100 * time.Microsecond})
		opts.Ping = 100 * time.Millisecond // each ping corrects the round-trip time a little
	})
	r.from, r.to = r.nets[2], r.nets[3]

	r.to.Serve(wire.KindBlock, wire.KindBlock+100, func(ctx context.Context, _ cluster.PeerID, _ wire.Kind,
		_ wire.UndecodedMessage) (wire.Message, error) {
		select {
		case release := <-r.holdNext:
			select {
			case <-release:
			case <-ctx.Done():
			}
		default:
		}
		return nil, nil
	})

	runNets(t, r.nets...)
	for _, relay := range r.nets[:2] {
		awaitLink(t, r.from, relay)
		awaitLink(t, r.to, relay)
	}
	awaitLink(t, r.from, r.to)
	r.link = r.from.link(r.to.self)
	return r
}

// controlRelay returns the relay of the control connection.
func (r *relayFixture) controlRelay() cluster.PeerID {
	_, relay := r.link.control.connKind()
	return relay
}

// slowDownControlRelay makes the relay of the control connection seem slower than the other, and returns it.
func (r *relayFixture) slowDownControlRelay() cluster.PeerID {
	relay := r.controlRelay()
	r.from.link(relay).rtt.Store(int64(1000 * time.Hour))
	return relay
}

// changeRelay ends the control connection until it has another relay.
func (r *relayFixture) changeRelay() {
	r.Helper()
	first := r.slowDownControlRelay()
	eventually(r.T, "the control connection takes the faster relay", func() bool {
		c, err := r.link.control.get(r.Context())
		if err == nil && c.relay == first {
			c.close(errUpgraded)
		}
		return err == nil && c.relay != first
	})
}

// awaitBulkConns returns all bulk connections, once they have the relay of the control connection.
func (r *relayFixture) awaitBulkConns() (conns []*conn) {
	r.Helper()
	for _, slot := range r.link.bulkSlots() {
		var c *conn
		eventually(r.T, "both connections have one relay", func() bool {
			c, _ = slot.get(r.Context())
			return c != nil && c.relay == r.controlRelay()
		})
		conns = append(conns, c)
	}
	return conns
}

// A bulk connection takes the relay of the control connection, also if another one is faster, and follows it. The old
// connection finishes its calls.
func TestBulkConnectionsFollowTheirControlConnection(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r := newRelayFixture(t)
		firstRelay := r.slowDownControlRelay()
		oldConns := r.awaitBulkConns()
		if oldConns[0].relay != firstRelay {
			t.Fatal("the control connection has changed its relay")
		}

		release, callErr := make(chan struct{}), make(chan error, 1)
		r.holdNext <- release
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		go func() { callErr <- r.from.Call(ctx, r.to.self, &blockRequest{}, nil) }()
		eventually(t, "the request arrives", func() bool { return len(r.holdNext) == 0 })

		r.changeRelay()
		r.awaitBulkConns()
		time.Sleep(time.Second) // time for the old connection to close too early; no later step depends on it
		close(release)
		if err := <-callErr; err != nil {
			t.Errorf("the call on the old connection: %v", err)
		}
		for _, c := range oldConns {
			eventually(t, "the old bulk connection ends", func() bool { return c.ctx.Err() != nil })
		}
	})
}

// If the relay of the control connection refuses new connections, a bulk connection stays on the other relay.
func TestBulkConnectionByAnotherRelayIsKept(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r := newRelayFixture(t)
		controlRelay := r.controlRelay()
		relay := slices.IndexFunc(r.nets, func(n *Net) bool { return n.self == controlRelay })
		awaitLink(t, r.nets[relay], r.from) // now it is also asked to dial back, and that request gets no answer
		r.refuses[relay].Store(true)

		bulk := &r.link.bulk[0]
		var first *conn
		eventually(t, "a bulk connection opens", func() bool {
			first, _ = bulk.get(t.Context())
			return first != nil
		})

		if first.relay == controlRelay {
			t.Fatal("the closed relay took a connection")
		}
		if second, err := bulk.get(t.Context()); second != first {
			t.Fatalf("the next call dialled anew: %v", err)
		}
	})
}

func TestBulkConnectionStaysIfNoneCanReplaceIt(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r := newRelayFixture(t)
		old := r.awaitBulkConns()[0]
		r.changeRelay()
		r.refuses[0].Store(true)
		r.refuses[1].Store(true)

		bulk := &r.link.bulk[0]
		eventually(t, "the dial fails", func() bool {
			if c, err := bulk.get(t.Context()); c != old {
				t.Fatalf("the working connection was given up: %v", err)
			}
			return bulk.peek() == old
		})

		if err := r.from.Call(t.Context(), r.to.self, &blockRequest{}, nil); err != nil {
			t.Fatal(err)
		}
	})
}

// No pings cover a bulk connection that was replaced. Its calls must end when the peer or the old relay falls silent.
func TestReplacedBulkConnectionClosesOnSilence(t *testing.T) {
	for _, silentSide := range []string{"relay", "peer"} {
		t.Run(silentSide, func(t *testing.T) {
			clocktest.Run(t, func(t *testing.T) {
				r := newRelayFixture(t)
				ids := map[string]cluster.PeerID{"relay": r.awaitBulkConns()[0].relay, "peer": r.to.self}
				r.holdNext <- make(chan struct{})
				ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
				defer cancel()
				callErr := make(chan error, 1)
				go func() { callErr <- r.from.Call(ctx, r.to.self, &blockRequest{}, nil) }()
				eventually(t, "the request arrives", func() bool { return len(r.holdNext) == 0 })

				r.changeRelay()
				current := r.awaitBulkConns()

				r.from.link(ids[silentSide]).control.closeConn(errSilent)
				select {
				case err := <-callErr:
					if !errors.Is(err, fault.Unreachable) {
						t.Errorf("the call ends with %v", err)
					}
				case <-time.After(time.Second):
					t.Error("the call still waits")
				}
				synctest.Wait()
				if silentSide == "relay" && current[0].ctx.Err() != nil {
					t.Error("the connection by the other relay has ended")
				}
			})
		})
	}
}
