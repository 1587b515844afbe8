package repair_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/faulty"
	"dfs/blockstore/placement"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/fs/rewrite"
	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/testenv"
)

const unlimitedRate = 1 << 40 // bytes a second

func (r *repairRig) defragment(minAge time.Duration) (bytes int64, young bool) {
	r.t.Helper()
	bytes, young, err := r.Defragment(ctx, new(rewrite.DirtyFileTracker), minAge, unlimitedRate)
	if err != nil {
		r.t.Fatal(err)
	}
	return bytes, young
}

// newFragmentedRig returns a rig with a file of n blocks that was overwritten by many small writes.
func newFragmentedRig(t *testing.T, layout placement.Layout, n, writes int) (*repairRig, meta.Ino, []byte) {
	t.Helper()
	r := newRig(t, 3)
	ino := r.createFile("f", layout)
	return r, ino, r.writeFragmented(ino, n, writes)
}

// writeFragmented writes n blocks to a file and then overwrites it by many small writes.
func (r *repairRig) writeFragmented(ino meta.Ino, n, writes int) []byte {
	r.t.Helper()
	data := testBlocks(n, 1)
	r.mustWrite(ino, 0, data)
	rng := rand.New(rand.NewPCG(7, 7))
	for i := range writes {
		at := rng.IntN(n - 2)
		k := 1 + rng.IntN(2)
		b := testBlocks(k, byte(i))
		r.mustWrite(ino, int64(at)*blockstore.Size, b)
		copy(data[at*blockstore.Size:], b)
	}
	return data
}

func TestFragmentedWindowIsRewritten(t *testing.T) {
	r, ino, data := newFragmentedRig(t, twoCopies, 1000, 300)
	before := len(r.extents(ino))
	oldStat := r.stat(ino)

	if bytes, young := r.defragment(0); bytes != int64(len(data)) || young {
		t.Errorf("%d bytes of %d, young %v", bytes, len(data), young)
	}
	m := r.extents(ino)
	if before < 300 || len(m) != 1 || len(m[0].Location.Peers) != 2 {
		t.Errorf("%d pieces became %d", before, len(m))
	}
	if newStat := r.stat(ino); newStat.Mtime != oldStat.Mtime || newStat.Ctime != oldStat.Ctime ||
		newStat.Changed != oldStat.Changed || newStat.DataGen != oldStat.DataGen || newStat.Blocks != oldStat.Blocks {
		t.Errorf("%+v became %+v", oldStat, newStat)
	}

	r.requireContent(ino, data)
	for _, s := range r.stores { // the extents were on disk before the commit
		s.Crash()
	}
	r.requireContent(ino, data)

	r.runUntilIdle()
	r.requireContent(ino, data)
	r.checkStoresMatchMaps(ino)
	proposals := r.proposalCount()
	if bytes, _ := r.defragment(0); bytes != 0 || r.proposalCount() != proposals {
		t.Error("the window was rewritten twice")
	}
}

func TestDefragmentationVisitsOnlyChangedFiles(t *testing.T) {
	r := newRig(t, 3)
	var changes rewrite.DirtyFileTracker
	untracked, a, b := r.createFile("unheard", twoCopies), r.createFile("a", twoCopies), r.createFile("b", twoCopies)

	defragmentAndCheck := func(minAge time.Duration, wantJoined ...meta.Ino) {
		t.Helper()
		if _, _, err := r.Defragment(ctx, &changes, minAge, unlimitedRate); err != nil {
			t.Fatal(err)
		}
		for _, ino := range []meta.Ino{untracked, a, b} {
			if n := len(r.extents(ino)); (n == 1) != slices.Contains(wantJoined, ino) {
				t.Fatalf("inode %d has %d pieces; only %v should have one", ino, n, wantJoined)
			}
		}
	}

	defragmentAndCheck(0)
	r.writeFragmented(untracked, 300, 100) // only a walk of the whole drive finds this file
	r.machine.Subscribe(&changes)
	defragmentAndCheck(0)
	r.writeFragmented(a, 300, 100)
	data := r.writeFragmented(b, 300, 100)
	defragmentAndCheck(time.Hour)
	defragmentAndCheck(0, a, b) // without a further change
	r.requireContent(b, data)
	changes.Reset(0)
	defragmentAndCheck(0, untracked, a, b)
}

// Defragmentation recalls the delegation of an open file, which flushes the mount's buffered writes.
func TestOpenFileIsDefragmented(t *testing.T) {
	r := newRig(t, 3)
	ino := r.createOpenFile("f", twoCopies)
	data := r.writeFragmented(ino, 1000, 300)
	r.flushOnRecall = func() {
		r.mustWrite(ino, 0, testBlocks(1, 77))
		copy(data, testBlocks(1, 77))
	}
	if bytes, _ := r.defragment(0); bytes != int64(len(data)) || r.proposalCount() != 1 {
		t.Errorf("%d bytes of %d, %d ops", bytes, len(data), r.proposalCount())
	}
	r.requireContent(ino, data)
}

// No piece becomes larger than the layout's unit, and small gains are not worth a rewrite.
func TestDefragmentationRespectsLayoutUnit(t *testing.T) {
	size := testenv.ByTier(256, 1024, 1024)
	for unit, want := range map[uint32]int{16: size / 16, 4: 0, 1: 0} {
		r := newRig(t, 2)
		ino := r.createFile("f", placement.Layout{Copies: 2, UnitBlocks: unit})
		data := testBlocks(size, 3)
		for i := range size {
			r.mustWrite(ino, int64(i)*blockstore.Size, data[i*blockstore.Size:(i+1)*blockstore.Size])
		}
		if unit == 4 { // pieces span several blocks, but their count would shrink less than fourfold
			r.mustWrite(ino, 0, data)
		}

		r.defragment(0)
		m := r.extents(ino)
		if (want != 0 && len(m) != want) || (want == 0 && r.proposalCount() > 0) {
			t.Errorf("unit %d: %d pieces, %d ops", unit, len(m), r.proposalCount())
		}
		for _, e := range m {
			if e.Span.Count > unit {
				t.Errorf("unit %d: an extent of %d blocks", unit, e.Span.Count)
			}
		}
		r.requireContent(ino, data)
	}
}

func TestActiveWindowIsNotRewritten(t *testing.T) {
	r, ino, data := newFragmentedRig(t, twoCopies, 300, 200)
	if bytes, young := r.defragment(time.Hour); bytes != 0 || !young || r.proposalCount() != 0 {
		t.Errorf("%d bytes, young %v", bytes, young)
	}
	r.requireContent(ino, data)

	// With more than 1,024 pieces it is rewritten at once.
	r, ino, data = newFragmentedRig(t, twoCopies, 4000, 1200)
	if bytes, _ := r.defragment(time.Hour); bytes == 0 {
		t.Errorf("%d pieces were left", len(r.extents(ino)))
	}
	r.requireContent(ino, data)
	if n := len(r.extents(ino)); n > 3 {
		t.Errorf("%d pieces", n)
	}
}

// Holes stay holes, and the bytes after a truncation inside a block stay zeros.
func TestDefragmentationKeepsHolesAndTails(t *testing.T) {
	r, ino, data := newFragmentedRig(t, twoCopies, 600, 300)
	cut := 400*blockstore.Size + 77
	r.mustApply(meta.SetAttr{Ino: ino, Mask: meta.SetSize, Size: int64(cut)})
	r.mustApply(meta.SetAttr{Ino: ino, Mask: meta.SetSize, Size: 500 * blockstore.Size})
	data = data[:500*blockstore.Size]
	clear(data[cut:])
	r.mustWrite(ino, 450*blockstore.Size, testBlocks(50, 9))
	copy(data[450*blockstore.Size:], testBlocks(50, 9))

	used := r.stat(ino).Blocks
	r.defragment(0)
	if m := r.extents(ino); len(m) != 2 || m[0].Tail != 77 || r.stat(ino).Blocks != used {
		t.Errorf("%d pieces, tail %d, %d blocks of %d", len(m), m[0].Tail, r.stat(ino).Blocks, used)
	}

	r.requireContent(ino, data)
	r.runUntilIdle()
	r.checkStoresMatchMaps(ino)
}

// A write between the read and the commit wins. The rest of the file is still rewritten.
func TestWriteWinsOverDefragmentation(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r, ino, data := newFragmentedRig(t, twoCopies, 2000, 900)
		stop := r.startPool()
		defer stop()

		calls := 0
		r.beforeOp = func(meta.Op) {
			calls++
			if calls == 1 {
				b := testBlocks(3, 99)
				r.mustWrite(ino, 0, b)
				copy(data, b)
			}
		}

		if _, err := r.DefragmentWindow(ctx, ino, 0); err != nil && !errors.Is(err, fault.Conflict) {
			t.Fatal(err)
		}
		r.beforeOp = nil
		r.requireContent(ino, data)
		if n := len(r.extents(ino)); n > 500 {
			t.Errorf("%d pieces: one write prevented the whole rewrite", n)
		}

		r.runUntilIdle()
		r.requireContent(ino, data)
		time.Sleep(time.Minute) // the pool deletes the bytes of the failed rewrite
		r.endSession()
		r.sweepAll()
		r.checkStoresMatchMaps(ino)
	})
}

// Defragmentation must not reduce the number of copies.
func TestDefragmentationNeedsAllItsPeers(t *testing.T) {
	r, ino, data := newFragmentedRig(t, placement.Layout{Copies: 3}, 300, 200)
	r.setAway(true, r.ids[2])
	n := len(r.extents(ino))
	held := len(r.storedBlocks(0))
	if bytes, _ := r.defragment(0); bytes != 0 || len(r.extents(ino)) != n || len(r.storedBlocks(0)) != held {
		t.Errorf("%d bytes rewritten, %d extents written", bytes, len(r.storedBlocks(0))-held)
	}

	r.setAway(false, r.ids[2])
	if bytes, _ := r.defragment(0); bytes == 0 {
		t.Error("nothing was rewritten although all peers are there")
	}
	r.requireContent(ino, data)
}

// One piece that was written while a peer was away must not cost the other pieces their second copy.
func TestDefragmentationKeepsCopiesBesideDegradedPiece(t *testing.T) {
	r := newRig(t, 2)
	ino := r.createFile("f", twoCopies)
	data := r.writeFragmented(ino, 300, 200)
	r.setAway(true, r.ids[1])
	r.mustWrite(ino, 0, testBlocks(1, 99))
	copy(data, testBlocks(1, 99))

	if bytes, _ := r.defragment(0); bytes != 0 {
		t.Errorf("%d bytes rewritten with one copy", bytes)
	}

	r.setAway(false, r.ids[1])
	if bytes, _ := r.defragment(0); bytes != int64(len(data)) {
		t.Errorf("%d bytes rewritten of %d although both peers are there", bytes, len(data))
	}
	r.setAway(true, r.ids[0])
	r.requireContent(ino, data)
}

// Failed rewrites count for the rate, too.
func TestDefragmentationKeepsToItsRate(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r, _, data := newFragmentedRig(t, twoCopies, 300, 200)
		for i := range r.faultyStores {
			r.faultyStores[i].Set(faulty.Rule{Method: faulty.Sync, Err: fault.New("sync", fault.ReadOnly, "no")})
		}

		start := time.Now()
		if bytes, _, err := r.Defragment(ctx, new(rewrite.DirtyFileTracker), 0, int64(len(data)/10)); bytes != 0 ||
			err != nil {
			t.Errorf("%d bytes rewritten, %v", bytes, err)
		}
		if took := time.Since(start); took < 10*time.Second {
			t.Errorf("it took %v", took)
		}
	})
}

// A peer with a new session rewrites extents. They are not swept before their commit.
func TestRewriteInANewSessionIsNotSwept(t *testing.T) {
	r, ino, data := newFragmentedRig(t, twoCopies, 300, 200)
	r.runUntilIdle()
	r.endSession()
	r.beforeOp = func(meta.Op) { r.sweepAll() }
	if bytes, _ := r.defragment(0); bytes == 0 {
		t.Error("nothing was rewritten")
	}
	r.requireContent(ino, data)
}

// Once the session has ended, its rewritten extents may have been swept, so they must not be committed.
func TestRewriteOfAnEndedSessionIsNotCommitted(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r, ino, data := newFragmentedRig(t, twoCopies, 300, 200)
		defer r.startPool()()
		r.runUntilIdle()
		r.beforeOp = func(meta.Op) {
			r.beforeOp = nil
			r.endSession()
			r.sweepAll()
		}
		if _, _, err := r.Defragment(ctx, new(rewrite.DirtyFileTracker), 0, unlimitedRate); err != nil {
			t.Fatal(err)
		}
		r.requireContent(ino, data)
	})
}

// syncHookPool is a pool that calls a function after each sync.
type syncHookPool struct {
	repair.BlockDataPlane
	afterSync func()
}

func (p syncHookPool) SyncEach(ctx context.Context, peers []cluster.PeerID) []error {
	defer p.afterSync()
	return p.BlockDataPlane.SyncEach(ctx, peers)
}

// The leader's term ends between the sync and the commit. Its session goes on, so no sweep would delete the extents.
func TestRewriteInterruptedByTermEndLeavesNoExtents(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r, ino, data := newFragmentedRig(t, twoCopies, 300, 200)
		defer r.startPool()()
		r.runUntilIdle()

		termCtx, endTerm := context.WithCancel(ctx)
		defer endTerm()
		opts := r.Options()
		opts.Pool = syncHookPool{opts.Pool, endTerm}
		opts.ProposeInSession = func(ctx context.Context, _ uint64, _ meta.Op) (meta.Result, error) {
			return meta.Result{}, ctx.Err()
		}

		if _, err := rewrite.New(repair.New(opts)).
			DefragmentWindow(termCtx, ino, 0); !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		r.checkStoresMatchMaps(ino)
		r.requireContent(ino, data)
	})
}
