package peer

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
	"dfs/net/testenv"
	"dfs/net/wire"
)

// A link changes to a better kind of connection as soon as one is possible, and no call fails.
func TestLinksUpgradeWithoutFailingCalls(t *testing.T) {
	testenv.NeedAll(t, "it takes a second")
	for _, tc := range []struct {
		name     string
		req      wire.Message
		callers  int
		callTime time.Duration
	}{
		{"steady calls", adminRequest, 1, 3 * time.Millisecond},
		{"overlapping calls", adminRequest, 3, 9 * time.Millisecond},
		{"long calls", adminRequest, 1, 12 * time.Second},
		{"long overlapping transfers", &blockRequest{}, 3 * bulkConns, 12 * time.Second},
	} {
		t.Run(tc.name, func(t *testing.T) {
			clocktest.Run(t, func(t *testing.T) { checkUpgradeDuringCalls(t, tc.req, tc.callers, tc.callTime) })
		})
	}
}

func checkUpgradeDuringCalls(t *testing.T, req wire.Message, callers int, callTime time.Duration) {
	var nets []*Net
	var reachability, served, answered atomic.Int32
	nets = newGroupInMemory(t, 3, restrictDialing(&nets, func(from, to int) bool {
		return to == 0 || (from == 2 && to == 1 && reachability.Load() > 0) || reachability.Load() > 1
	}))
	from, to := nets[1], nets[2]
	to.Serve(req.Kind(), req.Kind(),
		func(context.Context, cluster.PeerID, wire.Kind, wire.UndecodedMessage) (wire.Message, error) {
			served.Add(1)
			time.Sleep(callTime)
			return nil, nil
		})
	runNets(t, nets...)
	awaitLink(t, from, to)

	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	var stopped atomic.Bool
	var wg sync.WaitGroup
	stop := func() { stopped.Store(true); wg.Wait() }
	defer stop()
	for range callers {
		wg.Go(func() {
			for ; !stopped.Load(); answered.Add(1) {
				if err := from.Call(ctx, to.self, req, nil); err != nil {
					t.Error(err)
					return
				}
			}
		})
		time.Sleep(time.Millisecond)
	}

	for i, want := range []ConnKind{Relayed, Inbound, Direct} {
		reachability.Store(int32(i))
		eventually(t, want.String(), func() bool { return from.kindOfLinkTo(to) == want })
		eventually(t, "the worse connections end", func() bool { return from.worstConnKindTo(to) == want })
	}
	stop()
	if served.Load() != answered.Load() {
		t.Errorf("%d requests were served, and %d answered", served.Load(), answered.Load())
	}
}

// worstConnKindTo returns the worst kind among the connections on which n calls a peer.
func (n *Net) worstConnKindTo(to *Net) (worst ConnKind) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for c := range n.conns {
		if c.outbound && c.peer == to.self {
			worst = max(worst, c.kind)
		}
	}
	return worst
}
