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
	scrubInterval     = 14 * 24 * time.Hour // length of a normal pass
	scrubSharedMax    = 1 << 15             // shared extents that a pass remembers
	scrubViewRecords  = 512                 // records per view
	scrubSaveInterval = 30 * time.Second    // time between two saves of the position
	scrubStartWait    = time.Second         // wait while the peer is starting
	scrubIdleWait     = time.Minute         // time between two checks of whether a pass is due
)

// Scrubber slowly reads every replica that this peer should hold according to the state, and reports rotten and missing
// ones to the LocalReplicaRepairer. It walks over the map, not over the store. So it also finds replicas that the store
// has forgotten or has in the wrong place.
//
// A normal pass reads only in the daily bursts. It takes two weeks, or less if the store is so small that 1 MiB a
// second is faster. The next one begins two weeks after its beginning. A requested pass reads 64 MiB a second for
// each disk, at any hour. Both give way on a disk that is in use, and a normal pass makes up for that after the burst.
// After a restart the pass continues at its position.
type Scrubber struct {
	Self       cluster.PeerID
	Store      blockstore.Mender
	Disks      ScrubDisks
	LatestView func(ctx context.Context) (*meta.StateView, error)
	// this peer's newest state, which has all deletes that it has carried out
	View        func() (*meta.StateView, error)
	OnMissing   func(id blockstore.ID, ino meta.Ino) // for an extent that lacks blocks
	OnRotten    func(id blockstore.ID, ino meta.Ino) // for one with rotten blocks
	StoredBytes func() int64                         // number of bytes in the store
	Window      *job.DailyMaintenanceWindow

	// Index is called at the beginning of a pass. It verifies the peer's data outside the blocks. An error ends the
	// pass.
	VerifyMetadata func(ctx context.Context) error
	// Finish is the last step of a pass, while the disks are still awake. It may be nil.
	OnPassEnd func(ctx context.Context)

	Load func() (ScrubState, error) // returns the last saved state, or the zero value
	Save func(ScrubState) error

	Log   *slog.Logger                         // nil discards
	Now   func() time.Time                     // nil: time.Now
	After func(time.Duration) <-chan time.Time // nil: time.After

	mu             sync.Mutex
	state          ScrubState
	wake           chan struct{}
	requestSignal  chan struct{} // closed and replaced by a request
	rate           job.RateLimiter
	lastOtherCheck time.Time // see NoteOtherCheck

	// used only by Run
	// shared extents that this pass has read since the last request
	sharedHealth map[blockstore.ID]blockstore.ExtentHealth
}

// ScrubState is the position of a scrub. It survives restarts.
type ScrubState struct {
	Running   bool                  `json:"running"`
	Fast      bool                  `json:"fast"`
	Paused    bool                  `json:"paused"`
	Cursor    meta.ExtentScanCursor `json:"at"`
	Began     time.Time             `json:"began"`          // beginning of this pass, or of the last one
	Ended     time.Time             `json:"ended,omitzero"` // end of the last complete pass
	BytesRead int64                 `json:"looked"`         // bytes read in this pass
	Total     int64                 `json:"total"`          // bytes in the store when the pass began
	Extents   uint64                `json:"extents"`        // extents read in this pass
	Found     uint64                `json:"found"`          // bad replicas found in this pass
	Passes    uint64                `json:"passes"`         // number of complete passes ever
	FoundEver uint64                `json:"ever"`           // bad replicas found ever

	deferredBytes int64 // bytes that bursts have not read because the disks were in use
}

// State returns the current position.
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

// Pause stops the scrub until Start. The position stays.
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
		s.Log.Warn("scrub: cannot load the position; beginning anew", "err", err)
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

// save saves the state. A failure is logged, and does not stop the scrub.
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

// beginIfDue reports whether there is work to do. It begins a pass if one is due.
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

// wait returns after d, after a request, or when ctx ends.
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

	if st.Extents == 0 { // no news, and on a new peer it would follow the command to join
		return
	}
	s.Log.Info("scrub: done", "extents", st.Extents, "bytes", st.BytesRead, "bad", st.Found,
		"took", s.Now().Sub(st.Began).Round(time.Second))
}

// step checks the next replicas of one view.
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
		inLog, _ := v.AwaitsPeer(piece.Extent.Span.Extent, s.Self) // after an error the store is asked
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

	for i, entry := range list { // in order, so that the position never passes an extent that was not read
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
			report(id, entry.Ino) // even if it has left its file: a snapshot may have it now
		}

		s.mu.Lock()
		s.state.Extents++
		s.state.BytesRead += entry.Extent.Span.Bytes()
		if bad {
			s.state.Found++
			s.state.FoundEver++
		}
		if i+1 == len(list) || list[i+1].Place() != entry.Place() { // the shards of a far copy have one place
			s.state.Cursor = entry.Place()
		}
		s.mu.Unlock()
	}

	readers.Wait() // for their last pauses
	if ctx.Err() != nil {
		return false, ctx.Err()
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.state.Cursor = next
	return done, nil
}

// wasFreed reports whether the blocks that a read has missed of a piece have left its file or this peer meanwhile.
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

// sharedExtents returns the extents of list that several files may name: those of packs, clones and snapshots. After an
// error, an extent is only read more often.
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

// cacheHealth keeps the condition of a shared extent for the other files that name it.
func (s *Scrubber) cacheHealth(id blockstore.ID, health blockstore.ExtentHealth) {
	if s.sharedHealth == nil || len(s.sharedHealth) == scrubSharedMax {
		s.sharedHealth = map[blockstore.ID]blockstore.ExtentHealth{}
	}
	s.sharedHealth[id] = health
}
