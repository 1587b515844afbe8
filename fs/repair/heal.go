package repair

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/caps"
	"dfs/net/clock"
	"dfs/net/cluster"
)

// Limits of the suspect table. Additional suspects go to the suspectOverflow.
var (
	suspectsMax = caps.New("suspects", 8192, 4)
	// Suspects that stay bad may fill only part of the table, which leaves space for new reports.
	unhealedMax = caps.New("unhealed suspects", 4096, 2)
)

const (
	// rottenTriesMax is how many tries a corrupt suspect stays in the table for, so that LostBlocks can report on it.
	rottenTriesMax = 6
	healBatch      = 64               // suspects checked per view
	healRetryFirst = time.Second      // initial retry delay; doubles with each failure
	healRetryMax   = 10 * time.Minute // maximum retry delay
	walkInterval   = 10 * time.Second // minimum time between full scans for the files of suspects
)

// HealableStore is the part of the local store that a LocalReplicaRepairer uses.
type HealableStore interface {
	blockstore.Store
	blockstore.Mender
	Live(context.Context, blockstore.ID) (blockset.Set, error)
}

// LocalReplicaRepairer heals the replicas in the local store by fetching corrupt and missing blocks from other holders.
// A reported extent is only a suspect: the repairer verifies it, and heals it only if the newest state assigns it to
// this peer.
//
// Extents are immutable, so healing needs no op and touches no other replica. A failed attempt never destroys an intact
// block.
//
// If the store is full or read-only, the repairer retires the replica instead. It verifies that the data can be read
// from other peers, and removes this peer from the holders, after which the leader creates a new replica elsewhere. A
// shard is rebuilt directly on another peer.
type LocalReplicaRepairer struct {
	Self    cluster.PeerID
	Store   HealableStore
	Members func() cluster.View

	// LatestView returns a view that is at least as new as the call.
	LatestView func(ctx context.Context) (*meta.StateView, error)
	// Read reads blocks from other replicas without decrypting them; see pool.ReadStored.
	Read    func(ctx context.Context, s blockstore.Span, l placement.ExtentLocation, p []byte) error
	Propose func(context.Context, meta.Op) (meta.Result, error)
	// IntactBlocks is PeerStores.IntactBlocks.
	IntactBlocks func(context.Context, cluster.PeerID, blockstore.ID) (blockset.Set, error)
	// MoveShard rebuilds a shard on another peer, see Repairer.MoveShard.
	MoveShard func(context.Context, extent.Extent) error
	// ExistsElsewhere and RequestSurvey come from MissingReplicaDetector, which takes over after a large loss if other
	// peers have the extents. Both may be nil.
	ExistsElsewhere func(context.Context, extent.Extent) bool
	RequestSurvey   func()

	Log   *slog.Logger                         // nil discards
	Now   func() time.Time                     // nil: time.Now
	After func(time.Duration) <-chan time.Time // nil: time.After
	// OnEvent is called once each when a replica is found bad, is healed, or turns out to have lost blocks. For
	// suspects in the overflow it is called only for newly found corruption. It may be nil.
	OnEvent func(BadReplicaEvent)

	viewMu   sync.Mutex // serializes reads of a shared view; never held with mu
	mu       sync.Mutex
	suspects map[blockstore.ID]*suspectExtent
	overflow suspectOverflow
	stats    HealStats
	wake     chan struct{}
	lastWalk time.Time // when findFiles last scanned all maps

	fullUntil time.Time // see fullDuration
}

// suspectExtent is an extent that may be bad in this store.
type suspectExtent struct {
	id                          blockstore.ID
	ino                         meta.Ino               // its file; 0 if unknown
	foundByWalk                 bool                   // ino was found by a scan of all maps
	filePieces                  []meta.InodeExtentPair // its pieces in the file locatedIn, on any peers
	locatedIn                   meta.Ino
	inRecount                   bool         // owned by a recount, not by the table
	countedBefore               bool         // already counted as bad before that recount
	lastBadBlocks               blockset.Set // bad blocks at the last try; nil after a new report
	mayBeRotten                 bool         // may be corrupt, not just missing
	nextTryAt                   time.Time
	tries                       int
	knownMissing                bool            // reported as missing from the store's index
	reportedState               BadReplicaState // "" until the first event
	damageEvents                []BadReplicaEvent
	lostBlocks                  blockset.Set // the blocks of damageEvents
	lossLastSeen, lossFirstSeen time.Time    // when exactly these lostBlocks were last and first seen
	// unreadableBytes is this peer's share of the bytes that no peer could serve at the last try.
	unreadableBytes     int64
	estimatedUnreadable int64 // stands in for unreadableBytes until the first try
}

// healOutcome is the result of one check of a suspect.
type healOutcome int

const (
	outcomeDismissed healOutcome = iota // the replica is intact, or no longer needed
	outcomeHealed
	outcomeRetired
	outcomeRetryLater  // a temporary failure
	outcomeDamaged     // some blocks have no intact replica at present
	outcomeFileUnknown // the extent's file has not been found yet
)

// Suspect queues an extent for a check. ino is its file, or 0 if unknown. It never blocks.
func (rep *LocalReplicaRepairer) Suspect(id blockstore.ID, ino meta.Ino) {
	rep.addSuspect(&suspectExtent{id: id, ino: ino})
}

// SuspectRotten is like Suspect, for an extent in which a local read has found corruption. The extent counts as bad in
// Stats immediately.
func (rep *LocalReplicaRepairer) SuspectRotten(id blockstore.ID, ino meta.Ino) {
	rep.addSuspect(&suspectExtent{id: id, ino: ino, mayBeRotten: true})
}

// SuspectMissing is like Suspect, for a piece that is neither in the store's index nor known to be on another peer. The
// piece counts as bad in Stats immediately.
func (rep *LocalReplicaRepairer) SuspectMissing(piece meta.InodeExtentPair) {
	s := newSuspect(piece)
	s.knownMissing = true
	if piece.Ino != meta.Striped {
		holders := piece.Extent.Holders()
		livingHolders := slices.DeleteFunc(LivingPeers(rep.Members()),
			func(id cluster.PeerID) bool { return !slices.Contains(holders, id) })
		s.estimatedUnreadable = piece.Extent.Span.Bytes() / int64(max(1, len(livingHolders)))
	}
	rep.addSuspect(s)
}

// IsSuspect reports whether an extent is waiting to be checked or healed. It may return false for an extent that is
// missing from the store's index.
func (rep *LocalReplicaRepairer) IsSuspect(id blockstore.ID) bool {
	rep.mu.Lock()
	defer rep.mu.Unlock()
	return rep.suspects[id] != nil || rep.overflow.marks.needsRead(id)
}

// RottenBlocks returns the blocks of a corrupt extent that were bad at the last try, or nil if the extent has been
// reported again since.
func (rep *LocalReplicaRepairer) RottenBlocks(id blockstore.ID) blockset.Set {
	rep.mu.Lock()
	defer rep.mu.Unlock()
	if s := rep.suspects[id]; s != nil && s.mayBeRotten {
		return s.lastBadBlocks
	}
	return nil
}

// LostBlocks returns the blocks of an extent that were bad on all holders in two tries at least minGap apart.
func (rep *LocalReplicaRepairer) LostBlocks(id blockstore.ID, minGap time.Duration) blockset.Set {
	rep.mu.Lock()
	defer rep.mu.Unlock()
	if s := rep.suspects[id]; s != nil && s.lossLastSeen.Sub(s.lossFirstSeen) >= minGap {
		return s.lostBlocks
	}
	return nil
}

func (rep *LocalReplicaRepairer) addSuspect(s *suspectExtent) {
	rep.mu.Lock()
	defer rep.mu.Unlock()
	rep.initLocked()
	if known := rep.suspects[s.id]; known != nil {
		known.mayBeRotten = known.mayBeRotten || s.mayBeRotten
		if !s.knownMissing {
			known.lastBadBlocks = nil
		}
		return
	}

	n := len(rep.suspects)

	// A lost disk yields millions of missing extents, which must not crowd other reports out of the table.
	if suspectsMax.Full(n) || (s.knownMissing && (unhealedMax.Full(n) || rep.overflow.marks.isCounted(s.id))) {
		rep.moveToOverflowLocked(s)
		return
	}

	s.nextTryAt = rep.now()
	rep.suspects[s.id] = s
	clock.Wake(rep.wake)
}

// Retry retries all suspects immediately. Call it when a peer that may have their blocks comes back.
func (rep *LocalReplicaRepairer) Retry() {
	rep.mu.Lock()
	defer rep.mu.Unlock()
	rep.initLocked()
	for _, s := range rep.suspects {
		s.nextTryAt = rep.now()
	}
	rep.overflow.needsRecount = rep.overflow.marks != nil
	rep.fullUntil = time.Time{}
	clock.Wake(rep.wake)
}

func (rep *LocalReplicaRepairer) initLocked() {
	if rep.wake == nil {
		rep.wake = make(chan struct{}, 1)
		rep.suspects = map[blockstore.ID]*suspectExtent{}
	}
}

func (rep *LocalReplicaRepairer) now() time.Time {
	if rep.Now == nil {
		return time.Now()
	}
	return rep.Now()
}

// Stats returns the current counts.
func (rep *LocalReplicaRepairer) Stats() HealStats {
	rep.mu.Lock()
	defer rep.mu.Unlock()
	c := rep.stats
	sum := rep.overflow.count
	for _, s := range rep.suspects {
		if !rep.overflow.marks.has(s.id, s.markKind()) {
			sum.add(s)
		}
	}
	c.Waiting = sum.waiting
	c.Damaged = sum.damaged
	c.UnreadableBytes = sum.unreadableBytes
	return c
}

// Pending returns the number of suspects that are unchecked, or that a retry may still heal.
func (rep *LocalReplicaRepairer) Pending() (n int) {
	rep.mu.Lock()
	defer rep.mu.Unlock()
	overflow := &rep.overflow
	n = overflow.count.waiting - overflow.count.damaged
	if (overflow.marks != nil && overflow.needsRecount) || (overflow.recount != nil && overflow.recount.followsChange) {
		n = max(n, 1) // the overflow may hold unchecked reports, which it does not count
	}
	for _, s := range rep.suspects {
		if len(s.damageEvents) == 0 {
			n++
		}
	}
	return n
}

// Run heals suspects until ctx is cancelled.
func (rep *LocalReplicaRepairer) Run(ctx context.Context) error {
	rep.mu.Lock()
	rep.initLocked()
	rep.mu.Unlock()

	after := rep.After
	if after == nil {
		after = time.After
	}

	for ctx.Err() == nil {
		list, wait := rep.dueSuspects()
		if len(list) > 0 {
			if err := rep.healSuspects(ctx, list, rep.recordOutcome); err != nil {
				for _, s := range list {
					rep.recordOutcome(s, outcomeRetryLater, err)
				}
			}
		}

		if pass, recountWait := rep.recountDue(); pass != nil {
			rep.advanceRecount(ctx, pass)
		} else if len(list) == 0 {
			select {
			case <-ctx.Done():
			case <-rep.wake:
			case <-after(min(wait, recountWait)):
			}
		}
	}
	return nil
}

// dueSuspects returns up to one batch of due suspects, and the time until the next one is due. New reports and corrupt
// extents have priority for half of the batch, because after a large loss thousands of missing extents are always due.
func (rep *LocalReplicaRepairer) dueSuspects() (list []*suspectExtent, wait time.Duration) {
	now := rep.now()
	rep.mu.Lock()
	defer rep.mu.Unlock()
	wait = time.Minute
	var urgent []*suspectExtent
	for _, s := range rep.suspects {
		if left := s.nextTryAt.Sub(now); left > 0 {
			wait = min(wait, left)
		} else if (s.mayBeRotten || (s.tries == 0 && !s.knownMissing)) && len(urgent) < healBatch/2 {
			urgent = append(urgent, s)
		} else if len(list) < healBatch {
			list = append(list, s)
		}
	}
	return append(urgent, list[:min(len(list), healBatch-len(urgent))]...), wait
}

// healSuspects checks and heals a batch of suspects, and passes each outcome to record. If it returns an error, it has
// recorded nothing. Only Run's goroutine may call it.
func (rep *LocalReplicaRepairer) healSuspects(
	ctx context.Context, list []*suspectExtent, record func(*suspectExtent, healOutcome, error),
) error {
	healths := make([]blockstore.ExtentHealth, len(list))
	errs := make([]error, len(list))
	ForEach(len(list), func(i int) {
		healths[i], errs[i] = rep.examine(ctx, list[i])
		if errs[i] == nil {
			rep.recordHealth(list[i], healths[i])
		}
	})

	// Take the view after the reads, so that a replica that it lists cannot have been dropped before them.
	v, err := rep.LatestView(ctx)
	if err != nil {
		return err
	}
	defer v.Close()

	rep.findFiles(v, list, healths)
	if err := rep.locatePieces(v, list, healths); err != nil {
		return err
	}

	ForEach(len(list), func(i int) {
		outcome := outcomeRetryLater
		err := errs[i]
		if err == nil {
			outcome, err = rep.healSuspect(ctx, v, list[i], healths[i])
		}
		if ctx.Err() == nil {
			record(list[i], outcome, err)
		}
	})
	return nil
}

// examine reads and verifies a suspect. It skips the read if the extent was only missing and its disk is back.
func (rep *LocalReplicaRepairer) examine(ctx context.Context, s *suspectExtent) (blockstore.ExtentHealth, error) {
	rep.mu.Lock()
	lastBadBlocks := s.lastBadBlocks
	wasOnlyMissing := len(lastBadBlocks) > 0 && !s.mayBeRotten
	rep.mu.Unlock()
	if wasOnlyMissing {
		if live, err := rep.Store.Live(ctx, s.id); err == nil && len(lastBadBlocks.Minus(live)) == 0 {
			s.ino = noFile
			return blockstore.ExtentHealth{Live: live}, nil
		}
	}
	return rep.Store.Examine(ctx, s.id)
}

// recordHealth records the result of examine. A missing extent that the overflow already tracks is dismissed from the
// table, because every scrub reports all such extents again.
func (rep *LocalReplicaRepairer) recordHealth(s *suspectExtent, health blockstore.ExtentHealth) {
	rep.mu.Lock()
	defer rep.mu.Unlock()
	s.updateRotState(health)
	if s.inRecount || s.reportedState != "" {
		return
	}
	if marked := rep.overflow.marks; len(health.Live) == 0 && !s.mayBeRotten && marked.has(s.id, markMissing) {
		s.knownMissing = true
		s.ino = noFile
		rep.moveToOverflowLocked(s)
	} else if s.mayBeRotten && marked.has(s.id, markRotten) {
		s.reportedState = Rotten // suppresses a duplicate event
	}
}

// findFiles sets ino for suspects whose file is unknown. It uses the owner in the extent's header if there is one, and
// otherwise scans all maps once.
func (rep *LocalReplicaRepairer) findFiles(
	v *meta.StateView, list []*suspectExtent, healths []blockstore.ExtentHealth,
) {
	withoutFile := map[blockstore.ID]*suspectExtent{}
	for i, s := range list {
		if s.ino == 0 && healths[i].Noted {
			s.ino = meta.Ino(healths[i].Note.Ino)
		}
		if s.ino == 0 {
			withoutFile[s.id] = s
		}
	}

	now := rep.now()
	if len(withoutFile) == 0 || now.Sub(rep.lastWalk) < walkInterval {
		return
	}

	rep.mu.Lock()
	for id, s := range rep.suspects { // let the scan also serve earlier suspects without a file
		if s.ino == 0 && s.tries > 0 {
			withoutFile[id] = s
		}
	}
	rep.mu.Unlock()

	var pos meta.ExtentScanCursor
	for done := false; !done; {
		var found []meta.InodeExtentPair
		var err error
		if found, pos, done, err = v.Replicas(rep.Self, pos, WalkStep); err != nil {
			return
		}
		for _, piece := range found {
			s := withoutFile[piece.Extent.Span.Extent]
			if s == nil {
				continue
			}
			// Prefer the file with unshared pieces; there is at most one. Reference counts cover all the others.
			if shared, err := isShared(v, piece); s.ino == 0 || (err == nil && !shared) {
				s.ino = piece.Ino
				s.foundByWalk = true
			}
		}
	}

	rep.lastWalk = rep.now()
	for _, s := range withoutFile {
		if s.ino == 0 {
			s.ino = noFile
		}
	}
}

// noFile is the ino of a suspect that is unreferenced, or needs no more checks for another reason.
const noFile = meta.Ino(1<<64 - 1)

// recordOutcome removes a finished suspect from the table, or schedules its next try.
func (rep *LocalReplicaRepairer) recordOutcome(s *suspectExtent, outcome healOutcome, err error) {
	rep.mu.Lock()
	defer rep.mu.Unlock()
	if rep.countOutcomeLocked(outcome) {
		rep.overflow.needsRecount = rep.overflow.needsRecount || (s.ino != noFile && rep.overflow.marks.isCounted(s.id))
		delete(rep.suspects, s.id)
		return
	}

	wait := backOff(s.tries)
	if outcome == outcomeFileUnknown {
		wait = walkInterval
	}
	s.tries++
	s.nextTryAt = rep.now().Add(wait)
	if err != nil && rep.Log != nil {
		rep.Log.Debug("a replica is not healed yet", "extent", s.id, "tries", s.tries, "err", err)
	}

	// Move a suspect that stays bad to the overflow, to free its slot. Recounts keep trying to heal it.
	if (!s.mayBeRotten || s.tries > rottenTriesMax) && unhealedMax.Full(len(rep.suspects)-1) {
		delete(rep.suspects, s.id)
		rep.moveToOverflowLocked(s)
	}
}

// countOutcomeLocked adds an outcome to the statistics, and reports whether the suspect is finished.
func (rep *LocalReplicaRepairer) countOutcomeLocked(o healOutcome) bool {
	switch o {
	case outcomeHealed:
		rep.stats.Healed++
	case outcomeRetired:
		rep.stats.Retired++
	}
	return o == outcomeHealed || o == outcomeRetired || o == outcomeDismissed
}

func backOff(tries int) time.Duration { return min(healRetryFirst<<min(tries, 12), healRetryMax) }
