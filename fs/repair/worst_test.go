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

var fourAndTwo = placement.Layout{Data: 4, Parity: 2}

// stripes returns a rig with so many peers and files in stripes of 4+2.
func stripes(t *testing.T, peers int) (r *rig, inos []meta.Ino, want map[meta.Ino][]byte) {
	t.Helper()
	r = newRig(t, peers)
	want = map[meta.Ino][]byte{}
	for i := range 12 {
		ino := r.file(fmt.Sprint("f", i), fourAndTwo)
		inos = append(inos, ino)
		want[ino] = blocks(3+i*i, byte(i))
		r.mustWrite(ino, 0, want[ino])
	}
	r.convert(inos...)
	r.quiet()
	return r, inos, want
}

// eachTwo calls fn while each two peers are away.
func (r *rig) eachTwo(fn func()) {
	for i, a := range r.ids {
		for _, b := range r.ids[i+1:] {
			r.setAway(true, a, b)
			fn()
			r.setAway(false, a, b)
		}
	}
}

// A cluster shrinks from six peers to four, which cannot hold a stripe of 4+2. At any time two peers may fail.
func TestShrinkingBelowTheStripe(t *testing.T) {
	r, inos, want := stripes(t, 6)
	r.eachTwo(func() { r.sameAll(want) })

	for range 2 {
		r.remove(r.ids[len(r.ids)-1])
		r.sameAll(want) // before anything is repaired
		r.quiet()
		if n := r.below(); n > 0 {
			t.Fatalf("%d are below their target with %d peers", n, len(r.ids))
		}
		r.eachTwo(func() { r.sameAll(want) })
	}
	r.exact(inos...)

	r.join()
	r.join()
	r.convert(inos...)
	r.quiet()
	if !r.extents(inos[0])[0].Location.IsStriped() {
		t.Fatal("the files did not become stripes again with six peers")
	}
	r.eachTwo(func() { r.sameAll(want) })
	r.exact(inos...)
}

// Disks fill while the shards of a lost peer are rebuilt. Those that found room count, the others are rebuilt later,
// and nothing is left behind.
func TestDisksFillDuringRepair(t *testing.T) {
	r, inos, want := stripes(t, 8)
	now := r.extents(inos[0])[0].Location.Peers
	r.remove(now[slices.IndexFunc(now, func(id cluster.PeerID) bool { return id != r.ids[0] })])

	for _, s := range r.faults {
		s.Set(faulty.Rule{Method: faulty.Put, Err: fault.New("put", fault.NoSpace, "the disk is full")})
	}
	if raised, left := r.raise(); raised > 0 || left == 0 {
		t.Fatalf("raised %d on full disks, left %d", raised, left)
	}
	r.sameAll(want)

	for _, s := range r.faults {
		s.Set()
	}
	r.quiet()
	if n := r.below(); n > 0 {
		t.Fatalf("%d are below their target although there is room again", n)
	}
	r.eachTwo(func() { r.sameAll(want) })
	r.exact(inos...)
}

// A shard has rotted, and a peer with another one is away: what is left is just enough.
func TestARottenShardAndALostPeer(t *testing.T) {
	r, inos, want := stripes(t, 6)
	v := r.image()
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
				r.sameAll(want)
				r.setAway(false, other)
			}
		}
		w := newWard(r, slices.Index(r.ids, p))
		w.Suspect(s.Shard(i).Span.Extent, 0)
		w.rest(0)
	}
	r.sameAll(want)
}

// Two of six peers fail at any step while stripes become replicas. No data is lost, and a later conversion finishes the
// work.
func TestPeersFailWhileStripesAreGivenUp(t *testing.T) {
	for step := 0; step < 10; step += testenv.ByTier(3, 1, 1) {
		r, inos, want := stripes(t, 6)
		for _, ino := range inos {
			r.do(meta.SetAttr{Ino: ino, Mask: meta.SetLayout, Layout: placement.Layout{Copies: 3}})
		}

		var calls atomic.Int32
		die := func() {
			if calls.Add(1) == int32(1+step*4) {
				r.setAway(true, r.ids[1+step%5], r.ids[1+(step+2)%5])
			}
		}
		for _, s := range r.faults {
			s.Set(faulty.Rule{Method: faulty.Get, First: die}, faulty.Rule{Method: faulty.Put, First: die},
				faulty.Rule{Method: faulty.Sync, First: die})
		}

		done, err := r.Convert(ctx, rewrite.ConvertOptions{Before: time.Now(), Rate: 1 << 40, Files: inos})
		if err != nil && !errors.Is(err, fault.NoSpace) {
			t.Fatalf("step %d: %+v %v", step, done, err)
		}

		for _, s := range r.faults {
			s.Set()
		}
		r.sameAll(want)
		r.setAway(false, r.ids...)
		r.convert(inos...)
		r.quiet()

		for _, ino := range inos {
			if least, most := r.copiesOf(ino); least != 3 || most != 3 {
				t.Fatalf("step %d: inode %d has %d to %d replicas", step, ino, least, most)
			}
		}
		r.eachTwo(func() { r.sameAll(want) })
	}
}

// One block is not enough for four data shards. It stays replicated, and the conversion is finished all the same.
func TestATinyRestStaysReplicated(t *testing.T) {
	r := newRig(t, 6)
	ino := r.file("f", fourAndTwo)
	r.mustWrite(ino, 0, blocks(1, 1))
	if done := r.convert(ino); done.Stripes > 0 || done.Err != nil {
		t.Fatalf("%+v", done)
	}
	r.mustWrite(ino, 0, blocks(2, 1))
	if done := r.convert(ino); done.Stripes != 1 {
		t.Fatalf("%+v", done)
	}
}

// A disk fails and accepts no more bytes. Its shard is rebuilt on another peer.
func TestTheShardOfAFailedDiskMoves(t *testing.T) {
	r, inos, want := stripes(t, 7)
	e := r.extents(inos[0])[0]
	failed := slices.Index(r.ids, e.Holders()[0])
	r.stores[failed].Lose(e.Span.Extent)

	w := newWard(r, failed)
	w.store.kind = fault.ReadOnly
	w.Suspect(e.Span.Extent, 0)
	w.rest(0)
	w.want(repair.Missing, repair.Retired)
	r.quiet()
	r.eachTwo(func() { r.sameAll(want) })
	r.exact(inos...)
}

// Stripes that become replicas because a member is away leave a tenth of each peer free, like other repairs.
func TestATenthStaysFreeWhenStripesAreGivenUp(t *testing.T) {
	r := newRig(t, 6)
	ino := r.file("f", fourAndTwo)
	r.mustWrite(ino, 0, blocks(120, 1))
	r.convert(ino)
	r.quiet()
	r.declare(r.ids[5], cluster.Dead)
	r.setAway(true, r.ids[5])

	offer := func(blocks int64, peers ...int) {
		r.mu.Lock()
		defer r.mu.Unlock()
		for _, i := range peers {
			r.members[i].Capacity = blocks * blockstore.Size
		}
	}

	r.pool = pool.New(pool.Options{View: r.view, Store: r.store, Keys: r.keys}) // forgets the bytes in flight
	r.elect()
	offer(32, 0, 1, 2, 3, 4)
	if raised, left := r.raise(); raised != 0 || left != 4 {
		t.Fatalf("30 blocks of 32: raised %d, left %d", raised, left)
	}

	offer(1<<20, 2, 3, 4)
	r.do(meta.SetAttr{Ino: ino, Mask: meta.SetLayout,
		Layout: placement.Layout{Data: 4, Parity: 2, Policy: placement.LocalFirst}})
	r.pool = pool.New(pool.Options{Self: r.ids[0], View: r.view, Store: r.store, Keys: r.keys})
	r.elect()
	r.quiet()

	for _, e := range r.extents(ino) {
		if on := e.Location.Peers; e.Location.IsStriped() || slices.Contains(on, r.ids[0]) {
			t.Errorf("%v lies on %v, and %v has too little room", e.Span, on, r.ids[0])
		}
	}
	r.same(ino, blocks(120, 1))
}

// A shard was rebuilt and never committed. It is swept once its stripe is gone, although the leader lives on.
func TestAnUncommittedShardIsSwept(t *testing.T) {
	r, inos, _ := stripes(t, 7)
	e := r.extents(inos[0])[0]
	spare := slices.IndexFunc(r.ids, func(id cluster.PeerID) bool { return !slices.Contains(e.Location.Peers, id) })

	r.faults[spare].Set(faulty.Rule{Method: faulty.Sync, Err: fault.New("sync", fault.Timeout, "too busy")})
	if err := r.MoveShard(ctx, r.shardAt(e, e.Location.Peers[0])); err == nil || len(r.held(spare)) != 1 {
		t.Fatalf("%v; the spare peer holds %v", err, r.held(spare))
	}
	if n := r.sweepAll(); n != 0 {
		t.Fatalf("%d shards of a living stripe were swept", n)
	}

	r.faults[spare].Set()
	for i := range inos {
		r.do(meta.Unlink{Dir: meta.Root, Name: fmt.Sprint("f", i)})
	}
	r.quiet()
	r.sweepAll()
	r.exact()
}
