package upkeep

import (
	"sync"

	"dfs/blockstore"
)

// verifiedMax extents have up to 4 TiB, and take about 40 MB here. Further ones are read for each question.
const verifiedMax = 1 << 20

// verifiedExtents are those that were read without a fault for ExtentHealthRequest.Once, since a disk last came or
// went. The methods take the value that StoreMaintainer.diskChanges had before the read.
type verifiedExtents struct {
	mu          sync.Mutex
	diskChanges uint64
	ids         map[blockstore.ID]struct{}
}

func (e *verifiedExtents) has(id blockstore.ID, diskChanges uint64) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	_, found := e.ids[id]
	return found && e.diskChanges == diskChanges
}

func (e *verifiedExtents) add(id blockstore.ID, diskChanges uint64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.ids == nil || diskChanges > e.diskChanges {
		e.ids = map[blockstore.ID]struct{}{}
		e.diskChanges = diskChanges
	}
	if diskChanges == e.diskChanges && len(e.ids) < verifiedMax {
		e.ids[id] = struct{}{}
	}
}

func (e *verifiedExtents) reset() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.ids = nil
}
