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

// fullStore is a store that accepts no patches.
type fullStore struct {
	repair.HealableStore
	mu       sync.Mutex
	failKind fault.Kind // the error to return; Other accepts patches
}

func (f *fullStore) Mend(ctx context.Context, p blockstore.RepairPatch) error {
	f.mu.Lock()
	kind := f.failKind
	f.mu.Unlock()
	if kind != fault.Other {
		return fault.New("mend", kind, "full")
	}
	return f.HealableStore.Mend(ctx, p)
}

// healerFixture is one peer of a rig with its LocalReplicaRepairer and its findings.
type healerFixture struct {
	*repair.LocalReplicaRepairer
	rig   *repairRig
	store *fullStore

	mu      sync.Mutex
	events  []repair.BadReplicaEvent
	now     time.Time
	wakeups chan chan time.Time // the healer waits here
}

func newHealer(r *repairRig, peer int) *healerFixture {
	healer := &healerFixture{
		rig:     r,
		store:   &fullStore{HealableStore: r.stores[peer], failKind: fault.Other},
		now:     time.Unix(1, 0),
		wakeups: make(chan chan time.Time),
	}
	healer.LocalReplicaRepairer = &repair.LocalReplicaRepairer{
		Self:         r.ids[peer],
		Store:        healer.store,
		Propose:      r.propose,
		Read:         r.pool.ReadStored,
		MoveShard:    r.MoveShard,
		IntactBlocks: rigHolders{r}.IntactBlocks,
		Members:      r.clusterView,
		LatestView:   func(context.Context) (*meta.StateView, error) { return r.newestView() },
		Now:          func() time.Time { healer.mu.Lock(); defer healer.mu.Unlock(); return healer.now },
		After: func(time.Duration) <-chan time.Time {
			c := make(chan time.Time, 1)
			healer.wakeups <- c
			return c
		},
		OnEvent: func(event repair.BadReplicaEvent) {
			healer.mu.Lock()
			defer healer.mu.Unlock()
			healer.events = append(healer.events, event)
		},
	}

	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() { defer close(done); healer.Run(ctx) }()
	r.t.Cleanup(func() {
		cancel()
		for {
			select {
			case <-done:
				return
			case <-healer.wakeups:
			}
		}
	})
	return healer
}

// advanceUntilIdle advances the clock by d and returns when the healer has no more work.
func (h *healerFixture) advanceUntilIdle(d time.Duration) {
	h.mu.Lock()
	h.now = h.now.Add(d)
	h.mu.Unlock()
	for range 2 { // ignore an iteration that began before the clock moved
		wakeup := <-h.wakeups
		wakeup <- time.Time{}
	}
	wakeup := <-h.wakeups
	wakeup <- time.Time{}
}

func (h *healerFixture) states() (all []repair.BadReplicaState) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, event := range h.events {
		all = append(all, event.State)
	}
	return all
}

func (h *healerFixture) requireEvents(states ...repair.BadReplicaState) {
	h.rig.t.Helper()
	if got := h.states(); !slices.Equal(got, states) {
		h.rig.t.Fatalf("findings %v, want %v", got, states)
	}
}

// requireReadable fails the test unless the peer's store can read all blocks that the maps place there.
func (h *healerFixture) requireReadable(ino meta.Ino) {
	h.rig.t.Helper()
	for _, e := range h.rig.extents(ino) {
		if !slices.Contains(e.Location.Peers, h.Self) {
			continue
		}
		if _, err := readStored(h.store, e); err != nil {
			h.rig.t.Fatalf("%v: %v", e.Span, err)
		}
	}
}

// A rotten or missing replica is healed from another one and reported once, without an op in the log.
func TestRottenAndMissingReplicasAreHealed(t *testing.T) {
	r := newRig(t, 2)
	ino := r.createFile("f", placement.Layout{Copies: 2, UnitBlocks: 8})
	data := testBlocks(32, 1)
	r.mustWrite(ino, 0, data)
	r.mustWrite(ino, 3*512, data[3*512:6*512]) // pieces
	healer := newHealer(r, 0)
	ops := r.proposalCount()
	m := r.extents(ino)

	for i, e := range m {
		if i%2 == 0 {
			r.stores[0].Rot(e.Span.Extent, e.Span.First)
		} else {
			r.stores[0].Lose(e.Span.Extent) // the header is lost too, so a scan must find the file
		}
		healer.Suspect(e.Span.Extent, 0)
	}
	healer.advanceUntilIdle(0)
	healer.advanceUntilIdle(time.Minute)

	r.requireContent(ino, data)
	healer.requireReadable(ino)
	if stats := healer.Stats(); stats.Healed != stats.Rotten+stats.Missing || stats.Healed == 0 || stats.Waiting != 0 ||
		stats.Damaged != 0 {
		t.Fatalf("%+v", stats)
	}
	if healer.Pending() != 0 || r.proposalCount() != ops {
		t.Fatal(healer.Pending(), r.proposalCount()-ops)
	}

	healer.Suspect(m[0].Span.Extent, 0) // this replica is good
	healer.advanceUntilIdle(0)
	if n := len(healer.states()); n != int(2*healer.Stats().Healed) {
		t.Fatal(healer.states())
	}
}

// Two replicas that are rotten in different blocks heal each other.
func TestReplicasHealEachOther(t *testing.T) {
	r := newRig(t, 2)
	ino := r.createFile("f", placement.Layout{Copies: 2})
	data := testBlocks(64, 1)
	r.mustWrite(ino, 0, data)
	id := r.extents(ino)[0].Span.Extent
	for b := range uint32(64) {
		if b%5 == 0 {
			r.stores[b%2].Rot(id, b)
		}
	}

	for peer := range 2 {
		healer := newHealer(r, peer)
		healer.Suspect(id, ino)
		healer.advanceUntilIdle(0)
		healer.requireEvents(repair.Rotten, repair.Healed)
		healer.requireReadable(ino)
	}
	r.requireContent(ino, data)
}

// A block without a good replica is reported as damaged once, and the other blocks are saved. The damaged one is
// checked again. It is forgotten when it was overwritten, and healed when another replica is back.
func TestHealerSavesGoodBlocksAndReportsDamageOnce(t *testing.T) {
	r := newRig(t, 3)
	ino := r.createFile("f", placement.Layout{Copies: 2})
	data := testBlocks(16, 1)
	r.mustWrite(ino, 0, data)
	r.settle()
	e := r.extents(ino)[0]
	self := slices.Index(r.ids, e.Location.Peers[0])
	other := slices.Index(r.ids, e.Location.Peers[1])
	id := e.Span.Extent
	// An encrypted run is lost as a whole.
	lost := e.Location.StoredSpan(blockstore.Span{Extent: id, First: 9, Count: 1})

	healer := newHealer(r, self)
	r.stores[self].Rot(id, 3)
	r.stores[self].Rot(id, 9)
	r.stores[other].Rot(id, 9)

	healer.Suspect(id, 0)
	healer.advanceUntilIdle(0)
	healer.requireEvents(repair.Rotten, repair.Damaged)
	if health, err := r.stores[self].Examine(ctx, id); err != nil ||
		!slices.Equal(health.Bad, blockset.Of(lost.First, lost.Count)) {
		t.Fatalf("%+v, %v", health, err)
	}

	healer.advanceUntilIdle(time.Hour)
	healer.requireEvents(repair.Rotten, repair.Damaged)
	if stats := healer.Stats(); stats.Damaged != 1 || stats.Waiting != 1 || healer.Pending() != 0 {
		t.Fatalf("%+v", stats)
	}

	r.mustWrite(ino, int64(lost.First)*512, data[lost.First*512:][:lost.Bytes()]) // overwriting heals
	healer.advanceUntilIdle(time.Hour)
	if stats := healer.Stats(); stats.Damaged != 0 || stats.Waiting != 0 {
		t.Fatalf("%+v", stats)
	}
	r.requireContent(ino, data)
}

// A replica on an absent peer does not count as lost.
func TestHealingWaitsForPeers(t *testing.T) {
	r := newRig(t, 2)
	ino := r.createFile("f", placement.Layout{Copies: 2})
	r.mustWrite(ino, 0, testBlocks(4, 1))
	id := r.extents(ino)[0].Span.Extent
	healer := newHealer(r, 0)
	r.stores[0].Rot(id, 0)
	r.setAway(true, r.ids[1])

	healer.Suspect(id, ino)
	healer.advanceUntilIdle(0)
	healer.requireEvents(repair.Rotten)

	r.setAway(false, r.ids[1])
	healer.advanceUntilIdle(time.Hour)
	healer.requireEvents(repair.Rotten, repair.Healed)
}

// A full store drops its replica only after another replica has been read completely.
func TestFullStoreRetiresItsRottenReplica(t *testing.T) {
	r := newRig(t, 3)
	ino := r.createFile("f", placement.Layout{Copies: 2})
	data := testBlocks(4, 1)
	r.mustWrite(ino, 0, data)
	r.settle()
	e := r.extents(ino)[0]
	self := slices.Index(r.ids, e.Location.Peers[0])
	other := slices.Index(r.ids, e.Location.Peers[1])

	healer := newHealer(r, self)
	healer.store.failKind = fault.NoSpace
	r.stores[self].Rot(e.Span.Extent, 0)
	r.faultyStores[other].Set(faulty.Rule{Method: faulty.Get, From: 2, Err: fault.New("get", fault.Unreachable, "")})
	healer.Suspect(e.Span.Extent, ino)
	healer.advanceUntilIdle(0)
	if !slices.Equal(r.extents(ino)[0].Location.Peers, e.Location.Peers) {
		t.Fatal("the replica was given up after one block was read elsewhere")
	}

	r.faultyStores[other].Set()
	r.beforeOp = func(meta.Op) { // another writer changes the file at this moment
		r.beforeOp = nil
		r.mustWrite(ino, 2*512, data[2*512:3*512])
	}
	healer.advanceUntilIdle(time.Hour)
	healer.advanceUntilIdle(time.Hour)
	healer.requireEvents(repair.Rotten, repair.Retired)
	if r.extentsBelowTarget() != 2 {
		t.Fatal("the leader does not see the missing copy")
	}

	r.runUntilIdle()
	r.requireContent(ino, data)
	if r.extentsBelowTarget() != 0 {
		t.Fatal("the replica was not copied elsewhere")
	}
	r.checkStoresMatchMaps(ino)
}

// After many random histories of writes, deletions and rot, the stores hold exactly the blocks of the maps, and the
// files have the right content.
func TestHealingRestoresAllReplicasUnderRandomDamage(t *testing.T) {
	for seed := range testenv.Seeds(t, 20) {
		rng := rand.New(rand.NewPCG(seed, 3))
		r := newRig(t, 3)
		want := map[meta.Ino][]byte{}
		var inos []meta.Ino
		for i := range 4 {
			ino := r.createFile(string(rune('a'+i)), placement.Layout{Copies: 2, UnitBlocks: 8})
			want[ino] = testBlocks(24, byte(i))
			inos = append(inos, ino)
			r.mustWrite(ino, 0, want[ino])
		}

		healers := []*healerFixture{newHealer(r, 0), newHealer(r, 1), newHealer(r, 2)}
		for range 60 {
			ino := inos[rng.IntN(len(inos))]
			m := r.extents(ino)
			e := m[rng.IntN(len(m))]
			peer := slices.Index(r.ids, e.Location.Peers[rng.IntN(len(e.Location.Peers))])
			switch rng.IntN(4) {
			case 0:
				first, n := rng.IntN(20), 1+rng.IntN(4)
				b := testBlocks(n, byte(rng.IntN(256)))
				copy(want[ino][first*512:], b)
				r.mustWrite(ino, int64(first)*512, b)
				r.settle()
			case 1:
				r.stores[peer].Lose(e.Span.Extent)
				healers[peer].Suspect(e.Span.Extent, 0)
			default:
				if health, _ := r.stores[peer].Examine(ctx, e.Span.Extent); len(health.Live) > 0 &&
					len(health.Bad) == 0 {
					r.stores[peer].Rot(e.Span.Extent, e.Span.First+rng.Uint32N(e.Span.Count))
				}
				healers[peer].Suspect(e.Span.Extent, 0)
			}
			healers[peer].advanceUntilIdle(time.Minute) // before the other replica is healed
		}

		for _, ino := range inos {
			r.requireContent(ino, want[ino])
		}

		r.runUntilIdle()
		for _, healer := range healers {
			healer.advanceUntilIdle(time.Hour)
			if stats := healer.Stats(); stats.Waiting != 0 || stats.Damaged != 0 {
				t.Fatalf("seed %d: %+v", seed, stats)
			}
		}
		r.checkStoresMatchMaps(inos...)
	}
}
