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
	all      []*Net // the relays, from, to
	from, to *Net
	link     *outboundConnPool
	full     [2]atomic.Bool     // this relay takes no new connection
	held     chan chan struct{} // a request that finds a channel here waits until that is closed
}

type blockRequest struct{}

func (*blockRequest) Kind() wire.Kind        { return wire.KindBlock + 1 }
func (*blockRequest) Append(b []byte) []byte { return b }
func (*blockRequest) Decode([]byte) error    { return nil }

func newRelayFixture(t *testing.T) *relayFixture {
	r := &relayFixture{T: t, held: make(chan chan struct{}, 1)}
	closed := restrictDialing(&r.all, func(_, to int) bool { return to < 2 && !r.full[to].Load() })
	var network memnet.Network
	r.all = newGroup(t, 4, func(i int, opts *Options) {
		closed(i, opts)
		opts.Network = network.Add(memnet.Link{Delay: 100 * time.Microsecond})
		opts.Ping = 100 * time.Millisecond // each ping corrects the round-trip time a little
	})
	r.from, r.to = r.all[2], r.all[3]

	r.to.Serve(wire.KindBlock, wire.KindBlock+100, func(ctx context.Context, _ cluster.PeerID, _ wire.Kind,
		_ wire.UndecodedMessage) (wire.Message, error) {
		select {
		case release := <-r.held:
			select {
			case <-release:
			case <-ctx.Done():
			}
		default:
		}
		return nil, nil
	})

	runNets(t, r.all...)
	for _, relay := range r.all[:2] {
		awaitLink(t, r.from, relay)
		awaitLink(t, r.to, relay)
	}
	awaitLink(t, r.from, r.to)
	r.link = r.from.link(r.to.self)
	return r
}

// controlRelay returns the relay of the control connection.
func (r *relayFixture) controlRelay() cluster.PeerID {
	_, by := r.link.control.connKind()
	return by
}

// slowDownControlRelay makes the relay of the control connection seem slower than the other, and returns it.
func (r *relayFixture) slowDownControlRelay() cluster.PeerID {
	by := r.controlRelay()
	r.from.link(by).rtt.Store(int64(1000 * time.Hour))
	return by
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
func (r *relayFixture) awaitBulkConns() (all []*conn) {
	r.Helper()
	for _, p := range r.link.bulkSlots() {
		var c *conn
		eventually(r.T, "both connections have one relay", func() bool {
			c, _ = p.get(r.Context())
			return c != nil && c.relay == r.controlRelay()
		})
		all = append(all, c)
	}
	return all
}

// A bulk connection takes the relay of the control connection, also if another one is faster, and follows it. The old
// connection finishes its calls.
func TestBulkConnectionsFollowTheirControlConnection(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r := newRelayFixture(t)
		first := r.slowDownControlRelay()
		old := r.awaitBulkConns()
		if old[0].relay != first {
			t.Fatal("the control connection has changed its relay")
		}

		release, answer := make(chan struct{}), make(chan error, 1)
		r.held <- release
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		go func() { answer <- r.from.Call(ctx, r.to.self, &blockRequest{}, nil) }()
		eventually(t, "the request arrives", func() bool { return len(r.held) == 0 })

		r.changeRelay()
		r.awaitBulkConns()
		time.Sleep(time.Second) // time for the old connection to close too early; no later step depends on it
		close(release)
		if err := <-answer; err != nil {
			t.Errorf("the call on the old connection: %v", err)
		}
		for _, c := range old {
			eventually(t, "the old bulk connection ends", func() bool { return c.ctx.Err() != nil })
		}
	})
}

// If the relay of the control connection takes no new connection, the bulk connection keeps the one that it got.
func TestBulkConnectionByAnotherRelayIsKept(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r := newRelayFixture(t)
		pinged := r.controlRelay()
		relay := slices.IndexFunc(r.all, func(n *Net) bool { return n.self == pinged })
		awaitLink(t, r.all[relay], r.from) // now it is also asked to dial back, and that request gets no answer
		r.full[relay].Store(true)

		bulk := &r.link.bulk[0]
		var first *conn
		eventually(t, "a bulk connection opens", func() bool {
			first, _ = bulk.get(t.Context())
			return first != nil
		})

		if first.relay == pinged {
			t.Fatal("the closed relay took a connection")
		}
		if again, err := bulk.get(t.Context()); again != first {
			t.Fatalf("the next call dialled anew: %v", err)
		}
	})
}

func TestBulkConnectionStaysIfNoneCanReplaceIt(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r := newRelayFixture(t)
		old := r.awaitBulkConns()[0]
		r.changeRelay()
		r.full[0].Store(true)
		r.full[1].Store(true)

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
	for _, who := range []string{"relay", "peer"} {
		t.Run(who, func(t *testing.T) {
			clocktest.Run(t, func(t *testing.T) {
				r := newRelayFixture(t)
				ids := map[string]cluster.PeerID{"relay": r.awaitBulkConns()[0].relay, "peer": r.to.self}
				r.held <- make(chan struct{})
				ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
				defer cancel()
				answer := make(chan error, 1)
				go func() { answer <- r.from.Call(ctx, r.to.self, &blockRequest{}, nil) }()
				eventually(t, "the request arrives", func() bool { return len(r.held) == 0 })

				r.changeRelay()
				current := r.awaitBulkConns()

				r.from.link(ids[who]).control.closeConn(errSilent)
				select {
				case err := <-answer:
					if !errors.Is(err, fault.Unreachable) {
						t.Errorf("the call ends with %v", err)
					}
				case <-time.After(time.Second):
					t.Error("the call still waits")
				}
				synctest.Wait()
				if who == "relay" && current[0].ctx.Err() != nil {
					t.Error("the connection by the other relay has ended")
				}
			})
		})
	}
}
