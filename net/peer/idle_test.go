package peer

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
	"dfs/net/wire"
)

func TestOnlyIdleLinksSkipPings(t *testing.T) {
	const now = int64(time.Hour)
	for name, setUp := range map[string]func(*conn){
		"":                    func(*conn) {},
		"used":                func(c *conn) { c.link.usedSinceTick.Store(true) },
		"a call waits":        func(c *conn) { c.link.activeCalls.Add(1) },
		"new":                 func(c *conn) { c.pingsSent.Store(initialPings - 1) },
		"slow":                func(c *conn) { c.lastPingRTT.Store(int64(time.Second)) },
		"relayed":             func(c *conn) { c.kind = Relayed },
		"nobody has dialled":  func(c *conn) { c.net.wasDialled.Store(false) },
		"one could not dial":  func(c *conn) { c.net.indirectUseAt.Store(now - 1) },
		"doubted":             func(c *conn) { c.net.opts.Doubted = func(cluster.PeerID) bool { return true } },
		"its turn has come":   func(c *conn) { c.lastPingAt.Store(now - int64(5*time.Second)) },
		"the peer has called": func(c *conn) { c.link.control.resetBackoff() },
	} {
		n := New(Options{Identity: newIdentity(t, "self", map[cluster.PeerID]bool{})})
		n.wasDialled.Store(true)
		c := &conn{net: n, link: n.link(cluster.PeerID{1}), kind: Direct, outbound: true}
		c.pingsSent.Store(initialPings)
		c.lastPingAt.Store(now - int64(4*time.Second))

		setUp(c)
		if c.isPingDue(now, 10) != (name != "") {
			t.Errorf("%q: pinged: %v", name, name == "")
		}
	}
}

func TestIdleLinksShareOnePingRate(t *testing.T) {
	opts := Options{}.withDefaults()
	for links := 1; links < 1000; links++ {
		for _, bulk := range []bool{false, true} {
			if interval := opts.idlePingInterval(bulk, links); interval+opts.Handshake >= opts.Idle {
				t.Fatalf("%d links rest for %v, and are closed after %v", links, interval, opts.Idle)
			}
		}
		if rate := float64(links) / opts.idlePingInterval(false, links).Seconds(); links <= 40 && rate != 2 {
			t.Errorf("%d links: %v pings a second", links, rate)
		}
	}
}

// A peer freezes while its link is idle. Each of these events detects that before the link's next ping is due.
func TestIdleLinkDetectsFrozenPeer(t *testing.T) {
	for _, event := range []string{"call", "bulk call", "notice", "doubt"} {
		t.Run(event, func(t *testing.T) {
			clocktest.Run(t, func(t *testing.T) {
				var doubted atomic.Bool
				nets := newGroupInMemory(t, 2, func(_ int, opts *Options) {
					opts.Ping = 10 * time.Millisecond
					opts.SuspectAfter = 200 * time.Millisecond
					opts.Idle = time.Hour
					opts.Doubted = func(cluster.PeerID) bool { return doubted.Load() }
				})
				a, b := nets[0], nets[1]
				for i := range 1000 { // the turn of each link comes after 50 s
					a.link(cluster.PeerID{byte(i), byte(i >> 8)})
				}

				a.Serve(wire.KindAdmin, wire.KindAdmin, emptyHandler)
				b.Serve(wire.KindAdmin, wire.KindAdmin, emptyHandler)
				proxy := newFreezableProxy(t, b)
				a.opts.Addrs = func(cluster.PeerID) []string { return []string{proxy.ln.Addr().String()} }
				runNets(t, nets...)

				mustCall(t, a, b)
				mustCall(t, b, a)
				c := a.link(b.self).control.peek()
				eventually(t, "the link rests", func() bool {
					return c.pendingPingAt.Load() == 0 && time.Duration(a.clock()-c.lastPingAt.Load()) > 10*a.opts.Ping
				})

				close(proxy.frozen)
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				switch event {
				case "call":
					go a.Call(ctx, b.self, adminRequest, nil)
				case "bulk call":
					go a.Call(ctx, b.self, emptyRequest(wire.KindBlock), nil)
				case "notice":
					a.Send(b.self, adminRequest)
				case "doubt":
					doubted.Store(true)
				}
				eventually(t, "the peer is silent", func() bool { return a.IsSilent(b.self) })
			})
		})
	}
}
