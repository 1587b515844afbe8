package simnet_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/peer"
	"dfs/net/peer/peertest"
	"dfs/net/simnet"
	"dfs/net/wire"
)

type numberMessage struct{ n uint64 }

func (*numberMessage) Kind() wire.Kind          { return wire.KindAdmin }
func (m *numberMessage) Append(b []byte) []byte { return wire.AppendUint(b, m.n) }
func (m *numberMessage) Decode(b []byte) error {
	r := wire.NewReader(b)
	m.n = r.Uint()
	return r.Done()
}

var peerA, peerB, peerC = cluster.PeerID{1}, cluster.PeerID{2}, cluster.PeerID{3}

// withRunningNet runs fn with running endpoints, in a bubble of virtual time.
func withRunningNet(t *testing.T, serve func(endpoint *simnet.Endpoint, id cluster.PeerID),
	fn func(network *simnet.RealTimeNet, endpoints map[cluster.PeerID]*simnet.Endpoint)) {
	clocktest.Run(t, func(t *testing.T) {
		network := simnet.NewRealTimeNet(1)
		ctx, cancel := context.WithCancel(context.Background())
		var wg sync.WaitGroup
		endpoints := map[cluster.PeerID]*simnet.Endpoint{}
		for _, id := range []cluster.PeerID{peerA, peerB, peerC} {
			endpoint := network.NewEndpoint(id)
			serve(endpoint, id)
			endpoints[id] = endpoint
			wg.Go(func() { endpoint.Run(ctx) })
		}

		synctest.Wait()
		fn(network, endpoints)
		cancel()
		wg.Wait()
	})
}

func TestCallsGetRepliesOrLinkErrors(t *testing.T) {
	serveDoubling := func(endpoint *simnet.Endpoint, id cluster.PeerID) {
		endpoint.Serve(wire.KindAdmin, wire.KindAdmin, func(
			_ context.Context, from cluster.PeerID, _ wire.Kind, body wire.UndecodedMessage,
		) (wire.Message, error) {
			var m numberMessage
			if err := body.DecodeInto(&m); err != nil {
				return nil, err
			}
			if m.n == 13 {
				return nil, fault.New("double", fault.NoSpace, "13")
			}
			return &numberMessage{2 * m.n}, nil
		})
	}

	withRunningNet(t, serveDoubling, func(network *simnet.RealTimeNet, endpoints map[cluster.PeerID]*simnet.Endpoint) {
		ctx := context.Background()
		network.SetConditions(simnet.LinkConditions{Min: time.Millisecond, Max: 3 * time.Millisecond})
		var reply numberMessage
		if err := endpoints[peerA].Call(ctx, peerB, &numberMessage{21}, &reply); err != nil || reply.n != 42 {
			t.Fatal(reply, err)
		}
		if err := endpoints[peerA].Call(ctx, peerB, &numberMessage{13}, &reply); !errors.Is(err, fault.NoSpace) {
			t.Fatal("an error keeps its kind:", err)
		}

		network.Cut(peerB, peerA)
		if err := endpoints[peerA].Call(ctx, peerB, &numberMessage{1}, &reply); !errors.Is(err, fault.Unreachable) {
			t.Fatal("the answer's way is cut:", err)
		}
		if err := endpoints[peerA].Call(ctx, peerC, &numberMessage{1}, &reply); err != nil {
			t.Fatal("another link is not cut:", err)
		}

		network.Heal()
		network.Isolate(peerB)
		if err := endpoints[peerA].Call(ctx, peerB, &numberMessage{1}, &reply); !errors.Is(err, fault.Unreachable) {
			t.Fatal(err)
		}

		network.Heal()
		shortCtx, cancel := context.WithTimeout(ctx, time.Microsecond)
		defer cancel()
		if err := endpoints[peerA].Call(shortCtx, peerB, &numberMessage{1}, &reply); !errors.Is(err, fault.Timeout) {
			t.Fatal(err)
		}
	})
}

func TestNoticesKeepTheirOrder(t *testing.T) {
	got := map[string][]uint64{}
	var mu sync.Mutex
	recordNotices := func(endpoint *simnet.Endpoint, id cluster.PeerID) {
		endpoint.Serve(wire.KindAdmin, wire.KindAdmin, func(
			_ context.Context, from cluster.PeerID, _ wire.Kind, body wire.UndecodedMessage,
		) (wire.Message, error) {
			var m numberMessage
			if err := body.DecodeInto(&m); err != nil {
				t.Error(err)
			}
			mu.Lock()
			defer mu.Unlock()
			route := fmt.Sprint(from[0], ">", id[0])
			got[route] = append(got[route], m.n)
			return nil, nil
		})
	}

	withRunningNet(t, recordNotices, func(network *simnet.RealTimeNet, endpoints map[cluster.PeerID]*simnet.Endpoint) {
		network.SetConditions(simnet.LinkConditions{Max: 5 * time.Millisecond, Loss: 0.1})
		for n := range uint64(500) {
			endpoints[peerA].Send(peerB, &numberMessage{n})
			endpoints[peerC].Send(peerB, &numberMessage{n})
		}
		time.Sleep(time.Second)

		mu.Lock()
		defer mu.Unlock()
		for route, numbers := range got {
			if len(numbers) < 400 || len(numbers) == 500 {
				t.Errorf("%s: %d of 500 arrived; a tenth should be lost", route, len(numbers))
			}
			for i := 1; i < len(numbers); i++ {
				if numbers[i] <= numbers[i-1] {
					t.Errorf("%s: %d after %d", route, numbers[i], numbers[i-1])
				}
			}
		}
		if len(got) != 2 {
			t.Error(got)
		}
	})
}

// TestNetIsDeterministic sends the same notices through two nets with the same seed and compares every event.
func TestNetIsDeterministic(t *testing.T) {
	recordEvents := func() (events []string) {
		rng := rand.New(rand.NewPCG(7, 7))
		net := simnet.NewVirtualNet(rng)
		net.SetConditions(simnet.LinkConditions{Min: 1, Max: 100, Loss: 0.05})
		ids := []cluster.PeerID{peerA, peerB, peerC}
		now := time.Duration(0)
		for n := range uint64(3000) {
			net.Send(now, ids[rng.IntN(3)], ids[rng.IntN(3)], &numberMessage{n})
			switch rng.IntN(100) {
			case 0:
				net.Cut(ids[rng.IntN(3)], ids[rng.IntN(3)])
			case 1:
				net.Heal()
			case 2:
				net.Forget(ids[rng.IntN(3)])
			}
			if e, ok := net.Next(); ok && rng.IntN(2) == 0 {
				if e.At < now {
					t.Fatal("time went back")
				}
				now = e.At
				events = append(events, fmt.Sprint(e))
			}
		}
		return events
	}

	first, second := recordEvents(), recordEvents()
	if fmt.Sprint(first) != fmt.Sprint(second) || len(first) < 1000 {
		t.Fatal("two runs of one seed differ, or too few events:", len(first), len(second))
	}
}

var _ peer.Transport = (*simnet.Endpoint)(nil)

func TestRealTimeNetMeetsTransportContract(t *testing.T) {
	peertest.Run(t, func(t *testing.T, n int) []peertest.Member {
		network := simnet.NewRealTimeNet(1)
		var members []peertest.Member
		for i := range n {
			id := cluster.PeerID{byte(i + 1)}
			members = append(members, peertest.Member{ID: id, Transport: network.NewEndpoint(id)})
		}
		return members
	})
}
