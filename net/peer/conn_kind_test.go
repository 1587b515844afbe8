package peer

import (
	"context"
	"io"
	"net"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
	"dfs/net/wire"
)

// restrictDialing returns options for newGroup with which one peer can dial another only if canDial says so. Each peer
// still finds out by itself that others cannot dial it.
func restrictDialing(nets *[]*Net, canDial func(from, to int) bool) func(int, *Options) {
	return func(i int, opts *Options) {
		addrs := opts.Addrs
		opts.Ping = 10 * time.Millisecond
		opts.Addrs = func(id cluster.PeerID) []string {
			if !canDial(i, slices.IndexFunc(*nets, func(n *Net) bool { return n.self == id })) {
				return nil
			}
			return addrs(id)
		}
		opts.Members = func() (ids []cluster.PeerID) {
			for _, n := range *nets {
				ids = append(ids, n.self)
			}
			return ids
		}
	}
}

// newUndialableGroup returns n Nets of which only the first can be dialled, and only by the others.
func newUndialableGroup(t testing.TB, n int) []*Net {
	var nets []*Net
	nets = newGroup(t, n, restrictDialing(&nets, func(from, to int) bool { return to == 0 }))
	return nets
}

// awaitLink waits for a link between two peers.
func awaitLink(t testing.TB, from, to *Net) {
	t.Helper()
	eventually(t, "a link is up", func() bool {
		from.Send(to.self)
		return from == to || from.kindOfLinkTo(to) != 0
	})
}

// kindOfLinkTo returns how n reaches a peer, 0 without a link.
func (n *Net) kindOfLinkTo(to *Net) ConnKind {
	kind, _ := n.ConnKindTo(to.self)
	return kind
}

// A peer that nobody can dial is called over connections that it dials. Two such peers use a third member as a relay.
func TestUndialablePeersAreCalledInboundOrByRelay(t *testing.T) {
	nets := newUndialableGroup(t, 3)
	callers := make(chan cluster.PeerID, 10)
	for _, n := range nets {
		n.Serve(wire.KindAdmin, wire.KindBlock+100, func(_ context.Context, from cluster.PeerID, _ wire.Kind,
			_ wire.UndecodedMessage) (wire.Message, error) {
			callers <- from
			return nil, nil
		})
	}
	runNets(t, nets...)

	for i, from := range nets {
		for k, to := range nets {
			if i == k {
				continue
			}
			want := Relayed
			switch {
			case k == 0:
				want = Direct
			case i == 0:
				want = Inbound
			}

			mustCall(t, from, to)
			if got := <-callers; got != from.self {
				t.Errorf("%d called %d, which saw %s", i, k, got.Short())
			}
			if got := from.kindOfLinkTo(to); got != want {
				t.Errorf("%d reaches %d: %v, want %v", i, k, got, want)
			}
		}
	}

	if relays := nets[0].Relays(); len(relays) != 1 || relays[0].Bytes < 1000 || relays[0].Conns != 2 {
		t.Errorf("relayed: %+v", relays)
	}
	for _, n := range nets[1:] {
		if relays := n.Relays(); len(relays) > 0 {
			t.Errorf("%s relayed %+v", n.self.Short(), relays)
		}
	}
}

// While the kind of connection between two peers changes, notices may be lost, but none overtakes another.
func TestNoticesStayOrderedWhenConnKindChanges(t *testing.T) {
	var nets []*Net
	var reachability atomic.Int32 // how well the second peer can be dialled: by all, by the third alone, or by nobody
	nets = newGroup(t, 3, restrictDialing(&nets, func(from, to int) bool {
		return to == 2 || (to == 1 && (reachability.Load() == 0 || (reachability.Load() == 1 && from == 2)))
	}))

	var last, received atomic.Int64
	nets[1].Serve(wire.KindAdmin, wire.KindAdmin, func(_ context.Context, _ cluster.PeerID, _ wire.Kind,
		body wire.UndecodedMessage) (wire.Message, error) {
		n, err := strconv.ParseInt(string(body.Fields), 10, 64)
		if old := last.Swap(n); err != nil || n <= old {
			t.Errorf("%d after %d, %v", n, old, err)
		}
		received.Add(1)
		return nil, nil
	})
	runNets(t, nets...)
	awaitLink(t, nets[1], nets[2]) // over which it can be asked to dial

	sent := int64(0)
	seen := map[ConnKind]bool{}
	for round := range 30 {
		reachability.Store(int32(round % 3))
		before := received.Load()
		eventually(t, "notices arrive", func() bool {
			for range 20 {
				sent++
				nets[0].Send(nets[1].self, textMessage(strconv.FormatInt(sent, 10)))
			}
			return received.Load() > before
		})
		seen[nets[0].kindOfLinkTo(nets[1])] = true
		if c := nets[0].link(nets[1].self).control.peek(); c != nil && round%2 == 0 {
			c.close(errUpgraded)
		}
	}

	if !seen[Direct] || (!seen[Inbound] && !seen[Relayed]) {
		t.Errorf("only these ways were used: %v", seen)
	}
}

// The pings of a relayed control connection say nothing about a direct one. So its bulk connections are relayed, too.
func TestBulkConnectionsOfARelayedLinkAreRelayed(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		var nets []*Net
		var dialAllowed atomic.Bool
		restrict := restrictDialing(&nets, func(from, to int) bool {
			return to == 0 || (from == 2 && to == 1 && dialAllowed.Load())
		})
		nets = newGroupInMemory(t, 3, func(i int, opts *Options) {
			restrict(i, opts)
			opts.Ping = 100 * time.Millisecond // the link looks for a better way only after many pings
		})
		runNets(t, nets...)
		awaitLink(t, nets[2], nets[1])

		dialAllowed.Store(true)
		c, err := nets[2].link(nets[1].self).pickSlot(true).get(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if control := nets[2].kindOfLinkTo(nets[1]); control != Relayed || c.kind != Relayed {
			t.Errorf("the control connection is %v, the bulk connection %v", control, c.kind)
		}
	})
}

// When a relay dies, another one takes its place.
func TestAnotherRelayTakesOver(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		var nets []*Net
		nets = newGroupInMemory(t, 4, restrictDialing(&nets, func(_, to int) bool { return to < 2 }))
		nets[3].Serve(wire.KindAdmin, wire.KindAdmin, emptyHandler)
		stops := []func(){runNets(t, nets[0]), runNets(t, nets[1])}
		runNets(t, nets[2:]...)
		awaitLink(t, nets[2], nets[0])
		awaitLink(t, nets[2], nets[1])
		mustCall(t, nets[2], nets[3])

		_, relayID := nets[2].ConnKindTo(nets[3].self)
		relay := slices.IndexFunc(nets, func(n *Net) bool { return n.self == relayID })
		stops[relay]()
		start := time.Now()
		mustCall(t, nets[2], nets[3])
		t.Logf("relay %d stopped, the next call came through after %v", relay, time.Since(start))
		if _, err := nets[2].dialPassThrough(t.Context(), nets[1-relay].self, nets[relay].self, Inbound); err == nil {
			t.Error("a connection was relayed to the stopped peer")
		}

		stats := nets[1-relay].Relays() // at the start it may also have connected the other relay
		carriesCall := func(r RelayStats) bool {
			return pairOf(r.A, r.B) == pairOf(nets[2].self, nets[3].self) && r.Conns > 0
		}
		if !slices.ContainsFunc(stats, carriesCall) ||
			slices.ContainsFunc(stats, func(r RelayStats) bool { return r.Bytes == 0 }) {
			t.Errorf("%+v", stats)
		}
	})
}

// Gossip packets for a peer that cannot be dialled use its links, and no others do.
func TestPacketsUseLinksOnlyToUndialablePeers(t *testing.T) {
	nets := newUndialableGroup(t, 3)
	type arrival struct {
		from cluster.PeerID
		text string
	}
	arrivals := make(chan arrival, 10)
	for _, n := range nets {
		n.OnPacket(func(from cluster.PeerID, b []byte) { arrivals <- arrival{from, string(b)} })
	}

	runNets(t, nets...)
	awaitLink(t, nets[0], nets[1])
	awaitLink(t, nets[1], nets[2])
	awaitLink(t, nets[1], nets[0])

	if nets[1].SendPacket(nets[0].self, []byte("by UDP")) {
		t.Error("a packet uses the link to a peer that UDP reaches")
	}
	nets[0].SendPacket(nets[1].self, []byte("inbound"))
	if got := <-arrivals; got != (arrival{nets[0].self, "inbound"}) {
		t.Error(got)
	}
	nets[1].SendPacket(nets[2].self, []byte("relayed"))
	if got := <-arrivals; got != (arrival{nets[1].self, "relayed"}) {
		t.Error(got)
	}
}

// One pair cannot fill a relay, with connections or with bytes.
func TestRelayLimitsConnectionsAndRatePerPair(t *testing.T) {
	var tracker relayTrafficTracker
	a, b, c := cluster.PeerID{1}, cluster.PeerID{2}, cluster.PeerID{3}
	var farEnds []net.Conn
	registerConn := func(a, b cluster.PeerID) {
		near, far := net.Pipe()
		t.Cleanup(func() { far.Close() })
		farEnds = append(farEnds, far)
		tracker.register(a, b, near)
	}

	registerConn(a, c)
	for range relayPerPairMax + 1 {
		registerConn(a, b)
		a, b = b, a
	}

	for i, end := range farEnds {
		end.SetReadDeadline(time.Now())
		_, err := end.Read(make([]byte, 1))
		if closed := err == io.EOF; closed != (i == 1) {
			t.Errorf("connection %d closed: %v", i, closed)
		}
	}

	now := time.Unix(0, 0)
	var pacer ratePacer
	if d := pacer.delayFor(relayBurst, now); d != 0 {
		t.Errorf("a first megabyte waits for %v", d)
	}
	for range 10 {
		now = now.Add(pacer.delayFor(relayRate/10, now))
	}
	if d := now.Sub(time.Unix(0, 0)); d < 990*time.Millisecond || d > 1010*time.Millisecond {
		t.Errorf("the bytes of a second take %v", d)
	}
}
