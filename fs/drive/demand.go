package drive

import (
	"sync/atomic"

	"dfs/cluster/state"
	"dfs/fs/meta"
)

// DemandCounter counts the work of programs, for job.ForegroundLoadYielder: the requests to this peer's mount, and the
// changes that all mounts make. It does not see the reads of other mounts.
type DemandCounter struct {
	Mount *Mount

	changes atomic.Uint64
}

var _ state.Subscriber = (*DemandCounter)(nil)

// Applied implements state.Subscriber.
func (d *DemandCounter) Applied(e state.AppliedEntry) {
	for _, c := range e.Changes {
		// Background work changes neither names nor bytes.
		if change, ok := c.What.(*meta.Change); ok && len(change.Names)+len(change.Data) > 0 {
			d.changes.Add(uint64(len(change.Names) + max(len(change.Data), len(change.Added))))
		}
	}
}

// Reset implements state.Subscriber.
func (*DemandCounter) Reset(uint64) {}

// Requests returns the count.
func (d *DemandCounter) Requests() uint64 {
	n := d.changes.Load()
	for _, kind := range d.Mount.Figures().Kinds {
		n += kind.Count()
	}
	return n
}
