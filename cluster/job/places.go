package job

import (
	"maps"
	"slices"
	"sync"
	"time"
)

const (
	dirtyMax = 1 << 18 // limits a DirtySet to 10 or 20 MiB
	// FullWalkAfter is the time after which a walk covers everything again, if any place has changed.
	FullWalkAfter = 24 * time.Hour
)

// DirtySet is the set of places that a job's next walk must cover, so that its cost follows the changes and not the
// size of the drive. A subscriber of the state adds the places that change, and the job adds those where it has left
// work. The zero value knows nothing, so the first walk covers everything. So does a walk after too many changes. It is
// safe for concurrent use.
type DirtySet[P comparable] struct {
	mu               sync.Mutex
	set              map[P]struct{} // nil: everything
	lastFullWalk     time.Time      // beginning of the last walk over everything
	changedSinceWalk bool           // places have changed since then
}

// Add makes the next walk cover p.
func (s *DirtySet[P]) Add(p P) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.set == nil || len(s.set) >= dirtyMax {
		s.set = nil
		return
	}
	s.set[p] = struct{}{}
}

// MarkAll makes the next walk cover everything.
func (s *DirtySet[P]) MarkAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.set = nil
}

// Take begins a walk. It returns the places that the walk must cover, in order, unless it must cover everything. Only a
// view that is opened after the call is sure to show their changes.
func (s *DirtySet[P]) Take(compare func(a, b P) int) (list []P, fullWalk bool) {
	s.mu.Lock()
	dirty := s.set
	s.set = map[P]struct{}{}
	s.changedSinceWalk = s.changedSinceWalk || len(dirty) > 0
	if fullWalk = dirty == nil || (s.changedSinceWalk && time.Since(s.lastFullWalk) >= FullWalkAfter); fullWalk {
		s.lastFullWalk = time.Now()
		s.changedSinceWalk = false
		dirty = nil
	}
	s.mu.Unlock()
	return slices.SortedFunc(maps.Keys(dirty), compare), fullWalk
}
