package upkeep

import (
	"sync"

	"dfs/blockstore"
)

// soundMax extents have up to 4 TiB, and take about 40 MB here. Further ones are read for each question.
const soundMax = 1 << 20

// soundExtents are those that were read without a fault for Examine.Once, since a disk last came or went. The methods
// take the value that Upkeep.changes had before the read.
type soundExtents struct {
	mu      sync.Mutex
	changes uint64
	ids     map[blockstore.ID]struct{}
}

func (s *soundExtents) has(id blockstore.ID, changes uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, has := s.ids[id]
	return has && s.changes == changes
}

func (s *soundExtents) add(id blockstore.ID, changes uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ids == nil || changes > s.changes {
		s.ids = map[blockstore.ID]struct{}{}
		s.changes = changes
	}
	if changes == s.changes && len(s.ids) < soundMax {
		s.ids[id] = struct{}{}
	}
}

func (s *soundExtents) forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ids = nil
}
