package coherence

import (
	"slices"
	"sync"
	"time"

	"dfs/cluster/lease"
	"dfs/fs/meta"
)

// The pages of closed files outlive a lease (core_kept.go). But the kernel frees the pages of a file together with its
// last name, and an expiry makes it drop every name. So a running daemon avoids the expiry.
//
// When a renewal is overdue, the driver stops letting the kernel cache the attributes of directories, and drops them.
// The kernel then ignores the replies that are still on their way, and it checks the mode of a directory before it uses
// a name in it. So no name is within reach without a request, even if the daemon freezes, and the guard need not act.
// The next lease waits until the short names have timed out. All names expire after all if a long one changes
// meanwhile, or if the drop ends too late.

const (
	// DirDropMargin is how long before the end of a lease the driver begins to drop the attributes of directories. It
	// should finish before the guard acts.
	DirDropMargin = GuardMargin + 250*time.Millisecond
	// overdueAfter is the shortest time from a renewal to that drop. On a distant link, leases come that close to their
	// end all the time.
	overdueAfter = 3 * lease.RenewInterval
	// GuardDelay postpones the guard after that drop. It must still act if the daemon freezes before it has dropped
	// the attributes of the files with long names, and do so within GuardedValidity.
	GuardDelay = GuardedValidity / 2
	// shortNameTicks is the number of ticks in which the short names of a lost lease time out. Unlike the clock, ticks
	// leave out a freeze, which delays replies, and a suspension, which stops the kernel's timers. The first tick after
	// such a pause comes at once.
	shortNameTicks = int((DeliverySlack+NameValidity)/pollInterval) + 1
)

// PageKeepingKernel is a Kernel that uses the pages of a closed file only after an open has allowed that.
type PageKeepingKernel interface {
	// OpenedFiles returns the regular files that the kernel knows, and has opened through this daemon.
	OpenedFiles() []meta.Ino
	// KnownDirs returns the directories that the kernel knows. A directory must be among them before its attributes get
	// their validity from DirBarrierController.DirsUntil.
	KnownDirs() []meta.Ino
}

// dirAttrDrop tracks the drop of all directories' attributes before the end of a lease. The driver's mu guards it.
type dirAttrDrop struct {
	renewedAt time.Duration // when the end of the lease last moved
	begunFor  time.Duration // end of the last lease for which a drop has begun
	doneFor   time.Duration // end of the last lease for which one has succeeded
	isRunning bool
}

// filesToKeep returns the files whose pages may outlive the lease. From now on an open of them must wait for a lease,
// or end the attempt to go idle.
func (d *Driver) filesToKeep(k Kernel) []meta.Ino {
	keeper, ok := k.(PageKeepingKernel)
	if !ok || d.opts.InUse == nil {
		return nil
	}

	// The log names no inodes of snapshots, although their bytes can be lost and their numbers are used again.
	return slices.DeleteFunc(keeper.OpenedFiles(), func(ino meta.Ino) bool {
		return ino.InSnapshot() || d.opts.InUse(ino)
	})
}

func setOf(inos []meta.Ino) map[meta.Ino]bool {
	set := make(map[meta.Ino]bool, len(inos))
	for _, ino := range inos {
		set[ino] = true
	}
	return set
}

// dropDirAttrsIfOverdue starts to drop the attributes of all directories when the lease is about to end.
func (d *Driver) dropDirAttrsIfOverdue(senders *sync.WaitGroup) {
	d.mu.Lock()
	defer d.mu.Unlock()
	kernel := d.kernel
	keeper, ok := kernel.(PageKeepingKernel)
	end := d.leaseEnd
	isOverdue := d.leaseHeld && d.opts.Now() >= d.dirDropTime()
	if !ok || !d.canExpire || !isOverdue || d.dirDrop.begunFor == end || d.dirDrop.isRunning {
		return
	}

	d.dirDrop.begunFor = end
	d.dirDrop.isRunning = true
	senders.Go(func() {
		dropped := d.dropAttrs(kernel, keeper.KnownDirs())

		d.mu.Lock()
		defer d.mu.Unlock()
		d.dirDrop.isRunning = false
		if dropped && d.leaseEnd == end {
			d.dirDrop.doneFor = end
			d.updateGuard()
		}
	})
}

// dirDropTime returns when the attributes of directories are dropped, unless the lease is renewed. The caller holds mu.
func (d *Driver) dirDropTime() time.Duration {
	return max(d.leaseEnd-DirDropMargin, d.dirDrop.renewedAt+overdueAfter)
}

// hasDroppedDirAttrs reports whether the mount has a lease, and the kernel caches no attributes of directories until
// its end. The caller holds mu.
func (d *Driver) hasDroppedDirAttrs() bool { return d.leaseHeld && d.dirDrop.doneFor == d.leaseEnd }

// guardDeadline returns the end of the lease as the guard must know it. The caller holds mu.
func (d *Driver) guardDeadline() time.Duration {
	if d.hasDroppedDirAttrs() {
		return d.leaseEnd + GuardDelay
	}
	return d.leaseEnd
}

// expireIfNamesOutdated gives up the kept names if a long one has changed. The caller holds mu.
func (d *Driver) expireIfNamesOutdated() {
	if d.core.TakeOutdatedNames() {
		d.stopKeepingNames()
	}
}

// stopKeepingNames makes the next drop of the caches expire the names. If they have outlived a lease, no lease counts
// before such a drop. An idle mount has no valid names. The caller holds mu.
func (d *Driver) stopKeepingNames() {
	if d.keepsNames && !d.leaseHeld && d.idle.phase < phaseIdle {
		d.mustDropCaches = true
		d.wakeRun()
	}
	d.keepsNames = false
}
