package peer

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/memnet"
	"dfs/net/wire"
)

// freezableProxy forwards bytes until it is frozen. Then it neither reads nor writes, like a stopped process whose
// kernel still runs.
type freezableProxy struct {
	ln     net.Listener
	frozen chan struct{}
	wg     sync.WaitGroup
}

func newFreezableProxy(t *testing.T, to *Net) *freezableProxy {
	ln := listenBeside(t, to)
	proxy := &freezableProxy{ln: ln, frozen: make(chan struct{})}
	ctx, cancel := context.WithCancel(context.Background())

	proxy.wg.Go(func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			upstream, err := to.opts.Network.Dial(ctx, to.Addr())
			if err != nil {
				c.Close()
				continue
			}
			context.AfterFunc(ctx, func() { c.Close(); upstream.Close() })
			proxy.wg.Go(func() { proxy.copy(ctx, c, upstream) })
			proxy.wg.Go(func() { proxy.copy(ctx, upstream, c) })
		}
	})

	t.Cleanup(func() { cancel(); ln.Close(); proxy.wg.Wait() })
	return proxy
}

func (p *freezableProxy) copy(ctx context.Context, to, from net.Conn) {
	b := make([]byte, 32<<10)
	for {
		n, err := from.Read(b)
		if err != nil {
			to.Close()
			return
		}
		select {
		case <-p.frozen:
			<-ctx.Done()
			return
		default:
		}
		if _, err := to.Write(b[:n]); err != nil {
			return
		}
	}
}

func TestFrozenPeerIsDetected(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		nets := newGroupInMemory(t, 2, func(i int, opts *Options) {
			if i == 0 {
				opts.Ping = 10 * time.Millisecond
				opts.CloseAfter = 600 * time.Millisecond
			}
		})

		blockingHandler := func(
			ctx context.Context, _ cluster.PeerID, kind wire.Kind, body wire.UndecodedMessage,
		) (wire.Message, error) {
			if len(body.Fields) > 0 || kind == wire.KindBlock {
				<-ctx.Done()
			}
			return nil, nil
		}
		nets[1].Serve(wire.KindAdmin, wire.KindAdmin, blockingHandler)
		nets[1].Serve(wire.KindBlock, wire.KindBlock, blockingHandler)

		proxy := newFreezableProxy(t, nets[1])
		nets[0].opts.Addrs = func(cluster.PeerID) []string { return []string{proxy.ln.Addr().String()} }
		runNets(t, nets...)
		mustCall(t, nets[0], nets[1])
		if nets[0].RTT(nets[1].self) <= 0 {
			t.Error("no round trip was measured")
		}

		done := make(chan error, 2)
		for _, m := range []wire.Message{textMessage("block"), emptyRequest(wire.KindBlock)} {
			go func() {
				ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
				defer cancel()
				done <- nets[0].Call(ctx, nets[1].self, m, nil)
			}()
		}
		eventually(t, "the calls arrive", func() bool { return activeHandlers(nets[1]) == 2 })

		close(proxy.frozen)
		for range 2 {
			if err := <-done; !errors.Is(err, fault.Unreachable) || errors.Is(err, fault.Timeout) {
				t.Errorf("%v, want Unreachable, and nothing else", err)
			}
		}
		if err := nets[0].Call(t.Context(), nets[1].self, adminRequest, nil); !errors.Is(err, fault.Unreachable) {
			t.Errorf("the next call: %v, want Unreachable", err)
		}
	})
}

// A peer whose handlers are all busy reads no frames, but must not count as dead.
func TestBusyPeerIsNotDead(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		var network memnet.Network
		nets := newGroup(t, 2, func(i int, opts *Options) {
			opts.Network = network.Add(memnet.Link{})
			opts.Handlers = 2
			opts.Ping = 10 * time.Millisecond
			if i == 0 {
				opts.CloseAfter = time.Second
			}
		})

		release := make(chan struct{})
		nets[1].Serve(wire.KindAdmin, wire.KindAdmin,
			func(ctx context.Context, _ cluster.PeerID, _ wire.Kind, body wire.UndecodedMessage) (wire.Message, error) {
				if len(body.Fields) > 0 {
					select {
					case <-release:
					case <-ctx.Done():
						return nil, ctx.Err()
					}
				}
				return nil, nil
			})

		runNets(t, nets...)
		mustCall(t, nets[0], nets[1])

		done := make(chan error, 6)
		for range 6 {
			go func() {
				ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
				defer cancel()
				done <- nets[0].Call(ctx, nets[1].self, textMessage("block"), nil)
			}()
		}
		eventually(t, "the handlers are busy", func() bool { return activeHandlers(nets[1]) == 2 })

		began := nets[0].clock()
		eventually(t, "the link has outlived the longest silence", func() bool {
			if n := activeHandlers(nets[1]); n != 2 {
				t.Fatalf("%d handlers run, at most 2 may", n)
			}
			return nets[0].clock()-began > int64(1100*time.Millisecond)
		})

		close(release)
		for range 6 {
			if err := <-done; err != nil {
				t.Error(err)
			}
		}
	})
}

func TestRestartedPeerIsReachable(t *testing.T) {
	nets := newGroup(t, 2, nil)
	nets[1].Serve(wire.KindAdmin, wire.KindAdmin, emptyHandler)
	runNets(t, nets[0])
	stop := runNets(t, nets[1])
	mustCall(t, nets[0], nets[1])
	addr := nets[1].Addr()

	stop()
	eventually(t, "calls fail", func() bool {
		return nets[0].Call(t.Context(), nets[1].self, adminRequest, nil) != nil
	})
	eventually(t, "it is silent", func() bool { return nets[0].IsSilent(nets[1].self) })
	if err := nets[0].Call(t.Context(), nets[1].self, adminRequest, nil); !errors.Is(err, fault.Unreachable) {
		t.Errorf("%v, want Unreachable", err)
	}

	restarted := New(nets[1].opts)
	if _, err := restarted.Listen(addr); err != nil {
		t.Fatal(err)
	}
	restarted.Serve(wire.KindAdmin, wire.KindAdmin, emptyHandler)
	runNets(t, restarted)
	eventually(t, "it is not silent, although nobody calls it",
		func() bool { return !nets[0].IsSilent(restarted.self) })
	mustCall(t, nets[0], restarted)
}

// A bulk dial tries no worse kind of connection than its control connection has. When the link falls silent, the dial
// must end, too. Otherwise calls would wait for it although a relay could serve them.
func TestBulkDialEndsWithItsSilentLink(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		nets := newGroupInMemory(t, 2, func(_ int, opts *Options) {
			opts.Ping = 10 * time.Millisecond
			opts.CloseAfter = 600 * time.Millisecond
			opts.Handshake = time.Hour
		})
		nets[1].Serve(wire.KindAdmin, wire.KindAdmin, emptyHandler)
		proxy := newFreezableProxy(t, nets[1])
		nets[0].opts.Addrs = func(cluster.PeerID) []string { return []string{proxy.ln.Addr().String()} }
		runNets(t, nets...)
		mustCall(t, nets[0], nets[1])

		close(proxy.frozen)
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		if err := nets[0].Call(ctx, nets[1].self,
			emptyRequest(wire.KindBlock), nil); !errors.Is(err, fault.Unreachable) {
			t.Errorf("%v, want Unreachable", err)
		}
	})
}

// A peer whose machine does not answer a dial counts as silent long before the dial is given up.
func TestHangingDialCountsAsSilence(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		nets := newGroupInMemory(t, 2, func(i int, opts *Options) {
			opts.Handshake = time.Minute
			opts.SuspectAfter = 50 * time.Millisecond
		})
		mute := listenBeside(t, nets[1])
		defer mute.Close()
		nets[0].opts.Addrs = func(cluster.PeerID) []string { return []string{mute.Addr().String()} }
		runNets(t, nets...)

		if nets[0].IsSilent(nets[1].self) {
			t.Error("a peer that was never called counts as silent")
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if err := nets[0].Call(ctx, nets[1].self, adminRequest, nil); !errors.Is(err, fault.Timeout) {
			t.Error(err)
		}
		eventually(t, "it is silent", func() bool { return nets[0].IsSilent(nets[1].self) })
	})
}

func TestLinksAreReported(t *testing.T) {
	nets := newGroup(t, 2, nil)
	nets[1].Serve(wire.KindAdmin, wire.KindAdmin, emptyHandler)
	runNets(t, nets...)
	mustCall(t, nets[0], nets[1])
	stranger := cluster.PeerID{1}
	if err := nets[0].Call(t.Context(), stranger, adminRequest, nil); err == nil {
		t.Fatal("a stranger answered")
	}

	links := nets[0].Links()
	if len(links) != 2 || links[0].Peer.Compare(links[1].Peer) >= 0 {
		t.Fatalf("%+v", links)
	}
	for _, link := range links {
		if wantUp := link.Peer == nets[1].self; link.Up != wantUp || (link.RTT > 0) != wantUp ||
			(link.Err == nil) != wantUp || (link.Fails == 0) != wantUp {
			t.Errorf("%+v", link)
		}
	}
}

// A process that was stopped finds all its links silent, and must not close them.
func TestOwnPauseDoesNotCountAsPeerSilence(t *testing.T) {
	nets := newGroup(t, 2, nil)
	nets[1].Serve(wire.KindAdmin, wire.KindAdmin, emptyHandler)
	runNets(t, nets...)
	mustCall(t, nets[0], nets[1])

	nets[0].mu.Lock()
	defer nets[0].mu.Unlock()
	for c := range nets[0].conns {
		later := c.net.clock() + int64(time.Hour)
		c.writingSince.Store(0) // the writer may still send the call's frame
		c.pendingPingAt.Store(1)
		if err := c.checkTimeouts(later); !isSilenceError(err) {
			t.Errorf("an hour without an answer: %v", err)
		}
		c.resetSilence(later)
		if err := c.checkTimeouts(later); err != nil {
			t.Errorf("excused: %v", err)
		}
	}
}

func TestBackoffIsLimited(t *testing.T) {
	opts := Options{}.withDefaults()
	last := time.Duration(0)
	for fails := 1; fails < 100; fails++ {
		d := opts.backoff(fails)
		if d < last || d > opts.BackoffMax || (fails == 1 && d != opts.BackoffMin) {
			t.Fatalf("after %d failures: %v", fails, d)
		}
		last = d
	}
	if last != opts.BackoffMax {
		t.Errorf("it ends at %v", last)
	}
}

// A peer that calls us is alive, so we can call back before the end of the back-off.
func TestIncomingCallEndsBackoff(t *testing.T) {
	nets := newGroup(t, 2, func(_ int, opts *Options) {
		opts.BackoffMin = time.Hour
		opts.BackoffMax = time.Hour
	})
	for _, n := range nets {
		n.Serve(wire.KindAdmin, wire.KindAdmin, emptyHandler)
	}

	addrs := nets[0].opts.Addrs
	var addrsHidden atomic.Bool
	addrsHidden.Store(true)
	nets[0].opts.Addrs = func(id cluster.PeerID) []string {
		if addrsHidden.Load() {
			return nil
		}
		return addrs(id)
	}
	runNets(t, nets...)

	for range 2 {
		if err := nets[0].Call(t.Context(), nets[1].self, adminRequest, nil); !errors.Is(err, fault.Unreachable) {
			t.Fatalf("%v, want Unreachable", err)
		}
	}

	addrsHidden.Store(false)
	if err := nets[0].Call(t.Context(), nets[1].self, adminRequest, nil); !errors.Is(err, fault.Unreachable) {
		t.Fatalf("while backing off: %v, want Unreachable", err)
	}
	mustCall(t, nets[1], nets[0])
	mustCall(t, nets[0], nets[1])
}

// Unreached is zero only at the peer that was called.
func TestUnreachedForIsZeroOnlyAtCalledPeer(t *testing.T) {
	nets := newGroup(t, 2, nil)
	nets[0].Serve(wire.KindAdmin, wire.KindAdmin, emptyHandler)
	nets[1].Serve(wire.KindAdmin, wire.KindAdmin, emptyHandler)
	runNets(t, nets...)
	mustCall(t, nets[0], nets[1])
	if nets[0].UnreachedFor() <= 0 || nets[1].UnreachedFor() != 0 {
		t.Errorf("caller: %v, called peer: %v", nets[0].UnreachedFor(), nets[1].UnreachedFor())
	}
}
