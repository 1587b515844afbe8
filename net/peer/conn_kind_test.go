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

// restrictDialing returns options for newGroup with which peer i can dial peer k only if open says so. Each peer still
// finds out by itself that others cannot dial it.
func restrictDialing(all *[]*Net, open func(from, to int) bool) func(int, *Options) {
	return func(i int, opts *Options) {
		addrs := opts.Addrs
		opts.Ping = 10 * time.Millisecond
		opts.Addrs = func(id cluster.PeerID) []string {
			if !open(i, slices.IndexFunc(*all, func(n *Net) bool { return n.self == id })) {
				return nil
			}
			return addrs(id)
		}
		opts.Members = func() (ids []cluster.PeerID) {
			for _, n := range *all {
				ids = append(ids, n.self)
			}
			return ids
		}
	}
}

// newUndialableGroup returns n Nets of which only the first can be dialled, and only by the others.
func newUndialableGroup(t testing.TB, n int) []*Net {
	var all []*Net
	all = newGroup(t, n, restrictDialing(&all, func(from, to int) bool { return to == 0 }))
	return all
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
	w, _ := n.ConnKindTo(to.self)
	return w
}

// A peer that nobody can dial is called over connections that it dials, and others like it by way of a third member.
func TestUndialablePeersAreCalledInboundOrByRelay(t *testing.T) {
	all := newUndialableGroup(t, 3)
	froms := make(chan cluster.PeerID, 10)
	for _, n := range all {
		n.Serve(wire.KindAdmin, wire.KindBlock+100, func(_ context.Context, from cluster.PeerID, _ wire.Kind,
			_ wire.UndecodedMessage) (wire.Message, error) {
			froms <- from
			return nil, nil
		})
	}
	runNets(t, all...)

	for i, from := range all {
		for k, to := range all {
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
			if got := <-froms; got != from.self {
				t.Errorf("%d called %d, which saw %s", i, k, got.Short())
			}
			if got := from.kindOfLinkTo(to); got != want {
				t.Errorf("%d reaches %d: %v, want %v", i, k, got, want)
			}
		}
	}

	if r := all[0].Relays(); len(r) != 1 || r[0].Bytes < 1000 || r[0].Conns != 2 {
		t.Errorf("relayed: %+v", r)
	}
	for _, n := range all[1:] {
		if r := n.Relays(); len(r) > 0 {
			t.Errorf("%s relayed %+v", n.self.Short(), r)
		}
	}
}

// While the kind of connection between two peers changes, notices may be lost, but none overtakes another.
func TestNoticesStayOrderedWhenConnKindChanges(t *testing.T) {
	var all []*Net
	var mode atomic.Int32 // how well the second peer can be dialled: by all, by the third alone, or by nobody
	all = newGroup(t, 3, restrictDialing(&all, func(from, to int) bool {
		return to == 2 || (to == 1 && (mode.Load() == 0 || (mode.Load() == 1 && from == 2)))
	}))

	var last, got atomic.Int64
	all[1].Serve(wire.KindAdmin, wire.KindAdmin, func(_ context.Context, _ cluster.PeerID, _ wire.Kind,
		b wire.UndecodedMessage) (wire.Message, error) {
		n, err := strconv.ParseInt(string(b.Fields), 10, 64)
		if old := last.Swap(n); err != nil || n <= old {
			t.Errorf("%d after %d, %v", n, old, err)
		}
		got.Add(1)
		return nil, nil
	})
	runNets(t, all...)
	awaitLink(t, all[1], all[2]) // over which it can be asked to dial

	sent := int64(0)
	seen := map[ConnKind]bool{}
	for round := range 30 {
		mode.Store(int32(round % 3))
		before := got.Load()
		eventually(t, "notices arrive", func() bool {
			for range 20 {
				sent++
				all[0].Send(all[1].self, textMessage(strconv.FormatInt(sent, 10)))
			}
			return got.Load() > before
		})
		seen[all[0].kindOfLinkTo(all[1])] = true
		if c := all[0].link(all[1].self).control.peek(); c != nil && round%2 == 0 {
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
		var all []*Net
		var opened atomic.Bool
		closed := restrictDialing(&all, func(from, to int) bool {
			return to == 0 || (from == 2 && to == 1 && opened.Load())
		})
		all = newGroupInMemory(t, 3, func(i int, opts *Options) {
			closed(i, opts)
			opts.Ping = 100 * time.Millisecond // the link looks for a better way only after many pings
		})
		runNets(t, all...)
		awaitLink(t, all[2], all[1])

		opened.Store(true)
		c, err := all[2].link(all[1].self).pickSlot(true).get(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if control := all[2].kindOfLinkTo(all[1]); control != Relayed || c.kind != Relayed {
			t.Errorf("the control connection is %v, the bulk connection %v", control, c.kind)
		}
	})
}

// When a relay dies, another one takes its place.
func TestAnotherRelayTakesOver(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		var all []*Net
		all = newGroupInMemory(t, 4, restrictDialing(&all, func(_, to int) bool { return to < 2 }))
		all[3].Serve(wire.KindAdmin, wire.KindAdmin, emptyHandler)
		stops := []func(){runNets(t, all[0]), runNets(t, all[1])}
		runNets(t, all[2:]...)
		awaitLink(t, all[2], all[0])
		awaitLink(t, all[2], all[1])
		mustCall(t, all[2], all[3])

		_, by := all[2].ConnKindTo(all[3].self)
		relay := slices.IndexFunc(all, func(n *Net) bool { return n.self == by })
		stops[relay]()
		start := time.Now()
		mustCall(t, all[2], all[3])
		t.Logf("relay %d stopped, the next call came through after %v", relay, time.Since(start))
		if _, err := all[2].dialPassThrough(t.Context(), all[1-relay].self, all[relay].self, Inbound); err == nil {
			t.Error("a connection was relayed to the stopped peer")
		}

		r := all[1-relay].Relays() // at the start it may also have connected the other relay
		carried := func(r RelayStats) bool {
			return pairOf(r.A, r.B) == pairOf(all[2].self, all[3].self) && r.Conns > 0
		}
		if !slices.ContainsFunc(r, carried) || slices.ContainsFunc(r, func(r RelayStats) bool { return r.Bytes == 0 }) {
			t.Errorf("%+v", r)
		}
	})
}

// Gossip packets for a peer that cannot be dialled use its links, and no others do.
func TestPacketsUseLinksOnlyToUndialablePeers(t *testing.T) {
	all := newUndialableGroup(t, 3)
	type arrival struct {
		from cluster.PeerID
		text string
	}
	came := make(chan arrival, 10)
	for _, n := range all {
		n.OnPacket(func(from cluster.PeerID, b []byte) { came <- arrival{from, string(b)} })
	}

	runNets(t, all...)
	awaitLink(t, all[0], all[1])
	awaitLink(t, all[1], all[2])
	awaitLink(t, all[1], all[0])

	if all[1].SendPacket(all[0].self, []byte("by UDP")) {
		t.Error("a packet uses the link to a peer that UDP reaches")
	}
	all[0].SendPacket(all[1].self, []byte("inbound"))
	if got := <-came; got != (arrival{all[0].self, "inbound"}) {
		t.Error(got)
	}
	all[1].SendPacket(all[2].self, []byte("relayed"))
	if got := <-came; got != (arrival{all[1].self, "relayed"}) {
		t.Error(got)
	}
}

// One pair cannot fill a relay, with connections or with bytes.
func TestRelayLimitsConnectionsAndRatePerPair(t *testing.T) {
	var tr relayTrafficTracker
	a, b, c := cluster.PeerID{1}, cluster.PeerID{2}, cluster.PeerID{3}
	var ends []net.Conn
	begin := func(a, b cluster.PeerID) {
		near, far := net.Pipe()
		t.Cleanup(func() { far.Close() })
		ends = append(ends, far)
		tr.register(a, b, near)
	}

	begin(a, c)
	for range relayPerPairMax + 1 {
		begin(a, b)
		a, b = b, a
	}

	for i, end := range ends {
		end.SetReadDeadline(time.Now())
		_, err := end.Read(make([]byte, 1))
		if closed := err == io.EOF; closed != (i == 1) {
			t.Errorf("connection %d closed: %v", i, closed)
		}
	}

	now := time.Unix(0, 0)
	var p ratePacer
	if d := p.delayFor(relayBurst, now); d != 0 {
		t.Errorf("a first megabyte waits for %v", d)
	}
	for range 10 {
		now = now.Add(p.delayFor(relayRate/10, now))
	}
	if d := now.Sub(time.Unix(0, 0)); d < 990*time.Millisecond || d > 1010*time.Millisecond {
		t.Errorf("the bytes of a second take %v", d)
	}
}
