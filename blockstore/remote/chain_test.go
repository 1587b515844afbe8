package remote

import (
	"context"
	"errors"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/mem"
	"dfs/blockstore/storetest"
	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/peer"
)

// newSingleHolderChain returns a chain with one holder. To that holder, all requests come from peer 1.
func newSingleHolderChain(h peer.Handler, writer byte) *ReplicationChain {
	stores := []*Store{New(concurrentCaller{h}, cluster.PeerID{2}, Options{})}
	extents := []blockstore.Extent{storetest.Extent(1, 3), storetest.Sealed(2, 200)}
	return NewReplicationChain(cluster.PeerID{writer}, stores, extents)
}

func TestMemoryOfTransfersIsBoundedAndFreed(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		h := WithChains(Handler(mem.New()), nil, nil)
		for i := range transfersMax + 1 {
			if err := newSingleHolderChain(h, 1).Feed(t.Context(), 0); errors.Is(err, fault.Busy) !=
				(i == transfersMax) {
				t.Fatalf("abandoned transfer %d: %v", i, err)
			}
		}

		time.Sleep(2 * transferIdleTimeout)
		for i := range transfersMax + 1 {
			c := newSingleHolderChain(h, 1)
			if err := errors.Join(c.Feed(t.Context(), 0), c.Put(t.Context(), 0, false)); err != nil {
				t.Fatalf("finished transfer %d: %v", i, err)
			}
		}
	})
}

func TestChainIgnoresPartsFromAnotherPeer(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		c := newSingleHolderChain(WithChains(Handler(mem.New()), nil, nil), 3)
		if err := errors.Join(c.Feed(t.Context(), 0), c.Put(t.Context(), 0, false)); !errors.Is(err, fault.Timeout) {
			t.Error(err)
		}
	})
}

func TestInvalidOrForbiddenChainRequestsAreRefused(t *testing.T) {
	h := WithChains(Handler(mem.New()), nil, nil)
	call := func(m wireMessage) error {
		return concurrentCaller{h}.Call(context.Background(), cluster.PeerID{2}, m, &emptyReply{})
	}
	oneByteHeader := chainedPutHeader{payloadBytes: 1}
	oneByte := [][]byte{{0}}

	if err := call(&uploadPartRequest{oneByteHeader, 0, oneByte}); err != nil {
		t.Fatal(err)
	}
	for name, m := range map[string]wireMessage{
		"a part twice":            &uploadPartRequest{oneByteHeader, 0, oneByte},
		"a part after the end":    &uploadPartRequest{chainedPutHeader{payloadBytes: partBytes}, 1, nil},
		"a short part":            &uploadPartRequest{chainedPutHeader{payloadBytes: 2}, 0, oneByte},
		"an empty transfer":       &completeUploadRequest{},
		"a huge transfer":         &completeUploadRequest{chainedPutHeader: chainedPutHeader{payloadBytes: 1 << 31}},
		"a holder after the last": &relayRequest{chainedPutHeader: oneByteHeader},
	} {
		if err := call(m); !errors.Is(err, fault.Invalid) {
			t.Errorf("%s: %v", name, err)
		}
	}

	h = Guard(h, func(cluster.PeerID) error { return fault.ReadOnly }, nil)
	for _, m := range []wireMessage{&uploadPartRequest{}, &relayRequest{}, &completeUploadRequest{},
		&bandwidthProbeRequest{}} {
		if err := call(m); !errors.Is(err, fault.ReadOnly) {
			t.Errorf("%T of a reader: %v", m, err)
		}
	}
}
