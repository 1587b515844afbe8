package repair_test

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/crypt"
	"dfs/blockstore/faulty"
	blockmem "dfs/blockstore/mem"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/fs/rewrite"
	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
	"dfs/net/fault"
)

func (r *repairRig) newDropCheck() *repair.ReplicaDropSafetyCheck {
	return &repair.ReplicaDropSafetyCheck{Stores: rigHolders{r}, Pool: r.pool, Members: r.clusterView}
}

// rigHolders gives the drop check access to the stores of a rig. It ignores suspects.
type rigHolders struct{ *repairRig }

func (h rigHolders) storeOf(p cluster.PeerID) repair.HealableStore {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.stores[slices.Index(h.ids, p)]
}

func (h rigHolders) IntactBlocks(ctx context.Context, p cluster.PeerID, id blockstore.ID) (blockset.Set, error) {
	if err := h.CheckAllDisks(ctx, p); err != nil {
		return nil, err
	}
	if h.pool.AwaitsLoggedExtent(id, p) {
		return blockset.Of(0, meta.LoggedExtentBlocksMax), nil
	}
	health, err := h.storeOf(p).Examine(ctx, id)
	intact := health.Live.Minus(health.Bad)
	if len(intact) > 0 { // one read, to which the store's faults apply
		location := placement.ExtentLocation{Data: 1, Key: health.Key, Blocks: health.Blocks}
		err = h.pool.Verify(ctx, blockstore.Span{Extent: id, First: intact[0].First, Count: 1}, location, p)
	}
	return intact, err
}

func (h rigHolders) IntactBlocksOfMany(
	ctx context.Context, p cluster.PeerID, ids []blockstore.ID,
) (map[blockstore.ID]blockset.Set, error) {
	answers := map[blockstore.ID]blockset.Set{}
	for _, id := range ids {
		if intact, err := h.IntactBlocks(ctx, p, id); err == nil {
			answers[id] = intact
		}
	}
	return answers, h.CheckAllDisks(ctx, p)
}

func (rigHolders) SuspectAt(cluster.PeerID, blockstore.ID) {}

func (h rigHolders) CheckAllDisks(_ context.Context, p cluster.PeerID) error {
	if h.store(p) == nil {
		return fault.New("ask", fault.Unreachable, "%s is away", p.Short())
	}
	return nil
}

func (h rigHolders) Adopt(ctx context.Context, p cluster.PeerID, k meta.InodeExtentPair) error {
	if err := h.CheckAllDisks(ctx, p); err != nil {
		return err
	}
	return (&repair.LocalReplicaRepairer{
		Self:         p,
		Store:        h.storeOf(p),
		Read:         h.pool.ReadStored,
		IntactBlocks: h.IntactBlocks,
	}).Adopt(ctx, k)
}

// missingDiskHolders are holders that lack a disk.
type missingDiskHolders struct{ rigHolders }

func (missingDiskHolders) CheckAllDisks(context.Context, cluster.PeerID) error {
	return fault.New("ask", fault.Unreachable, "a disk is missing")
}

func TestDropCheckAcceptsOnlyConfirmedDamage(t *testing.T) {
	keyRing := crypt.NewKeyRing(func() (map[uint32]crypt.Key, error) { return map[uint32]crypt.Key{1: {1}}, nil })
	for name, tc := range map[string]struct {
		corruptBlock uint32 // in the other copy; the copy that is to be dropped has block 2 corrupt
		change       func(*repairRig, *repair.ReplicaDropSafetyCheck)
		wantAccepted bool
	}{
		"the same block":          {2, func(*repairRig, *repair.ReplicaDropSafetyCheck) {}, true},
		"another in the same run": {3, func(*repairRig, *repair.ReplicaDropSafetyCheck) {}, false},
		"found only once": {2, func(_ *repairRig, dropCheck *repair.ReplicaDropSafetyCheck) {
			dropCheck.ConfirmLossAfter = time.Hour
		}, false},
		"a disk is away": {2, func(r *repairRig, dropCheck *repair.ReplicaDropSafetyCheck) {
			dropCheck.Stores = missingDiskHolders{rigHolders{r}}
		}, false},
		"the holder is away": {2, func(r *repairRig, _ *repair.ReplicaDropSafetyCheck) {
			r.setAway(true, r.ids[1])
		}, false},
	} {
		r := newRigWith(t, 2, keyRing)
		ino := r.createFile("f", twoCopies)
		r.mustWrite(ino, 0, testBlocks(100, 1))
		e := r.extents(ino)[0]
		dropCheck := r.newDropCheck()

		r.stores[0].Rot(e.Span.Extent, 2)
		r.stores[1].Rot(e.Span.Extent, tc.corruptBlock)
		tc.change(r, dropCheck)

		request := repair.NewDropRequest(e, r.ids[0])
		dropCheck.Check(ctx, request)
		if (request.Err == nil) != tc.wantAccepted {
			t.Errorf("%s: %v", name, request.Err)
		}
	}
}

// Several files of a pack are damaged, and its only holder is drained.
func TestDamagedPackLeavesADrainedPeer(t *testing.T) {
	for _, keys := range []map[uint32]crypt.Key{nil, {1: {1}}} {
		r := newRigWith(t, 1, crypt.NewKeyRing(func() (map[uint32]crypt.Key, error) { return keys, nil }))
		files := newSmallFilesRig(r, 64, placement.Layout{Copies: 1})
		r.runUntilIdle()
		result, err := r.Convert(ctx, rewrite.ConvertOptions{
			Before: time.Now().Add(time.Hour),
			Rate:   1 << 40,
		})
		if err != nil || result.Packed != 64 {
			t.Fatalf("%+v, %v", result, err)
		}

		pack := r.extents(files.inos()[0])[0].Span.Extent
		r.stores[0].Rot(pack, 40)
		r.stores[0].Rot(pack, 140)
		countReadable := func() (blocks int) {
			for _, ino := range files.inos() {
				e := r.extents(ino)[0]
				b := make([]byte, blockstore.Size)
				for i := range e.Span.Count {
					block := blockstore.Span{Extent: e.Span.Extent, First: e.Span.First + i, Count: 1}
					if r.pool.Read(ctx, block, e.Location, b) == nil {
						blocks++
					}
				}
			}
			return blocks
		}

		before := countReadable()
		r.addMember()
		// The daemon asks other peers about suspects in the same way.
		r.detectors[1].ExistsElsewhere = func(ctx context.Context, e extent.Extent) bool {
			return r.pool.Verify(ctx, e.Span, e.Location, r.ids[0]) == nil
		}

		r.setMemberState(r.ids[0], cluster.Draining)
		r.runUntilIdle()
		if _, err := r.DropSurplus(ctx); err != nil {
			t.Fatal(err)
		}
		r.runUntilIdle()
		if len(r.storedBlocks(0)) > 0 || countReadable() != before {
			t.Errorf("the peer still has %v; %d of %d blocks are readable", r.storedBlocks(0), countReadable(), before)
		}
	}
}

// returnedStore is a store with replicas that the metadata no longer assigns to its peer.
type returnedStore struct {
	liveIndexStore
	blockstore.Mender
}

func (returnedStore) CancelDeletes(context.Context, ...blockstore.ID) error { return nil }

func TestOutdatedCopiesGoOnlyIfRepairNeedsTheirRoom(t *testing.T) {
	for _, tc := range []struct {
		needed                 int64
		corrupt, away          bool // the other copy
		wantDrops, wantHolders int
	}{
		{needed: 0, wantHolders: 1},
		{needed: 1, wantDrops: 1, wantHolders: 1},
		{needed: 1, away: true, wantHolders: 1},
		{needed: 1, corrupt: true, wantHolders: 2},
	} {
		r := newRig(t, 2)
		ino := r.createFile("f", twoCopies)
		r.mustWrite(ino, 0, testBlocks(100, 1))

		e := r.extents(ino)[0]
		next := e
		next.Location.Peers = r.ids[:1]
		r.mustApply(meta.ReplaceExtents{Ino: ino, Old: []extent.Extent{e}, New: []extent.Extent{next}})
		r.deleters[1].Store = blockmem.New() // the disk misses the delete
		r.settle()
		r.settle()

		r.setAway(tc.away, r.ids[0])
		if tc.corrupt {
			r.stores[0].Rot(e.Span.Extent, 2)
		}

		pruner := repair.OutdatedCopyPruner{
			DropCheck: r.newDropCheck(),
			LatestView: func(context.Context) (*meta.StateView, error) {
				return r.newestView()
			},
			ReturnedReplicaRegistrar: repair.ReturnedReplicaRegistrar{
				Self:    r.ids[1],
				Members: r.clusterView,
				Propose: r.propose,
				Store:   returnedStore{liveIndexStore{Store: r.stores[1]}, r.stores[1]},
			},
		}

		drops := 0
		_, err := pruner.Prune(ctx, []blockstore.Span{e.Span}, tc.needed, func(list []blockstore.Span) error {
			drops += len(list)
			return nil
		})
		if holders := len(r.extents(ino)[0].Holders()); err != nil || drops != tc.wantDrops ||
			holders != tc.wantHolders {
			t.Errorf("%+v: %d spans dropped, %d holders, %v", tc, drops, holders, err)
		}
	}
}

func TestCleanDropCheckClearsEarlierDamageFinding(t *testing.T) {
	r := newRig(t, 3)
	ino := r.createFile("f", placement.Layout{Copies: 3})
	r.mustWrite(ino, 0, testBlocks(100, 1))
	e := r.extents(ino)[0]
	dropCheck := r.newDropCheck()
	r.stores[0].Rot(e.Span.Extent, 2)
	r.stores[1].Rot(e.Span.Extent, 2)

	clocktest.Run(t, func(t *testing.T) {
		dropCheck.ConfirmLossAfter = time.Minute
		for i, keptPeer := range []int{0, 2, 0} {
			request := &repair.DropRequest{Extent: e, Drop: r.ids[1:2], Keep: r.ids[keptPeer : keptPeer+1]}
			dropCheck.Check(ctx, request)
			if (request.Err == nil) != (keptPeer == 2) {
				t.Errorf("check %d: %v", i, request.Err)
			}
			time.Sleep(dropCheck.ConfirmLossAfter)
		}
	})
}

// unreadableOffsets returns the offsets of a file's damaged blocks, and compares the others.
func (r *repairRig) unreadableOffsets(ino meta.Ino, want []byte) (lost []int64) {
	r.t.Helper()
	b := make([]byte, blockstore.Size)
	for _, e := range r.extents(ino) {
		for off := e.Off; off < e.End(); off += blockstore.Size {
			if err := r.pool.Read(ctx, e.Block(off), e.Location, b); fault.KindOf(err) == fault.Damaged {
				lost = append(lost, off)
			} else if err != nil || !bytes.HasPrefix(want[off:], b) {
				r.t.Fatalf("other bytes at %d: %v", off, err)
			}
		}
	}
	return lost
}

func TestDamagedStripeBecomesReplicas(t *testing.T) {
	for _, keys := range []map[uint32]crypt.Key{nil, {1: {1}}} {
		r := newRigWith(t, 3, crypt.NewKeyRing(func() (map[uint32]crypt.Key, error) { return keys, nil }))
		ino := r.createFile("f", twoPlusOneStripe)
		data := testBlocks(1024, 1)
		r.mustWrite(ino, 0, data)
		r.convert(ino)
		r.runUntilIdle()

		e := r.extents(ino)[0]
		for shard, corruptBlocks := range [][]uint32{{0, 200, 300, 511}, {0, 200, 400}, {511}} {
			store := r.stores[slices.Index(r.ids, e.Location.Peers[shard])]
			for _, block := range corruptBlocks {
				store.Rot(placement.ShardOf(e.Span.Extent, shard), block)
			}
		}

		before := r.unreadableOffsets(ino, data)
		r.setMemberState(r.ids[2], cluster.Draining)
		for name, change := range map[string]func(*repair.ReplicaDropSafetyCheck){
			"found only once": func(dropCheck *repair.ReplicaDropSafetyCheck) {
				dropCheck.ConfirmLossAfter = time.Hour
			},
			"a disk is away": func(dropCheck *repair.ReplicaDropSafetyCheck) {
				dropCheck.Stores = missingDiskHolders{rigHolders{r}}
			},
			"a holder is away": func(*repair.ReplicaDropSafetyCheck) { r.setAway(true, r.ids[2]) },
		} {
			dropCheck := r.newDropCheck()
			change(dropCheck)
			r.electLeaderWith(dropCheck)
			if restored, _ := r.restoreCopies(); restored > 0 {
				t.Fatalf("%s: %d pieces were replaced", name, restored)
			}
			r.setAway(false, r.ids[2])
		}

		for _, detector := range r.detectors {
			detector.ExistsElsewhere = func(ctx context.Context, e extent.Extent) bool {
				return r.pool.Read(ctx, e.Span, e.Location, make([]byte, e.Span.Bytes())) == nil
			}
		}
		r.electLeader()
		r.runUntilIdle()
		if after := r.unreadableOffsets(ino, data); !slices.Equal(after, before) ||
			len(r.storedBlocks(2)) > 0 || len(r.damaged) == 0 {
			t.Errorf("lost %v, before %v; the peer still has %v; %d reports",
				after, before, r.storedBlocks(2), len(r.damaged))
		}
	}
}

// syncFailingStore is a store whose syncs fail.
type syncFailingStore struct{ repair.HealableStore }

func (syncFailingStore) Sync(context.Context) error { return fault.ReadOnly }

func TestCopyAtRiskOfPowerCutCannotReplaceAnother(t *testing.T) {
	r := newRig(t, 2)
	ino := r.createFile("f", twoCopies)
	r.mustWrite(ino, 0, testBlocks(100, 1))
	e := r.extents(ino)[0]
	r.faultyStores[0].Set(faulty.Rule{Method: faulty.Sync, Err: fault.ReadOnly})
	request := repair.NewDropRequest(e, r.ids[0])
	r.newDropCheck().Check(ctx, request)
	if request.Err == nil {
		t.Error("the gate lets the other copy go")
	}

	healer := repair.LocalReplicaRepairer{
		Self:         r.ids[0],
		Store:        syncFailingStore{r.stores[0]},
		Read:         r.pool.ReadStored,
		IntactBlocks: rigHolders{r}.IntactBlocks,
	}
	if err := healer.Adopt(ctx, meta.InodeExtentPair{Ino: ino, Extent: e}); !errors.Is(err, fault.ReadOnly) {
		t.Errorf("the adoption: %v", err)
	}
}
