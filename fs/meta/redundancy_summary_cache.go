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

// RedundancySummaryCache caches the two summaries of the histogram that are asked for all the time: Safety and
// Exposure. It gives the same answers as a view, but reads the histogram again only if a change may have altered them.
// It saves work only if it is subscribed to the state. The zero value is ready, and safe for concurrent use.
type RedundancySummaryCache struct {
	queryMu sync.Mutex // held while a view is read; guards the next group; locked before mu

	safety                      SafetySummary
	safetyIndex                 uint64 // index of the state that safety describes; 0: none
	exposure                    Exposure
	exposureIndex               uint64           // the same for exposure
	surelyServing, maybeServing []cluster.PeerID // the arguments for which exposure holds

	mu               sync.Mutex        // guards the fields below
	lastIndex        uint64            // index of the last entry
	lastBucketChange uint64            // index of the last entry that has changed a bucket
	invalidUpTo      uint64            // changedBuckets lacks the entries up to this index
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

// knowsChangesLocked reports whether c has followed every entry after the log index from and up to to, and none of them
// has invalidated everything.
func (c *RedundancySummaryCache) knowsChangesLocked(from, to uint64) bool {
	return from != 0 && from <= to && c.invalidUpTo <= from && to <= c.lastIndex
}

// Safety returns v.Safety, from the cache if possible.
func (c *RedundancySummaryCache) Safety(v *StateView) (s SafetySummary, err error) {
	c.queryMu.Lock()
	defer c.queryMu.Unlock()
	// Only the newest view is cached. Another caller may have overtaken this one.
	if v.index == 0 || v.index < c.safetyIndex {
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

// isSafetyUnchanged reports whether the cached summary holds for v. It does if every bucket that has changed since is
// safe, has its far copies, and has no leftovers, because the amount of data in such a bucket does not enter the
// summary.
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

// Exposure says which data is unreachable, or one failure away from that, with the peers that serve now.
type Exposure struct {
	Stranded DataAmount                    // unreadable from the peers that surely serve
	Gone     DataAmount                    // unreadable even from those that may serve
	Sole     map[cluster.PeerID]DataAmount // see SoleHolderAmounts, for those that surely serve; must not be changed
}

// Exposure returns the data at risk in v. It uses the last answer if neither a bucket nor the peers have changed.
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
