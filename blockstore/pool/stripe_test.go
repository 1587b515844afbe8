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

// writeRandomStripe writes a stripe with n blocks in each data shard and returns its layout and the data.
func (r *poolFixture) writeRandomStripe(
	t *testing.T, w placement.Layout, n int,
) (Stripe, placement.ExtentLocation, []byte) {
	t.Helper()
	data := randomBlocks(int(w.Data)*n, 7)
	s, err := r.WriteStripe(t.Context(), data, blockstore.ExtentOwner{Ino: 9}, w)
	if err != nil {
		t.Fatal(err)
	}
	return s, placement.ExtentLocation{Data: w.Data, Parity: w.Parity, Peers: s.Peers}, data
}

// requireShardsReadable reads every data shard, whole and in part.
func (r *poolFixture) requireShardsReadable(t *testing.T, s Stripe, l placement.ExtentLocation, data []byte) {
	t.Helper()
	for i := range int(l.Data) {
		whole := s.span(i)
		part := blockstore.Span{Extent: whole.Extent, First: 1, Count: whole.Count - 2}
		for _, sp := range []blockstore.Span{whole, part} {
			got := make([]byte, sp.Bytes())
			from := i*int(whole.Bytes()) + int(sp.First)*blockstore.Size
			if err := r.Read(t.Context(), sp, l, got); err != nil || !bytes.Equal(got, data[from:from+len(got)]) {
				t.Fatalf("shard %d, %d blocks from %d: %v", i, sp.Count, sp.First, err)
			}
		}
	}
}

func TestStripeIsReadWithoutLostPeers(t *testing.T) {
	for _, w := range []placement.Layout{twoPlusOneLayout, {Data: 3, Parity: 2}} {
		n := int(w.Data + w.Parity)
		r := newFixture(n+1, 3)
		s, l, data := r.writeRandomStripe(t, w, 6)
		if got := slices.Clone(s.Peers); len(got) != n {
			t.Fatalf("%d peers", len(got))
		}

		reads := func() (all int) {
			for _, st := range r.stores {
				all += st.callCount("get")
			}
			return all
		}
		before := reads()
		r.requireShardsReadable(t, s, l, data)
		if all := reads() - before; all != 2*int(w.Data) {
			t.Errorf("%+v: a healthy read asks %d peers for %d spans", w, all, 2*w.Data)
		}

		for lost := range 1 << n {
			gone := 0
			for i, p := range s.Peers {
				r.storeOf(p).setHook(nil)
				if lost&(1<<i) != 0 {
					gone++
					r.storeOf(p).setHook(
						failOp("get", []fault.Kind{fault.NotExist, fault.Unreachable, fault.Corrupt}[i%3]))
				}
			}
			if gone <= int(w.Parity) {
				r.requireShardsReadable(t, s, l, data)
			}
		}
	}
}

func TestFailedStripeReadReportsDamagedOrUnreachable(t *testing.T) {
	wants := map[fault.Kind]fault.Kind{fault.NotExist: fault.Damaged, fault.Unreachable: fault.Unreachable}
	for kind, want := range wants {
		r := newFixture(3, 3)
		s, l, _ := r.writeRandomStripe(t, twoPlusOneLayout, 2)
		r.storeOf(s.Peers[0]).setHook(failOp("get", fault.NotExist))
		r.storeOf(s.Peers[2]).setHook(failOp("get", kind))
		sp := s.span(0)
		if err := r.Read(t.Context(), sp, l, make([]byte, sp.Bytes())); !errors.Is(err, want) ||
			fault.KindOf(err) != want {
			t.Errorf("%v: %v, want %v", kind, err, want)
		}
	}
}

// A peer that hangs delays a read for a moment. One that is known to be silent does not delay it.
func TestStripeDoesNotWaitForSilentPeer(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r := newFixture(4, 3)
		s, l, data := r.writeRandomStripe(t, twoPlusOneLayout, 4)
		i := slices.IndexFunc(s.Peers, func(p cluster.PeerID) bool { return p != r.ids[0] })
		if i > 1 {
			t.Fatal("both data shards are here")
		}

		r.storeOf(s.Peers[i]).setHook(hangOp("get"))
		began := time.Now()
		r.requireShardsReadable(t, s, l, data)
		if took := time.Since(began); took > 900*time.Millisecond {
			t.Errorf("two reads took %v while a peer hung", took)
		}

		asked := r.storeOf(s.Peers[i]).callCount("get")
		r.mu.Lock()
		for k := range r.peers {
			if r.peers[k].ID == s.Peers[i] {
				r.peers[k].Seen = cluster.Dead
			}
		}
		r.mu.Unlock()
		r.requireShardsReadable(t, s, l, data)
		if n := r.storeOf(s.Peers[i]).callCount("get"); n != asked {
			t.Errorf("a dead peer was asked %d times", n-asked)
		}
	})
}

// Shards that are rotten in different places still give all blocks.
func TestStripeIsReadDespiteRotInEveryShard(t *testing.T) {
	r := newFixture(3, 3)
	s, l, data := r.writeRandomStripe(t, twoPlusOneLayout, 8)
	rot := map[cluster.PeerID]uint32{s.Peers[0]: 1, s.Peers[1]: 5, s.Peers[2]: 7}
	for p, bad := range rot {
		st := r.storeOf(p)
		r.Pool.opts.Store = overrideStore(r.Pool.opts.Store, p, &rottenStore{fakeStore: st, block: bad})
	}
	r.requireShardsReadable(t, s, l, data)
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

func overrideStore(all storeLookup, at cluster.PeerID, s blockstore.Store) storeLookup {
	return func(id cluster.PeerID) blockstore.Store {
		if id == at {
			return s
		}
		return all(id)
	}
}

// A lost shard is rebuilt from the others, whether it holds data or parity.
func TestCopyRebuildsShard(t *testing.T) {
	for i := range 3 {
		r := newFixture(4, 3)
		s, l, _ := r.writeRandomStripe(t, twoPlusOneLayout, 3)
		to := r.ids[slices.IndexFunc(r.ids, func(id cluster.PeerID) bool { return !slices.Contains(s.Peers, id) })]
		lost := r.storeOf(s.Peers[i])
		want := bytes.Clone(lost.extents[s.span(i).Extent])
		lost.setHook(failOp("get", fault.Unreachable))

		if err := r.Copy(t.Context(), s.span(i), blockstore.ExtentOwner{}, l, to); err != nil {
			t.Fatal(err)
		}
		if got := r.storeOf(to).extents[s.span(i).Extent]; !bytes.Equal(got, want) || len(got) == 0 {
			t.Errorf("shard %d differs", i)
		}
	}
}

func TestWriteStripeFailsWithoutEnoughWorkingPeers(t *testing.T) {
	r := newFixture(2, 3)
	if _, err := r.WriteStripe(t.Context(), randomBlocks(4, 1), blockstore.ExtentOwner{},
		twoPlusOneLayout); !errors.Is(err, fault.NoSpace) {
		t.Errorf("three shards on two peers: %v", err)
	}

	r = newFixture(4, 3)
	if _, err := r.WriteStripe(t.Context(), randomBlocks(3, 1), blockstore.ExtentOwner{},
		twoPlusOneLayout); !errors.Is(err, fault.Invalid) {
		t.Errorf("shards of unequal length: %v", err)
	}

	// A peer that fails is replaced. If no other peer is left, the written shards are deleted later.
	r.stores[1].setHook(failOp("put", fault.NoSpace))
	s, l, data := r.writeRandomStripe(t, twoPlusOneLayout, 3)
	if slices.Contains(s.Peers, r.ids[1]) {
		t.Error("a peer without room has a shard")
	}
	r.requireShardsReadable(t, s, l, data)

	r.stores[2].setHook(failOp("sync", fault.ReadOnly))
	waiting := r.pendingDeleteCount()
	_, err := r.WriteStripe(t.Context(), randomBlocks(4, 1), blockstore.ExtentOwner{}, twoPlusOneLayout)
	if err == nil || r.pendingDeleteCount() == waiting {
		t.Errorf("a shard that is not on disk: %v, %d wait to be deleted", err, r.pendingDeleteCount()-waiting)
	}
}

// If there are just enough peers for a stripe and one of them fails, there may be room again later. A caller that is
// told that the disks are full would not try again.
func TestStripeTimeoutIsNotReportedAsNoSpace(t *testing.T) {
	for put, want := range map[fault.Kind]fault.Kind{fault.Timeout: fault.Unreachable, fault.NoSpace: fault.NoSpace} {
		r := newFixture(3, 3)
		r.stores[1].setHook(failOp("put", put))
		_, err := r.WriteStripe(t.Context(), randomBlocks(4, 7), blockstore.ExtentOwner{Ino: 9}, twoPlusOneLayout)
		if !errors.Is(err, want) || (want != fault.NoSpace && errors.Is(err, fault.NoSpace)) {
			t.Errorf("a put fails with %v, the stripe with %v", put, err)
		}
	}
}
