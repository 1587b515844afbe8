package repair_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/cluster/state"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/cluster"
)

// startPool runs the pool until the returned function is called.
func (r *repairRig) startPool() (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := r.pool.Run(ctx); err != nil {
			r.t.Error(err)
		}
	}()
	return func() { cancel(); <-done }
}

func (r *repairRig) markLost(id cluster.PeerID) {
	r.t.Helper()
	r.applyFact(state.SetMember{ID: id, Mask: state.SetState, State: cluster.Lost})
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range r.members {
		if r.members[i].ID == id {
			r.members[i].State = cluster.Lost
		}
	}
}

// endSession ends the current session and continues in the next, like a restart.
func (r *repairRig) endSession() {
	r.t.Helper()
	r.session++
	r.applyFact(state.OpenSession{Peer: r.ids[0], Incarnation: r.session})
	r.SetSession(r.session)
}

func (r *repairRig) newSweeper(i int) *repair.OrphanSweeper {
	return &repair.OrphanSweeper{
		Store: r.stores[i],
		LatestView: func(context.Context) ([]uint64, *meta.StateView, error) {
			return []uint64{r.session}, r.metaView(), nil
		},
		AwaitRelease: func(context.Context, uint64) error { return nil },
		Throttle:     func(context.Context, time.Duration) error { return nil },
	}
}

// sweepAll sweeps every store twice, because an orphaned extent is deleted only in the second pass.
func (r *repairRig) sweepAll() (n int) {
	r.t.Helper()
	for i := range r.stores {
		sweeper := r.newSweeper(i)
		for range 2 {
			swept, err := sweeper.Pass(ctx)
			if err != nil {
				r.t.Fatal(err)
			}
			n += swept
		}
	}
	return n
}

// writeOrphanedExtent writes an extent for a file without committing it.
func (r *repairRig) writeOrphanedExtent(ino meta.Ino, off int64) {
	r.t.Helper()
	if _, err := r.pool.Write(ctx, testBlocks(3, 77),
		blockstore.ExtentOwner{Ino: uint64(ino), Off: off, Session: r.session}, twoCopies); err != nil {
		r.t.Fatal(err)
	}
}

func TestExtentsOfADeadWriterAreSwept(t *testing.T) {
	r := newRig(t, 2)
	ino := r.createFile("f", twoCopies)
	data := testBlocks(6, 1)
	r.mustWrite(ino, 0, data)
	removedFile := r.mustApply(meta.Create{Dir: meta.Root, Name: "gone", Type: meta.File}).Inode.Ino
	r.settle()

	r.writeOrphanedExtent(ino, 0)
	r.writeOrphanedExtent(ino, 512)
	r.writeOrphanedExtent(removedFile, 0)
	r.mustApply(meta.Unlink{Dir: meta.Root, Name: "gone"})
	r.runUntilIdle()

	if n := r.sweepAll(); n != 0 {
		t.Fatalf("%d extents of a living session were swept, which may still commit them", n)
	}

	r.endSession()
	if n := r.sweepAll(); n != 6 {
		t.Fatalf("%d extents were swept", n)
	}
	r.checkStoresMatchMaps(ino)
	r.requireContent(ino, data)
}

// A partitioned peer writes in its next session before the other peers learn of that session.
func TestSweepSparesNewSessions(t *testing.T) {
	r := newRig(t, 1)
	ino := r.createFile("f", placement.Layout{Copies: 1})
	r.session = 2
	r.writeOrphanedExtent(ino, 0)
	sweeper := r.newSweeper(0)
	for i, step := range []struct {
		liveSession uint64
		wantSwept   int
	}{{1, 0}, {2, 0}, {3, 0}, {3, 1}} {
		r.session = step.liveSession
		if n, err := sweeper.Pass(ctx); n != step.wantSwept || err != nil {
			t.Errorf("pass %d, while session %d lives: %d swept, %v", i, step.liveSession, n, err)
		}
	}
}

// Extents that an unsynced commit has replaced may be needed again.
func TestSweepKeepsBothVersions(t *testing.T) {
	r := newRig(t, 1)
	ino := r.createFile("f", placement.Layout{Copies: 1})
	r.mustWrite(ino, 0, testBlocks(2, 1))
	r.settle()
	r.mustWrite(ino, 0, testBlocks(2, 2))
	r.endSession()
	if n := r.sweepAll(); n != 0 || len(r.storedBlocks(0)) != 2 {
		t.Fatalf("%d swept, %d left", n, len(r.storedBlocks(0)))
	}
}

// A file that is written all the time always has unsynced commits. Its orphaned extents are deleted all the same.
func TestSweepDeletesOrphansOfABusyFile(t *testing.T) {
	r := newRig(t, 1)
	ino := r.createFile("f", placement.Layout{Copies: 1})
	r.mustWrite(ino, 0, testBlocks(2, 1))
	r.settle()
	r.mustWrite(ino, 0, testBlocks(2, 2))
	r.writeOrphanedExtent(ino, 0)
	r.endSession()
	if n := r.sweepAll(); n != 1 || len(r.storedBlocks(0)) != 2 {
		t.Fatalf("%d swept, %d left", n, len(r.storedBlocks(0)))
	}
	r.requireContent(ino, testBlocks(2, 2))
}

// An extent can be anywhere in its file: the offset in its header is only a hint.
func TestSweepSearchesTheWholeFile(t *testing.T) {
	r := newRig(t, 1)
	ino := r.createFile("f", placement.Layout{Copies: 1})
	pieces, err := r.pool.Write(ctx, testBlocks(2, 3),
		blockstore.ExtentOwner{Ino: uint64(ino), Off: 1 << 30, Session: 1}, twoCopies)
	if err != nil {
		t.Fatal(err)
	}

	r.mustApply(r.commitOp(ino, 0, pieces))
	r.settle()
	r.endSession()
	if n := r.sweepAll(); n != 0 {
		t.Fatal("a live extent was swept")
	}
	r.requireContent(ino, testBlocks(2, 3))
}

// Many extents are checked in steps. Each step uses a newer state, and waits until that is released.
func TestSweepWorksInSteps(t *testing.T) {
	r := newRig(t, 1)
	ino := r.createFile("f", placement.Layout{Copies: 1, UnitBlocks: 1})
	r.mustWrite(ino, 0, testBlocks(1500, 1))
	r.settle()
	if _, err := r.pool.Write(ctx, testBlocks(1500, 2), blockstore.ExtentOwner{Ino: uint64(ino), Session: 1},
		placement.Layout{Copies: 1, UnitBlocks: 1}); err != nil {
		t.Fatal(err)
	}
	r.endSession()

	sweeper := r.newSweeper(0)
	if n, err := sweeper.Pass(ctx); n != 0 || err != nil {
		t.Fatalf("%d swept in the first pass, %v", n, err)
	}

	pauses := 0
	waits := 0
	sweeper.Throttle = func(context.Context, time.Duration) error { pauses++; return nil }
	sweeper.AwaitRelease = func(_ context.Context, index uint64) error {
		waits++
		if index != r.logIndex() {
			t.Errorf("waits for %d at %d", index, r.logIndex())
		}
		return nil
	}
	if n, err := sweeper.Pass(ctx); n != 1500 || err != nil || pauses != 3 || waits == 0 {
		t.Fatalf("%d swept in %d steps, %d waits, %v", n, pauses, waits, err)
	}
	r.checkStoresMatchMaps(ino)

	stopErr := errors.New("stop")
	sweeper.Throttle = func(context.Context, time.Duration) error { return stopErr }
	if _, err := sweeper.Pass(ctx); !errors.Is(err, stopErr) {
		t.Fatal(err)
	}
}

// A pass that outlasts the daemon resumes after each restart.
func TestSweepContinuesAfterARestart(t *testing.T) {
	r := newRig(t, 1)
	layout := placement.Layout{Copies: 1, UnitBlocks: 1}
	owner := blockstore.ExtentOwner{Ino: uint64(r.createFile("f", layout)), Session: 1}
	if _, err := r.pool.Write(ctx, testBlocks(1500, 2), owner, layout); err != nil {
		t.Fatal(err)
	}
	r.endSession()

	var saved repair.SweepState
	for run, want := range []int{0, 0, 0, 1024, 476} { // the third run finds the end of the first pass
		runCtx, stop := context.WithCancel(ctx)
		sweeper := r.newSweeper(0)
		sweeper.State = saved
		sweeper.Throttle = func(context.Context, time.Duration) error { stop(); return runCtx.Err() }
		if n, err := sweeper.Pass(runCtx); n != want {
			t.Errorf("run %d: %d swept, %v", run, n, err)
		}
		stop()
		saved = sweeper.State
	}
}

// unreadableStore is a store whose listing or extent headers cannot be read.
type unreadableStore struct {
	repair.SweepableStore
	listErr, ownerErr error
}

func (s unreadableStore) List(ctx context.Context, after blockstore.ID, fn func(blockstore.ID, uint32) bool) error {
	if err := s.SweepableStore.List(ctx, after, fn); err != nil {
		return err
	}
	return s.listErr
}

func (s unreadableStore) OwnerOf(ctx context.Context, id blockstore.ID) (blockstore.ExtentOwner, uint32, error) {
	if s.ownerErr != nil {
		return blockstore.ExtentOwner{}, 0, s.ownerErr
	}
	return s.SweepableStore.OwnerOf(ctx, id)
}

// If a part of the store, or the state, cannot be read, the pass returns an error and deletes nothing.
func TestSweepDeletesNothingAfterAnError(t *testing.T) {
	r := newRig(t, 1)
	ino := r.createFile("f", placement.Layout{Copies: 1})
	r.mustWrite(ino, 0, testBlocks(2, 1))
	r.settle()
	r.writeOrphanedExtent(ino, 512)
	r.endSession()

	injectedErr := errors.New("passes")
	sweeper := r.newSweeper(0)
	if _, err := sweeper.Pass(ctx); err != nil {
		t.Fatal(err)
	}

	healthy := *sweeper
	for name, injectFailure := range map[string]func(){
		"the listing ends early": func() {
			sweeper.Store = unreadableStore{SweepableStore: healthy.Store, listErr: injectedErr}
		},
		"an extent cannot be read": func() {
			sweeper.Store = unreadableStore{SweepableStore: healthy.Store, ownerErr: injectedErr}
		},
		"the state cannot be read": func() {
			sweeper.LatestView = func(context.Context) ([]uint64, *meta.StateView, error) {
				return nil, nil, injectedErr
			}
		},
	} {
		*sweeper = healthy
		injectFailure()
		if n, err := sweeper.Pass(ctx); n != 0 || !errors.Is(err, injectedErr) || len(r.storedBlocks(0)) != 2 {
			t.Errorf("%s: %d swept, %d extents left, %v", name, n, len(r.storedBlocks(0)), err)
		}
	}

	*sweeper = healthy
	if n, err := sweeper.Pass(ctx); n != 1 || err != nil {
		t.Errorf("%d swept, %v", n, err)
	}
	r.checkStoresMatchMaps(ino)
}

// Each header costs a seek.
func TestSweepReadsNoHeadersOfCommittedExtents(t *testing.T) {
	r := newRig(t, 1)
	ino := r.createFile("f", placement.Layout{Copies: 1, UnitBlocks: 1})
	for i := range int64(repair.WalkStep/1000 + 1) {
		r.mustWrite(ino, i*1000*blockstore.Size, testBlocks(1000, 1))
	}
	r.endSession()
	sweeper := r.newSweeper(0)
	sweeper.Store = unreadableStore{SweepableStore: sweeper.Store, ownerErr: errors.New("a header was read")}
	if n, err := sweeper.Pass(ctx); n != 0 || err != nil {
		t.Errorf("%d swept, %v", n, err)
	}
}
