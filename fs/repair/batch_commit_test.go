package repair_test

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/placement"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// countingHolders counts the requests to the holders.
type countingHolders struct {
	rigHolders
	requests atomic.Int64
}

func (h *countingHolders) IntactBlocks(ctx context.Context, p cluster.PeerID, id blockstore.ID) (blockset.Set, error) {
	h.requests.Add(1)
	return h.rigHolders.IntactBlocks(ctx, p, id)
}

func (h *countingHolders) IntactBlocksOfMany(
	ctx context.Context, p cluster.PeerID, ids []blockstore.ID,
) (map[blockstore.ID]blockset.Set, error) {
	h.requests.Add(1)
	return h.rigHolders.IntactBlocksOfMany(ctx, p, ids)
}

// newSingleBlockRig returns a file of n extents, all of them on the first two of three peers.
func newSingleBlockRig(t *testing.T, n int) (*repairRig, meta.Ino) {
	r := newRig(t, 2)
	ino := r.createFile("f", placement.Layout{Copies: 2, UnitBlocks: 1})
	r.mustWrite(ino, 0, testBlocks(n, 1))
	if got := len(r.extents(ino)); got != n {
		t.Fatalf("%d extents", got)
	}
	r.addMember()
	return r, ino
}

func TestDrainOfSingleBlocksTakesFewOpsAndRequests(t *testing.T) {
	const n = 768
	r, ino := newSingleBlockRig(t, n)
	dropCheck := r.newDropCheck()
	holders := &countingHolders{rigHolders: rigHolders{r}}
	dropCheck.Stores = holders
	r.electLeaderWith(dropCheck)
	r.setMemberState(r.ids[1], cluster.Draining)

	restored, _ := r.restoreCopies()
	emptied, err := r.DropFromDrained(ctx)

	if restored != n || emptied != n || err != nil {
		t.Fatalf("%d restored, %d thinned (%v)", restored, emptied, err)
	}
	const recordsPerOp = 256
	if r.proposalCount() != 2*n/recordsPerOp || holders.requests.Load() != 2 {
		t.Errorf("%d ops, %d requests", r.proposalCount(), holders.requests.Load())
	}

	r.runUntilIdle()
	r.checkStoresMatchMaps(ino)
	r.requireContent(ino, testBlocks(n, 1))
}

func TestOneBadBlockAmongManyKeepsOnlyItsDrainedCopy(t *testing.T) {
	const n, corruptBlock = 100, 37
	r, ino := newSingleBlockRig(t, n)
	r.setMemberState(r.ids[1], cluster.Draining)
	r.restoreCopies()
	r.stores[2].Rot(r.extents(ino)[corruptBlock].Span.Extent, 0)

	if _, err := r.DropFromDrained(ctx); err != nil {
		t.Fatal(err)
	}

	for i, e := range r.extents(ino) {
		if kept := slices.Contains(e.Location.Peers, r.ids[1]); kept != (i == corruptBlock) {
			t.Errorf("block %d is on the drained peer: %v", i, kept)
		}
	}
}

// discardRecorder records the extents that repair discards.
type discardRecorder struct {
	repair.BlockDataPlane
	mu        sync.Mutex
	discarded []blockstore.ID
}

func (d *discardRecorder) DeleteLater(s blockstore.Span, _ ...cluster.PeerID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.discarded = append(d.discarded, s.Extent)
}

// piecesRig has a file with under-replicated pieces of one extent. Repair must rewrite them, so a failed commit leaves
// new extents to discard.
type piecesRig struct {
	*repairRig
	ino      meta.Ino
	want     []byte
	recorder *discardRecorder
}

const lackingPieces = 10

func newPiecesRig(t *testing.T) *piecesRig {
	r := &piecesRig{repairRig: newRig(t, 2), want: testBlocks(2*lackingPieces, 1)}
	r.recorder = &discardRecorder{BlockDataPlane: r.pool}
	r.ino = r.createFile("f", twoCopies)
	r.mustWrite(r.ino, 0, r.want)
	r.addMember()
	r.removeMember(r.ids[1])
	for i := range lackingPieces {
		r.overwrite(2 * i)
	}
	return r
}

func (r *piecesRig) overwrite(block int) {
	r.mustWrite(r.ino, int64(block)*blockstore.Size, testBlocks(1, 2))
	copy(r.want[block*blockstore.Size:], testBlocks(1, 2))
}

// restoreThrough repairs the pieces, and passes their ops to propose.
func (r *piecesRig) restoreThrough(propose func(meta.ReplaceExtents) error) (restored, remaining int) {
	opts := r.Options()
	opts.Pool = r.recorder
	opts.ProposeInSession = func(_ context.Context, _ uint64, op meta.Op) (meta.Result, error) {
		return meta.Result{}, propose(op.(meta.ReplaceExtents))
	}
	restored, remaining, err := repair.New(opts).RestoreCopies(ctx)
	if err != nil {
		r.t.Fatal(err)
	}
	return restored, remaining
}

func TestRefusedBatchDiscardsOnlyTheChangedPiece(t *testing.T) {
	const changed = 3
	r := newPiecesRig(t)
	var batch meta.ReplaceExtents

	restored, remaining := r.restoreThrough(func(op meta.ReplaceExtents) error {
		if len(op.Old) == lackingPieces {
			batch = op
			r.overwrite(2*changed + 1)
		}
		_, err := r.apply(op)
		return err
	})

	if restored != lackingPieces-1 || remaining != 1 {
		t.Fatalf("%d restored, %d left", restored, remaining)
	}
	if !slices.Equal(r.recorder.discarded, []blockstore.ID{batch.New[changed].Span.Extent}) {
		t.Errorf("discarded: %v", r.recorder.discarded)
	}
	if n := r.extentsBelowTarget(); n != 0 {
		t.Errorf("%d extents lack copies", n)
	}
	r.requireContent(r.ino, r.want)
}

func TestBatchWithUnknownOutcomeDiscardsNothing(t *testing.T) {
	for _, answerErr := range []error{fault.Timeout, fault.Unreachable, fault.Other, context.Canceled} {
		r := newPiecesRig(t)
		var ops atomic.Int64

		restored, _ := r.restoreThrough(func(op meta.ReplaceExtents) error {
			ops.Add(1)
			if _, err := r.apply(op); err != nil {
				return err
			}
			return answerErr
		})

		if restored != 0 || ops.Load() != 1 || len(r.recorder.discarded) > 0 {
			t.Errorf("%v: %d restored, %d ops, discarded: %v", answerErr, restored, ops.Load(), r.recorder.discarded)
		}
		if n := r.extentsBelowTarget(); n != 0 {
			t.Errorf("%v: %d extents lack copies", answerErr, n)
		}
		r.requireContent(r.ino, r.want)
	}
}
