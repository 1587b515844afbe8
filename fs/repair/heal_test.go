package repair_test

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/faulty"
	"dfs/blockstore/placement"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// full is a store that accepts no patches.
type full struct {
	repair.HealableStore
	mu   sync.Mutex
	kind fault.Kind // the error; Other means that it accepts them
}

func (f *full) Mend(ctx context.Context, p blockstore.RepairPatch) error {
	f.mu.Lock()
	kind := f.kind
	f.mu.Unlock()
	if kind != fault.Other {
		return fault.New("mend", kind, "full")
	}
	return f.HealableStore.Mend(ctx, p)
}

// ward is one peer of a rig with its LocalReplicaRepairer and its findings.
type ward struct {
	*repair.LocalReplicaRepairer
	rig   *rig
	store *full

	mu   sync.Mutex
	told []repair.BadReplicaEvent
	time time.Time
	turn chan chan time.Time // the healer waits here
}

func newWard(r *rig, peer int) *ward {
	w := &ward{rig: r, store: &full{HealableStore: r.stores[peer], kind: fault.Other}, time: time.Unix(1, 0),
		turn: make(chan chan time.Time)}
	w.LocalReplicaRepairer = &repair.LocalReplicaRepairer{
		Self: r.ids[peer], Store: w.store, Propose: r.propose, Read: r.pool.ReadStored, MoveShard: r.MoveShard,
		Intact: holders{r}.IntactBlocks, Members: r.view,
		Latest: func(context.Context) (*meta.MaintenanceQueryView, error) { return r.newest() },
		Now:    func() time.Time { w.mu.Lock(); defer w.mu.Unlock(); return w.time },
		After:  func(time.Duration) <-chan time.Time { c := make(chan time.Time, 1); w.turn <- c; return c },
		Told:   func(f repair.BadReplicaEvent) { w.mu.Lock(); defer w.mu.Unlock(); w.told = append(w.told, f) },
	}

	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() { defer close(done); w.Run(ctx) }()
	r.t.Cleanup(func() {
		cancel()
		for {
			select {
			case <-done:
				return
			case <-w.turn:
			}
		}
	})
	return w
}

// rest advances the clock by d and returns when the healer has no more work.
func (w *ward) rest(d time.Duration) {
	w.mu.Lock()
	w.time = w.time.Add(d)
	w.mu.Unlock()
	for range 2 { // a turn from before the clock was set does not count
		c := <-w.turn
		c <- time.Time{}
	}
	c := <-w.turn
	c <- time.Time{}
}

func (w *ward) states() (all []repair.BadReplicaState) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, f := range w.told {
		all = append(all, f.State)
	}
	return all
}

func (w *ward) want(states ...repair.BadReplicaState) {
	w.rig.t.Helper()
	if got := w.states(); !slices.Equal(got, states) {
		w.rig.t.Fatalf("findings %v, want %v", got, states)
	}
}

// good fails the test unless the peer's store can read all blocks that the maps place there.
func (w *ward) good(ino meta.Ino) {
	w.rig.t.Helper()
	for _, e := range w.rig.extents(ino) {
		if !slices.Contains(e.Location.Peers, w.Self) {
			continue
		}
		if _, err := stored(w.store, e); err != nil {
			w.rig.t.Fatalf("%v: %v", e.Span, err)
		}
	}
}

// A rotten or missing replica is healed from another one and reported once, without an op in the log.
func TestRottenAndMissingReplicasAreHealed(t *testing.T) {
	r := newRig(t, 2)
	ino := r.file("f", placement.Layout{Copies: 2, UnitBlocks: 8})
	data := blocks(32, 1)
	r.mustWrite(ino, 0, data)
	r.mustWrite(ino, 3*512, data[3*512:6*512]) // pieces
	w := newWard(r, 0)
	ops := r.proposed()
	m := r.extents(ino)

	for i, e := range m {
		if i%2 == 0 {
			r.stores[0].Rot(e.Span.Extent, e.Span.First)
		} else {
			r.stores[0].Lose(e.Span.Extent) // its note is lost, too, so a walk finds the file
		}
		w.Suspect(e.Span.Extent, 0)
	}
	w.rest(0)
	w.rest(time.Minute)

	r.same(ino, data)
	w.good(ino)
	if h := w.Stats(); h.Healed != h.Rotten+h.Missing || h.Healed == 0 || h.Waiting != 0 || h.Damaged != 0 {
		t.Fatalf("%+v", h)
	}
	if w.Pending() != 0 || r.proposed() != ops {
		t.Fatal(w.Pending(), r.proposed()-ops)
	}

	w.Suspect(m[0].Span.Extent, 0) // this replica is good
	w.rest(0)
	if n := len(w.states()); n != int(2*w.Stats().Healed) {
		t.Fatal(w.states())
	}
}

// Two replicas that are rotten in different blocks heal each other.
func TestReplicasHealEachOther(t *testing.T) {
	r := newRig(t, 2)
	ino := r.file("f", placement.Layout{Copies: 2})
	data := blocks(64, 1)
	r.mustWrite(ino, 0, data)
	id := r.extents(ino)[0].Span.Extent
	for b := range uint32(64) {
		if b%5 == 0 {
			r.stores[b%2].Rot(id, b)
		}
	}

	for peer := range 2 {
		w := newWard(r, peer)
		w.Suspect(id, ino)
		w.rest(0)
		w.want(repair.Rotten, repair.Healed)
		w.good(ino)
	}
	r.same(ino, data)
}

// A block without a good replica is reported as damaged once, and the other blocks are saved. The damaged one is
// checked again. It is forgotten when it was overwritten, and healed when another replica is back.
func TestTheLastGoodCopyIsNeverLost(t *testing.T) {
	r := newRig(t, 3)
	ino := r.file("f", placement.Layout{Copies: 2})
	data := blocks(16, 1)
	r.mustWrite(ino, 0, data)
	r.settle()
	e := r.extents(ino)[0]
	mine := slices.Index(r.ids, e.Location.Peers[0])
	other := slices.Index(r.ids, e.Location.Peers[1])
	id := e.Span.Extent
	// An encrypted run is lost as a whole.
	lost := e.Location.StoredSpan(blockstore.Span{Extent: id, First: 9, Count: 1})

	w := newWard(r, mine)
	r.stores[mine].Rot(id, 3)
	r.stores[mine].Rot(id, 9)
	r.stores[other].Rot(id, 9)

	w.Suspect(id, 0)
	w.rest(0)
	w.want(repair.Rotten, repair.Damaged)
	if c, err := r.stores[mine].Examine(ctx, id); err != nil ||
		!slices.Equal(c.Bad, blockset.Of(lost.First, lost.Count)) {
		t.Fatalf("%+v, %v", c, err)
	}

	w.rest(time.Hour)
	w.want(repair.Rotten, repair.Damaged)
	if h := w.Stats(); h.Damaged != 1 || h.Waiting != 1 || w.Pending() != 0 {
		t.Fatalf("%+v", h)
	}

	r.mustWrite(ino, int64(lost.First)*512, data[lost.First*512:][:lost.Bytes()]) // overwriting heals
	w.rest(time.Hour)
	if h := w.Stats(); h.Damaged != 0 || h.Waiting != 0 {
		t.Fatalf("%+v", h)
	}
	r.same(ino, data)
}

// A replica on an absent peer does not count as lost.
func TestHealingWaitsForPeers(t *testing.T) {
	r := newRig(t, 2)
	ino := r.file("f", placement.Layout{Copies: 2})
	r.mustWrite(ino, 0, blocks(4, 1))
	id := r.extents(ino)[0].Span.Extent
	w := newWard(r, 0)
	r.stores[0].Rot(id, 0)
	r.setAway(true, r.ids[1])

	w.Suspect(id, ino)
	w.rest(0)
	w.want(repair.Rotten)

	r.setAway(false, r.ids[1])
	w.rest(time.Hour)
	w.want(repair.Rotten, repair.Healed)
}

// A store that accepts no bytes gives up its replica only if another one was read completely.
func TestAFullStoreRetiresItsReplica(t *testing.T) {
	r := newRig(t, 3)
	ino := r.file("f", placement.Layout{Copies: 2})
	data := blocks(4, 1)
	r.mustWrite(ino, 0, data)
	r.settle()
	e := r.extents(ino)[0]
	mine := slices.Index(r.ids, e.Location.Peers[0])
	other := slices.Index(r.ids, e.Location.Peers[1])

	w := newWard(r, mine)
	w.store.kind = fault.NoSpace
	r.stores[mine].Rot(e.Span.Extent, 0)
	r.faults[other].Set(faulty.Rule{Method: faulty.Get, From: 2, Err: fault.New("get", fault.Unreachable, "")})
	w.Suspect(e.Span.Extent, ino)
	w.rest(0)
	if !slices.Equal(r.extents(ino)[0].Location.Peers, e.Location.Peers) {
		t.Fatal("the replica was given up after one block was read elsewhere")
	}

	r.faults[other].Set()
	r.before = func(meta.Op) { // another writer changes the file at this moment
		r.before = nil
		r.mustWrite(ino, 2*512, data[2*512:3*512])
	}
	w.rest(time.Hour)
	w.rest(time.Hour)
	w.want(repair.Rotten, repair.Retired)
	if r.below() != 2 {
		t.Fatal("the leader does not see the missing copy")
	}

	r.quiet()
	r.same(ino, data)
	if r.below() != 0 {
		t.Fatal("the replica was not copied elsewhere")
	}
	r.exact(ino)
}

// After many random histories of writes, deletions and rot, the stores hold exactly the blocks of the maps, and the
// files have the right content.
func TestHealingOverManyHistories(t *testing.T) {
	for seed := range testenv.Seeds(t, 20) {
		rng := rand.New(rand.NewPCG(seed, 3))
		r := newRig(t, 3)
		want := map[meta.Ino][]byte{}
		var inos []meta.Ino
		for i := range 4 {
			ino := r.file(string(rune('a'+i)), placement.Layout{Copies: 2, UnitBlocks: 8})
			want[ino] = blocks(24, byte(i))
			inos = append(inos, ino)
			r.mustWrite(ino, 0, want[ino])
		}

		wards := []*ward{newWard(r, 0), newWard(r, 1), newWard(r, 2)}
		for range 60 {
			ino := inos[rng.IntN(len(inos))]
			m := r.extents(ino)
			e := m[rng.IntN(len(m))]
			peer := slices.Index(r.ids, e.Location.Peers[rng.IntN(len(e.Location.Peers))])
			switch rng.IntN(4) {
			case 0:
				first, n := rng.IntN(20), 1+rng.IntN(4)
				b := blocks(n, byte(rng.IntN(256)))
				copy(want[ino][first*512:], b)
				r.mustWrite(ino, int64(first)*512, b)
				r.settle()
			case 1:
				r.stores[peer].Lose(e.Span.Extent)
				wards[peer].Suspect(e.Span.Extent, 0)
			default:
				if c, _ := r.stores[peer].Examine(ctx, e.Span.Extent); len(c.Live) > 0 && len(c.Bad) == 0 {
					r.stores[peer].Rot(e.Span.Extent, e.Span.First+rng.Uint32N(e.Span.Count))
				}
				wards[peer].Suspect(e.Span.Extent, 0)
			}
			wards[peer].rest(time.Minute) // before the other replica is healed
		}

		for _, ino := range inos {
			r.same(ino, want[ino])
		}

		r.quiet()
		for _, w := range wards {
			w.rest(time.Hour)
			if h := w.Stats(); h.Waiting != 0 || h.Damaged != 0 {
				t.Fatalf("seed %d: %+v", seed, h)
			}
		}
		r.exact(inos...)
	}
}
