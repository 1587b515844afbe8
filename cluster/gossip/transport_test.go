package gossip

import (
	"context"
	"net"
	"net/netip"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"dfs/net/clock"
	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
)

// routedConn is a socket that has no route to one address.
type routedConn struct {
	net.PacketConn
	unroutable *atomic.Value
}

func (c routedConn) WriteTo(b []byte, to net.Addr) (int, error) {
	if c.unroutable.Load() == to.String() {
		return 0, &net.OpError{Op: "write", Net: "udp", Addr: to, Err: syscall.ENETUNREACH}
	}
	return c.PacketConn.WriteTo(b, to)
}

func TestPeerWithoutRouteIsDeclaredDead(t *testing.T) {
	runInCluster(t, func(t *testing.T, tc *testCluster) {
		var unroutable atomic.Value
		routed := func(opts *Options) { opts.Packets = routedConn{opts.Packets, &unroutable} }
		a, b, c := tc.join(1, routed), tc.join(2, routed), tc.join(3)
		a.waitForHint(t, "joined", c, seenAlive)
		b.waitForHint(t, "joined", c, seenAlive)

		unroutable.Store(c.Addr())
		c.crash()

		a.waitForHint(t, "without a route", c, seenDead)
		b.waitForHint(t, "without a route", c, seenDead)
		a.waitForHint(t, "with a route", b, seenAlive)
	})
}

func TestPeersStayAliveWhileTheNameServerIsSilent(t *testing.T) {
	runInCluster(t, func(t *testing.T, tc *testCluster) {
		var silent atomic.Bool
		tc.nameServer = func(ctx context.Context, _, name string) ([]netip.Addr, error) {
			if silent.Load() {
				clock.Sleep(ctx, 10*time.Second)
				return nil, &net.DNSError{Name: name, IsTimeout: true}
			}
			return []netip.Addr{netip.MustParseAddrPort(tc.host.Addr(1)).Addr()}, nil
		}
		byName := func(opts *Options) {
			opts.At = func(id cluster.PeerID) string {
				tc.mu.Lock()
				defer tc.mu.Unlock()
				_, port, _ := net.SplitHostPort(tc.peersFile[id])
				return "server.test:" + port
			}
		}
		a, b := tc.join(1, byName), tc.join(2, byName)
		a.waitForHint(t, "answers a packet", b, func(h PeerLivenessHint) bool { return h.RTT > 0 })

		silent.Store(true)
		tc.mu.Lock()
		clear(tc.streams) // a dial would need the name too
		tc.mu.Unlock()

		for second := range 3 * nameTTL / time.Second {
			time.Sleep(time.Second)
			if hint := a.Hints()[b.id]; !seenAlive(hint) {
				t.Fatalf("after %d s the peer is %v, want alive", second, hint.Seen)
			}
		}
	})
}

func TestNameFollowsItsNewAddress(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		answers := make(chan []netip.Addr)
		names := newNameCache()
		defer names.close()
		names.lookUp = func(context.Context, string, string) ([]netip.Addr, error) { return <-answers, nil }

		last := netip.AddrPort{}
		for _, text := range []string{"192.0.2.1:9001", "192.0.2.2:9001"} {
			if got, ok := names.resolve("server.test:9001"); ok != last.IsValid() || (ok && got != last) {
				t.Errorf("during a lookup the address is %v, want %v", got, last)
			}

			last = netip.MustParseAddrPort(text)
			answers <- []netip.Addr{netip.IPv6Loopback(), last.Addr()}
			synctest.Wait()

			if got, _ := names.resolve("server.test:9001"); got != last {
				t.Errorf("after a lookup the address is %v, want %v", got, last)
			}
			time.Sleep(nameTTL)
		}
	})
}
