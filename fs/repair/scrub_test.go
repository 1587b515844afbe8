package repair_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/cluster/job"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/clock"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

// scrubFixture is the first peer of a rig with a Scrubber.
type scrubFixture struct {
	*repair.Scrubber
	mu         sync.Mutex
	found      []blockstore.ID
	savedState repair.ScrubState
	indexErr   error
}

func newScrubFixture(r *repairRig, savedState repair.ScrubState) *scrubFixture {
	scrub := &scrubFixture{savedState: savedState}
	scrub.Scrubber = &repair.Scrubber{
		Self:           r.ids[0],
		Store:          r.stores[0],
		StoredBytes:    func() int64 { return r.stores[0].Usage().Live },
		Disks:          idleDisk{},
		Window:         &job.DailyMaintenanceWindow{Hours: clock.DailyWindow{Length: clock.Day}, Now: time.Now},
		LatestView:     func(context.Context) (*meta.StateView, error) { return r.newestView() },
		View:           r.newestView,
		OnMissing:      scrub.noteFound,
		OnRotten:       scrub.noteFound,
		VerifyMetadata: func(context.Context) error { return scrub.indexErr },
		Load:           func() (repair.ScrubState, error) { return scrub.savedState, nil },
		Save: func(s repair.ScrubState) error {
			scrub.mu.Lock()
			defer scrub.mu.Unlock()
			scrub.savedState = s
			return nil
		},
	}
	return scrub
}

func (s *scrubFixture) noteFound(id blockstore.ID, _ meta.Ino) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.found = append(s.found, id)
}

func (s *scrubFixture) lastSavedState() repair.ScrubState {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.savedState
}

func (s *scrubFixture) suspects() []blockstore.ID {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.found)
}

// runDuring runs fn while the scrubber runs.
func (s *scrubFixture) runDuring(fn func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { s.Run(ctx) })
	fn()
	cancel()
	wg.Wait()
}

// A requested pass finds every rotten and missing replica, and reports no others.
func TestScrubFindsAllRottenAndMissingReplicas(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r := newRig(t, 2)
		ino := r.createFile("f", placement.Layout{Copies: 2, UnitBlocks: 4})
		r.mustWrite(ino, 0, testBlocks(400, 1))
		other := r.createFile("g", placement.Layout{Copies: 1})
		r.mustWrite(other, 0, testBlocks(16, 2))

		var want []blockstore.ID
		for i, e := range r.extents(ino) {
			switch {
			case i%7 == 0:
				r.stores[0].Rot(e.Span.Extent, e.Span.First+uint32(i)%4)
				want = append(want, e.Span.Extent)
			case i%7 == 3:
				r.stores[0].Lose(e.Span.Extent)
				want = append(want, e.Span.Extent)
			case i%7 == 5:
				r.stores[1].Rot(e.Span.Extent, e.Span.First) // on another peer
			}
		}

		scrub := newScrubFixture(r, repair.ScrubState{Began: time.Now()})
		scrub.runDuring(func() {
			time.Sleep(time.Hour)
			if st := scrub.State(); st.Running || st.Passes != 0 {
				t.Errorf("the pass began too early: %+v", st)
			}
			scrub.Start()
			time.Sleep(time.Minute)
		})

		got := scrub.suspects()
		slices.SortFunc(got, func(a, b blockstore.ID) int { return slices.Compare(a[:], b[:]) })
		slices.SortFunc(want, func(a, b blockstore.ID) int { return slices.Compare(a[:], b[:]) })
		if !slices.Equal(got, want) {
			t.Fatalf("found %d, want %d", len(got), len(want))
		}
		if st := scrub.lastSavedState(); st.Passes != 1 || st.Found != uint64(len(want)) ||
			st.BytesRead < 400*512 || st.Running || st.Ended.IsZero() {
			t.Fatalf("%+v", st)
		}
	})
}

// A scheduled pass starts every two weeks and reads at least 1 MiB/s. It can be paused, and resumes after a restart.
func TestScheduledScrubPausesResumesAndRepeats(t *testing.T) {
	clocktest.RunFor(t, 30*clock.Day, func(t *testing.T) {
		r := newRig(t, 1)
		ino := r.createFile("f", placement.Layout{Copies: 1, UnitBlocks: 64})
		const totalBlocks = 20 << 11 // 20 MiB
		r.mustWrite(ino, 0, testBlocks(totalBlocks, 1))
		scrub := newScrubFixture(r, repair.ScrubState{})
		var halfway repair.ScrubState

		scrub.runDuring(func() {
			time.Sleep(10 * time.Second)
			halfway = scrub.State()
			scrub.Pause()
			time.Sleep(time.Hour)
			if st := scrub.State(); st.BytesRead > halfway.BytesRead+64*512 || !st.Paused || !st.Running {
				t.Errorf("paused: %+v", st)
			}
		})
		if halfway.BytesRead < 8<<20 || halfway.BytesRead > 12<<20 {
			t.Errorf("%d bytes in 10 s", halfway.BytesRead)
		}

		scrub = newScrubFixture(r, scrub.lastSavedState())
		scrub.runDuring(func() {
			time.Sleep(time.Hour)
			if st := scrub.State(); !st.Paused || st.Passes != 0 {
				t.Errorf("paused over a restart: %+v", st)
			}

			scrub.Start()
			time.Sleep(time.Minute)
			if st := scrub.State(); st.Passes != 1 || st.BytesRead != totalBlocks*512 {
				t.Errorf("continued: %+v", st)
			}

			time.Sleep(15 * 24 * time.Hour)
			if st := scrub.State(); st.Passes != 2 {
				t.Errorf("two weeks later: %+v", st)
			}
		})
	})
}

// A pass stops if the peer's own metadata is corrupt, because it cannot trust the maps.
func TestScrubStopsAtRottenMaps(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r := newRig(t, 1)
		r.mustWrite(r.createFile("f", placement.Layout{Copies: 1}), 0, testBlocks(4, 1))
		scrub := newScrubFixture(r, repair.ScrubState{})
		scrub.indexErr = fault.New("verify", fault.Corrupt, "")
		scrub.runDuring(func() { time.Sleep(time.Hour) })
		if st := scrub.lastSavedState(); st.Extents != 0 || st.Passes != 0 {
			t.Fatalf("%+v", st)
		}
	})
}

// readCountingStore counts how often each extent is read.
type readCountingStore struct {
	blockstore.Mender
	reads map[blockstore.ID]int
}

func (c readCountingStore) Examine(ctx context.Context, id blockstore.ID) (blockstore.ExtentHealth, error) {
	c.reads[id]++
	return c.Mender.Examine(ctx, id)
}

// An extent is read once, however many records of a fragmented file refer to it.
func TestScrubReadsAFragmentedExtentOnce(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r := newRig(t, 1)
		ino := r.createFile("f", placement.Layout{Copies: 1})
		r.mustWrite(ino, 0, testBlocks(128, 1))
		for i := range 20 {
			r.mustWrite(ino, int64(6*i+1)*blockstore.Size, testBlocks(1, 2))
		}

		scrub := newScrubFixture(r, repair.ScrubState{})
		store := readCountingStore{r.stores[0], map[blockstore.ID]int{}}
		scrub.Store = store
		scrub.runDuring(func() {
			scrub.Start()
			synctest.Wait()
			time.Sleep(time.Minute)
		})

		if st := scrub.State(); st.Passes != 1 || st.Extents != 41 {
			t.Fatalf("%+v", st)
		}
		for id, n := range store.reads {
			if n != 1 {
				t.Errorf("extent %v was read %d times", id, n)
			}
		}
		if len(store.reads) != 21 {
			t.Errorf("%d extents were read", len(store.reads))
		}
	})
}

func TestScrubCountsNoExtentThatIsFreedMeanwhile(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r := newRig(t, 1)
		ino := r.createFile("f", placement.Layout{Copies: 1, UnitBlocks: 16})
		r.mustWrite(ino, 0, testBlocks(48, 1))
		old := r.extents(ino)

		scrub := newScrubFixture(r, repair.ScrubState{})
		scrub.LatestView = func(context.Context) (*meta.StateView, error) {
			v, err := r.newestView()
			r.mustWrite(ino, 0, testBlocks(24, 2)) // the first extent, and half of the second
			half := blockstore.Span{Extent: old[1].Span.Extent, Count: 8}
			if err := r.stores[0].Delete(ctx, old[0].Span, half, old[2].Span); err != nil {
				t.Error(err)
			}
			return v, err
		}

		scrub.runDuring(func() { time.Sleep(time.Hour) })
		if st := scrub.lastSavedState(); st.Passes != 1 || st.Found != 1 || st.FoundEver != 1 {
			t.Errorf("only the third extent is missing: %+v", st)
		}
	})
}
