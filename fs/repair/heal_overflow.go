package repair

import (
	"context"
	"slices"
	"time"

	"dfs/blockstore"
	"dfs/fs/meta"
	"dfs/net/caps"
	"dfs/net/clock"
)

var recountStep = caps.New("records in a step of a recount", WalkStep, 16)

const (
	recountPauseRatio = 20            // the pause after a recount, as a multiple of its duration
	recountPauseMax   = 6 * time.Hour // upper limit of that pause
)

// suspectOverflow tracks, in constant memory, the suspects that do not fit into the table of a LocalReplicaRepairer. It
// keeps only a Bloom filter and totals. A recount scans the maps, tries to heal each extent in the filter, and then
// replaces the filter and the totals.
type suspectOverflow struct {
	marks               suspectBloomFilter
	count               badReplicaCounts
	needsRecount        bool // something has changed since the last recount began
	recountsSinceChange int  // determines the backoff
	lastRecountEnd      time.Time
	lastRecountTime     time.Duration
	recount             *recountPass // nil between two recounts; only Run changes it
}

// recountPass is the state of a running recount.
type recountPass struct {
	unhealedMarks suspectBloomFilter // extents that are still bad
	count         badReplicaCounts   // totals of unhealedMarks
	newMarks      suspectBloomFilter // extents marked since the recount began
	followsChange bool               // triggered by needsRecount, not by the timer

	// Only Run uses these fields.
	began, resumeAt time.Time
	pos             meta.ExtentScanCursor
	done            bool             // the scan has reached the end
	queue           []*suspectExtent // suspects found before pos, and not checked yet
	needsSurvey     bool             // some extents were left to MissingReplicaDetector
}

// badReplicaCounts holds totals over bad replicas; see HealStats.
type badReplicaCounts struct {
	waiting, damaged int
	unreadableBytes  int64
}

func (c *badReplicaCounts) add(s *suspectExtent) {
	if s.isBad() {
		c.waiting++
	}
	if len(s.damageEvents) > 0 {
		c.damaged++
	}
	c.unreadableBytes += s.unreadableBytes
}

// atLeast returns the field-wise maximum of c and other.
func (c badReplicaCounts) atLeast(other badReplicaCounts) badReplicaCounts {
	return badReplicaCounts{max(c.waiting, other.waiting), max(c.damaged, other.damaged),
		max(c.unreadableBytes, other.unreadableBytes)}
}

// isBad reports whether s counts as a bad replica. Corruption counts even before its event is emitted, because a
// corrupt header leaves the file unknown until the next scan.
func (s *suspectExtent) isBad() bool { return s.reportedState != "" || s.knownMissing || s.mayBeRotten }

func (s *suspectExtent) markKind() markKind {
	switch {
	case s.reportedState == "" && !s.knownMissing:
		return markReported
	case s.mayBeRotten:
		return markRotten
	}
	return markMissing
}

// moveToOverflowLocked marks and counts a suspect in the overflow, where recounts will retry it.
func (rep *LocalReplicaRepairer) moveToOverflowLocked(s *suspectExtent) {
	overflow := &rep.overflow
	if overflow.recount != nil {
		overflow.recount.newMarks.add(s.id, s.markKind())
	}
	if overflow.marks.has(s.id, s.markKind()) {
		return
	}

	if !overflow.marks.isCounted(s.id) {
		if s.knownMissing && s.reportedState == "" { // count it now: its first try may be an hour away
			rep.stats.Missing++
			s.unreadableBytes = s.estimatedUnreadable
		}
		overflow.count.add(s)
	}

	overflow.marks.add(s.id, s.markKind())
	if !overflow.needsRecount {
		overflow.needsRecount = true
		clock.Wake(rep.wake)
	}
}

// recountDue returns the recount to advance, starting one if it is due. Otherwise it returns nil and the time to wait.
func (rep *LocalReplicaRepairer) recountDue() (*recountPass, time.Duration) {
	now := rep.now()
	rep.mu.Lock()
	defer rep.mu.Unlock()
	overflow := &rep.overflow
	if overflow.marks == nil {
		return nil, healRetryMax
	}

	if overflow.recount == nil {
		pause := max(backOff(overflow.recountsSinceChange),
			min(recountPauseRatio*overflow.lastRecountTime, recountPauseMax))
		if overflow.needsRecount {
			overflow.recountsSinceChange = 0
			pause = min(healRetryFirst+overflow.lastRecountTime, walkInterval)
		}
		if left := overflow.lastRecountEnd.Add(pause).Sub(now); left > 0 {
			return nil, left
		}
		overflow.recount = &recountPass{began: now, followsChange: overflow.needsRecount}
		overflow.needsRecount = false
	}

	if left := overflow.recount.resumeAt.Sub(now); left > 0 {
		return nil, left
	}
	return overflow.recount, 0
}

// advanceRecount runs one short step of a recount, so that suspects in the table are served in between.
func (rep *LocalReplicaRepairer) advanceRecount(ctx context.Context, pass *recountPass) {
	var err error
	switch n := min(len(pass.queue), healBatch); {
	case n > 0:
		err = rep.healSuspects(ctx, pass.queue[:n], func(s *suspectExtent, outcome healOutcome, _ error) {
			rep.recordRecountOutcome(pass, s, outcome)
		})
		if err == nil {
			pass.queue = pass.queue[n:]
		}
	case !pass.done:
		err = rep.queueMarked(ctx, pass)
	default:
		rep.endRecount(pass)
	}

	if err != nil {
		pass.resumeAt = rep.now().Add(healRetryFirst)
		if rep.Log != nil {
			rep.Log.Debug("the recount of bad replicas is interrupted", "err", err)
		}
	}
}

// queueMarked scans the next page of records, and queues a suspect for each marked extent.
func (rep *LocalReplicaRepairer) queueMarked(ctx context.Context, pass *recountPass) error {
	v, err := rep.LatestView(ctx)
	if err != nil {
		return err
	}
	defer v.Close()
	found, next, done, err := v.Replicas(rep.Self, pass.pos, recountStep.Max())
	if err != nil {
		return err
	}
	recountStep.Full(len(found))

	var queue []*suspectExtent
	queueIndex := map[blockstore.ID]int{}
	for i, s := range rep.filterMarked(ctx, v, pass, found) {
		if s == nil {
			continue
		}
		if at, queued := queueIndex[s.id]; !queued {
			queueIndex[s.id] = len(queue)
			queue = append(queue, s)
		} else if shared, err := isShared(v, found[i]); err == nil && !shared {
			queue[at] = s // prefer the file with unshared pieces, as findFiles does
		}
	}

	if err = rep.locatePieces(v, queue, make([]blockstore.ExtentHealth, len(queue))); err == nil {
		pass.queue = queue
		pass.pos = next
		pass.done = done
	}
	return err
}

// filterMarked returns a slice parallel to pieces, with a suspect for each piece that needs a check and nil for the
// rest. It reads only indexes, so clearing a returned disk is cheap. Missing pieces that exist on another peer are left
// to the survey.
func (rep *LocalReplicaRepairer) filterMarked(
	ctx context.Context, v *meta.StateView, pass *recountPass, pieces []meta.InodeExtentPair,
) []*suspectExtent {
	list := make([]*suspectExtent, len(pieces))
	heldElsewhere := make([]bool, len(pieces))
	var markedIndexes []int
	for i, piece := range pieces {
		s, seen := rep.markedSuspect(pass, piece)
		if seen && isWhole(piece) { // a false positive, unless a second record shares the extent
			shared, err := isShared(v, piece)
			seen = shared || err != nil
		}
		if s != nil && !seen {
			list[i] = s
			markedIndexes = append(markedIndexes, i)
		}
	}
	ForEachSized(len(markedIndexes), func(int) int64 { return 0 }, func(n int) {
		i := markedIndexes[n]
		s := list[i]
		e := pieces[i].Extent
		live, err := rep.Store.Live(ctx, s.id)
		if err != nil || s.reportedState == Rotten || (s.mayBeRotten && len(live) > 0) {
			return
		}
		lacking := len(blocksOf(e).Minus(live)) > 0
		heldElsewhere[i] = lacking && len(e.Holders()) > 1 && rep.ExistsElsewhere != nil && rep.ExistsElsewhere(ctx, e)
		if !lacking || heldElsewhere[i] {
			list[i] = nil
		}
	})

	pass.needsSurvey = pass.needsSurvey || slices.Contains(heldElsewhere, true)
	return list
}

// markedSuspect returns a suspect if the piece's extent is marked, and otherwise nil. seen reports that this pass may
// already have counted the extent.
func (rep *LocalReplicaRepairer) markedSuspect(
	pass *recountPass, piece meta.InodeExtentPair,
) (s *suspectExtent, seen bool) {
	rep.mu.Lock()
	defer rep.mu.Unlock()
	id := piece.Extent.Span.Extent
	marked := rep.overflow.marks
	counted := marked.isCounted(id)
	needsRead := marked.needsRead(id)
	if !counted && !needsRead {
		return nil, false
	}

	s = newSuspect(piece)
	s.inRecount = true
	s.foundByWalk = true
	s.mayBeRotten = needsRead
	if counted {
		// Suppress a duplicate event.
		s.reportedState = Missing
		s.countedBefore = true
	}
	if marked.has(id, markRotten) {
		s.reportedState = Rotten
	}
	return s, pass.unhealedMarks.isCounted(id)
}

// recordRecountOutcome counts the outcome for a suspect of a recount, and marks it again if it is still bad.
func (rep *LocalReplicaRepairer) recordRecountOutcome(pass *recountPass, s *suspectExtent, outcome healOutcome) {
	rep.mu.Lock()
	defer rep.mu.Unlock()
	if !rep.countOutcomeLocked(outcome) {
		pass.unhealedMarks.add(s.id, s.markKind())
		pass.count.add(s)
		rep.overflow.count = rep.overflow.count.atLeast(pass.count)
	}
}

// endRecount replaces the overflow's filter and totals with those of the finished pass.
func (rep *LocalReplicaRepairer) endRecount(pass *recountPass) {
	if pass.needsSurvey {
		rep.RequestSurvey() // first, so that the peer never looks healthy in between
	}

	now := rep.now()
	rep.mu.Lock()
	defer rep.mu.Unlock()
	overflow := &rep.overflow
	if pass.unhealedMarks.merge(pass.newMarks) {
		overflow.needsRecount = true // the scan missed some new marks, so keep the old totals
	} else {
		overflow.count = pass.count
	}

	overflow.marks = pass.unhealedMarks
	overflow.recount = nil
	overflow.lastRecountEnd = now
	overflow.lastRecountTime = now.Sub(pass.began)
	overflow.recountsSinceChange++
}
