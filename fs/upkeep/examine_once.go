package upkeep

import (
	"sync"

	"dfs/blockstore"
)

// verifiedMax extents have up to 4 TiB, and take about 40 MB here. Further ones are read for each question.
const verifiedMax = 1 << 20

// verifiedExtents are those that were read without a fault for ExtentHealthRequest.Once, since a disk last came or
// went. The methods take the value that StoreMaintainer.changes had before the read.
type verifiedExtents struct {
	mu      sync.Mutex
	changes uint64
	ids     map[blockstore.ID]struct{}
}

func (e *verifiedExtents) has(id blockstore.ID, changes uint64) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	_, has := e.ids[id]
	return has && e.changes == changes
}

func (e *verifiedExtents) add(id blockstore.ID, changes uint64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.ids == nil || changes > e.changes {
		e.ids = map[blockstore.ID]struct{}{}
		e.changes = changes
	}
	if changes == e.changes && len(e.ids) < verifiedMax {
		e.ids[id] = struct{}{}
	}
}

func (e *verifiedExtents) reset() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.ids = nil
}
