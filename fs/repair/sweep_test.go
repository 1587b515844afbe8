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

// run runs the pool until the returned function is called.
func (r *rig) run() (stop func()) {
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

func (r *rig) lose(id cluster.PeerID) {
	r.t.Helper()
	r.fact(state.SetMember{ID: id, Mask: state.SetState, State: cluster.Lost})
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range r.members {
		if r.members[i].ID == id {
			r.members[i].State = cluster.Lost
		}
	}
}

// endSession ends session 1 and continues in session 2, like a restart.
func (r *rig) endSession() {
	r.t.Helper()
	r.session++
	r.fact(state.OpenSession{Peer: r.ids[0], Incarnation: r.session})
	r.SetSession(r.session)
}

func (r *rig) sweeper(i int) *repair.OrphanSweeper {
	return &repair.OrphanSweeper{
		Store: r.stores[i],
		Latest: func(context.Context) ([]uint64, *meta.MaintenanceQueryView, error) {
			return []uint64{r.session}, r.image(), nil
		},
		Released: func(context.Context, uint64) error { return nil },
		Rest:     func(context.Context, time.Duration) error { return nil },
	}
}

// sweepAll runs the two passes on every store that an orphan needs.
func (r *rig) sweepAll() (n int) {
	r.t.Helper()
	for i := range r.stores {
		s := r.sweeper(i)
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

// stray writes an extent for a file without committing it.
func (r *rig) stray(ino meta.Ino, off int64) {
	r.t.Helper()
	if _, err := r.pool.Write(ctx, blocks(3, 77),
		blockstore.ExtentOwner{Ino: uint64(ino), Off: off, Session: r.session}, two); err != nil {
		r.t.Fatal(err)
	}
}

func TestExtentsOfADeadWriterAreSwept(t *testing.T) {
	r := newRig(t, 2)
	ino := r.file("f", two)
	data := blocks(6, 1)
	r.mustWrite(ino, 0, data)
	gone := r.do(meta.Create{Dir: meta.Root, Name: "gone", Type: meta.File}).Inode.Ino
	r.settle()

	r.stray(ino, 0)
	r.stray(ino, 512)
	r.stray(gone, 0)
	r.do(meta.Unlink{Dir: meta.Root, Name: "gone"})
	r.quiet()

	if n := r.sweepAll(); n != 0 {
		t.Fatalf("%d extents of a living session were swept, which may still commit them", n)
	}

	r.endSession()
	if n := r.sweepAll(); n != 6 {
		t.Fatalf("%d extents were swept", n)
	}
	r.exact(ino)
	r.same(ino, data)
}

// A peer that was cut off writes in its next session before the others know that session.
func TestSweepSparesNewSessions(t *testing.T) {
	r := newRig(t, 1)
	ino := r.file("f", placement.Layout{Copies: 1})
	r.session = 2
	r.stray(ino, 0)
	s := r.sweeper(0)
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
	ino := r.file("f", placement.Layout{Copies: 1})
	r.mustWrite(ino, 0, blocks(2, 1))
	r.settle()
	r.mustWrite(ino, 0, blocks(2, 2))
	r.endSession()
	if n := r.sweepAll(); n != 0 || len(r.held(0)) != 2 {
		t.Fatalf("%d swept, %d left", n, len(r.held(0)))
	}
}

// A file that is written all the time always has unsynced commits. Its orphaned extents are deleted all the same.
func TestSweepDeletesOrphansOfABusyFile(t *testing.T) {
	r := newRig(t, 1)
	ino := r.file("f", placement.Layout{Copies: 1})
	r.mustWrite(ino, 0, blocks(2, 1))
	r.settle()
	r.mustWrite(ino, 0, blocks(2, 2))
	r.stray(ino, 0)
	r.endSession()
	if n := r.sweepAll(); n != 1 || len(r.held(0)) != 2 {
		t.Fatalf("%d swept, %d left", n, len(r.held(0)))
	}
	r.same(ino, blocks(2, 2))
}

// An extent may be anywhere in its file: the offset in its note is only a hint.
func TestSweepSearchesTheWholeFile(t *testing.T) {
	r := newRig(t, 1)
	ino := r.file("f", placement.Layout{Copies: 1})
	pieces, err := r.pool.Write(ctx, blocks(2, 3), blockstore.ExtentOwner{Ino: uint64(ino), Off: 1 << 30, Session: 1},
		two)
	if err != nil {
		t.Fatal(err)
	}

	r.do(r.commit(ino, 0, pieces))
	r.settle()
	r.endSession()
	if n := r.sweepAll(); n != 0 {
		t.Fatal("a live extent was swept")
	}
	r.same(ino, blocks(2, 3))
}

// Many extents are checked in steps. Each step uses a newer state, and waits until that is released.
func TestSweepWorksInSteps(t *testing.T) {
	r := newRig(t, 1)
	ino := r.file("f", placement.Layout{Copies: 1, UnitBlocks: 1})
	r.mustWrite(ino, 0, blocks(1500, 1))
	r.settle()
	if _, err := r.pool.Write(ctx, blocks(1500, 2), blockstore.ExtentOwner{Ino: uint64(ino), Session: 1},
		placement.Layout{Copies: 1, UnitBlocks: 1}); err != nil {
		t.Fatal(err)
	}
	r.endSession()

	s := r.sweeper(0)
	if n, err := s.Pass(ctx); n != 0 || err != nil {
		t.Fatalf("%d swept in the first pass, %v", n, err)
	}

	rests := 0
	waits := 0
	s.Rest = func(context.Context, time.Duration) error { rests++; return nil }
	s.Released = func(_ context.Context, index uint64) error {
		waits++
		if index != r.now() {
			t.Errorf("waits for %d at %d", index, r.now())
		}
		return nil
	}
	if n, err := s.Pass(ctx); n != 1500 || err != nil || rests != 3 || waits == 0 {
		t.Fatalf("%d swept in %d steps, %d waits, %v", n, rests, waits, err)
	}
	r.exact(ino)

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
	note := blockstore.ExtentOwner{Ino: uint64(r.file("f", w)), Session: 1}
	if _, err := r.pool.Write(ctx, blocks(1500, 2), note, w); err != nil {
		t.Fatal(err)
	}
	r.endSession()

	var saved repair.SweepState
	for run, want := range []int{0, 0, 0, 1024, 476} { // the third run finds the end of the first pass
		short, stop := context.WithCancel(ctx)
		s := r.sweeper(0)
		s.State = saved
		s.Rest = func(context.Context, time.Duration) error { stop(); return short.Err() }
		if n, err := s.Pass(short); n != want {
			t.Errorf("run %d: %d swept, %v", run, n, err)
		}
		stop()
		saved = s.State
	}
}

// blind is a shelf that is partly unreadable.
type blind struct {
	repair.SweepableStore
	list, note error
}

func (b blind) List(ctx context.Context, after blockstore.ID, fn func(blockstore.ID, uint32) bool) error {
	if err := b.SweepableStore.List(ctx, after, fn); err != nil {
		return err
	}
	return b.list
}

func (b blind) OwnerOf(ctx context.Context, id blockstore.ID) (blockstore.ExtentOwner, uint32, error) {
	if b.note != nil {
		return blockstore.ExtentOwner{}, 0, b.note
	}
	return b.SweepableStore.OwnerOf(ctx, id)
}

// If a part of the store, or the state, cannot be read, the pass returns an error and deletes nothing.
func TestSweepDeletesNothingAfterAnError(t *testing.T) {
	r := newRig(t, 1)
	ino := r.file("f", placement.Layout{Copies: 1})
	r.mustWrite(ino, 0, blocks(2, 1))
	r.settle()
	r.stray(ino, 512)
	r.endSession()

	passes := errors.New("passes")
	s := r.sweeper(0)
	if _, err := s.Pass(ctx); err != nil {
		t.Fatal(err)
	}

	well := *s
	for what, spoil := range map[string]func(){
		"the listing ends early":   func() { s.Store = blind{SweepableStore: well.Store, list: passes} },
		"an extent cannot be read": func() { s.Store = blind{SweepableStore: well.Store, note: passes} },
		"the state cannot be read": func() {
			s.Latest = func(context.Context) ([]uint64, *meta.MaintenanceQueryView, error) { return nil, nil, passes }
		},
	} {
		*s = well
		spoil()
		if n, err := s.Pass(ctx); n != 0 || !errors.Is(err, passes) || len(r.held(0)) != 2 {
			t.Errorf("%s: %d swept, %d extents left, %v", what, n, len(r.held(0)), err)
		}
	}

	*s = well
	if n, err := s.Pass(ctx); n != 1 || err != nil {
		t.Errorf("%d swept, %v", n, err)
	}
	r.exact(ino)
}

// Each header costs a seek.
func TestSweepReadsNoHeadersOfCommittedExtents(t *testing.T) {
	r := newRig(t, 1)
	ino := r.file("f", placement.Layout{Copies: 1, UnitBlocks: 1})
	for i := range int64(repair.WalkStep/1000 + 1) {
		r.mustWrite(ino, i*1000*blockstore.Size, blocks(1000, 1))
	}
	r.endSession()
	s := r.sweeper(0)
	s.Store = blind{SweepableStore: s.Store, note: errors.New("a header was read")}
	if n, err := s.Pass(ctx); n != 0 || err != nil {
		t.Errorf("%d swept, %v", n, err)
	}
}
