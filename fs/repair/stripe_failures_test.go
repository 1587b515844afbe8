package repair_test

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/faulty"
	"dfs/blockstore/placement"
	"dfs/blockstore/pool"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/fs/rewrite"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/testenv"
)

var fourPlusTwoStripe = placement.Layout{Data: 4, Parity: 2}

// newStripedRig returns a rig with the given number of peers, and files in stripes of 4+2.
func newStripedRig(t *testing.T, peers int) (r *repairRig, inos []meta.Ino, want map[meta.Ino][]byte) {
	t.Helper()
	r = newRig(t, peers)
	want = map[meta.Ino][]byte{}
	for i := range 12 {
		ino := r.createFile(fmt.Sprint("f", i), fourPlusTwoStripe)
		inos = append(inos, ino)
		want[ino] = testBlocks(3+i*i, byte(i))
		r.mustWrite(ino, 0, want[ino])
	}
	r.convert(inos...)
	r.runUntilIdle()
	return r, inos, want
}

// withEachPairAway calls fn once for each pair of peers, while that pair is away.
func (r *repairRig) withEachPairAway(fn func()) {
	for i, a := range r.ids {
		for _, b := range r.ids[i+1:] {
			r.setAway(true, a, b)
			fn()
			r.setAway(false, a, b)
		}
	}
}

// A cluster shrinks from six peers to four, which cannot hold a stripe of 4+2. At any time two peers may fail.
func TestShrinkingBelowStripeWidthKeepsRedundancy(t *testing.T) {
	r, inos, want := newStripedRig(t, 6)
	r.withEachPairAway(func() { r.requireContents(want) })

	for range 2 {
		r.removeMember(r.ids[len(r.ids)-1])
		r.requireContents(want) // before anything is repaired
		r.runUntilIdle()
		if n := r.extentsBelowTarget(); n > 0 {
			t.Fatalf("%d are below their target with %d peers", n, len(r.ids))
		}
		r.withEachPairAway(func() { r.requireContents(want) })
	}
	r.checkStoresMatchMaps(inos...)

	r.addMember()
	r.addMember()
	r.convert(inos...)
	r.runUntilIdle()
	if !r.extents(inos[0])[0].Location.IsStriped() {
		t.Fatal("the files did not become stripes again with six peers")
	}
	r.withEachPairAway(func() { r.requireContents(want) })
	r.checkStoresMatchMaps(inos...)
}

// Disks fill up while the shards of a lost peer are rebuilt. Shards that fit are committed, the rest are rebuilt later,
// and nothing leaks.
func TestShardRepairResumesAfterDisksWereFull(t *testing.T) {
	r, inos, want := newStripedRig(t, 8)
	holders := r.extents(inos[0])[0].Location.Peers
	r.removeMember(holders[slices.IndexFunc(holders, func(id cluster.PeerID) bool { return id != r.ids[0] })])

	for _, s := range r.faultyStores {
		s.Set(faulty.Rule{Method: faulty.Put, Err: fault.New("put", fault.NoSpace, "the disk is full")})
	}
	if restored, remaining := r.restoreCopies(); restored > 0 || remaining == 0 {
		t.Fatalf("raised %d on full disks, left %d", restored, remaining)
	}
	r.requireContents(want)

	for _, s := range r.faultyStores {
		s.Set()
	}
	r.runUntilIdle()
	if n := r.extentsBelowTarget(); n > 0 {
		t.Fatalf("%d are below their target although there is room again", n)
	}
	r.withEachPairAway(func() { r.requireContents(want) })
	r.checkStoresMatchMaps(inos...)
}

// A shard has rotted, and a peer with another one is away: the remaining shards are just enough.
func TestStripeSurvivesRottenShardAndAbsentPeer(t *testing.T) {
	r, inos, want := newStripedRig(t, 6)
	v := r.metaView()
	s, _, err := v.Stripe(r.extents(inos[0])[0].Span.Extent)
	v.Close()
	if err != nil {
		t.Fatal(err)
	}

	for i, p := range s.Peers {
		r.stores[slices.Index(r.ids, p)].Rot(s.Shard(i).Span.Extent, 0)
		for _, other := range s.Peers {
			if other != p {
				r.setAway(true, other)
				r.requireContents(want)
				r.setAway(false, other)
			}
		}
		healer := newHealer(r, slices.Index(r.ids, p))
		healer.Suspect(s.Shard(i).Span.Extent, 0)
		healer.advanceUntilIdle(0)
	}
	r.requireContents(want)
}

// Two of six peers fail at any step while stripes become replicas. No data is lost, and a later conversion finishes the
// work.
func TestConversionToReplicasSurvivesPeerFailures(t *testing.T) {
	for step := 0; step < 10; step += testenv.ByTier(3, 1, 1) {
		r, inos, want := newStripedRig(t, 6)
		for _, ino := range inos {
			r.mustApply(meta.SetAttr{Ino: ino, Mask: meta.SetLayout, Layout: placement.Layout{Copies: 3}})
		}

		var calls atomic.Int32
		failPeers := func() {
			if calls.Add(1) == int32(1+step*4) {
				r.setAway(true, r.ids[1+step%5], r.ids[1+(step+2)%5])
			}
		}
		for _, s := range r.faultyStores {
			s.Set(faulty.Rule{Method: faulty.Get, First: failPeers}, faulty.Rule{Method: faulty.Put, First: failPeers},
				faulty.Rule{Method: faulty.Sync, First: failPeers})
		}

		result, err := r.Convert(ctx, rewrite.ConvertOptions{Before: time.Now(), Rate: 1 << 40, Files: inos})
		if err != nil && !errors.Is(err, fault.NoSpace) {
			t.Fatalf("step %d: %+v %v", step, result, err)
		}

		for _, s := range r.faultyStores {
			s.Set()
		}
		r.requireContents(want)
		r.setAway(false, r.ids...)
		r.convert(inos...)
		r.runUntilIdle()

		for _, ino := range inos {
			if least, most := r.copiesOf(ino); least != 3 || most != 3 {
				t.Fatalf("step %d: inode %d has %d to %d replicas", step, ino, least, most)
			}
		}
		r.withEachPairAway(func() { r.requireContents(want) })
	}
}

// One block is not enough for four data shards. It stays replicated, and the conversion is finished all the same.
func TestDataTooSmallForStripeStaysReplicated(t *testing.T) {
	r := newRig(t, 6)
	ino := r.createFile("f", fourPlusTwoStripe)
	r.mustWrite(ino, 0, testBlocks(1, 1))
	if done := r.convert(ino); done.Stripes > 0 || done.Err != nil {
		t.Fatalf("%+v", done)
	}
	r.mustWrite(ino, 0, testBlocks(2, 1))
	if done := r.convert(ino); done.Stripes != 1 {
		t.Fatalf("%+v", done)
	}
}

// A disk fails and accepts no more bytes. Its shard is rebuilt on another peer.
func TestShardOfFailedDiskMovesToAnotherPeer(t *testing.T) {
	r, inos, want := newStripedRig(t, 7)
	e := r.extents(inos[0])[0]
	failed := slices.Index(r.ids, e.Holders()[0])
	r.stores[failed].Lose(e.Span.Extent)

	healer := newHealer(r, failed)
	healer.store.failKind = fault.ReadOnly
	healer.Suspect(e.Span.Extent, 0)
	healer.advanceUntilIdle(0)
	healer.requireEvents(repair.Missing, repair.Retired)
	r.runUntilIdle()
	r.withEachPairAway(func() { r.requireContents(want) })
	r.checkStoresMatchMaps(inos...)
}

// Stripes that become replicas because a member is away leave a tenth of each peer free, like other repairs.
func TestReplacingStripesLeavesTenthOfCapacityFree(t *testing.T) {
	r := newRig(t, 6)
	ino := r.createFile("f", fourPlusTwoStripe)
	r.mustWrite(ino, 0, testBlocks(120, 1))
	r.convert(ino)
	r.runUntilIdle()
	r.setMemberState(r.ids[5], cluster.Dead)
	r.setAway(true, r.ids[5])

	setCapacity := func(blocks int64, peers ...int) {
		r.mu.Lock()
		defer r.mu.Unlock()
		for _, i := range peers {
			r.members[i].Capacity = blocks * blockstore.Size
		}
	}

	r.pool = pool.New(pool.Options{View: r.clusterView, Store: r.store, Keys: r.keys}) // forgets the bytes in flight
	r.electLeader()
	setCapacity(32, 0, 1, 2, 3, 4)
	if restored, remaining := r.restoreCopies(); restored != 0 || remaining != 4 {
		t.Fatalf("30 blocks of 32: raised %d, left %d", restored, remaining)
	}

	setCapacity(1<<20, 2, 3, 4)
	r.mustApply(meta.SetAttr{
		Ino:    ino,
		Mask:   meta.SetLayout,
		Layout: placement.Layout{Data: 4, Parity: 2, Policy: placement.LocalFirst},
	})
	r.pool = pool.New(pool.Options{Self: r.ids[0], View: r.clusterView, Store: r.store, Keys: r.keys})
	r.electLeader()
	r.runUntilIdle()

	for _, e := range r.extents(ino) {
		if holders := e.Location.Peers; e.Location.IsStriped() || slices.Contains(holders, r.ids[0]) {
			t.Errorf("%v lies on %v, and %v has too little room", e.Span, holders, r.ids[0])
		}
	}
	r.requireContent(ino, testBlocks(120, 1))
}

// A rebuilt but uncommitted shard is swept once its stripe is gone, even though the leader's session is still live.
func TestUncommittedShardIsSweptOnceItsStripeIsGone(t *testing.T) {
	r, inos, _ := newStripedRig(t, 7)
	e := r.extents(inos[0])[0]
	spare := slices.IndexFunc(r.ids, func(id cluster.PeerID) bool { return !slices.Contains(e.Location.Peers, id) })

	r.faultyStores[spare].Set(faulty.Rule{Method: faulty.Sync, Err: fault.New("sync", fault.Timeout, "too busy")})
	if err := r.MoveShard(ctx, r.shardAt(e, e.Location.Peers[0])); err == nil || len(r.storedBlocks(spare)) != 1 {
		t.Fatalf("%v; the spare peer holds %v", err, r.storedBlocks(spare))
	}
	if n := r.sweepAll(); n != 0 {
		t.Fatalf("%d shards of a living stripe were swept", n)
	}

	r.faultyStores[spare].Set()
	for i := range inos {
		r.mustApply(meta.Unlink{Dir: meta.Root, Name: fmt.Sprint("f", i)})
	}
	r.runUntilIdle()
	r.sweepAll()
	r.checkStoresMatchMaps()
}
