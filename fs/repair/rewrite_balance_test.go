package repair_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/faulty"
	"dfs/cluster/balance"
	"dfs/fs/meta"
	"dfs/fs/rewrite"
	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
)

// viewWithCapacity returns a view with the real usage of each member's store, and the given capacity in blocks.
func (r *repairRig) viewWithCapacity(capacity int64) cluster.View {
	r.t.Helper()
	v := r.pool.View()
	for i := range v.Peers {
		p := &v.Peers[i]
		p.Stored = 0
		p.InFlight = 0
		p.Capacity = capacity * blockstore.Size
		for _, n := range r.storedBlocks(slices.Index(r.ids, p.ID)) {
			p.Stored += int64(n) * blockstore.Size
		}
	}
	return v
}

// balanceOnce walks once and returns the number of moves.
func (r *repairRig) balanceOnce(capacity int64) (moves int) {
	r.t.Helper()
	opts := rewrite.BalanceOptions{
		Plan:        balance.NewPlan(r.viewWithCapacity(capacity), 0),
		Shared:      &rewrite.MovedSharedExtents{},
		BeforeBatch: func(context.Context) error { return nil },
		OnMove:      func(_, _ cluster.PeerID, bytes int64) { moves++ },
	}
	for ; opts.Plan != nil || opts.Shared.Unfinished(); opts.Plan = nil {
		if err := r.Balance(ctx, opts); err != nil {
			r.t.Fatal(err)
		}
	}
	return moves
}

// blocksPerMember returns how many blocks each member's store has.
func (r *repairRig) blocksPerMember() (all []int64) {
	for _, p := range r.viewWithCapacity(1).Peers {
		all = append(all, p.Stored/blockstore.Size)
	}
	return all
}

// Placement follows measured times. With a fake clock, only the seed decides where the replicas begin.
func TestBalanceGivesNewPeerItsShare(t *testing.T) { clocktest.Run(t, testBalanceGivesNewPeerItsShare) }

func testBalanceGivesNewPeerItsShare(t *testing.T) {
	r := newRig(t, 3)
	var inos []meta.Ino
	var contents [][]byte
	for i := range 60 {
		ino := r.createFile(string(rune('A'+i)), twoCopies)
		data := testBlocks(10, byte(i))
		r.mustWrite(ino, 0, data)
		inos = append(inos, ino)
		contents = append(contents, data)
	}

	r.runUntilIdle()
	r.addMember()
	moves := 0
	excess := 0
	for _, n := range r.blocksPerMember() {
		excess += max(0, int(n)-300) / 10
	}
	for range 3 {
		moves += r.balanceOnce(1000)
		r.runUntilIdle()
	}

	if moves < excess-2 || moves > excess+4 {
		t.Errorf("%d moves, and %d replicas were too many where they were", moves, excess)
	}
	if got := r.blocksPerMember(); slices.Max(got)-slices.Min(got) > 20 {
		t.Errorf("%v blocks", got)
	}

	for i, ino := range inos {
		r.requireContent(ino, contents[i])
		if n := len(r.extents(ino)[0].Location.Peers); n != 2 {
			t.Errorf("%d replicas", n)
		}
	}
	r.checkStoresMatchMaps(inos...)
	if n := r.balanceOnce(1000); n > 2 {
		t.Errorf("%d more moves", n)
	}
}

func TestShardsMoveToANewPeer(t *testing.T) {
	r := newRig(t, 3)
	var inos []meta.Ino
	for i := range 20 {
		ino := r.createFile(string(rune('A'+i)), twoPlusOneStripe)
		r.mustWrite(ino, 0, testBlocks(8, byte(i)))
		r.convert(ino)
		inos = append(inos, ino)
	}

	r.runUntilIdle()
	r.addMember()
	if n := r.balanceOnce(1000); n < 13 || n > 17 {
		t.Errorf("%d moves for a quarter of 60 shards", n)
	}
	r.runUntilIdle()

	for i, ino := range inos {
		r.requireContent(ino, testBlocks(8, byte(i)))
		peers := r.extents(ino)[0].Location.Peers
		slices.SortFunc(peers, cluster.PeerID.Compare)
		if len(slices.Compact(peers)) != 3 {
			t.Errorf("two shards are on one peer: %v", peers)
		}
	}
	if got := r.blocksPerMember(); slices.Max(got)-slices.Min(got) > 8 {
		t.Errorf("%v blocks", got)
	}
	r.checkStoresMatchMaps(inos...)
}

// Clones keep sharing their blocks: each extent moves once, and all references follow.
func TestBalanceMovesSharedExtentsForAllClones(t *testing.T) {
	r := newRig(t, 3)
	var inos []meta.Ino
	var contents [][]byte
	for i := range 40 {
		ino, clone, halfClone := r.createFile(fmt.Sprint("a", i), twoCopies),
			r.createFile(fmt.Sprint("b", i), twoCopies), r.createFile(fmt.Sprint("c", i), twoCopies)
		data := testBlocks(10, byte(i))
		r.mustWrite(ino, 0, data)
		r.mustApply(meta.CloneRange{Src: ino, Dst: clone, N: int64(len(data))})
		r.mustApply(meta.CloneRange{Src: ino, Dst: halfClone, N: int64(len(data)) / 2})
		inos = append(inos, ino, clone, halfClone)
		contents = append(contents, data, data, data[:len(data)/2])
	}

	r.runUntilIdle()
	r.addMember()
	moves := 0
	for range 4 {
		moves += r.balanceOnce(1000)
		r.runUntilIdle()
	}

	if moves < 18 || moves > 40 {
		t.Errorf("%d moves for a quarter of 80 replicas", moves)
	}
	if got := r.blocksPerMember(); slices.Max(got)-slices.Min(got) > 40 || got[0]+got[1]+got[2]+got[3] != 800 {
		t.Errorf("%v blocks", got)
	}

	for i, ino := range inos {
		r.requireContent(ino, contents[i])
	}
	r.checkStoresMatchMaps(inos...)
}

// Whatever fails between the copy and the commit, the old replica stays until the new one is committed.
func TestFailedMoveLosesNoData(t *testing.T) {
	for name, disturb := range map[string]func(r *repairRig, f *meta.Inode, to cluster.PeerID) (data []byte){
		"the file is overwritten": func(r *repairRig, f *meta.Inode, _ cluster.PeerID) []byte {
			r.mustWrite(f.Ino, 0, testBlocks(10, 99))
			return testBlocks(10, 99)
		},
		"the new peer goes away": func(r *repairRig, _ *meta.Inode, to cluster.PeerID) []byte {
			r.setAway(true, to)
			return nil
		},
		"the new peer is removed": func(r *repairRig, _ *meta.Inode, to cluster.PeerID) []byte {
			r.removeMember(to)
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, 2)
			data := map[meta.Ino][]byte{}
			for i := range 6 {
				ino := r.createFile(string(rune('A'+i)), twoCopies)
				data[ino] = testBlocks(10, byte(i))
				r.mustWrite(ino, 0, data[ino])
			}
			r.settle()

			to := r.addMember()
			disturbed := false
			r.beforeOp = oneAtATime(func(op meta.Op) {
				if op, isMove := op.(meta.ReplaceExtents); isMove && !disturbed {
					disturbed = true
					file := r.stat(op.Ino)
					if next := disturb(r, &file, to); next != nil {
						data[op.Ino] = next
					}
				}
			})

			r.balanceOnce(100)
			if !disturbed {
				t.Fatal("nothing was to move")
			}

			r.beforeOp = nil
			r.setAway(false, to)
			r.runUntilIdle()
			for ino, want := range data {
				r.requireContent(ino, want)
			}
			if r.extentsBelowTarget() != 0 {
				t.Error("some have too few copies")
			}
		})
	}
}

func TestBalanceDoesNotCommitUnreadableReplica(t *testing.T) {
	r := newRig(t, 2)
	for i := range 6 {
		r.mustWrite(r.createFile(string(rune('A'+i)), twoCopies), 0, testBlocks(10, byte(i)))
	}

	r.settle()
	to := r.addMember()
	before := r.proposalCount()
	err := r.Balance(ctx, rewrite.BalanceOptions{
		Plan:   balance.NewPlan(r.viewWithCapacity(100), 0),
		Shared: &rewrite.MovedSharedExtents{},
		BeforeBatch: func(context.Context) error {
			r.faultyStores[slices.Index(r.ids, to)].Set(faulty.Rule{Method: faulty.Get, Err: errors.New("unreadable")})
			return nil
		},
		OnMove: func(_, _ cluster.PeerID, _ int64) { t.Error("it moved") },
	})

	reads := r.faultyStores[slices.Index(r.ids, to)].Calls(faulty.Get)
	if err != nil || r.proposalCount() != before || reads == 0 {
		t.Errorf("%d ops after %d tries, %v", r.proposalCount()-before, reads, err)
	}
}

// A stopped run moves nothing more, and a dry run moves nothing at all.
func TestStoppedOrDryRunBalanceMovesNothing(t *testing.T) {
	r := newRig(t, 2)
	for i := range 10 {
		r.mustWrite(r.createFile(string(rune('A'+i)), twoCopies), 0, testBlocks(10, byte(i)))
	}

	r.settle()
	r.addMember()
	before := r.proposalCount()
	moves := 0
	opts := rewrite.BalanceOptions{
		Plan:        balance.NewPlan(r.viewWithCapacity(1000), 0),
		Shared:      &rewrite.MovedSharedExtents{},
		BeforeBatch: func(context.Context) error { return errors.New("stopped") },
		OnMove:      func(_, _ cluster.PeerID, _ int64) { moves++ },
	}
	if err := r.Balance(ctx, opts); err == nil || moves != 0 || r.proposalCount() != before {
		t.Errorf("%d moves, %v", moves, err)
	}

	opts.Plan = balance.NewPlan(r.viewWithCapacity(1000), 0)
	opts.DryRun = true
	if err := r.Balance(ctx, opts); err != nil || moves < 5 || r.proposalCount() != before {
		t.Errorf("%d moves would be made, %v", moves, err)
	}
}
