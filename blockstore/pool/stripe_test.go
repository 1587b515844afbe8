package pool

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
	"dfs/net/fault"
)

var twoPlusOneLayout = placement.Layout{Data: 2, Parity: 1}

// writeRandomStripe writes a stripe with n blocks in each data shard, and returns it, its location and the data.
func (fx *poolFixture) writeRandomStripe(
	t *testing.T, layout placement.Layout, n int,
) (Stripe, placement.ExtentLocation, []byte) {
	t.Helper()
	data := randomBlocks(int(layout.Data)*n, 7)
	stripe, err := fx.WriteStripe(t.Context(), data, blockstore.ExtentOwner{Ino: 9}, layout)
	if err != nil {
		t.Fatal(err)
	}
	return stripe, placement.ExtentLocation{Data: layout.Data, Parity: layout.Parity, Peers: stripe.Peers}, data
}

// requireShardsReadable reads every data shard, whole and in part.
func (fx *poolFixture) requireShardsReadable(
	t *testing.T, stripe Stripe, location placement.ExtentLocation, data []byte,
) {
	t.Helper()
	for i := range int(location.Data) {
		whole := stripe.span(i)
		part := blockstore.Span{Extent: whole.Extent, First: 1, Count: whole.Count - 2}
		for _, sp := range []blockstore.Span{whole, part} {
			got := make([]byte, sp.Bytes())
			from := i*int(whole.Bytes()) + int(sp.First)*blockstore.Size
			if err := fx.Read(t.Context(), sp, location, got); err != nil ||
				!bytes.Equal(got, data[from:from+len(got)]) {
				t.Fatalf("shard %d, %d blocks from %d: %v", i, sp.Count, sp.First, err)
			}
		}
	}
}

func TestStripeIsReadWithoutLostPeers(t *testing.T) {
	for _, layout := range []placement.Layout{twoPlusOneLayout, {Data: 3, Parity: 2}} {
		n := int(layout.Data + layout.Parity)
		fx := newFixture(n+1, 3)
		stripe, location, data := fx.writeRandomStripe(t, layout, 6)
		if got := slices.Clone(stripe.Peers); len(got) != n {
			t.Fatalf("%d peers", len(got))
		}

		countGets := func() (gets int) {
			for _, store := range fx.stores {
				gets += store.callCount("get")
			}
			return gets
		}
		before := countGets()
		fx.requireShardsReadable(t, stripe, location, data)
		if gets := countGets() - before; gets != 2*int(layout.Data) {
			t.Errorf("%+v: a healthy read asks %d peers for %d spans", layout, gets, 2*layout.Data)
		}

		for lostMask := range 1 << n {
			lostCount := 0
			for i, p := range stripe.Peers {
				fx.storeOf(p).setHook(nil)
				if lostMask&(1<<i) != 0 {
					lostCount++
					fx.storeOf(p).setHook(
						failOp("get", []fault.Kind{fault.NotExist, fault.Unreachable, fault.Corrupt}[i%3]))
				}
			}
			if lostCount <= int(layout.Parity) {
				fx.requireShardsReadable(t, stripe, location, data)
			}
		}
	}
}

func TestFailedStripeReadReportsDamagedOrUnreachable(t *testing.T) {
	wants := map[fault.Kind]fault.Kind{fault.NotExist: fault.Damaged, fault.Unreachable: fault.Unreachable}
	for kind, want := range wants {
		fx := newFixture(3, 3)
		stripe, location, _ := fx.writeRandomStripe(t, twoPlusOneLayout, 2)
		fx.storeOf(stripe.Peers[0]).setHook(failOp("get", fault.NotExist))
		fx.storeOf(stripe.Peers[2]).setHook(failOp("get", kind))
		sp := stripe.span(0)
		if err := fx.Read(t.Context(), sp, location, make([]byte, sp.Bytes())); !errors.Is(err, want) ||
			fault.KindOf(err) != want {
			t.Errorf("%v: %v, want %v", kind, err, want)
		}
	}
}

// A peer that hangs delays a read for a moment. One that is known to be silent does not delay it.
func TestStripeDoesNotWaitForSilentPeer(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		fx := newFixture(4, 3)
		stripe, location, data := fx.writeRandomStripe(t, twoPlusOneLayout, 4)
		i := slices.IndexFunc(stripe.Peers, func(p cluster.PeerID) bool { return p != fx.ids[0] })
		if i > 1 {
			t.Fatal("both data shards are here")
		}

		fx.storeOf(stripe.Peers[i]).setHook(hangOp("get"))
		start := time.Now()
		fx.requireShardsReadable(t, stripe, location, data)
		if took := time.Since(start); took > 900*time.Millisecond {
			t.Errorf("two reads took %v while a peer hung", took)
		}

		getsBefore := fx.storeOf(stripe.Peers[i]).callCount("get")
		fx.mu.Lock()
		for k := range fx.peers {
			if fx.peers[k].ID == stripe.Peers[i] {
				fx.peers[k].Seen = cluster.Dead
			}
		}
		fx.mu.Unlock()
		fx.requireShardsReadable(t, stripe, location, data)
		if n := fx.storeOf(stripe.Peers[i]).callCount("get"); n != getsBefore {
			t.Errorf("a dead peer was asked %d times", n-getsBefore)
		}
	})
}

// Shards that are rotten in different places still give all blocks.
func TestStripeIsReadDespiteRotInEveryShard(t *testing.T) {
	fx := newFixture(3, 3)
	stripe, location, data := fx.writeRandomStripe(t, twoPlusOneLayout, 8)
	rot := map[cluster.PeerID]uint32{stripe.Peers[0]: 1, stripe.Peers[1]: 5, stripe.Peers[2]: 7}
	for p, block := range rot {
		store := fx.storeOf(p)
		fx.Pool.opts.Store = overrideStore(fx.Pool.opts.Store, p, &rottenStore{fakeStore: store, block: block})
	}
	fx.requireShardsReadable(t, stripe, location, data)
}

// rottenStore is a store in which one block of every extent is rotten.
type rottenStore struct {
	*fakeStore
	block uint32
}

func (s *rottenStore) Get(ctx context.Context, sp blockstore.Span, p []byte) error {
	if sp.First <= s.block && s.block < sp.First+sp.Count {
		return fault.New("get", fault.Corrupt, "block %d", s.block)
	}
	return s.fakeStore.Get(ctx, sp, p)
}

type storeLookup = func(cluster.PeerID) blockstore.Store

func overrideStore(lookup storeLookup, peer cluster.PeerID, s blockstore.Store) storeLookup {
	return func(id cluster.PeerID) blockstore.Store {
		if id == peer {
			return s
		}
		return lookup(id)
	}
}

// A lost shard is rebuilt from the others, whether it holds data or parity.
func TestCopyRebuildsShard(t *testing.T) {
	for i := range 3 {
		fx := newFixture(4, 3)
		stripe, location, _ := fx.writeRandomStripe(t, twoPlusOneLayout, 3)
		to := fx.ids[slices.IndexFunc(fx.ids,
			func(id cluster.PeerID) bool { return !slices.Contains(stripe.Peers, id) })]
		lost := fx.storeOf(stripe.Peers[i])
		want := bytes.Clone(lost.extents[stripe.span(i).Extent])
		lost.setHook(failOp("get", fault.Unreachable))

		if err := fx.Copy(t.Context(), stripe.span(i), blockstore.ExtentOwner{}, location, to); err != nil {
			t.Fatal(err)
		}
		if got := fx.storeOf(to).extents[stripe.span(i).Extent]; !bytes.Equal(got, want) || len(got) == 0 {
			t.Errorf("shard %d differs", i)
		}
	}
}

func TestWriteStripeFailsWithoutEnoughWorkingPeers(t *testing.T) {
	fx := newFixture(2, 3)
	if _, err := fx.WriteStripe(t.Context(), randomBlocks(4, 1), blockstore.ExtentOwner{},
		twoPlusOneLayout); !errors.Is(err, fault.NoSpace) {
		t.Errorf("three shards on two peers: %v", err)
	}

	fx = newFixture(4, 3)
	if _, err := fx.WriteStripe(t.Context(), randomBlocks(3, 1), blockstore.ExtentOwner{},
		twoPlusOneLayout); !errors.Is(err, fault.Invalid) {
		t.Errorf("shards of unequal length: %v", err)
	}

	// A peer that fails is replaced. If no other peer is left, the written shards are deleted later.
	fx.stores[1].setHook(failOp("put", fault.NoSpace))
	stripe, location, data := fx.writeRandomStripe(t, twoPlusOneLayout, 3)
	if slices.Contains(stripe.Peers, fx.ids[1]) {
		t.Error("a peer without room has a shard")
	}
	fx.requireShardsReadable(t, stripe, location, data)

	fx.stores[2].setHook(failOp("sync", fault.ReadOnly))
	pendingBefore := fx.pendingDeleteCount()
	_, err := fx.WriteStripe(t.Context(), randomBlocks(4, 1), blockstore.ExtentOwner{}, twoPlusOneLayout)
	if err == nil || fx.pendingDeleteCount() == pendingBefore {
		t.Errorf("a shard that is not on disk: %v, %d wait to be deleted", err, fx.pendingDeleteCount()-pendingBefore)
	}
}

// If there are just enough peers for a stripe and one of them fails, there may be room again later. A caller that is
// told that the disks are full would not try again.
func TestStripeTimeoutIsNotReportedAsNoSpace(t *testing.T) {
	for putKind, want := range map[fault.Kind]fault.Kind{
		fault.Timeout: fault.Unreachable,
		fault.NoSpace: fault.NoSpace,
	} {
		fx := newFixture(3, 3)
		fx.stores[1].setHook(failOp("put", putKind))
		_, err := fx.WriteStripe(t.Context(), randomBlocks(4, 7), blockstore.ExtentOwner{Ino: 9}, twoPlusOneLayout)
		if !errors.Is(err, want) || (want != fault.NoSpace && errors.Is(err, fault.NoSpace)) {
			t.Errorf("a put fails with %v, the stripe with %v", putKind, err)
		}
	}
}
