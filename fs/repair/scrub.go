package repair

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/pool"
	"dfs/cluster/job"
	"dfs/fs/meta"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

const (
	scrubInterval     = 14 * 24 * time.Hour // duration and period of a scheduled pass
	scrubSharedMax    = 1 << 15             // maximum entries in Scrubber.sharedHealth
	scrubViewRecords  = 512                 // records per view
	scrubSaveInterval = 30 * time.Second    // how often the position is saved
	scrubStartWait    = time.Second         // retry delay while the peer is starting
	scrubIdleWait     = time.Minute         // how often to check whether a pass is due
)

// Scrubber reads every replica assigned to this peer, and reports corrupt and missing ones to the LocalReplicaRepairer.
// It iterates over the maps rather than the store, so it also finds replicas that the store has lost or misplaced.
//
// A scheduled pass starts every two weeks, and reads during the daily maintenance window. It is paced to take those two
// weeks, but reads at least 1 MiB/s. A fast pass, started by Start, reads 64 MiB/s per disk at any hour. Both yield to
// other I/O on a busy disk, and a scheduled pass catches up after the window. A pass resumes where it left off after a
// restart.
type Scrubber struct {
	Self       cluster.PeerID
	Store      blockstore.Mender
	Disks      ScrubDisks
	LatestView func(ctx context.Context) (*meta.StateView, error)
	// View returns the newest local state, which reflects every deletion that this peer has carried out.
	View        func() (*meta.StateView, error)
	OnMissing   func(id blockstore.ID, ino meta.Ino) // called for an extent with missing blocks
	OnRotten    func(id blockstore.ID, ino meta.Ino) // called for an extent with corrupt blocks
	StoredBytes func() int64                         // size of the local store
	Window      *job.DailyMaintenanceWindow

	// VerifyMetadata is called at the start of a pass to verify the peer's data other than blocks. An error interrupts
	// the pass.
	VerifyMetadata func(ctx context.Context) error
	// OnPassEnd is called at the end of a pass, while the disks are still spinning. It may be nil.
	OnPassEnd func(ctx context.Context)

	Load func() (ScrubState, error) // returns the last saved state, or the zero value
	Save func(ScrubState) error

	Log   *slog.Logger                         // nil discards
	Now   func() time.Time                     // nil: time.Now
	After func(time.Duration) <-chan time.Time // nil: time.After

	mu             sync.Mutex
	state          ScrubState
	wake           chan struct{}
	requestSignal  chan struct{} // closed and replaced by Start and Pause
	rate           job.RateLimiter
	lastOtherCheck time.Time // see NoteOtherCheck

	// sharedHealth caches the results for shared extents, until the pass ends or Start or Pause is called. Only Run
	// uses it.
	sharedHealth map[blockstore.ID]blockstore.ExtentHealth
}

// ScrubState is the progress of a scrub. It is persisted across restarts.
type ScrubState struct {
	Running   bool                  `json:"running"`
	Fast      bool                  `json:"fast"`
	Paused    bool                  `json:"paused"`
	Cursor    meta.ExtentScanCursor `json:"at"`
	Began     time.Time             `json:"began"`          // start of the current or last pass
	Ended     time.Time             `json:"ended,omitzero"` // end of the last complete pass
	BytesRead int64                 `json:"looked"`         // bytes read in this pass
	Total     int64                 `json:"total"`          // bytes in the store when the pass began
	Extents   uint64                `json:"extents"`        // extents read in this pass
	Found     uint64                `json:"found"`          // bad replicas found in this pass
	Passes    uint64                `json:"passes"`         // completed passes
	FoundEver uint64                `json:"ever"`           // bad replicas found in all passes

	deferredBytes int64 // bytes to catch up outside the window, because disks were busy
}

// State returns the current progress.
func (s *Scrubber) State() ScrubState {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.initLocked()
	return s.state
}

// Start begins a fast pass now. A running or paused pass continues as a fast one.
func (s *Scrubber) Start() {
	s.updateState(func(st *ScrubState) {
		if !st.Running {
			s.beginLocked()
		}
		st.Fast = true
		st.Paused = false
	})
}

// Pause suspends the scrub at its current position until Start is called.
func (s *Scrubber) Pause() { s.updateState(func(st *ScrubState) { st.Paused = true }) }

func (s *Scrubber) updateState(fn func(*ScrubState)) {
	s.mu.Lock()
	s.initLocked()
	fn(&s.state)
	clock.Wake(s.wake)
	close(s.requestSignal)
	s.requestSignal = make(chan struct{})
	s.rate = job.RateLimiter{}
	s.mu.Unlock()
	s.save()
}

func (s *Scrubber) initLocked() {
	if s.wake != nil {
		return
	}
	s.wake = make(chan struct{}, 1)
	s.requestSignal = make(chan struct{})
	if s.Now == nil {
		s.Now = time.Now
	}
	if s.After == nil {
		s.After = time.After
	}
	s.Log = cmp.Or(s.Log, slog.New(slog.DiscardHandler))

	st, err := s.Load()
	if err != nil {
		s.Log.Warn("scrub: cannot load the position; starting over", "err", err)
	}
	s.state = st
}

func (s *Scrubber) beginLocked() {
	st := &s.state
	st.Running = true
	st.Fast = false
	st.Cursor = meta.ExtentScanCursor{}
	st.Began = s.Now()
	st.BytesRead = 0
	st.Extents = 0
	st.Found = 0
	st.Total = s.StoredBytes()
}

// save persists the state. A failure is logged, and does not stop the scrub.
func (s *Scrubber) save() {
	if err := s.Save(s.State()); err != nil {
		s.Log.Warn("scrub: cannot save the position", "err", err)
	}
}

// Run scrubs until ctx ends.
func (s *Scrubber) Run(ctx context.Context) error {
	s.mu.Lock()
	s.initLocked()
	s.mu.Unlock()

	for ctx.Err() == nil {
		if s.beginIfDue() {
			err := s.continuePass(ctx)
			switch {
			case err == nil || ctx.Err() != nil:
			case fault.KindOf(err) == fault.Busy: // the peer is starting
				s.wait(ctx, scrubStartWait)
			default:
				s.Log.Warn("scrub: interrupted, continues in a minute", "err", err)
				s.wait(ctx, scrubIdleWait)
			}
			continue
		}
		s.wait(ctx, min(scrubIdleWait, s.Window.Next().Sub(s.Window.Now())))
	}

	s.save()
	return nil
}

// beginIfDue starts a pass if one is due, and reports whether a pass can run now.
func (s *Scrubber) beginIfDue() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := &s.state
	if s.mustWait(*st) {
		return false
	}
	if now := s.Now(); !st.Running && (now.Sub(st.Began) >= scrubInterval || clock.IsFarAhead(st.Began, now)) {
		s.beginLocked()
	}
	return st.Running
}

// wait sleeps for d, or until Start or Pause is called or ctx is cancelled.
func (s *Scrubber) wait(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-s.wake:
		clear(s.sharedHealth)
	case <-s.After(d):
	}
}

// continuePass continues the current pass until it is done, has to wait, or fails.
func (s *Scrubber) continuePass(ctx context.Context) error {
	if s.State().Cursor == (meta.ExtentScanCursor{}) && s.VerifyMetadata != nil {
		if err := s.VerifyMetadata(ctx); err != nil {
			return err
		}
	}

	lastSave := s.Now()
	for {
		done, err := s.step(ctx)
		if err != nil {
			return err
		}
		st := s.State()
		if done {
			if s.OnPassEnd != nil {
				s.OnPassEnd(ctx)
			}
			s.finishPass(st)
			return nil
		}

		if s.mustWait(st) || ctx.Err() != nil {
			s.save()
			return ctx.Err()
		}
		if s.Now().Sub(lastSave) >= scrubSaveInterval {
			s.save()
			lastSave = s.Now()
		}
	}
}

func (s *Scrubber) finishPass(st ScrubState) {
	s.sharedHealth = nil
	s.mu.Lock()
	s.state.Running = false
	s.state.Fast = false
	s.state.Cursor = meta.ExtentScanCursor{}
	s.state.Ended = s.Now()
	s.state.deferredBytes = 0
	s.state.Passes++
	s.mu.Unlock()
	s.save()

	if st.Extents == 0 { // nothing to report, as on a peer that has just joined
		return
	}
	s.Log.Info("scrub: done", "extents", st.Extents, "bytes", st.BytesRead, "bad", st.Found,
		"took", s.Now().Sub(st.Began).Round(time.Second))
}

// step verifies the next page of replicas. done reports that it was the last page.
func (s *Scrubber) step(ctx context.Context) (done bool, err error) {
	v, err := s.LatestView(ctx)
	if err != nil {
		return false, err
	}
	list, next, done, err := v.Replicas(s.Self, s.State().Cursor, scrubViewRecords)
	list = slices.DeleteFunc(list, func(piece meta.InodeExtentPair) bool {
		if !pool.MayBeLogged(piece.Extent.Span.Extent) {
			return false
		}
		inLog, _ := v.AwaitsPeer(piece.Extent.Span.Extent, s.Self) // on error, check the store anyway
		return inLog
	})
	shared := sharedExtents(v, list)
	v.Close()
	if err != nil {
		return false, err
	}

	select {
	case <-s.wake:
		clear(s.sharedHealth)
	default:
	}

	var readers sync.WaitGroup
	defer readers.Wait()
	readCtx, stop := context.WithCancel(ctx)
	defer stop()
	reads := s.beginReads(readCtx, &readers, list)

	for i, entry := range list { // in order, so that the cursor never skips an unread extent
		id := entry.Extent.Span.Extent
		bad := false
		if r := reads[id]; r != nil {
			<-r.finished
			if !r.succeeded {
				return false, r.err
			}
			bad = len(missingOrBadBlocks([]meta.InodeExtentPair{entry}, r.health)) > 0
			if shared[id] {
				s.cacheHealth(id, r.health)
			}
		}

		if bad {
			health := reads[id].health
			bad = !s.wasFreed(entry, health)
			report := s.OnMissing
			if len(health.Bad) > 0 {
				report = s.OnRotten
			}
			report(id, entry.Ino) // even if the file no longer uses it, a snapshot may
		}

		s.mu.Lock()
		s.state.Extents++
		s.state.BytesRead += entry.Extent.Span.Bytes()
		if bad {
			s.state.Found++
			s.state.FoundEver++
		}
		if i+1 == len(list) || list[i+1].Place() != entry.Place() { // off-site shards of a stripe share a cursor
			s.state.Cursor = entry.Place()
		}
		s.mu.Unlock()
	}

	readers.Wait() // includes their final throttling delay
	if ctx.Err() != nil {
		return false, ctx.Err()
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.state.Cursor = next
	return done, nil
}

// wasFreed reports whether the piece's bad blocks were freed or moved off this peer after the page was listed.
func (s *Scrubber) wasFreed(piece meta.InodeExtentPair, found blockstore.ExtentHealth) bool {
	v, err := s.View()
	if err != nil {
		return false
	}
	defer v.Close()
	current, err := refreshPieces(v, []meta.InodeExtentPair{piece})
	elsewhere := func(piece meta.InodeExtentPair) bool { return !slices.Contains(piece.Extent.Location.Peers, s.Self) }
	return err == nil && len(missingOrBadBlocks(slices.DeleteFunc(current, elsewhere), found)) == 0
}

// sharedExtents reports which extents in list are shared between files, as in packs, clones and snapshots. Errors are
// ignored, because they only cause repeated reads.
func sharedExtents(v *meta.StateView, list []meta.InodeExtentPair) map[blockstore.ID]bool {
	shared := map[blockstore.ID]bool{}
	for _, piece := range list {
		id := piece.Extent.Span.Extent
		if _, known := shared[id]; !known {
			counts, _ := v.Shared(id)
			shared[id] = len(counts) > 0
		}
	}
	return shared
}

// cacheHealth remembers the result for a shared extent, so that it is not read again for each file.
func (s *Scrubber) cacheHealth(id blockstore.ID, health blockstore.ExtentHealth) {
	if s.sharedHealth == nil || len(s.sharedHealth) == scrubSharedMax {
		s.sharedHealth = map[blockstore.ID]blockstore.ExtentHealth{}
	}
	s.sharedHealth[id] = health
}
