package drive

import (
	"sync/atomic"

	"dfs/cluster/state"
	"dfs/fs/meta"
)

// ForegroundActivityCounter counts the work of programs, for job.ForegroundLoadYielder: the requests to this peer's
// mount, and the changes that all mounts make. It does not see the reads of other mounts.
type ForegroundActivityCounter struct {
	Mount *Mount

	changes atomic.Uint64
}

var _ state.Subscriber = (*ForegroundActivityCounter)(nil)

// Applied implements state.Subscriber.
func (f *ForegroundActivityCounter) Applied(e state.AppliedEntry) {
	for _, c := range e.Changes {
		// Background work changes neither names nor bytes.
		if change, ok := c.What.(*meta.Change); ok && len(change.Names)+len(change.Data) > 0 {
			f.changes.Add(uint64(len(change.Names) + max(len(change.Data), len(change.Added))))
		}
	}
}

// Reset implements state.Subscriber.
func (*ForegroundActivityCounter) Reset(uint64) {}

// Requests returns the count.
func (f *ForegroundActivityCounter) Requests() uint64 {
	n := f.changes.Load()
	for _, kind := range f.Mount.RequestStats().Kinds {
		n += kind.Count()
	}
	return n
}
