package meta

import (
	"maps"
	"slices"
	"sync"

	"dfs/cluster/state"
	"dfs/net/cluster"
)

// censusMax limits the changed buckets that a HistogramCache remembers. After more changes it reads the histogram
// again.
const censusMax = 1 << 12

// HistogramCache answers the questions that are asked all the time about the histogram, which has a bucket for each set
// of peers. It gives the answers of the view, but reads the histogram again only if a change may have altered them. It
// must be subscribed to the state to save anything. The zero value is ready, and safe for concurrent use.
type HistogramCache struct {
	asking sync.Mutex // held while a view is read; guards the next group; locked before mu

	safety      SafetySummary
	judged      uint64 // index of the state that safety describes; 0: none
	exposure    DataExposure
	exposed     uint64 // the same for exposure
	sure, maybe []cluster.PeerID

	mu      sync.Mutex
	heard   uint64            // index of the last entry
	counted uint64            // index of the last entry that has changed a bucket
	upset   uint64            // the entries up to here may have changed anything
	changed map[string]uint64 // by the key of a bucket, the index of its last change
}

var _ state.Subscriber = (*HistogramCache)(nil)

// Applied implements state.Subscriber.
func (c *HistogramCache) Applied(a state.AppliedEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, k := range a.Keys {
		if kind := kindOfKey(k); kind == 'h' || kind == 'j' {
			if c.changed == nil {
				c.changed = map[string]uint64{}
			}
			c.changed[k] = a.Index
			c.counted = a.Index
		}
	}
	if c.heard == 0 || len(c.changed) > censusMax || slices.ContainsFunc(a.Keys, state.IsMemberKey) {
		c.upset = a.Index
		c.changed = nil
	}
	c.heard = a.Index
}

// Reset implements state.Subscriber.
func (c *HistogramCache) Reset(index uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.heard = index
	c.upset = index
	c.changed = nil
}

// knowsChangesLocked reports whether c knows all changes from one state to another.
func (c *HistogramCache) knowsChangesLocked(from, to uint64) bool {
	return from != 0 && from <= to && c.upset <= from && to <= c.heard
}

// Safety is v.Safety.
func (c *HistogramCache) Safety(v *FullView) (s SafetySummary, err error) {
	c.asking.Lock()
	defer c.asking.Unlock()
	if v.index == 0 || v.index < c.judged { // another caller has overtaken this one
		return v.Safety()
	}

	same, err := c.isSafetyUnchanged(v)
	s = c.safety
	if err == nil && same {
		s.Moving, err = v.HasPendingMoves()
	} else if err == nil {
		s, err = v.Safety()
	}
	if err != nil {
		return s, err
	}

	c.safety = s
	c.judged = v.index
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.changed, func(_ string, index uint64) bool { return index <= v.index })
	s.Spares = slices.Clone(s.Spares)
	return s, nil
}

// isSafetyUnchanged reports whether only buckets that add nothing to a Safety have changed since it was judged.
func (c *HistogramCache) isSafetyUnchanged(v *FullView) (bool, error) {
	if v.index == c.judged {
		return true, nil
	}

	c.mu.Lock()
	follows := c.knowsChangesLocked(c.judged, v.index)
	keys := slices.Collect(maps.Keys(c.changed))
	c.mu.Unlock()

	if follows && c.safety.stripesStayNear {
		if copied, err := v.StripesGoFar(); err != nil || copied {
			return false, err
		}
	}
	if !follows || len(keys) == 0 {
		return follows, nil
	}

	j, err := v.Judge()
	return err == nil && !slices.ContainsFunc(keys, func(k string) bool {
		goal, peers := splitBucketKey([]byte(k))
		verdict := j.Verdict(goal, peers)
		if goal.Parity > 0 && len(peers) > verdict.Want { // stripes with a far copy
			return true
		}
		return !verdict.Safe() || verdict.Far < len(j.FarMembers()) || hasLeftover(verdict, peers)
	}), err
}

// DataExposure tells which data depends on the peers that serve now.
type DataExposure struct {
	Stranded DataAmount                    // Unreadable from the peers that surely serve
	Gone     DataAmount                    // Unreadable from those that may serve
	Sole     map[cluster.PeerID]DataAmount // of those that surely serve; it must not be changed
}

// Exposure returns the Exposure in v.
func (c *HistogramCache) Exposure(v *FullView, sure, maybe []cluster.PeerID) (e DataExposure, err error) {
	c.asking.Lock()
	defer c.asking.Unlock()

	c.mu.Lock()
	same := (v.index != 0 && v.index == c.exposed) ||
		(c.knowsChangesLocked(c.exposed, v.index) && c.counted <= c.exposed)
	c.mu.Unlock()
	if same && slices.Equal(sure, c.sure) && slices.Equal(maybe, c.maybe) {
		return c.exposure, nil
	}

	e.Stranded, err = v.Unreadable(sure)
	if err != nil {
		return e, err
	}
	e.Gone, err = v.Unreadable(maybe)
	if err != nil {
		return e, err
	}
	e.Sole, err = v.SoleHolderAmounts(sure)
	if err != nil {
		return e, err
	}

	c.exposure = e
	c.exposed = v.index
	c.sure = slices.Clone(sure)
	c.maybe = slices.Clone(maybe)
	return e, nil
}
