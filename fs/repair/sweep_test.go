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

// endSession ends session 1 and continues in session 2, like a restart.
func (r *repairRig) endSession() {
	r.t.Helper()
	r.session++
	r.applyFact(state.OpenSession{Peer: r.ids[0], Incarnation: r.session})
	r.SetSession(r.session)
}

func (r *repairRig) newSweeper(i int) *repair.OrphanSweeper {
	return &repair.OrphanSweeper{
		Store: r.stores[i],
		Latest: func(context.Context) ([]uint64, *meta.MaintenanceQueryView, error) {
			return []uint64{r.session}, r.metaView(), nil
		},
		Released: func(context.Context, uint64) error { return nil },
		Rest:     func(context.Context, time.Duration) error { return nil },
	}
}

// sweepAll runs the two passes on every store that an orphan needs.
func (r *repairRig) sweepAll() (n int) {
	r.t.Helper()
	for i := range r.stores {
		s := r.newSweeper(i)
		for range 2 {
			k, err := s.Pass(ctx)
			if err != nil {
				r.t.Fatal(err)
			}
			n += k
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
	gone := r.mustApply(meta.Create{Dir: meta.Root, Name: "gone", Type: meta.File}).Inode.Ino
	r.settle()

	r.writeOrphanedExtent(ino, 0)
	r.writeOrphanedExtent(ino, 512)
	r.writeOrphanedExtent(gone, 0)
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

// A peer that was cut off writes in its next session before the others know that session.
func TestSweepSparesNewSessions(t *testing.T) {
	r := newRig(t, 1)
	ino := r.createFile("f", placement.Layout{Copies: 1})
	r.session = 2
	r.writeOrphanedExtent(ino, 0)
	s := r.newSweeper(0)
	for i, step := range []struct {
		living uint64
		swept  int
	}{{1, 0}, {2, 0}, {3, 0}, {3, 1}} {
		r.session = step.living
		if n, err := s.Pass(ctx); n != step.swept || err != nil {
			t.Errorf("pass %d, while session %d lives: %d swept, %v", i, step.living, n, err)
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

// An extent may be anywhere in its file: the offset in its note is only a hint.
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

	s := r.newSweeper(0)
	if n, err := s.Pass(ctx); n != 0 || err != nil {
		t.Fatalf("%d swept in the first pass, %v", n, err)
	}

	rests := 0
	waits := 0
	s.Rest = func(context.Context, time.Duration) error { rests++; return nil }
	s.Released = func(_ context.Context, index uint64) error {
		waits++
		if index != r.logIndex() {
			t.Errorf("waits for %d at %d", index, r.logIndex())
		}
		return nil
	}
	if n, err := s.Pass(ctx); n != 1500 || err != nil || rests != 3 || waits == 0 {
		t.Fatalf("%d swept in %d steps, %d waits, %v", n, rests, waits, err)
	}
	r.checkStoresMatchMaps(ino)

	stop := errors.New("stop")
	s.Rest = func(context.Context, time.Duration) error { return stop }
	if _, err := s.Pass(ctx); !errors.Is(err, stop) {
		t.Fatal(err)
	}
}

// A pass that takes longer than a daemon runs goes on after each start.
func TestSweepContinuesAfterARestart(t *testing.T) {
	r := newRig(t, 1)
	w := placement.Layout{Copies: 1, UnitBlocks: 1}
	note := blockstore.ExtentOwner{Ino: uint64(r.createFile("f", w)), Session: 1}
	if _, err := r.pool.Write(ctx, testBlocks(1500, 2), note, w); err != nil {
		t.Fatal(err)
	}
	r.endSession()

	var saved repair.SweepState
	for run, want := range []int{0, 0, 0, 1024, 476} { // the third run finds the end of the first pass
		short, stop := context.WithCancel(ctx)
		s := r.newSweeper(0)
		s.State = saved
		s.Rest = func(context.Context, time.Duration) error { stop(); return short.Err() }
		if n, err := s.Pass(short); n != want {
			t.Errorf("run %d: %d swept, %v", run, n, err)
		}
		stop()
		saved = s.State
	}
}

// unreadableStore is a store whose listing or extent headers cannot be read.
type unreadableStore struct {
	repair.SweepableStore
	listErr, ownerErr error
}

func (b unreadableStore) List(ctx context.Context, after blockstore.ID, fn func(blockstore.ID, uint32) bool) error {
	if err := b.SweepableStore.List(ctx, after, fn); err != nil {
		return err
	}
	return b.listErr
}

func (b unreadableStore) OwnerOf(ctx context.Context, id blockstore.ID) (blockstore.ExtentOwner, uint32, error) {
	if b.ownerErr != nil {
		return blockstore.ExtentOwner{}, 0, b.ownerErr
	}
	return b.SweepableStore.OwnerOf(ctx, id)
}

// If a part of the store, or the state, cannot be read, the pass returns an error and deletes nothing.
func TestSweepDeletesNothingAfterAnError(t *testing.T) {
	r := newRig(t, 1)
	ino := r.createFile("f", placement.Layout{Copies: 1})
	r.mustWrite(ino, 0, testBlocks(2, 1))
	r.settle()
	r.writeOrphanedExtent(ino, 512)
	r.endSession()

	errInjected := errors.New("passes")
	s := r.newSweeper(0)
	if _, err := s.Pass(ctx); err != nil {
		t.Fatal(err)
	}

	healthy := *s
	for what, spoil := range map[string]func(){
		"the listing ends early": func() {
			s.Store = unreadableStore{SweepableStore: healthy.Store, listErr: errInjected}
		},
		"an extent cannot be read": func() {
			s.Store = unreadableStore{SweepableStore: healthy.Store, ownerErr: errInjected}
		},
		"the state cannot be read": func() {
			s.Latest = func(context.Context) ([]uint64, *meta.MaintenanceQueryView, error) {
				return nil, nil, errInjected
			}
		},
	} {
		*s = healthy
		spoil()
		if n, err := s.Pass(ctx); n != 0 || !errors.Is(err, errInjected) || len(r.storedBlocks(0)) != 2 {
			t.Errorf("%s: %d swept, %d extents left, %v", what, n, len(r.storedBlocks(0)), err)
		}
	}

	*s = healthy
	if n, err := s.Pass(ctx); n != 1 || err != nil {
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
	s := r.newSweeper(0)
	s.Store = unreadableStore{SweepableStore: s.Store, ownerErr: errors.New("a header was read")}
	if n, err := s.Pass(ctx); n != 0 || err != nil {
		t.Errorf("%d swept, %v", n, err)
	}
}
