package repair_test

import (
	"bytes"
	"context"
	"slices"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/crypt"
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
	return &repair.ReplicaDropSafetyCheck{Holders: rigHolders{r}, Pool: r.pool, Members: r.clusterView}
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
	c, err := h.storeOf(p).Examine(ctx, id)
	good := c.Live.Minus(c.Bad)
	if len(good) > 0 { // one read, to which the store's faults apply
		l := placement.ExtentLocation{Data: 1, Key: c.Key, Blocks: c.Blocks}
		err = h.pool.Verify(ctx, blockstore.Span{Extent: id, First: good[0].First, Count: 1}, l, p)
	}
	return good, err
}

func (h rigHolders) IntactBlocksOfMany(
	ctx context.Context, p cluster.PeerID, ids []blockstore.ID,
) (map[blockstore.ID]blockset.Set, error) {
	answers := map[blockstore.ID]blockset.Set{}
	for _, id := range ids {
		if good, err := h.IntactBlocks(ctx, p, id); err == nil {
			answers[id] = good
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
		Self:   p,
		Store:  h.storeOf(p),
		Read:   h.pool.ReadStored,
		Intact: h.IntactBlocks,
	}).Adopt(ctx, k)
}

// missingDiskHolders are holders that lack a disk.
type missingDiskHolders struct{ rigHolders }

func (missingDiskHolders) CheckAllDisks(context.Context, cluster.PeerID) error {
	return fault.New("ask", fault.Unreachable, "a disk is missing")
}

func TestDropCheckAcceptsOnlyConfirmedDamage(t *testing.T) {
	sealed := crypt.NewKeyRing(func() (map[uint32]crypt.Key, error) { return map[uint32]crypt.Key{1: {1}}, nil })
	for name, c := range map[string]struct {
		rotten uint32 // in the copy that is to go; the other has block 2 rotten
		change func(*repairRig, *repair.ReplicaDropSafetyCheck)
		passes bool
	}{
		"the same block":          {2, func(*repairRig, *repair.ReplicaDropSafetyCheck) {}, true},
		"another in the same run": {3, func(*repairRig, *repair.ReplicaDropSafetyCheck) {}, false},
		"found only once": {2, func(_ *repairRig, g *repair.ReplicaDropSafetyCheck) {
			g.Confirm = time.Hour
		}, false},
		"a disk is away": {2, func(r *repairRig, g *repair.ReplicaDropSafetyCheck) {
			g.Holders = missingDiskHolders{rigHolders{r}}
		}, false},
		"the holder is away": {2, func(r *repairRig, _ *repair.ReplicaDropSafetyCheck) {
			r.setAway(true, r.ids[1])
		}, false},
	} {
		r := newRigWith(t, 2, sealed)
		ino := r.createFile("f", twoCopies)
		r.mustWrite(ino, 0, testBlocks(100, 1))
		e := r.extents(ino)[0]
		g := r.newDropCheck()

		r.stores[0].Rot(e.Span.Extent, 2)
		r.stores[1].Rot(e.Span.Extent, c.rotten)
		c.change(r, g)

		release := repair.NewDropRequest(e, r.ids[0])
		g.Check(ctx, release)
		if (release.Err == nil) != c.passes {
			t.Errorf("%s: %v", name, release.Err)
		}
	}
}

// Several files of a pack are damaged, and its only holder is drained.
func TestDamagedPackLeavesADrainedPeer(t *testing.T) {
	for _, all := range []map[uint32]crypt.Key{nil, {1: {1}}} {
		r := newRigWith(t, 1, crypt.NewKeyRing(func() (map[uint32]crypt.Key, error) { return all, nil }))
		s := newSmallFilesRig(r, 64, placement.Layout{Copies: 1})
		r.runUntilIdle()
		done, err := r.Convert(ctx, rewrite.ConvertOptions{
			Before: time.Now().Add(time.Hour),
			Rate:   1 << 40,
			Pack:   true,
		})
		if err != nil || done.Packed != 64 {
			t.Fatalf("%+v, %v", done, err)
		}

		pack := r.extents(s.inos()[0])[0].Span.Extent
		r.stores[0].Rot(pack, 40)
		r.stores[0].Rot(pack, 140)
		readable := func() (blocks int) {
			for _, ino := range s.inos() {
				e := r.extents(ino)[0]
				b := make([]byte, blockstore.Size)
				for i := range e.Span.Count {
					one := blockstore.Span{Extent: e.Span.Extent, First: e.Span.First + i, Count: 1}
					if r.pool.Read(ctx, one, e.Location, b) == nil {
						blocks++
					}
				}
			}
			return blocks
		}

		before := readable()
		r.addMember()
		// The daemon asks other peers about suspects in the same way.
		r.detectors[1].Elsewhere = func(ctx context.Context, e extent.Extent) bool {
			return r.pool.Verify(ctx, e.Span, e.Location, r.ids[0]) == nil
		}

		r.setMemberState(r.ids[0], cluster.Draining)
		r.runUntilIdle()
		if _, err := r.DropSurplus(ctx); err != nil {
			t.Fatal(err)
		}
		r.runUntilIdle()
		if len(r.storedBlocks(0)) > 0 || readable() != before {
			t.Errorf("the peer still has %v; %d of %d blocks are readable", r.storedBlocks(0), readable(), before)
		}
	}
}

// returnedStore is a store with copies that its peer has given up.
type returnedStore struct {
	liveIndexStore
	blockstore.Mender
}

func (returnedStore) CancelDeletes(context.Context, ...blockstore.ID) error { return nil }

func TestOutdatedCopiesGoOnlyIfRepairNeedsTheirRoom(t *testing.T) {
	for _, c := range []struct {
		needed         int64
		rot, away      bool // the other copy
		drops, holders int
	}{
		{needed: 0, holders: 1},
		{needed: 1, drops: 1, holders: 1},
		{needed: 1, away: true, holders: 1},
		{needed: 1, rot: true, holders: 2},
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

		r.setAway(c.away, r.ids[0])
		if c.rot {
			r.stores[0].Rot(e.Span.Extent, 2)
		}

		o := repair.OutdatedCopyPruner{
			Gate: r.newDropCheck(),
			Latest: func(context.Context) (*meta.MaintenanceQueryView, error) {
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
		_, err := o.Prune(ctx, []blockstore.Span{e.Span}, c.needed, func(list []blockstore.Span) error {
			drops += len(list)
			return nil
		})
		if holders := len(r.extents(ino)[0].Holders()); err != nil || drops != c.drops || holders != c.holders {
			t.Errorf("%+v: %d spans dropped, %d holders, %v", c, drops, holders, err)
		}
	}
}

func TestCleanDropCheckClearsEarlierDamageFinding(t *testing.T) {
	r := newRig(t, 3)
	ino := r.createFile("f", placement.Layout{Copies: 3})
	r.mustWrite(ino, 0, testBlocks(100, 1))
	e := r.extents(ino)[0]
	g := r.newDropCheck()
	r.stores[0].Rot(e.Span.Extent, 2)
	r.stores[1].Rot(e.Span.Extent, 2)

	clocktest.Run(t, func(t *testing.T) {
		g.Confirm = time.Minute
		for i, stay := range []int{0, 2, 0} {
			release := &repair.DropRequest{Extent: e, Going: r.ids[1:2], Stay: r.ids[stay : stay+1]}
			g.Check(ctx, release)
			if (release.Err == nil) != (stay == 2) {
				t.Errorf("check %d: %v", i, release.Err)
			}
			time.Sleep(g.Confirm)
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
	for _, all := range []map[uint32]crypt.Key{nil, {1: {1}}} {
		r := newRigWith(t, 3, crypt.NewKeyRing(func() (map[uint32]crypt.Key, error) { return all, nil }))
		ino := r.createFile("f", twoPlusOneStripe)
		data := testBlocks(1024, 1)
		r.mustWrite(ino, 0, data)
		r.convert(ino)
		r.runUntilIdle()

		e := r.extents(ino)[0]
		for shard, rotten := range [][]uint32{{0, 200, 300, 511}, {0, 200, 400}, {511}} {
			store := r.stores[slices.Index(r.ids, e.Location.Peers[shard])]
			for _, block := range rotten {
				store.Rot(placement.ShardOf(e.Span.Extent, shard), block)
			}
		}

		before := r.unreadableOffsets(ino, data)
		r.setMemberState(r.ids[2], cluster.Draining)
		for name, change := range map[string]func(*repair.ReplicaDropSafetyCheck){
			"found only once": func(g *repair.ReplicaDropSafetyCheck) { g.Confirm = time.Hour },
			"a disk is away": func(g *repair.ReplicaDropSafetyCheck) {
				g.Holders = missingDiskHolders{rigHolders{r}}
			},
			"a holder is away": func(*repair.ReplicaDropSafetyCheck) { r.setAway(true, r.ids[2]) },
		} {
			g := r.newDropCheck()
			change(g)
			r.electLeaderWith(g)
			if raised, _ := r.restoreCopies(); raised > 0 {
				t.Fatalf("%s: %d pieces were replaced", name, raised)
			}
			r.setAway(false, r.ids[2])
		}

		for _, c := range r.detectors {
			c.Elsewhere = func(ctx context.Context, e extent.Extent) bool {
				return r.pool.Read(ctx, e.Span, e.Location, make([]byte, e.Span.Bytes())) == nil
			}
		}
		r.electLeader()
		r.runUntilIdle()
		if now := r.unreadableOffsets(ino, data); !slices.Equal(now, before) ||
			len(r.storedBlocks(2)) > 0 || len(r.damaged) == 0 {
			t.Errorf("lost %v, before %v; the peer still has %v; %d reports",
				now, before, r.storedBlocks(2), len(r.damaged))
		}
	}
}
