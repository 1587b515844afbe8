package repair_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/faulty"
	"dfs/blockstore/placement"
	"dfs/cluster/balance"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/rewrite"
	"dfs/net/cluster"
)

func alwaysContinue() error { return nil }

// newInterruptedMoveRig returns a rig whose leader died after one file of some shared extents had moved to a new peer,
// and before the others followed. Each extent of 10 blocks belongs to two files and should have two replicas.
func newInterruptedMoveRig(t *testing.T) (r *repairRig, inos []meta.Ino, contents [][]byte, newPeer cluster.PeerID) {
	t.Helper()
	r = newRig(t, 3)
	for i := range 12 {
		ino := r.createFile(fmt.Sprint("a", i), twoCopies)
		clone := r.createFile(fmt.Sprint("b", i), twoCopies)
		data := testBlocks(10, byte(i))
		r.mustWrite(ino, 0, data)
		r.mustApply(meta.CloneRange{Src: ino, Dst: clone, N: int64(len(data))})
		inos = append(inos, ino, clone)
		contents = append(contents, data, data)
	}

	r.runUntilIdle()
	newPeer = r.addMember()
	shared := rewrite.MovedSharedExtents{}
	if err := r.Balance(ctx, rewrite.BalanceOptions{
		Plan:        balance.NewPlan(r.viewWithCapacity(1000), 0),
		Shared:      &shared,
		BeforeBatch: func(context.Context) error { return nil },
		OnMove:      func(_, _ cluster.PeerID, _ int64) {},
	}); err != nil || !shared.Unfinished() {
		t.Fatalf("no names have yet to follow: %v", err)
	}

	r.electLeader()
	if _, err := r.DropSurplus(ctx); err != nil {
		t.Fatal(err)
	}
	r.runUntilIdle()
	if r.totalBlocks() <= 240 {
		t.Fatalf("%v blocks: no copy is left over", r.blocksPerMember())
	}
	return r, inos, contents, newPeer
}

// totalBlocks returns the number of blocks in all stores.
func (r *repairRig) totalBlocks() (sum int64) {
	for _, n := range r.blocksPerMember() {
		sum += n
	}
	return sum
}

func TestNewLeaderFreesCopiesOfInterruptedMove(t *testing.T) {
	r, inos, contents, _ := newInterruptedMoveRig(t)
	extra := int(r.totalBlocks()-240) / 10
	if n, remaining, err := r.AlignReplicas(ctx, alwaysContinue); n != extra || remaining != 0 || err != nil {
		t.Errorf("%d aligned for %d copies, %d left, %v", n, extra, remaining, err)
	}

	r.runUntilIdle()
	if r.totalBlocks() != 240 {
		t.Errorf("%v blocks", r.blocksPerMember())
	}
	for i, ino := range inos {
		r.requireContent(ino, contents[i])
		if n := len(r.extents(ino)[0].Location.Peers); n != 2 {
			t.Errorf("%d replicas", n)
		}
	}
	r.checkStoresMatchMaps(inos...)

	if n, remaining, err := r.AlignReplicas(ctx, alwaysContinue); n != 0 || remaining != 0 || err != nil {
		t.Errorf("again: %d, %d, %v", n, remaining, err)
	}
}

// No replica is dropped while another one is unreachable or corrupt.
func TestAlignKeepsCopiesWhileOthersAreNotVerified(t *testing.T) {
	for name, method := range map[string]faulty.Method{"unreadable": faulty.Get, "not synced": faulty.Sync} {
		t.Run(name, func(t *testing.T) {
			r, inos, contents, _ := newInterruptedMoveRig(t)
			before := r.blocksPerMember()
			for _, f := range r.faultyStores {
				f.Set(faulty.Rule{Method: method, Err: errors.New("broken")})
			}

			if n, remaining, err := r.AlignReplicas(ctx, alwaysContinue); n != 0 || remaining == 0 || err != nil {
				t.Errorf("%d aligned, %d left, %v", n, remaining, err)
			}
			for _, f := range r.faultyStores {
				f.Set()
			}

			r.runUntilIdle()
			if got := r.blocksPerMember(); !slices.Equal(got, before) {
				t.Errorf("%v blocks, %v before", got, before)
			}
			for i, ino := range inos {
				r.requireContent(ino, contents[i])
			}
		})
	}
}

// While AlignReplicas reads copies back, a file is overwritten, or another leader moves the rest of an extent.
func TestAlignToleratesConcurrentChanges(t *testing.T) {
	r, inos, contents, _ := newInterruptedMoveRig(t)
	disturbed := map[meta.Ino]bool{}
	wantPeers := map[meta.Ino][]cluster.PeerID{} // set by the hook, because AlignReplicas may move either clone
	r.beforeOp = oneAtATime(func(op meta.Op) {
		replace, ok := op.(meta.ReplaceExtents)
		if !ok {
			return
		}
		i := slices.Index(inos, replace.Ino)
		clone := inos[i^1]
		wantPeers[replace.Ino], wantPeers[clone] = replace.New[0].Location.Peers, replace.New[0].Location.Peers
		if len(disturbed) == 4 {
			return
		}

		disturbed[replace.Ino] = true
		if len(disturbed)%2 == 0 {
			delete(wantPeers, replace.Ino)
			contents[i] = testBlocks(10, 99)
			r.mustWrite(replace.Ino, 0, contents[i])
			return
		}

		// The clone drops the replica that this file is about to adopt, which frees it.
		wantPeers[replace.Ino], wantPeers[clone] = replace.Old[0].Location.Peers, replace.Old[0].Location.Peers
		e := r.extents(clone)[0]
		next := e
		next.Location.Peers = slices.Clone(replace.Old[0].Location.Peers)
		r.mustApply(meta.ReplaceExtents{Ino: clone, Old: []extent.Extent{e}, New: []extent.Extent{next}})
	})

	_, remaining, err := r.AlignReplicas(ctx, alwaysContinue)
	if err != nil || remaining != 4 || len(disturbed) != 4 {
		t.Errorf("%d left after %d changes, %v", remaining, len(disturbed), err)
	}

	r.beforeOp = nil
	r.runUntilIdle()
	if _, remaining, err = r.AlignReplicas(ctx, alwaysContinue); err != nil || remaining != 0 {
		t.Errorf("%d left, %v", remaining, err)
	}

	r.runUntilIdle()
	for i, ino := range inos {
		r.requireContent(ino, contents[i])
	}
	r.checkStoresMatchMaps(inos...)
	for ino, want := range wantPeers {
		if got := r.extents(ino)[0].Location.Peers; !slices.Equal(got, want) {
			t.Errorf("inode %d is on %v, want %v", ino, got, want)
		}
	}
	if r.totalBlocks() != 240+2*20 {
		t.Errorf("%v blocks", r.blocksPerMember())
	}
}

// Files that share an extent may ask for different numbers of replicas. Each gets its number from the shared replicas.
func TestAlignKeepsReplicaCountOfEachFile(t *testing.T) {
	r, inos, contents, _ := newInterruptedMoveRig(t)
	for i, ino := range inos {
		if i%2 == 0 {
			r.mustApply(meta.SetAttr{Ino: ino, Mask: meta.SetLayout, Layout: placement.Layout{Copies: 3}})
		}
	}

	if _, err := r.Convert(ctx, rewrite.ConvertOptions{Before: time.Now().Add(time.Hour), Rate: 1 << 40}); err != nil {
		t.Fatal(err)
	}
	r.runUntilIdle()

	for i := 1; i < len(inos); i += 2 { // move a replica to the only peer without one
		e := r.extents(inos[i])[0]
		next := e
		holders := r.extents(inos[i-1])[0].Location.Peers
		to := r.ids[slices.IndexFunc(r.ids, func(id cluster.PeerID) bool { return !slices.Contains(holders, id) })]
		if err := r.pool.Copy(ctx, e.Span, blockstore.ExtentOwner{Ino: uint64(inos[i])}, e.Location, to); err != nil {
			t.Fatal(err)
		}
		next.Location.Peers = []cluster.PeerID{e.Location.Peers[0], to}
		r.mustApply(meta.ReplaceExtents{Ino: inos[i], Old: []extent.Extent{e}, New: []extent.Extent{next}})
	}

	r.runUntilIdle()
	if r.totalBlocks() != 480 {
		t.Fatalf("%v blocks", r.blocksPerMember())
	}

	if _, remaining, err := r.AlignReplicas(ctx, alwaysContinue); remaining != 0 || err != nil {
		t.Errorf("%d left, %v", remaining, err)
	}
	r.runUntilIdle()

	for i, ino := range inos {
		r.requireContent(ino, contents[i])
		if n := len(r.extents(ino)[0].Location.Peers); n != 3-i%2 {
			t.Errorf("%d replicas", n)
		}
	}
	if r.totalBlocks() != 360 {
		t.Errorf("%v blocks", r.blocksPerMember())
	}
	r.checkStoresMatchMaps(inos...)
}

func TestAlignStopsWhenItsCheckFails(t *testing.T) {
	r, _, _, _ := newInterruptedMoveRig(t)
	before := r.proposalCount()
	stopErr := errors.New("data moves")
	if n, _, err := r.AlignReplicas(ctx, func() error { return stopErr }); n != 0 || !errors.Is(err, stopErr) ||
		r.proposalCount() != before {
		t.Errorf("%d aligned, %v", n, err)
	}
}
