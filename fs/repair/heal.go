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

// Suspects beyond these caps go to the overflow.
var (
	suspectsMax = caps.New("suspects", 8192, 4)
	// The rest of the table is kept for new reports.
	unhealedMax = caps.New("unhealed suspects", 4096, 2)
)

const (
	// a rotten suspect stays in the table for rottenTries tries, so that LostBlocks can answer
	rottenTriesMax = 6
	healBatch      = 64               // suspects checked with one view
	healRetryFirst = time.Second      // wait after the first failed try; it doubles with each further one
	healRetryMax   = 10 * time.Minute // the longest such wait
	walkInterval   = 10 * time.Second // time between two walks over all extents for suspects with an unknown file
)

// HealableStore is the part of a peer's own store that a LocalReplicaRepairer uses.
type HealableStore interface {
	blockstore.Store
	blockstore.Mender
	Live(context.Context, blockstore.ID) (blockset.Set, error)
}

// LocalReplicaRepairer repairs the replicas in a peer's own store. It reads rotten and missing blocks from other
// replicas and writes them to the store. It trusts no report: it checks every suspect itself, and heals only replicas
// that this peer should hold according to the newest state.
//
// An extent never changes, so a healed replica equals the old one. No op is needed, and no other replica is touched.
// A failure while healing never costs a good block.
//
// If this store accepts no more bytes, the LocalReplicaRepairer cannot repair the replica here. It then checks that it
// can read another replica completely, and proposes an op that removes this replica from the map. The leader then has a
// new replica made elsewhere. A shard is rebuilt on another peer instead.
type LocalReplicaRepairer struct {
	Self    cluster.PeerID
	Store   HealableStore
	Members func() cluster.View

	// Latest returns a view that is at least as new as the call.
	LatestView func(ctx context.Context) (*meta.StateView, error)
	// Read reads blocks from other replicas as the stores have them, see pool.ReadStored.
	Read    func(ctx context.Context, s blockstore.Span, l placement.ExtentLocation, p []byte) error
	Propose func(context.Context, meta.Op) (meta.Result, error)
	// Intact is PeerStores.IntactBlocks.
	IntactBlocks func(context.Context, cluster.PeerID, blockstore.ID) (blockset.Set, error)
	// MoveShard rebuilds a shard on another peer, see Repairer.MoveShard.
	MoveShard func(context.Context, extent.Extent) error
	// Elsewhere and Survey are those of MissingReplicaDetector, which deals with a large loss if other peers have the
	// extents. Both may be nil.
	ExistsElsewhere func(context.Context, extent.Extent) bool
	RequestSurvey   func()

	Log   *slog.Logger                         // nil discards
	Now   func() time.Time                     // nil: time.Now
	After func(time.Duration) <-chan time.Time // nil: time.After
	// Told is called once when a replica is found bad, once when it is healed, and once when some of its blocks have no
	// good replica left. Of the overflow, it hears only of newly found rot. It may be nil.
	OnEvent func(BadReplicaEvent)

	viewMu   sync.Mutex // held while a view is read; never together with mu
	mu       sync.Mutex
	suspects map[blockstore.ID]*suspectExtent
	overflow suspectOverflow
	stats    HealStats
	wake     chan struct{}
	lastWalk time.Time // time of the last walk over all extents

	fullUntil time.Time // see fullDuration
}

// suspectExtent is an extent that may be bad in this store.
type suspectExtent struct {
	id                          blockstore.ID
	ino                         meta.Ino               // 0 if it is unknown
	foundByWalk                 bool                   // a walk over all maps has found ino
	filePieces                  []meta.InodeExtentPair // its pieces in the file locatedIn, on any peers
	locatedIn                   meta.Ino
	inRecount                   bool         // it belongs to a recount, and not to the table
	countedBefore               bool         // it was counted as bad before that recount
	lastBadBlocks               blockset.Set // its bad blocks at the last try; nil after a new report
	mayBeRotten                 bool         // the store may have bad blocks of it
	nextTryAt                   time.Time
	tries                       int
	knownMissing                bool            // the store is known to lack it, even before the first check
	reportedState               BadReplicaState // "" before the first finding
	damageEvents                []BadReplicaEvent
	lostBlocks                  blockset.Set // the blocks of damageEvents
	lossLastSeen, lossFirstSeen time.Time    // the last and the first try that found exactly these
	// Its bytes that no peer could supply at the last try. Peers that all lack the same bytes share them.
	unreadableBytes     int64
	estimatedUnreadable int64 // the estimate of unreadableBytes for a missing replica, until its first try
}

// healOutcome is the result of one check of a suspect.
type healOutcome int

const (
	outcomeDismissed healOutcome = iota // the replica is good, or nobody needs it
	outcomeHealed
	outcomeRetired
	outcomeRetryLater  // it must be tried again later
	outcomeDamaged     // it needs another replica that is not there now
	outcomeFileUnknown // the file is not known yet
)

// Suspect requests a check of an extent. ino is its file, or 0 if that is unknown. It never blocks.
func (rep *LocalReplicaRepairer) Suspect(id blockstore.ID, ino meta.Ino) {
	rep.addSuspect(&suspectExtent{id: id, ino: ino})
}

// SuspectRotten is Suspect for an extent in which a read of this store has found rot. Health counts it at once.
func (rep *LocalReplicaRepairer) SuspectRotten(id blockstore.ID, ino meta.Ino) {
	rep.addSuspect(&suspectExtent{id: id, ino: ino, mayBeRotten: true})
}

// SuspectMissing is Suspect for a piece that the store's index lacks, and that no other peer has offered. Health counts
// it at once.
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

// IsSuspect reports whether an extent waits for a check or for healing. It may leave out one that the store's index
// lacks.
func (rep *LocalReplicaRepairer) IsSuspect(id blockstore.ID) bool {
	rep.mu.Lock()
	defer rep.mu.Unlock()
	return rep.suspects[id] != nil || rep.overflow.marks.needsRead(id)
}

// RottenBlocks returns the blocks of a rotten extent that were bad at the last try, unless it was reported again since.
func (rep *LocalReplicaRepairer) RottenBlocks(id blockstore.ID) blockset.Set {
	rep.mu.Lock()
	defer rep.mu.Unlock()
	if s := rep.suspects[id]; s != nil && s.mayBeRotten {
		return s.lastBadBlocks
	}
	return nil
}

// LostBlocks returns the blocks of an extent that were bad everywhere at two tries, at least minGap apart.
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

	// Missing extents may come in millions, so they leave room in the table for other reports.
	if suspectsMax.Full(n) || (s.knownMissing && (unhealedMax.Full(n) || rep.overflow.marks.isCounted(s.id))) {
		rep.moveToOverflowLocked(s)
		return
	}

	s.nextTryAt = rep.now()
	rep.suspects[s.id] = s
	clock.Wake(rep.wake)
}

// Retry makes all suspects due, because a peer that may have their blocks is back.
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

// Stats returns the current numbers.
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

// Pending returns the number of extents that wait for their first check, or for another try that may succeed.
func (rep *LocalReplicaRepairer) Pending() (n int) {
	rep.mu.Lock()
	defer rep.mu.Unlock()
	overflow := &rep.overflow
	n = overflow.count.waiting - overflow.count.damaged
	if (overflow.marks != nil && overflow.needsRecount) || (overflow.recount != nil && overflow.recount.followsChange) {
		n = max(n, 1) // unchecked reports are not counted
	}
	for _, s := range rep.suspects {
		if len(s.damageEvents) == 0 {
			n++
		}
	}
	return n
}

// Run heals until ctx ends.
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

// dueSuspects returns the suspects that are due, at most a batch, and otherwise how long until one is. New reports and
// rot get half of the batch, because after a large loss thousands of others are due all the time.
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

// healSuspects checks and heals a batch of suspects, and records their outcomes unless it fails. Only Run works on
// suspects.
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

	v, err := rep.LatestView(ctx) // after the check: the extents that this view names cannot have been dropped before it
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

// examine reads a suspect, unless it was only missing and has come back with its disk.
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

// recordHealth records a check. It lets the table forget a missing extent that the overflow has: each scrub reports
// all of these again.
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
		s.reportedState = Rotten // it is not reported again
	}
}

// findFiles finds the files of suspects without one. It uses the notes of the extents, and if necessary one walk over
// all maps.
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
	for id, s := range rep.suspects { // one walk for all, including earlier suspects without a note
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
			// At most one file has unshared pieces. It is the best choice, because the counts tell of all others.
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

// noFile stands for the file of an extent that no map names, or that needs no further check here.
const noFile = meta.Ino(1<<64 - 1)

// recordOutcome records the result of a check.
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

	// A suspect that stays bad makes room for new reports. The recounts keep trying to heal it.
	if (!s.mayBeRotten || s.tries > rottenTriesMax) && unhealedMax.Full(len(rep.suspects)-1) {
		delete(rep.suspects, s.id)
		rep.moveToOverflowLocked(s)
	}
}

// countOutcomeLocked counts an outcome, and reports whether its suspect needs no further try.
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
