package badger

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"sync"

	"dfs/blockstore/kv/tree"
)

const (
	gapMin  = 64   // shortest run of dead entries to remember: stepping over fewer is as fast as a seek
	gapsMax = 4096 // some hundred bytes each
)

// deadRangeSet remembers key ranges that hold only dead entries: deleted keys, and older versions of others. Badger
// steps over each dead entry until a compaction drops it. Without gaps, finding the head of a queue would step over
// every entry the queue ever had, and reading a file's map over every small piece that the file once consisted of.
type deadRangeSet struct {
	minEntries int // gapMin, or less in tests

	mu            sync.Mutex
	newestVersion uint64      // newest version that commit was called with
	ranges        []deadRange // ascending, disjoint
}

// deadRange states that no key in [from, to) is live in sinceVersion and later ones. Its slices never change.
type deadRange struct {
	sinceVersion uint64
	from, to     []byte
}

// newDeadRangeSet returns the empty set of gaps for a store at version newest.
func newDeadRangeSet(newest uint64) *deadRangeSet {
	return &deadRangeSet{minEntries: gapMin, newestVersion: newest}
}

// searchLocked returns the index of the first gap that ends at or after key.
func (s *deadRangeSet) searchLocked(key []byte) int {
	i, _ := slices.BinarySearchFunc(s.ranges, key, func(x deadRange, key []byte) int {
		return bytes.Compare(x.to, key)
	})
	return i
}

// next returns the first gap that ends after key and that a reader of version may skip, or the zero gap.
func (s *deadRangeSet) next(key []byte, version uint64) deadRange {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, gap := range s.ranges[s.searchLocked(key):] {
		if gap.sinceVersion <= version && !bytes.Equal(gap.to, key) {
			return gap
		}
	}
	return deadRange{}
}

// record records a gap that a reader of version has found. It ignores the gap if a newer version was committed since,
// because that may have set a key in it.
func (s *deadRangeSet) record(from, to []byte, version uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if version != s.newestVersion || bytes.Compare(from, to) >= 0 {
		return
	}

	gap := deadRange{version, from, to}
	i := s.searchLocked(from)
	end := i
	for ; end < len(s.ranges) && bytes.Compare(s.ranges[end].from, to) <= 0; end++ { // join the gaps that it touches
		if y := s.ranges[end]; bytes.Compare(y.from, gap.from) < 0 {
			gap.from = y.from
		}
		if y := s.ranges[end]; bytes.Compare(y.to, gap.to) > 0 {
			gap.to = y.to
		}
	}

	gap.from = bytes.Clone(gap.from)
	gap.to = bytes.Clone(gap.to)
	s.ranges = slices.Replace(s.ranges, i, end, gap)

	// Drop a random gap. Dropping the oldest would leave none to a reader that walks over more than gapsMax gaps in
	// order.
	if len(s.ranges) > gapsMax {
		k := rand.IntN(len(s.ranges))
		s.ranges = slices.Delete(s.ranges, k, k+1)
	}
}

// commit ends gaps before the keys that a commit sets. Call it before a reader can see that version.
func (s *deadRangeSet) commit(version uint64, writes tree.Tree) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.newestVersion = version
	writes.Ascend(nil, func(key, value []byte) bool {
		if value != nil {
			s.cutAtLocked(key)
		}
		return len(s.ranges) > 0
	})
}

// cutAtLocked cuts the gap around key, if any, so that it ends before key. A later scan finds the rest again.
func (s *deadRangeSet) cutAtLocked(key []byte) {
	i := s.searchLocked(key)
	if i < len(s.ranges) && bytes.Equal(s.ranges[i].to, key) {
		i++
	}
	if i == len(s.ranges) {
		return
	}
	switch gap := &s.ranges[i]; bytes.Compare(gap.from, key) {
	case -1:
		gap.to = bytes.Clone(key)
	case 0:
		s.ranges = slices.Delete(s.ranges, i, i+1)
	}
}

// prefixEnd returns the first key after all keys with the prefix, or nil if there is none.
func prefixEnd(prefix []byte) []byte {
	end := bytes.Clone(prefix)
	for i := len(end) - 1; i >= 0; i-- {
		end[i]++
		if end[i] != 0 {
			return end[:i+1]
		}
	}
	return nil
}
