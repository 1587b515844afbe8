package gossip

import (
	"bytes"
	"context"
	"net"
	"net/netip"
	"sync"
	"testing"
	"time"

	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/memnet"
)

// testCluster is a set of peers on one host in memory. They share a peers file and the list of members.
type testCluster struct {
	t         *testing.T
	host      *memnet.Host
	mu        sync.Mutex
	members   map[cluster.PeerID]bool
	streams   map[cluster.PeerID]string // addresses on which they accept streams
	peersFile map[cluster.PeerID]string // addresses of their packets in the peers file

	nameServer func(ctx context.Context, network, host string) ([]netip.Addr, error) // for peers that start later
}

type testPeer struct {
	*Gossip
	id    cluster.PeerID
	stop  func() // returns when Run has returned
	crash func() // cuts the peer off: no message gets in or out from now on
}

var testKey = bytes.Repeat([]byte{7}, 32)

// runInCluster runs a test on a fake clock, with a cluster that has no peers yet.
func runInCluster(t *testing.T, test func(*testing.T, *testCluster)) {
	clocktest.Run(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Hour) }) // the last goroutines of memberlist end by timers
		test(t, &testCluster{
			t:         t,
			host:      new(memnet.Network).Add(memnet.Link{Delay: 50 * time.Microsecond}),
			members:   map[cluster.PeerID]bool{},
			streams:   map[cluster.PeerID]string{},
			peersFile: map[cluster.PeerID]string{},
		})
	})
}

func (tc *testCluster) memberIDs() (ids []cluster.PeerID) {
	tc.mu.Lock()
	defer tc.mu.Unlock()
	for id := range tc.members {
		ids = append(ids, id)
	}
	return ids
}

// join makes a peer a member and starts it.
func (tc *testCluster) join(i byte, options ...func(*Options)) *testPeer {
	tc.mu.Lock()
	tc.members[cluster.PeerID{i}] = true
	tc.mu.Unlock()
	return tc.startPeer(i, options...)
}

func (tc *testCluster) startPeer(i byte, options ...func(*Options)) *testPeer {
	tc.t.Helper()
	id := cluster.PeerID{i}
	packets, err := tc.host.ListenPacket(tc.host.FreeAddr())
	if err != nil {
		tc.t.Fatal(err)
	}

	opts := Options{
		Self:    id,
		Packets: packets,
		Key:     testKey,
		Probe:   100 * time.Millisecond,
		Refresh: 100 * time.Millisecond,
		Members: tc.memberIDs,
		Addrs: func(id cluster.PeerID) []string {
			tc.mu.Lock()
			defer tc.mu.Unlock()
			if addr, ok := tc.peersFile[id]; ok {
				return []string{addr}
			}
			return nil
		},
		Dial: func(ctx context.Context, to cluster.PeerID) (net.Conn, error) {
			tc.mu.Lock()
			addr, ok := tc.streams[to]
			tc.mu.Unlock()
			if !ok {
				return nil, fault.New("dial", fault.Unreachable, "%s", to.Short())
			}
			return tc.host.Dial(ctx, addr)
		},
	}
	for _, option := range options {
		option(&opts)
	}

	g, err := New(opts)
	if err != nil {
		tc.t.Fatal(err)
	}
	g.transport.names.lookUp = tc.nameServer
	streams, err := tc.host.Listen(g.Addr())
	if err != nil {
		tc.t.Fatal(err)
	}

	g.SetReport(PeerSelfReport{Addr: g.Addr()})
	tc.mu.Lock()
	tc.streams[id] = streams.Addr().String()
	if tc.peersFile[id] == "" {
		tc.peersFile[id] = g.Addr()
	}
	tc.mu.Unlock()

	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			conn, err := streams.Accept()
			if err != nil {
				return
			}
			g.Accept(conn, cluster.PeerID{})
		}
	})
	wg.Go(func() {
		if err := g.Run(ctx); err != nil {
			tc.t.Error(err)
		}
	})

	var once sync.Once
	crash := func() {
		tc.mu.Lock()
		delete(tc.streams, id)
		tc.mu.Unlock()
		streams.Close()
		g.Close()
	}
	p := &testPeer{g, id, func() {
		once.Do(func() {
			tc.mu.Lock()
			delete(tc.streams, id)
			tc.mu.Unlock()
			cancel()
			streams.Close()
			wg.Wait()
		})
	}, crash}
	tc.t.Cleanup(p.stop)
	return p
}

// waitForHint waits until p has a matching hint about the other peer. step names the wait in a failure.
func (p *testPeer) waitForHint(t *testing.T, step string, other *testPeer, matches func(PeerLivenessHint) bool) {
	t.Helper()
	limit := time.After(20 * time.Second)
	poll := time.NewTicker(5 * time.Millisecond)
	defer poll.Stop()
	for {
		hint := p.Hints()[other.id]
		if matches(hint) {
			return
		}
		select {
		case <-poll.C:
		case <-limit:
			t.Fatalf("%s: %s has about %s the hint %+v", step, p.id.Short(), other.id.Short(), hint)
		}
	}
}

func seenAlive(h PeerLivenessHint) bool { return h.Seen == cluster.Alive }
func seenDead(h PeerLivenessHint) bool  { return h.Seen == cluster.Dead }

func TestReportsReachAllPeers(t *testing.T) {
	runInCluster(t, func(t *testing.T, tc *testCluster) {
		peers := []*testPeer{tc.join(1), tc.join(2), tc.join(3)}
		for _, peer := range peers {
			for _, other := range peers {
				peer.waitForHint(t, "alive", other, seenAlive)
			}
		}

		for stored := range int64(3) {
			want := PeerSelfReport{
				Addr:     peers[0].Addr(),
				Version:  "v1",
				Stored:   stored,
				Capacity: 10,
				Reserve:  1,
				Load:     1.5,
				Errors:   0.25,
				Latency:  time.Millisecond,
				Synced:   42,
			}
			peers[0].SetReport(want)
			for _, peer := range peers {
				peer.waitForHint(t, "report", peers[0], func(h PeerLivenessHint) bool { return h.Report == want })
			}
		}
		peers[1].waitForHint(t, "measured", peers[0], func(h PeerLivenessHint) bool { return h.RTT > 0 })
	})
}

// Where UDP does not get through, packets use the links between peers, and a death is still noticed.
func TestPacketsUseLinksWhenUDPIsBlocked(t *testing.T) {
	runInCluster(t, func(t *testing.T, tc *testCluster) {
		var mu sync.Mutex
		gossipByID := map[cluster.PeerID]*Gossip{}
		blockUDP := func(opts *Options) {
			from := opts.Self
			opts.At = func(cluster.PeerID) string { return tc.host.Addr(9) }
			opts.Link = func(to cluster.PeerID, b []byte) bool {
				mu.Lock()
				g := gossipByID[to]
				mu.Unlock()
				if g != nil {
					packet := bytes.Clone(b)
					time.AfterFunc(time.Millisecond, func() { g.Receive(from, packet) })
				}
				return true
			}
		}

		var peers []*testPeer
		for i := range byte(3) {
			p := tc.join(i+1, blockUDP)
			mu.Lock()
			gossipByID[p.id] = p.Gossip
			mu.Unlock()
			peers = append(peers, p)
		}

		for _, p := range peers {
			for _, other := range peers {
				p.waitForHint(t, "answers a packet", other, func(h PeerLivenessHint) bool {
					return seenAlive(h) && (h.RTT > 0 || p == other)
				})
			}
		}

		peers[2].crash()
		peers[0].waitForHint(t, "crashed", peers[2], seenDead)
		if h := peers[0].Hints()[peers[1].id]; !seenAlive(h) {
			t.Errorf("%+v", h)
		}
	})
}

// A stopped peer is dead. When it starts again at another address, the others find it by its id, although their peers
// file still has the old address.
func TestRestartedPeerIsFoundAtNewAddress(t *testing.T) {
	t.Run("after a stop", func(t *testing.T) { checkReturnAtNewAddress(t, func(p *testPeer) { p.stop() }) })
	t.Run("after a crash", func(t *testing.T) { checkReturnAtNewAddress(t, func(p *testPeer) { p.crash() }) })
}

func checkReturnAtNewAddress(t *testing.T, endPeer func(*testPeer)) {
	runInCluster(t, func(t *testing.T, tc *testCluster) {
		a, b, c := tc.join(1), tc.join(2), tc.join(3)
		a.waitForHint(t, "alive", c, seenAlive)
		b.waitForHint(t, "alive", c, seenAlive)

		endPeer(c)
		start := time.Now()
		a.waitForHint(t, "stopped", c, seenDead)
		b.waitForHint(t, "stopped", c, seenDead)
		t.Logf("noticed after %v, probing every %v", time.Since(start), a.opts.Probe)

		c.stop()
		c = tc.join(3) // on another port
		atNewAddress := func(h PeerLivenessHint) bool { return h.Seen == cluster.Alive && h.Report.Addr == c.Addr() }
		a.waitForHint(t, "back", c, atNewAddress)
		b.waitForHint(t, "back", c, atNewAddress)
		c.waitForHint(t, "hears the others", a, seenAlive)
	})
}

// When a peer restarts before the others miss it, its new reports count, although those of its earlier run had higher
// incarnation numbers.
func TestReportsCountAfterUnnoticedRestart(t *testing.T) {
	runInCluster(t, func(t *testing.T, tc *testCluster) {
		a, b := tc.join(1), tc.join(2)
		for n := range int64(5) {
			b.SetReport(PeerSelfReport{Addr: b.Addr(), Stored: n + 1})
			a.waitForHint(t, "before", b, func(h PeerLivenessHint) bool { return h.Report.Stored == n+1 })
		}

		b.stop()
		b = tc.join(2)
		b.SetReport(PeerSelfReport{Addr: b.Addr(), Stored: 1})
		a.waitForHint(t, "after", b, func(h PeerLivenessHint) bool {
			return h.Seen == cluster.Alive && h.Report == PeerSelfReport{Addr: b.Addr(), Stored: 1}
		})
	})
}

func TestPeersWithoutMembershipOrKeyAreIgnored(t *testing.T) {
	runInCluster(t, func(t *testing.T, tc *testCluster) {
		a, b := tc.join(1), tc.join(2)
		nonMember := tc.startPeer(3) // has the key and knows all members
		wrongKeyPeer := tc.join(4, func(opts *Options) { opts.Key = bytes.Repeat([]byte{8}, 32) })

		a.waitForHint(t, "alive", b, seenAlive)
		b.waitForHint(t, "alive", a, seenAlive)
		nonMember.waitForHint(t, "it hears them", a, seenAlive)
		for range 3 {
			nonMember.Join(a.id, b.id)
			wrongKeyPeer.Join(a.id, b.id)
		}

		for _, member := range []*testPeer{a, b} {
			if _, ok := member.Hints()[nonMember.id]; ok || member.isAlive(nonMember.id) {
				t.Error("a hint comes from a non-member")
			}
			if member.Hints()[wrongKeyPeer.id].Seen != cluster.Dead {
				t.Error("a peer without the key counts as alive")
			}
		}
	})
}

func TestRemovedMemberHasNoHint(t *testing.T) {
	runInCluster(t, func(t *testing.T, tc *testCluster) {
		a, b := tc.join(1), tc.join(2)
		a.waitForHint(t, "alive", b, seenAlive)

		tc.mu.Lock()
		delete(tc.members, b.id)
		tc.mu.Unlock()
		if _, ok := a.Hints()[b.id]; ok {
			t.Error("a hint about a removed member")
		}
	})
}

func TestOnChangeIsCalled(t *testing.T) {
	runInCluster(t, func(t *testing.T, tc *testCluster) {
		calls := make(chan struct{}, 100)
		a := tc.join(1, func(opts *Options) {
			opts.OnChange = func() {
				select {
				case calls <- struct{}{}:
				default:
				}
			}
		})
		b := tc.join(2)
		a.waitForHint(t, "alive", b, seenAlive)
		<-calls
	})
}

// Where no packet gets through, streams keep a peer alive.
func TestStreamsKeepPeerAliveWithoutPackets(t *testing.T) {
	runInCluster(t, func(t *testing.T, tc *testCluster) {
		blackHole, err := tc.host.ListenPacket(tc.host.FreeAddr()) // never reads or answers
		if err != nil {
			t.Fatal(err)
		}
		defer blackHole.Close()

		tc.peersFile[cluster.PeerID{2}] = blackHole.LocalAddr().String()
		a, b := tc.join(1), tc.join(2)
		b.SetReport(PeerSelfReport{Addr: blackHole.LocalAddr().String()})
		a.waitForHint(t, "alive", b, seenAlive)
		a.waitForHint(t, "still alive after 15 probes", b, func(h PeerLivenessHint) bool {
			return seenAlive(h) && time.Since(h.Since) > 1500*time.Millisecond
		})
	})
}

func TestStopFreesThePort(t *testing.T) {
	runInCluster(t, func(t *testing.T, tc *testCluster) {
		a := tc.join(1)
		addr := a.Addr()
		a.stop()

		rebound, err := tc.host.ListenPacket(addr)
		if err != nil {
			t.Fatal(err)
		}
		rebound.Close()

		local, remote := net.Pipe()
		a.Accept(local, cluster.PeerID{})
		if _, err := remote.Read(make([]byte, 1)); err == nil {
			t.Error("a stream accepted after the end")
		}
		if _, err := New(Options{Key: []byte("short")}); fault.KindOf(err) != fault.Invalid {
			t.Error(err)
		}
	})
}
