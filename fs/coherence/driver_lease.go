package coherence

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/cluster/lease"
	"dfs/fs/meta"
)

// updateGuard tells the guard when the lease ends. It must run before any reply under that lease. While another file
// system is mounted inside the drive, names must not be expired, because the kernel would detach that mount. So the
// guard is then switched off, see dropGuardedAttrs. The caller holds mu.
func (d *Driver) updateGuard() {
	switch {
	case d.guard == nil || !d.leaseHeld:
	case d.canExpire:
		d.guard.Watch(d.guardDeadline())
		if d.guardWorking {
			d.validUntil = d.leaseEnd + GuardedValidity
		}
	case d.opts.Now() < d.validUntil:
		d.guard.Watch(d.leaseEnd)
	default:
		d.guard.Watch(0)
	}
}

// SetLease sets the end of the lease; 0 means that there is none.
func (d *Driver) SetLease(until time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.setLeaseLocked(until)
}

// Serve reports that the peer is ready to serve the mount. From now on leases count, including a lease that was granted
// earlier. The wait for CutOffAfter starts again.
func (d *Driver) Serve() {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := d.opts.Now()
	d.awaitingServe = false
	d.lostAt = now
	if d.newestLeaseEnd > now {
		d.setLeaseLocked(d.newestLeaseEnd)
	}
}

func (d *Driver) setLeaseLocked(until time.Duration) {
	d.newestLeaseEnd = until
	switch {
	case until > 0 && d.awaitingServe:
	case until > 0 && d.nameWaitTicks > 0:
		// a later renewal sets the lease
	case until > 0 && (d.idle.phase == phaseIdle || d.idle.phase == phaseWakeRequested):
		// a late grant of the lease before the idle period
	case until > 0 && d.servedStale && !d.mustDropCaches:
		// The kernel may have cached pages that were read without a lease. Drop them first, and ignore this grant. The
		// next renewal sets the lease.
		d.mustDropCaches = true
		d.dropAt = d.opts.Now()
		d.noStaleUntil = d.dropAt + d.opts.Stretch(lease.Length)
		d.wakeRun()
	case until > 0 && !d.mustDropCaches:
		if until != d.leaseEnd {
			d.dirDrop.renewedAt = d.opts.Now()
		}

		before := d.guardDeadline()
		d.leaseEnd = until
		d.leaseHeld = true
		d.lostAt = until
		if d.idle.phase == phaseWaking {
			d.idle.phase = phaseAwake
		}

		d.updateGuard()
		if d.guardWorking && before > 0 && until > before && d.opts.Now() >= before-GuardMargin {
			d.renewedLate = true
			d.wakeRun()
		}

		d.core.LeaseGranted()
		d.wakeRequests()
	case until == 0 && (d.leaseHeld || !d.mustDropCaches):
		d.loseLease()
		d.wakeRun()
	}
}

// loseLease stops all answers, and schedules the drop of the kernel's caches. The drop is delayed by DeliverySlack, so
// that replies on their way arrive before it. If names cannot be expired, it also waits until they time out.
func (d *Driver) loseLease() {
	if d.idle.phase >= phaseIdle {
		d.endIdle(phaseAwake)
	}

	if d.leaseHeld || !d.mustDropCaches {
		d.dropAt = d.opts.Now()
		if d.leaseHeld {
			d.leasesLost.Add(1)
			d.lostAt = min(d.leaseEnd, d.dropAt)
			d.dropAt += DeliverySlack
			d.mustDropAttrsNow = true
			d.keepsNames = d.hasDroppedDirAttrs() && d.dropAgainAt == 0 // an expiry that is still due must happen
			if d.keepsNames {
				d.nameWaitTicks = shortNameTicks
			}
			if !d.canExpire {
				d.dropAt += NameValidity
			}
		}
	}

	d.leaseHeld = false
	d.leaseEnd = 0
	d.mustDropCaches = true
	d.pushes.markAllStale()
}

// dropAfterLeaseLoss makes the kernel forget names and attributes as soon as the lease is lost. This matters after the
// daemon was frozen. On waking, it may send a reply that it had computed before. The kernel would treat that reply as
// fresh, and use it until dropCaches runs.
func (d *Driver) dropAfterLeaseLoss() {
	d.mu.Lock()
	kernel := d.kernel
	urgent := d.mustDropAttrsNow
	d.mustDropAttrsNow = false
	keepsNames := d.keepsNames
	d.mu.Unlock()
	if kernel != nil && urgent {
		d.forgetAttrs(kernel, !keepsNames && d.mayExpire())
	}
	if urgent && d.opts.Lost != nil {
		d.opts.Lost()
	}
}

// forgetAttrs makes the kernel forget all attributes, and returns the inodes that the kernel knew. If expireNames is
// true, it also expires all names.
func (d *Driver) forgetAttrs(k Kernel, expireNames bool) []meta.Ino {
	if expireNames {
		d.expireNames(k)
	}

	inos := k.KnownInodes()
	d.dropAttrs(k, inos)
	return inos
}

// dropAttrs makes the kernel forget the attributes of inos, and reports whether all notifies have succeeded.
func (d *Driver) dropAttrs(k Kernel, inos []meta.Ino) (dropped bool) {
	var failed atomic.Bool
	var inFlight []meta.Ino // inodes with a reply on its way; they come last, because their invalidation waits
	for _, ino := range inos {
		if !k.InvalAttrNow(ino) {
			inFlight = append(inFlight, ino)
		}
	}

	// They wait together. The inodes of a late listing arrive only under the next lease, so each wait runs out.
	for batch := range slices.Chunk(inFlight, notifyMax) {
		var dropping sync.WaitGroup
		for _, ino := range batch {
			dropping.Go(func() {
				if err := k.InvalInode(ino, -1, 0); err != nil {
					d.opts.Log.Warn("kernel refused to drop attributes", "ino", ino, "err", err)
					failed.Store(true)
				}
			})
		}
		dropping.Wait()
	}
	return !failed.Load()
}

func (d *Driver) expireNames(k Kernel) {
	if err := k.ExpireNames(); err != nil {
		d.opts.Log.Warn("kernel refused to expire names", "err", err)
	}
}

// revokeBeforeLeaseEnd runs shortly before a lease ends without a renewal. It expires all names, as the guard does,
// unless they are out of reach (driver_kept.go). It also drops attributes, because programs can stat open files and
// working directories without a look-up. Later replies are not cached beyond the lease (Validity).
func (d *Driver) revokeBeforeLeaseEnd(senders *sync.WaitGroup) {
	d.mu.Lock()
	kernel := d.kernel
	now := d.opts.Now()
	due := d.guardWorking && d.leaseHeld && now < d.validUntil && d.revokedLeaseEnd != d.leaseEnd &&
		now >= d.leaseEnd-GuardMargin
	if due {
		d.revokedLeaseEnd = d.leaseEnd
	}
	namesOutOfReach := d.hasDroppedDirAttrs()
	renewedLate := d.renewedLate
	d.renewedLate = false
	d.mu.Unlock()

	if renewedLate {
		d.opts.Log.Info("the lease was renewed late, so the kernel may have dropped all names")
	}
	if !due {
		return
	}

	if !namesOutOfReach && d.mayExpire() {
		d.expireNames(kernel)
	}

	dropped := map[meta.Ino]bool{}
	dropAttrs := func(inos []meta.Ino) {
		for _, ino := range inos {
			if !dropped[ino] {
				dropped[ino] = true
				// This fails if a reply with the inode is on its way. dropCaches handles such inodes.
				kernel.InvalAttrNow(ino)
			}
		}
	}
	if d.opts.Open != nil {
		dropAttrs(d.opts.Open())
	}
	// There may be many inodes, and Run must not miss the end of the lease.
	senders.Go(func() { dropAttrs(kernel.KnownInodes()) })
}

// checkGuard notices when the guard's process has died or has been restarted. Without a guard, nothing may be cached
// beyond the lease. So checkGuard then makes the kernel forget all names and attributes.
func (d *Driver) checkGuard() {
	d.mu.Lock()
	kernel := d.kernel
	guard := d.guard
	if guard == nil || guard.Working() == d.guardWorking {
		d.mu.Unlock()
		return
	}

	d.guardWorking = !d.guardWorking
	guarded := d.guardWorking
	if guarded {
		d.updateGuard()
	} else {
		d.scheduleSecondExpiry()
	}
	d.mu.Unlock()

	if !guarded {
		d.forgetAttrs(kernel, d.mayExpire())
	}
}

// scheduleSecondExpiry makes repeatCacheDrop run, with an expiry. The caller holds mu.
func (d *Driver) scheduleSecondExpiry() {
	d.dropAgainAt = d.opts.Now() + deliveryTimeMax
	d.stopKeepingNames()
}

// ForgetAll makes the kernel forget all names and attributes during a lease. It is used when earlier replies have
// turned out to be wrong. No pages that may be as wrong outlive the lease.
func (d *Driver) ForgetAll() {
	expireNames := d.mayExpire()
	d.mu.Lock()
	k := d.kernel
	d.scheduleSecondExpiry()
	d.core.DistrustPages()
	d.mu.Unlock()
	d.wakeRun()
	if k != nil {
		d.forgetAttrs(k, expireNames)
	}
}

// LeaseUntil reports whether the mount may answer now, and until when.
func (d *Driver) LeaseUntil() (until time.Duration, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.leaseEnd, d.leaseHeld && d.opts.Now() < d.leaseEnd
}

// LeaseNumber returns the number of the current lease. One answer may need several reads, and the lease may be lost
// between them. If LeaseNumber has changed at the end, the kernel must not cache the answer, whatever validities the
// reads returned.
func (d *Driver) LeaseNumber() uint64 { return d.leasesLost.Load() }

// CutOff reports whether the mount is cut off: it has had no lease for so long that operations no longer wait for one.
// The first result is the time at which the last lease ended. A mount whose operations always wait is never cut off.
func (d *Driver) CutOff() (since time.Duration, cut bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := d.opts.Now()
	return d.lostAt, d.opts.WhenCutOff != Wait && !(d.leaseHeld && now < d.leaseEnd) && d.leaseWaitLeft(now) <= 0
}

// CatchingUp reports that this peer is receiving a snapshot from another peer. So it is not cut off, although it has no
// lease, and the wait for CutOffAfter starts again.
func (d *Driver) CatchingUp() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lostAt = max(d.lostAt, d.opts.Now())
}

// LeaseTimeout returns how long operations wait for a lease. The default grows on slow machines and links, but a limit
// that a person has chosen holds.
func (d *Driver) LeaseTimeout() time.Duration {
	if d.opts.CutOffAfter != cutOffAfter {
		return d.opts.CutOffAfter
	}
	return d.opts.Stretch(cutOffAfter)
}

// leaseWaitLeft returns how much longer operations wait for a lease. Time during which the process was stopped, or its
// machine suspended, does not count: the mount could not try to get a lease.
func (d *Driver) leaseWaitLeft(now time.Duration) time.Duration {
	if d.idle.phase == phaseIdle {
		return d.LeaseTimeout()
	}
	left := d.lostAt + d.LeaseTimeout() - now
	if d.lastTick > 0 && now-d.lastTick > suspendGap {
		left = max(left, pollInterval)
	}
	return left
}

// checkLease ends the lease when its time is over, and advances the Core's timers.
func (d *Driver) checkLease() {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := d.opts.Now()
	d.nameWaitTicks = max(0, d.nameWaitTicks-1)
	if d.leaseHeld && now >= d.leaseEnd {
		d.loseLease()
	}

	// Time during which this process was stopped does not count towards being cut off.
	if gap := now - d.lastTick; d.lastTick > 0 && gap > suspendGap {
		d.lostAt += gap
	}
	d.lastTick = now
	d.core.Tick(now)
	d.core.Sweep(now)
}

// dropCaches makes the kernel forget everything after the lease was lost, and then asks for a new lease. It returns
// false if no drop was due.
//
// Under a guard, names and attributes may be valid for longer than the lease. So it drops the attributes, and expires
// the names unless they are kept (driver_kept.go). Pages are dropped in the background (driver_pages.go).
func (d *Driver) dropCaches(senders *sync.WaitGroup) bool {
	d.mu.Lock()
	kernel := d.kernel
	drop := d.mustDropCaches && (d.kernel == nil || d.opts.Now() >= d.dropAt)
	keepsNames := d.keepsNames
	d.mu.Unlock()
	if !drop {
		return false
	}

	mayExpire := d.mayExpire()
	if !mayExpire && d.mustAwaitNameExpiry() {
		return false
	}

	var kept []meta.Ino
	if kernel != nil {
		known := d.forgetAttrs(kernel, mayExpire && !keepsNames)
		kept = d.filesToKeep(kernel)
		isKept := setOf(kept)
		d.dropPages(kernel, slices.DeleteFunc(slices.Clone(known), func(i meta.Ino) bool { return isKept[i] }), senders)
	}

	d.mu.Lock()
	d.mustDropCaches = keepsNames && !d.keepsNames // a name may have changed meanwhile
	d.dueNotifies = nil

	// A read without a lease may have fetched old bytes after the notify of a prepared change.
	if d.servedStale {
		d.core.DistrustPages()
	}
	d.servedStale = false

	// If long validities were ever given, drop again later. A frozen daemon may still send an old reply, and its
	// validity begins only when it arrives.
	if d.validUntil > 0 {
		d.dropAgainAt = d.opts.Now() + deliveryTimeMax
	}
	d.core.KeepPages(kept)
	d.core.CachesDropped()
	d.expireIfNamesOutdated()
	if d.keepsNames && d.guard != nil { // the kernel has no attributes left
		d.guard.Watch(0)
	}
	dropsAgain := d.mustDropCaches
	d.mu.Unlock()
	if dropsAgain {
		d.wakeRun()
		return true
	}

	d.opts.Log.Info("the kernel's caches of this mount were dropped, because its lease had ended")
	d.opts.Rejoin()
	return true
}

// repeatCacheDrop drops names and attributes a second time, deliveryTimeMax after the first time. This removes replies
// that took longer than DeliverySlack to reach the kernel.
func (d *Driver) repeatCacheDrop() {
	d.mu.Lock()
	kernel := d.kernel
	due := d.dropAgainAt > 0 && d.opts.Now() >= d.dropAgainAt
	if due {
		d.dropAgainAt = 0
	}
	keepsNames := d.keepsNames
	d.mu.Unlock()
	if due && kernel != nil {
		d.forgetAttrs(kernel, !keepsNames && d.mayExpire())
	}
}
