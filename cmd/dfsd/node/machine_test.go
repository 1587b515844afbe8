package node

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"dfs/cluster/suspend"
	"dfs/net/clock/clocktest"
	"dfs/net/memnet"
	"dfs/net/porttest"
	"dfs/net/testenv"
	"dfs/sched/plane/link"
)

// hostsByTest has the *memnet.Host of each test that runs on a fake clock.
var hostsByTest sync.Map

// socketsByDataDir has the address in memory that replaces the sidecar's socket, by data directory.
var socketsByDataDir sync.Map

// runOnFakeClock runs a test in parallel. Its peers share one machine in memory, and their timers take no real time.
func runOnFakeClock(t *testing.T, test func(*testing.T)) { runOnFakeClockFor(t, clocktest.Limit, test) }

func runOnFakeClockFor(t *testing.T, limit time.Duration, test func(*testing.T)) {
	t.Parallel()
	clocktest.RunFor(t, limit, func(t *testing.T) {
		hostsByTest.Store(t, new(memnet.Network).Add(memnet.Link{Delay: 50 * time.Microsecond}))
		t.Cleanup(func() {
			hostsByTest.Delete(t)
			time.Sleep(time.Hour) // the last goroutines of gossip end by timers
		})
		test(t)
	})
}

// newConfig returns the configuration of a peer with a port of its own, on the test's machine.
func newConfig(t testing.TB, data string, change ...func(*Config)) Config {
	cfg := Config{Data: data, Capacity: 1 << 30}
	if !testenv.All() {
		cfg.LogKeep = 100_000 // the log then has small files, which take less time to create and to verify
	}

	if value, onFakeClock := hostsByTest.Load(t); onFakeClock {
		host := value.(*memnet.Host)
		cfg.Listen = host.FreeAddr()
		cfg.NoBeacon = true
		socketAddr := host.FreeAddr()
		socketsByDataDir.Store(data, socketAddr)
		cfg.Machine = &HostEnvironment{
			ID:          "test",
			Network:     host,
			Now:         time.Now,
			FollowAddrs: func(context.Context, func([]netip.Addr)) {},
			WatchSleep:  func(context.Context, suspend.SleepWakeListener) error { return nil },
			ListenLocal: func(_, _ string) (net.Listener, error) { return host.Listen(socketAddr) },
		}
	} else {
		cfg.Listen = porttest.Reserve(t)
	}

	for _, f := range change {
		f(&cfg)
	}
	return cfg
}

// withSamePort gives a peer the address that this one had.
func (peer *testPeer) withSamePort(c *Config) { c.Listen = peer.cfg.Listen }

// dialPlane returns a link to the peer, as its sidecar has.
func (peer *testPeer) dialPlane() *link.Remote {
	addr, onFakeClock := socketsByDataDir.Load(peer.dataDir)
	if !onFakeClock {
		return link.Dial(peer.dataDir)
	}
	synctest.Wait() // until the peer listens
	return link.DialWith(func(ctx context.Context) (net.Conn, error) {
		return peer.cfg.Machine.Network.Dial(ctx, addr.(string))
	})
}
