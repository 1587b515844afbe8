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

// hosts has the *memnet.Host of each test that runs on a fake clock.
var hosts sync.Map

// sockets has the address in memory that replaces the sidecar's socket, by data directory.
var sockets sync.Map

// onFakeClock runs a test beside others. Its peers share one machine in memory, and their timers take no real time.
func onFakeClock(t *testing.T, test func(*testing.T)) { onFakeClockFor(t, clocktest.Limit, test) }

func onFakeClockFor(t *testing.T, limit time.Duration, test func(*testing.T)) {
	t.Parallel()
	clocktest.RunFor(t, limit, func(t *testing.T) {
		hosts.Store(t, new(memnet.Network).Add(memnet.Link{Delay: 50 * time.Microsecond}))
		t.Cleanup(func() {
			hosts.Delete(t)
			time.Sleep(time.Hour) // the last goroutines of gossip end by timers
		})
		test(t)
	})
}

// config returns the configuration of a peer with a port of its own, on the test's machine.
func config(t testing.TB, data string, change ...func(*Config)) Config {
	cfg := Config{Data: data, Capacity: 1 << 30}
	if !testenv.All() {
		cfg.LogKeep = 100_000 // the log then has small files, which take less time to create and to verify
	}

	if found, fake := hosts.Load(t); fake {
		host := found.(*memnet.Host)
		cfg.Listen = host.FreeAddr()
		cfg.NoBeacon = true
		local := host.FreeAddr()
		sockets.Store(data, local)
		cfg.Machine = &HostEnvironment{
			ID: "test", Network: host, Now: time.Now,
			FollowAddrs: func(context.Context, func([]netip.Addr)) {},
			WatchSleep:  func(context.Context, suspend.SleepWakeListener) error { return nil },
			ListenLocal: func(_, _ string) (net.Listener, error) { return host.Listen(local) },
		}
	} else {
		cfg.Listen = porttest.Reserve(t)
	}

	for _, f := range change {
		f(&cfg)
	}
	return cfg
}

// samePort gives a peer the address that l had.
func (l *live) samePort(c *Config) { c.Listen = l.cfg.Listen }

// dialPlane returns a link to the peer, as its sidecar has.
func (l *live) dialPlane() *link.Remote {
	at, fake := sockets.Load(l.data)
	if !fake {
		return link.Dial(l.data)
	}
	synctest.Wait() // until the peer listens
	return link.DialWith(func(ctx context.Context) (net.Conn, error) {
		return l.cfg.Machine.Network.Dial(ctx, at.(string))
	})
}
