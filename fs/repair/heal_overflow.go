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
	recountPauseMax   = 6 * time.Hour // the longest such pause
)

// healQueueOverflow stands for the suspects that have no room in a LocalReplicaRepairer's table. They are marked and
// counted, in memory of a fixed size. A recount walks over the maps, tries to heal each marked extent, and replaces
// marks and counts.
type suspectOverflow struct {
	marks               suspectBloomFilter
	count               badReplicaCounts
	needsRecount        bool // a recount may find something that the last one has not found
	recountsSinceChange int  // recounts since the last change
	lastRecountEnd      time.Time
	lastRecountTime     time.Duration
	recount             *recountPass // nil between two recounts; only Run changes it
}

// overflowHealPass is a walk over the marked extents.
type recountPass struct {
	unhealedMarks suspectBloomFilter // extents that it could not heal
	count         badReplicaCounts   // of those
	newMarks      suspectBloomFilter // extents that were marked since it began
	followsChange bool

	// Only Run uses these fields.
	began, resumeAt time.Time
	pos             meta.ExtentScanCursor
	done            bool             // pos is the end
	queue           []*suspectExtent // the unchecked ones before pos
	needsSurvey     bool             // it has left extents to the survey
}

// badReplicaCounts is a sum of bad replicas, see HealStats.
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

func (c badReplicaCounts) atLeast(other badReplicaCounts) badReplicaCounts {
	return badReplicaCounts{max(c.waiting, other.waiting), max(c.damaged, other.damaged),
		max(c.unreadableBytes, other.unreadableBytes)}
}

// isBad reports whether s counts as a bad replica. Rot counts before it is reported, because a rotten header leaves the
// file unknown until the next walk.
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

// moveToOverflowLocked leaves a suspect to the recounts.
func (rep *LocalReplicaRepairer) moveToOverflowLocked(s *suspectExtent) {
	overflow := &rep.overflow
	if overflow.recount != nil {
		overflow.recount.newMarks.add(s.id, s.markKind())
	}
	if overflow.marks.has(s.id, s.markKind()) {
		return
	}

	if !overflow.marks.isCounted(s.id) {
		if s.knownMissing && s.reportedState == "" { // its first try may be an hour away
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

// recountDue returns the recount that has work now, or else the time until there may be one.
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

// advanceRecount does a small part of a recount, so that the table's suspects need not wait for its end.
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

// queueMarked makes suspects of the marked extents among the next records.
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
			queue[at] = s // the better file, as in findFiles
		}
	}

	if err = rep.locatePieces(v, queue, make([]blockstore.ExtentHealth, len(queue))); err == nil {
		pass.queue = queue
		pass.pos = next
		pass.done = done
	}
	return err
}

// filterMarked returns a suspect for each piece that needs a check, and nil for the others. It reads no blocks, so a
// disk that has returned costs little. It leaves missing pieces that another peer has to the survey.
func (rep *LocalReplicaRepairer) filterMarked(
	ctx context.Context, v *meta.StateView, pass *recountPass, pieces []meta.InodeExtentPair,
) []*suspectExtent {
	list := make([]*suspectExtent, len(pieces))
	heldElsewhere := make([]bool, len(pieces))
	var markedIndexes []int
	for i, piece := range pieces {
		s, seen := rep.markedSuspect(pass, piece)
		if seen && isWhole(piece) { // the filter errs, unless a second record names the extent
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

// markedSuspect returns a suspect for a marked extent, or nil. seen says that w may have counted it.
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
		// It is not reported again.
		s.reportedState = Missing
		s.countedBefore = true
	}
	if marked.has(id, markRotten) {
		s.reportedState = Rotten
	}
	return s, pass.unhealedMarks.isCounted(id)
}

// recordRecountOutcome is recordOutcome for a suspect of a recount.
func (rep *LocalReplicaRepairer) recordRecountOutcome(pass *recountPass, s *suspectExtent, outcome healOutcome) {
	rep.mu.Lock()
	defer rep.mu.Unlock()
	if !rep.countOutcomeLocked(outcome) {
		pass.unhealedMarks.add(s.id, s.markKind())
		pass.count.add(s)
		rep.overflow.count = rep.overflow.count.atLeast(pass.count)
	}
}

func (rep *LocalReplicaRepairer) endRecount(pass *recountPass) {
	if pass.needsSurvey {
		rep.RequestSurvey() // before the counts fall
	}

	now := rep.now()
	rep.mu.Lock()
	defer rep.mu.Unlock()
	overflow := &rep.overflow
	if pass.unhealedMarks.merge(pass.newMarks) {
		overflow.needsRecount = true // the walk has missed some, so the old counts stay
	} else {
		overflow.count = pass.count
	}

	overflow.marks = pass.unhealedMarks
	overflow.recount = nil
	overflow.lastRecountEnd = now
	overflow.lastRecountTime = now.Sub(pass.began)
	overflow.recountsSinceChange++
}
