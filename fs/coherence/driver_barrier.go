package coherence

import (
	"time"

	"dfs/fs/meta"
)

// BarrierKernel is a Kernel that checks the mode of a directory before it uses a name in it. Attach calls UseBarriers.
type BarrierKernel interface{ UseBarriers(DirBarrierController) }

// DirBarrierController is the driver, as far as a BarrierKernel uses it.
type DirBarrierController interface {
	// DirsUntil limits the validity of the attributes of directories. They end with the lease, so that no program
	// passes a barrier while a frozen daemon cannot close it.
	DirsUntil() time.Duration
	// InheritListings closes the barriers of directories that an earlier daemon may have listed. Call it just before
	// the first request is read.
	InheritListings(dirs []meta.Ino)
}

// DirsUntil implements DirBarrierController.
func (d *Driver) DirsUntil() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.dirDrop.begunFor == d.leaseEnd {
		return 0
	}
	return max(0, d.leaseEnd-DeliverySlack)
}

// InheritListings implements DirBarrierController.
func (d *Driver) InheritListings(dirs []meta.Ino) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, dir := range dirs {
		d.core.RecordListing(dir, d.opts.Now())
		d.core.dirOf(dir).closeBarrier()
	}
}

// holdLookup is Hold for a look-up.
func (d *Driver) holdLookup(dir meta.Ino) (end func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.core.BeginLookup(dir)
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.core.EndLookup(dir, d.opts.Now)
	}
}
