package repair_test

import (
	"context"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	blockmem "dfs/blockstore/mem"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/cluster"
)

// deleteIgnoringStore is a store whose disk misses deletes.
type deleteIgnoringStore struct {
	*blockmem.Store
	cancelCalls int
}

func (*deleteIgnoringStore) Delete(context.Context, ...blockstore.Span) error { return nil }
func (s *deleteIgnoringStore) CancelDeletes(context.Context, ...blockstore.ID) error {
	s.cancelCalls++
	return nil
}

func (s *deleteIgnoringStore) Live(ctx context.Context, id blockstore.ID) (blockset.Set, error) {
	health, err := s.Examine(ctx, id)
	return health.Live, err
}

// A peer withdraws the replicas of an offline disk. The other peer then fails, and the disk returns with the last
// copies.
func TestLastCopyOnReturnedDiskIsReclaimed(t *testing.T) {
	for _, removed := range []bool{false, true} {
		r := newRig(t, 2)
		ino := r.createFile("f", placement.Layout{})
		lost := r.createFile("lost", placement.Layout{})
		data := testBlocks(40, 1)
		r.mustWrite(ino, 0, data)
		r.mustWrite(lost, 0, testBlocks(3, 2))
		r.runUntilIdle()

		store := &deleteIgnoringStore{Store: r.stores[0]}
		store.Lose(r.extents(lost)[0].Span.Extent)
		r.deleters[0].Store = store
		realLive := r.detectors[0].Live
		r.detectors[0].Live = func(context.Context, blockstore.ID) (blockset.Set, error) { return nil, nil }
		r.detectors[0].RequestSurvey()
		if n := r.checkReplicas(0); n != 2 {
			t.Fatalf("%d replicas were given up", n)
		}

		r.detectors[0].Live = realLive
		registrar := repair.ReturnedReplicaRegistrar{
			Self:    r.ids[0],
			View:    r.newestView,
			Members: r.clusterView,
			Store:   store,
			Propose: r.propose,
		}
		runPass := func(when string, want, wantLater int) {
			t.Helper()
			n, later, err := registrar.Pass(ctx)
			if n != want || later != wantLater || store.cancelCalls != n || err != nil {
				t.Fatalf("%s: %d reclaimed, %d kept, %d for later, %v", when, n, store.cancelCalls, later, err)
			}
		}

		runPass("while the other peer is there", 0, 1)
		r.setAway(true, r.ids[1])
		if removed {
			r.removeMember(r.ids[1])
		}
		runPass("before the delete is confirmed", 0, 1)

		r.settle()
		r.settle()
		if r.extentsBelowTarget() == 0 {
			t.Fatal("no copy seems to be missing, so the disk would carry out its deletes")
		}
		runPass("afterwards", 1, 0)
		r.requireContent(ino, data)
	}
}

// withdrawReplicas removes a peer as a holder of a file, while its store misses the resulting deletes.
func (r *repairRig) withdrawReplicas(i int, ino meta.Ino) *repair.ReturnedReplicaRegistrar {
	store := &deleteIgnoringStore{Store: r.stores[i]}
	r.deleters[i].Store = store
	for _, e := range r.extents(ino) {
		next := e
		next.Location.Peers = repair.Without(e.Holders(), r.ids[i:i+1])
		r.mustApply(meta.ReplaceExtents{Ino: ino, Old: []extent.Extent{e}, New: []extent.Extent{next}})
	}
	r.settle()
	r.settle()
	return &repair.ReturnedReplicaRegistrar{
		Self:    r.ids[i],
		View:    r.newestView,
		Members: r.clusterView,
		Store:   store,
		Propose: r.propose,
	}
}

func TestReturnedCopiesAreBatchedAndVerifiedBeforeDrops(t *testing.T) {
	r := newRig(t, 2)
	ino := r.createFile("f", twoCopies)
	data := testBlocks(100, 1)
	for off := 0; off < len(data); off += blockstore.Size {
		r.mustWrite(ino, int64(off), data[off:off+blockstore.Size])
	}
	r.runUntilIdle()

	registrar := r.withdrawReplicas(0, ino)
	corruptExtent := r.extents(ino)[7].Span.Extent
	r.stores[0].Rot(corruptExtent, 0)
	before := r.proposalCount()
	if n, _, err := registrar.Pass(ctx); n != 100 || r.proposalCount()-before != 1 || r.extentsBelowTarget() > 0 ||
		err != nil {
		t.Fatalf("%d copies were entered with %d ops: %v", n, r.proposalCount()-before, err)
	}

	request := repair.NewDropRequest(r.extents(ino)[7], r.ids[0])
	r.newDropCheck().Check(ctx, request)
	if request.Err == nil {
		t.Error("the good copy may go")
	}
	r.requireContent(ino, data)
}

func TestLeaderCopiesNothingThatAReturningDiskHas(t *testing.T) {
	r := newRig(t, 2)
	ino := r.createFile("f", twoCopies)
	r.mustWrite(ino, 0, testBlocks(10, 1))
	r.mustWrite(ino, 10*blockstore.Size, testBlocks(10, 2))
	r.runUntilIdle()

	registrar := r.withdrawReplicas(0, ino)
	dropCheck := r.newDropCheck()
	r.stores[0].Lose(r.extents(ino)[1].Span.Extent)
	dropCheck.Members = func() cluster.View {
		v := r.clusterView()
		v.Find(r.ids[0]).Surveying = true
		return v
	}
	dropCheck.IndexedBlocks = func(ctx context.Context, _ cluster.PeerID, id blockstore.ID) blockset.Set {
		live, _ := registrar.Store.Live(ctx, id)
		return live
	}
	r.electLeaderWith(dropCheck)

	if restored, remaining := r.restoreCopies(); restored != 1 || remaining != 1 {
		t.Errorf("%d extents were copied, and %d left; want only the one that the disk lacks", restored, remaining)
	}
}

func TestReturnedCopyDoesNotDisplaceANewMember(t *testing.T) {
	r := newRig(t, 2)
	ino := r.createFile("f", twoCopies)
	r.mustWrite(ino, 0, testBlocks(10, 1))
	r.runUntilIdle()
	registrar := r.withdrawReplicas(0, ino)

	members := r.clusterView()
	members = cluster.NewView(r.ids[0], 1, []cluster.Peer{*members.Find(r.ids[0])})
	registrar.Members = func() cluster.View { return members }
	registrar.View = func() (*meta.StateView, error) { // the other peer has joined since the pass began
		members = r.clusterView()
		return r.newestView()
	}
	if _, _, err := registrar.Pass(ctx); err != nil || len(r.extents(ino)[0].Holders()) != 2 {
		t.Errorf("the holders are %v: %v", r.extents(ino)[0].Holders(), err)
	}
}
