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
	fx := &chainFixture{}
	fx.poolFixture = newFixture(n, 1, func(opts *Options) {
		opts.Linked = func(cluster.PeerID) bool { return !fx.oldVersions }
		opts.Store = func(id cluster.PeerID) blockstore.Store {
			return remote.New(peerEndpoint{fx, 0}, id, remote.Options{OnStart: func(start uint64) {
				fx.RecordStart(id, start)
			}})
		}
	})
	fx.peers[0].NoStore = true
	for i := range n {
		fx.startPeer(i)
	}
	return fx
}

// startPeer starts or restarts a peer. A restart ends the requests in progress.
func (fx *chainFixture) startPeer(i int) {
	isDirect := func(cluster.PeerID) bool { return !fx.relayed }
	handler := remote.WithChains(remote.Handler(fx.stores[i]), peerEndpoint{fx, i}, isDirect)

	peerCtx, stop := context.WithCancel(context.Background())
	fx.handlers[i].Store(peer.Handler(
		func(
			ctx context.Context, from cluster.PeerID, kind wire.Kind, body wire.UndecodedMessage,
		) (wire.Message, error) {
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			defer context.AfterFunc(peerCtx, cancel)()
			return handler(ctx, from, kind, body)
		}))

	if stop, fx.stop[i] = fx.stop[i], stop; stop != nil {
		stop()
	}
}

// setRouteHook runs hook before each request from one peer to another.
func (fx *chainFixture) setRouteHook(from, to int, hook func(context.Context, string) error) {
	fx.beforeCall = func(ctx context.Context, caller, callee int, _ wire.UndecodedMessage) error {
		if caller == from && callee == to {
			return hook(ctx, "call")
		}
		return nil
	}
}

// writeOneMiB writes 1 MiB, and returns the peers that are listed for it.
func (fx *chainFixture) writeOneMiB(t *testing.T, copies uint8) (holders []int) {
	t.Helper()
	data := randomBlocks(2048, 1)
	pieces, err := fx.WriteSynced(t.Context(), data, blockstore.ExtentOwner{}, placement.Layout{Copies: copies})
	if err != nil {
		t.Fatal(err)
	}

	for _, id := range pieces[0].Location.Peers {
		got := make([]byte, len(data))
		err := fx.storeOf(id).Get(t.Context(), pieces[0].Span, got)
		if err != nil || !bytes.Equal(got, data) || fx.storeOf(id).callCount("sync") == 0 {
			t.Errorf("%v is listed without a synced replica: %v", id, err)
		}
		holders = append(holders, slices.Index(fx.ids, id))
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
	failCall := failOp("call", fault.Unreachable)
	allHolders := []int{1, 2, 3}
	for name, c := range map[string]struct {
		change  func(*chainFixture)
		holders []int
		sent    int64 // MiB, by the writer
	}{
		"all is well":   {func(*chainFixture) {}, allHolders, 1},
		"old versions":  {func(fx *chainFixture) { fx.oldVersions = true }, allHolders, 3},
		"only relays":   {func(fx *chainFixture) { fx.relayed = true }, allHolders, 3},
		"no route":      {func(fx *chainFixture) { fx.setRouteHook(2, 3, failCall) }, allHolders, 2},
		"a route hangs": {func(fx *chainFixture) { fx.setRouteHook(1, 2, hangOp("call")) }, allHolders, 3},
		"a slow route": {
			func(fx *chainFixture) { fx.setRouteHook(2, 3, delayWithProgress(time.Second)) }, allHolders, 2,
		},
		"the first is dead":    {func(fx *chainFixture) { fx.setRouteHook(0, 1, failCall) }, allHolders[1:], 2},
		"the first hangs":      {func(fx *chainFixture) { fx.setRouteHook(0, 1, hangOp("call")) }, allHolders[1:], 2},
		"the first disk hangs": {func(fx *chainFixture) { fx.stores[1].setHook(hangOp("put")) }, allHolders[1:], 1},
		"the last sync fails": {
			func(fx *chainFixture) { fx.stores[3].setHook(failOp("sync", fault.ReadOnly)) }, allHolders[:2], 2,
		},
		"one user": {func(fx *chainFixture) { fx.peers[1].Role = cluster.User }, allHolders, 1},
		"two users": {func(fx *chainFixture) {
			fx.peers[1].Role, fx.peers[2].Role = cluster.User, cluster.User
		}, allHolders, 2},
		"a holder restarts": {
			func(fx *chainFixture) { time.AfterFunc(25*time.Millisecond, func() { fx.startPeer(2) }) }, allHolders, 3,
		},
		"a note is spoilt": {func(fx *chainFixture) {
			fx.beforeCall = func(_ context.Context, from, _ int, body wire.UndecodedMessage) error {
				if from == 2 && len(body.Payload) < 16<<10 {
					body.Payload[17] ^= 1
				}
				return nil
			}
		}, allHolders, 2},
	} {
		clocktest.Run(t, func(t *testing.T) {
			fx := newChainFixture(4)
			c.change(fx)
			if got := fx.writeOneMiB(t, 3); !slices.Equal(got, c.holders) || fx.sent[0].Load()>>20 != c.sent {
				t.Errorf("%s: replicas on %v, and %d bytes sent", name, got, fx.sent[0].Load())
			}

			for _, i := range c.holders {
				if fx.Stats(fx.ids[i]).Errors > 0 {
					t.Errorf("%s: peer %d is blamed", name, i)
				}
				if fx.peers[i].Role != cluster.Admin && fx.sent[i].Load() > 0 {
					t.Errorf("%s: a restricted peer has forwarded", name)
				}
			}
		})
	}
}

func TestFullHolderStillForwards(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		fx := newChainFixture(4)
		fx.peers[3].Stored = 1 << 29
		fx.stores[1].setHook(failOp("put", fault.NoSpace))
		if got := fx.writeOneMiB(t, 2); !slices.Equal(got, []int{2, 3}) || fx.sent[1].Load()>>20 != 1 {
			t.Errorf("replicas on %v, and %d bytes forwarded", got, fx.sent[1].Load())
		}
	})
}

func TestRestartAfterForwardedPutIsNoticed(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		fx := newChainFixture(3)
		mark := fx.RestartMark()
		fx.writeOneMiB(t, 2)

		fx.startPeer(2)
		err := fx.Sync(t.Context(), fx.ids[1:])
		if err != nil || fx.RestartedSince(fx.ids[1], mark) || !fx.RestartedSince(fx.ids[2], mark) {
			t.Error("the writer does not know which store has restarted:", err)
		}
	})
}

func TestRepeatedlyLateRouteBacksOff(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		fx := newChainFixture(3)
		fx.setRouteHook(1, 2, delayOp("call", 50*time.Millisecond))
		for range 2 * consecutiveLateMax {
			fx.writeOneMiB(t, 2)
		}

		time.Sleep(routeBackoffMax)
		fx.writeOneMiB(t, 2)
		if n := fx.sent[1].Load() >> 20; n != consecutiveLateMax+1 {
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
		"another zone":     {func(fx *chainFixture) { fx.peers[1].Zone = "shed" }, true},
		"another machine":  {func(fx *chainFixture) { fx.peers[2].Host = fx.peers[3].Host }, true},
		"most of the room": {func(fx *chainFixture) { fx.peers[1].Capacity *= 2 }, true},
		"fast again":       {func(fx *chainFixture) { fx.beforeCall = nil; time.Sleep(2 * probeTTL) }, true},
	} {
		clocktest.Run(t, func(t *testing.T) {
			fx := newChainFixture(4)
			fx.peers[2].Stored, fx.peers[3].Stored = 400<<20, 400<<20
			fx.setRouteHook(0, 1, delayWithProgress(3*time.Second))
			fx.writeOneMiB(t, 2)
			synctest.Wait()

			c.change(fx)
			if got := fx.writeOneMiB(t, 2); len(got) != 2 || slices.Contains(got, 1) != c.used {
				t.Errorf("%s: replicas on %v", name, got)
			}
		})
	}
}
