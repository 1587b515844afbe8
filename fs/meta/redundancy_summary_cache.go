package meta

import (
	"maps"
	"slices"
	"sync"

	"dfs/cluster/state"
	"dfs/net/cluster"
)

// changedBucketsMax limits the changed buckets that a RedundancySummaryCache remembers. After more changes it reads the
// histogram again.
const changedBucketsMax = 1 << 12

// RedundancySummaryCache answers the questions that are asked all the time about the histogram, which has a bucket for
// each set of peers. It gives the answers of the view, but reads the histogram again only if a change may have altered
// them. It must be subscribed to the state to save anything. The zero value is ready, and safe for concurrent use.
type RedundancySummaryCache struct {
	queryMu sync.Mutex // held while a view is read; guards the next group; locked before mu

	safety                      SafetySummary
	safetyIndex                 uint64 // index of the state that safety describes; 0: none
	exposure                    Exposure
	exposureIndex               uint64 // the same for exposure
	surelyServing, maybeServing []cluster.PeerID

	mu               sync.Mutex
	lastIndex        uint64            // index of the last entry
	lastBucketChange uint64            // index of the last entry that has changed a bucket
	invalidUpTo      uint64            // the entries up to here may have changed anything
	changedBuckets   map[string]uint64 // by the key of a bucket, the index of its last change
}

var _ state.Subscriber = (*RedundancySummaryCache)(nil)

// Applied implements state.Subscriber.
func (c *RedundancySummaryCache) Applied(entry state.AppliedEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, k := range entry.Keys {
		if kind := kindOfKey(k); kind == 'h' || kind == 'j' {
			if c.changedBuckets == nil {
				c.changedBuckets = map[string]uint64{}
			}
			c.changedBuckets[k] = entry.Index
			c.lastBucketChange = entry.Index
		}
	}

	// A change of the members can alter the verdict on every bucket.
	if c.lastIndex == 0 || len(c.changedBuckets) > changedBucketsMax ||
		slices.ContainsFunc(entry.Keys, state.IsMemberKey) {
		c.invalidUpTo = entry.Index
		c.changedBuckets = nil
	}
	c.lastIndex = entry.Index
}

// Reset implements state.Subscriber.
func (c *RedundancySummaryCache) Reset(index uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastIndex = index
	c.invalidUpTo = index
	c.changedBuckets = nil
}

// knowsChangesLocked reports whether c knows all changes from one state to another.
func (c *RedundancySummaryCache) knowsChangesLocked(from, to uint64) bool {
	return from != 0 && from <= to && c.invalidUpTo <= from && to <= c.lastIndex
}

// Safety is v.Safety.
func (c *RedundancySummaryCache) Safety(v *StateView) (s SafetySummary, err error) {
	c.queryMu.Lock()
	defer c.queryMu.Unlock()
	if v.index == 0 || v.index < c.safetyIndex { // another caller has overtaken this one
		return v.Safety()
	}

	same, err := c.isSafetyUnchanged(v)
	s = c.safety

	// Pending moves are not in the histogram, so they are read each time.
	if err == nil && same {
		s.Moving, err = v.HasPendingMoves()
	} else if err == nil {
		s, err = v.Safety()
	}
	if err != nil {
		return s, err
	}

	c.safety = s
	c.safetyIndex = v.index
	c.mu.Lock()
	defer c.mu.Unlock()
	// The summary now includes these changes.
	maps.DeleteFunc(c.changedBuckets, func(_ string, index uint64) bool { return index <= v.index })
	s.Spares = slices.Clone(s.Spares)
	return s, nil
}

// isSafetyUnchanged reports whether only buckets that add nothing to a Safety have changed since it was judged.
func (c *RedundancySummaryCache) isSafetyUnchanged(v *StateView) (bool, error) {
	if v.index == c.safetyIndex {
		return true, nil
	}

	c.mu.Lock()
	known := c.knowsChangesLocked(c.safetyIndex, v.index)
	keys := slices.Collect(maps.Keys(c.changedBuckets))
	c.mu.Unlock()

	if !known || len(keys) == 0 {
		return known, nil
	}

	checker, err := v.RedundancyChecker()
	return err == nil && !slices.ContainsFunc(keys, func(k string) bool {
		goal, peers := splitBucketKey([]byte(k))
		verdict := checker.Verdict(goal, peers)
		if goal.Parity > 0 && len(peers) > verdict.Want { // stripes with a far copy
			return true
		}
		return !verdict.Safe() || verdict.Far < len(checker.FarMembers()) || hasLeftover(verdict, peers)
	}), err
}

// Exposure tells which data depends on the peers that serve now.
type Exposure struct {
	Stranded DataAmount                    // Unreadable from the peers that surely serve
	Gone     DataAmount                    // Unreadable from those that may serve
	Sole     map[cluster.PeerID]DataAmount // of those that surely serve; it must not be changed
}

// Exposure returns the data at risk in v.
func (c *RedundancySummaryCache) Exposure(
	v *StateView, surelyServing, maybeServing []cluster.PeerID,
) (e Exposure, err error) {
	c.queryMu.Lock()
	defer c.queryMu.Unlock()

	c.mu.Lock()
	same := (v.index != 0 && v.index == c.exposureIndex) ||
		(c.knowsChangesLocked(c.exposureIndex, v.index) && c.lastBucketChange <= c.exposureIndex)
	c.mu.Unlock()
	if same && slices.Equal(surelyServing, c.surelyServing) && slices.Equal(maybeServing, c.maybeServing) {
		return c.exposure, nil
	}

	e.Stranded, err = v.Unreadable(surelyServing)
	if err != nil {
		return e, err
	}
	e.Gone, err = v.Unreadable(maybeServing)
	if err != nil {
		return e, err
	}
	e.Sole, err = v.SoleHolderAmounts(surelyServing)
	if err != nil {
		return e, err
	}

	c.exposure = e
	c.exposureIndex = v.index
	c.surelyServing = slices.Clone(surelyServing)
	c.maybeServing = slices.Clone(maybeServing)
	return e, nil
}
