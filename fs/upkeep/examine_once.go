package upkeep

import (
	"sync"

	"dfs/blockstore"
)

// verifiedMax bounds the set at about 40 MB, enough for 4 TiB of data. Extents beyond it are read on every request.
const verifiedMax = 1 << 20

// verifiedExtents caches which extents were read without errors, for ExtentHealthRequest.Once. The cache is invalid
// once a disk is lost or returns, so the methods take the value of StoreMaintainer.diskChanges from before the read.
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
