package repair

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/caps"
	"dfs/net/cluster"
	"dfs/net/fault"
)

var (
	// Most extents that wait for a check. If there are more, all extents that this peer should hold are checked.
	uncheckedMax = caps.New("claims", 1<<16, 8)
	surveyStep   = caps.New("records in a step of a survey", 1<<14, 32)
)

// HoldingChecker checks the extents that log entries place on this peer. A writer first puts an extent and commits it
// later. If this peer loses power in between, it comes back without the bytes, and its StartupVerifier may run before
// the commit arrives. So HoldingChecker checks each extent that an entry places on this peer, before the peer reports
// that it has synced all commits up to that entry.
//
// A disk may also lose files while the peer is off. So after each start, HoldingChecker surveys all extents that this
// peer should hold.
//
// A check costs a microsecond per extent, because the store's index is mostly in memory, and nobody waits for it.
type HoldingChecker struct {
	Self    cluster.PeerID
	View    func() (*meta.FullView, error)
	Live    func(context.Context, blockstore.ID) (blockset.Set, error) // asks the store
	Propose func(context.Context, meta.Op) (meta.Result, error)
	Damaged func(meta.MapEntry) // called for an extent that is missing here and has no other replica
	// Elsewhere reports whether another peer has an extent now. If none has, the extent counts as Damaged, and this
	// peer stays in its location: the disk may get it back. It is called concurrently. nil trusts the location.
	Elsewhere func(context.Context, extent.Extent) bool
	// Wait reports whether missing extents may soon be back, on a disk that is away. Until it ends, this peer stays in
	// their locations and the survey counts as unfinished. It may be nil.
	Wait func() bool
	// Refused reports whether the store refuses logged extents. They count as missing then, so that other peers get
	// copies. It may be nil.
	Refused func() bool
	// Returning reports whether the ReplicaReclaimer has yet to finish with a disk. The survey counts as unfinished
	// until then. It may be nil.
	Returning func() bool

	// Only CheckPending uses these fields.
	walking bool              // all extents that this peer should hold are being checked
	urgent  bool              // that walk stands for skipped entries
	walkPos meta.WalkPosition // position of that walk

	mu         sync.Mutex
	unchecked  []meta.MapEntry // extents that are not checked yet
	recheck    []meta.MapEntry // extents that the next CheckPending checks again
	overflowed bool            // unchecked overflowed, or entries were skipped: all extents must be checked
	// A survey was requested, and has not begun; it has not ended.
	surveyWanted, surveying bool
	spared                  bool // because of Wait, the maps name this peer for extents that it lacks
}

// Applied takes the changes of an entry after its state can be read. It returns quickly.
func (c *HoldingChecker) Applied(ch *meta.Change) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, k := range ch.Added {
		if !slices.Contains(k.Extent.Holders(), c.Self) {
			continue
		}
		c.unchecked = append(c.unchecked, k)
		if uncheckedMax.Full(len(c.unchecked) - 1) {
			c.unchecked = nil
			c.overflowed = true
		}
	}
}

// queueRecheck keeps extents for the next CheckPending. They do not count for the cap, or a walk could restart itself
// for ever.
func (c *HoldingChecker) queueRecheck(list ...meta.MapEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.recheck = append(c.recheck, list...)
}

// Reset reports that entries were skipped, so that their extents are unknown.
func (c *HoldingChecker) Reset() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unchecked = nil
	c.overflowed = true
}

// Survey requests a check of all extents that this peer should hold. New commits do not wait for it.
func (c *HoldingChecker) Survey() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.surveyWanted = true
	c.surveying = true
}

// Surveying reports whether the store may lack extents that nobody has been told of yet.
func (c *HoldingChecker) Surveying() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.surveying || c.spared || (c.Returning != nil && c.Returning())
}

// Walking reports whether a survey may still find extents that no other peer has.
func (c *HoldingChecker) Walking() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.surveying
}

func (c *HoldingChecker) waitsForDisk() bool { return c.Wait != nil && c.Wait() }

// CheckPending checks the waiting extents, and the next part of a survey. It removes this peer from the locations of
// extents that are missing here, so that they are copied again. It returns their number. done says that all extents
// applied before the call have been checked. Two calls must not overlap.
func (c *HoldingChecker) CheckPending(ctx context.Context) (lost int, done bool, err error) {
	list := c.takePending()
	if len(list) == 0 && !c.walking {
		c.endSurvey()
		return 0, true, nil
	}

	missing, listed, err := c.findMissing(ctx, list)
	if err != nil {
		c.queueRecheck(list...)
		return 0, false, err
	}

	if lost, err = c.withdrawMissing(ctx, missing); err == nil && lost == 0 && !c.walking {
		c.endSurvey()
	}
	if c.walking { // a survey may withdraw copies for half an hour, and new commits do not wait for that
		return lost, err == nil && !c.urgent && (lost == 0 || !listed), err
	}
	return lost, err == nil && lost == 0, err
}

// takePending returns the waiting extents, and begins a walk if one is due.
func (c *HoldingChecker) takePending() (list []meta.MapEntry) {
	waits := c.waitsForDisk()
	c.mu.Lock()
	defer c.mu.Unlock()

	// The wait for the disk is over, so a new survey must deal with the extents that were spared.
	if c.spared && !waits {
		c.spared = false
		c.surveyWanted = true
		c.surveying = true
	}

	if c.overflowed {
		c.recheck = nil // the walk finds them
	}
	if c.overflowed || c.surveyWanted {
		c.urgent = c.overflowed || (c.walking && c.urgent)
		c.overflowed = false
		c.surveyWanted = false
		c.walking = true
		c.walkPos = meta.WalkPosition{}
	}

	list = append(c.recheck, c.unchecked...)
	c.unchecked = nil
	c.recheck = nil
	return list
}

func (c *HoldingChecker) endSurvey() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.surveying = c.surveying && (c.surveyWanted || c.overflowed)
}

// findMissing returns the pieces that the maps place on this peer and that its store lacks. It checks the given
// extents, and the next ones of the walk. listed says that some of the given ones are missing.
func (c *HoldingChecker) findMissing(ctx context.Context, list []meta.MapEntry) (
	missing []meta.MapEntry, listed bool, err error,
) {
	v, err := c.View() // at least as new as the entries of the list
	if err != nil {
		return nil, false, err
	}
	defer v.Close()

	var more []meta.MapEntry
	next := c.walkPos
	last := true
	if c.walking {
		if more, next, last, err = v.Replicas(c.Self, c.walkPos, surveyStep.Max()); err != nil {
			return nil, false, err
		}
		surveyStep.Full(len(more))
	}

	type piece struct {
		ino meta.Ino
		off int64
		id  blockstore.ID
	}
	seen := map[piece]bool{} // the list and the walk may overlap
	for i, entry := range slices.Concat(list, more) {
		id := entry.Extent.Span.Extent
		live, err := c.Live(ctx, id)
		if err != nil {
			return nil, false, err
		}
		if len(blocksOf(entry.Extent).Minus(live)) == 0 {
			continue
		}

		if waits, err := v.Awaits(id, c.Self); err != nil {
			return nil, false, err
		} else if waits && (c.Refused == nil || !c.Refused() || len(entry.Extent.Holders()) == 1) {
			c.queueRecheck(entry) // the LoggedExtentStorer will put it
			continue
		}

		pieces := []meta.MapEntry{entry}
		if i < len(list) { // it is from an older state
			if pieces, err = v.Pieces(id, entry.Ino, entry.Extent.Off, entry.Extent.Span.Bytes()); err != nil {
				return nil, false, err
			}
		}

		for _, p := range pieces {
			key := piece{p.Ino, p.Extent.Off, id}
			if !seen[key] && slices.Contains(p.Extent.Holders(), c.Self) && len(blocksOf(p.Extent).Minus(live)) > 0 {
				missing = append(missing, p)
				seen[key] = true
				listed = listed || i < len(list)
			}
		}
	}

	c.walkPos = next
	c.walking = !last
	return missing, listed, nil
}

// withdrawMissing removes this peer from the locations of missing pieces that another peer has, and returns their
// number. It reports the others as damaged.
func (c *HoldingChecker) withdrawMissing(ctx context.Context, missing []meta.MapEntry) (lost int, err error) {
	sole := make([]bool, len(missing))
	waits := len(missing) > 0 && c.waitsForDisk()
	if waits {
		c.mu.Lock()
		c.spared = true
		c.mu.Unlock()
	}
	ForEachSized(len(missing), func(int) int64 { return 0 }, func(i int) {
		p := missing[i]
		sole[i] = len(p.Extent.Holders()) == 1 || (c.Elsewhere != nil && !c.Elsewhere(ctx, p.Extent))
	})

	var withdrawn []meta.MapEntry
	for i, p := range missing {
		if sole[i] {
			c.Damaged(p)
		} else if !waits {
			withdrawn = append(withdrawn, p)
		}
	}
	propose := func(part []meta.MapEntry) error { return withdrawHolder(ctx, c.Propose, c.Self, part...) }
	for i, e := range proposeInBatches(withdrawn, propose) {
		if e != nil {
			c.queueRecheck(withdrawn[i]) // the map may have changed before the op, and may still name this peer
		}
		if e == nil || errors.Is(e, fault.Conflict) {
			lost++
		} else {
			err = cmp.Or(err, e)
		}
	}
	return lost, err
}
