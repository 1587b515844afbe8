package pool

import (
	"bytes"
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/blockstore/remote"
	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/peer"
	"dfs/net/wire"
)

// chainFixture is a poolFixture whose stores are remote. Peer 0 stores nothing.
type chainFixture struct {
	*poolFixture
	handlers             [4]atomic.Value // of peer.Handler
	stop                 [4]context.CancelFunc
	sent                 [4]atomic.Int64 // bytes of payloads
	oldVersions, relayed bool
	beforeCall           func(ctx context.Context, from, to int, body wire.UndecodedMessage) error // may be nil
}

func newChainFixture(n int) *chainFixture {
	m := &chainFixture{}
	m.poolFixture = newFixture(n, 1, func(opts *Options) {
		opts.Linked = func(cluster.PeerID) bool { return !m.oldVersions }
		opts.Store = func(id cluster.PeerID) blockstore.Store {
			return remote.New(peerEndpoint{m, 0}, id, remote.Options{OnStart: func(start uint64) {
				m.RecordStart(id, start)
			}})
		}
	})
	m.peers[0].NoStore = true
	for i := range n {
		m.startPeer(i)
	}
	return m
}

// startPeer starts or restarts a peer. A restart ends the requests in progress.
func (m *chainFixture) startPeer(i int) {
	direct := func(cluster.PeerID) bool { return !m.relayed }
	h := remote.WithChains(remote.Handler(m.stores[i]), peerEndpoint{m, i}, direct)

	life, stop := context.WithCancel(context.Background())
	m.handlers[i].Store(peer.Handler(
		func(
			ctx context.Context, from cluster.PeerID, kind wire.Kind, body wire.UndecodedMessage,
		) (wire.Message, error) {
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			defer context.AfterFunc(life, cancel)()
			return h(ctx, from, kind, body)
		}))

	if stop, m.stop[i] = m.stop[i], stop; stop != nil {
		stop()
	}
}

// setRouteHook runs f before each request from one peer to another.
func (m *chainFixture) setRouteHook(from, to int, f func(context.Context, string) error) {
	m.beforeCall = func(ctx context.Context, a, b int, _ wire.UndecodedMessage) error {
		if a == from && b == to {
			return f(ctx, "call")
		}
		return nil
	}
}

// writeOneMiB writes 1 MiB, and returns the peers that are listed for it.
func (m *chainFixture) writeOneMiB(t *testing.T, copies uint8) (holders []int) {
	t.Helper()
	data := randomBlocks(2048, 1)
	x, err := m.WriteSynced(t.Context(), data, blockstore.ExtentOwner{}, placement.Layout{Copies: copies})
	if err != nil {
		t.Fatal(err)
	}

	for _, id := range x[0].Location.Peers {
		got := make([]byte, len(data))
		err := m.storeOf(id).Get(t.Context(), x[0].Span, got)
		if err != nil || !bytes.Equal(got, data) || m.storeOf(id).callCount("sync") == 0 {
			t.Errorf("%v is listed without a synced replica: %v", id, err)
		}
		holders = append(holders, slices.Index(m.ids, id))
	}
	slices.Sort(holders)
	return holders
}

type peerEndpoint struct {
	*chainFixture
	self int
}

func (e peerEndpoint) Call(ctx context.Context, id cluster.PeerID, req, reply wire.Message) error {
	to := slices.Index(e.ids, id)
	body := wire.UndecodedMessage{Fields: req.Append(nil)}
	if b, ok := req.(wire.BulkMessage); ok {
		body.Payload = bytes.Join(b.Payload(), nil)
	}

	time.Sleep(10 * time.Millisecond)
	if e.beforeCall != nil {
		if err := e.beforeCall(ctx, e.self, to, body); err != nil {
			return err
		}
	}

	e.sent[e.self].Add(int64(len(body.Payload)))
	answer, err := e.handlers[to].Load().(peer.Handler)(ctx, e.ids[e.self], req.Kind(), body)
	if err != nil {
		return err
	}
	return reply.Decode(answer.Append(nil))
}

func TestChainedWriteFallsBackToDirectPuts(t *testing.T) {
	broken := failOp("call", fault.Unreachable)
	all := []int{1, 2, 3}
	for name, c := range map[string]struct {
		change  func(*chainFixture)
		holders []int
		sent    int64 // MiB, by the writer
	}{
		"all is well":   {func(*chainFixture) {}, all, 1},
		"old versions":  {func(m *chainFixture) { m.oldVersions = true }, all, 3},
		"only relays":   {func(m *chainFixture) { m.relayed = true }, all, 3},
		"no route":      {func(m *chainFixture) { m.setRouteHook(2, 3, broken) }, all, 2},
		"a route hangs": {func(m *chainFixture) { m.setRouteHook(1, 2, hangOp("call")) }, all, 3},
		"a slow route": {
			func(m *chainFixture) { m.setRouteHook(2, 3, delayWithProgress(time.Second)) }, all, 2,
		},
		"the first is dead":    {func(m *chainFixture) { m.setRouteHook(0, 1, broken) }, all[1:], 2},
		"the first hangs":      {func(m *chainFixture) { m.setRouteHook(0, 1, hangOp("call")) }, all[1:], 2},
		"the first disk hangs": {func(m *chainFixture) { m.stores[1].setHook(hangOp("put")) }, all[1:], 1},
		"the last sync fails": {
			func(m *chainFixture) { m.stores[3].setHook(failOp("sync", fault.ReadOnly)) }, all[:2], 2,
		},
		"one user": {func(m *chainFixture) { m.peers[1].Role = cluster.User }, all, 1},
		"two users": {func(m *chainFixture) {
			m.peers[1].Role, m.peers[2].Role = cluster.User, cluster.User
		}, all, 2},
		"a holder restarts": {
			func(m *chainFixture) { time.AfterFunc(25*time.Millisecond, func() { m.startPeer(2) }) }, all, 3,
		},
		"a note is spoilt": {func(m *chainFixture) {
			m.beforeCall = func(_ context.Context, from, _ int, body wire.UndecodedMessage) error {
				if from == 2 && len(body.Payload) < 16<<10 {
					body.Payload[17] ^= 1
				}
				return nil
			}
		}, all, 2},
	} {
		clocktest.Run(t, func(t *testing.T) {
			m := newChainFixture(4)
			c.change(m)
			if got := m.writeOneMiB(t, 3); !slices.Equal(got, c.holders) || m.sent[0].Load()>>20 != c.sent {
				t.Errorf("%s: replicas on %v, and %d bytes sent", name, got, m.sent[0].Load())
			}

			for _, i := range c.holders {
				if m.Stats(m.ids[i]).Errors > 0 {
					t.Errorf("%s: peer %d is blamed", name, i)
				}
				if m.peers[i].Role != cluster.Admin && m.sent[i].Load() > 0 {
					t.Errorf("%s: a restricted peer has forwarded", name)
				}
			}
		})
	}
}

func TestFullHolderStillForwards(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		m := newChainFixture(4)
		m.peers[3].Stored = 1 << 29
		m.stores[1].setHook(failOp("put", fault.NoSpace))
		if got := m.writeOneMiB(t, 2); !slices.Equal(got, []int{2, 3}) || m.sent[1].Load()>>20 != 1 {
			t.Errorf("replicas on %v, and %d bytes forwarded", got, m.sent[1].Load())
		}
	})
}

func TestRestartAfterForwardedPutIsNoticed(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		m := newChainFixture(3)
		before := m.RestartMark()
		m.writeOneMiB(t, 2)

		m.startPeer(2)
		err := m.Sync(t.Context(), m.ids[1:])
		if err != nil || m.RestartedSince(m.ids[1], before) || !m.RestartedSince(m.ids[2], before) {
			t.Error("the writer does not know which store has restarted:", err)
		}
	})
}

func TestRepeatedlyLateRouteBacksOff(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		m := newChainFixture(3)
		m.setRouteHook(1, 2, delayOp("call", 50*time.Millisecond))
		for range 2 * consecutiveLateMax {
			m.writeOneMiB(t, 2)
		}

		time.Sleep(routeBackoffMax)
		m.writeOneMiB(t, 2)
		if n := m.sent[1].Load() >> 20; n != consecutiveLateMax+1 {
			t.Errorf("%d puts were forwarded", n)
		}
	})
}

func TestSlowLinkIsUsedWhenNeeded(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*chainFixture)
		used   bool
	}{
		"no need":          {func(*chainFixture) {}, false},
		"another zone":     {func(m *chainFixture) { m.peers[1].Zone = "shed" }, true},
		"another machine":  {func(m *chainFixture) { m.peers[2].Host = m.peers[3].Host }, true},
		"most of the room": {func(m *chainFixture) { m.peers[1].Capacity *= 2 }, true},
		"fast again":       {func(m *chainFixture) { m.beforeCall = nil; time.Sleep(2 * probeTTL) }, true},
	} {
		clocktest.Run(t, func(t *testing.T) {
			m := newChainFixture(4)
			m.peers[2].Stored, m.peers[3].Stored = 400<<20, 400<<20
			m.setRouteHook(0, 1, delayWithProgress(3*time.Second))
			m.writeOneMiB(t, 2)
			synctest.Wait()

			c.change(m)
			if got := m.writeOneMiB(t, 2); len(got) != 2 || slices.Contains(got, 1) != c.used {
				t.Errorf("%s: replicas on %v", name, got)
			}
		})
	}
}
