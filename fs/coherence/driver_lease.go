package coherence

import (
	"slices"
	"sync"
	"time"

	"dfs/cluster/lease"
	"dfs/fs/meta"
)

// updateGuard tells the guard when the lease ends. It must run before any reply under that lease. While another file
// system is mounted inside the drive, names must not be expired, because the kernel would detach that mount. So the
// guard is then switched off, see relieveGuard. The caller holds mu.
func (d *Driver) updateGuard() {
	switch {
	case d.guard == nil || !d.held:
	case d.canExpire:
		d.guard.Watch(d.until)
		if d.guarded {
			d.validUntil = d.until + GuardedValidity
		}
	case d.o.Now() < d.validUntil:
		d.guard.Watch(d.until)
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
	now := d.o.Now()
	d.early = false
	d.lostAt = now
	if d.newest > now {
		d.setLeaseLocked(d.newest)
	}
}

func (d *Driver) setLeaseLocked(until time.Duration) {
	d.newest = until
	switch {
	case until > 0 && d.early:
	case until > 0 && (d.rest.phase == asleep || d.rest.phase == called): // a late grant of the lease before the rest
	case until > 0 && d.stale && !d.drop:
		// The kernel may have cached pages that were read without a lease. Drop them first, and ignore this grant. The
		// next renewal sets the lease.
		d.drop = true
		d.dropAt = d.o.Now()
		d.noStaleUntil = d.dropAt + d.o.Stretch(lease.Length)
		d.wakeRun()
	case until > 0 && !d.drop:
		before := d.until
		d.until = until
		d.held = true
		d.lostAt = until
		if d.rest.phase == waking {
			d.rest.phase = awake
		}

		d.updateGuard()
		if d.guarded && before > 0 && until > before && d.o.Now() >= before-GuardMargin {
			d.renewedLate = true
			d.wakeRun()
		}

		d.core.LeaseGranted()
		d.wakeRequests()
	case until == 0 && (d.held || !d.drop):
		d.loseLease()
		d.wakeRun()
	}
}

// loseLease stops all answers, and schedules the drop of the kernel's caches. The drop is delayed by DeliverySlack, so
// that replies on their way arrive before it. On old kernels it is also delayed until the cached names have timed out.
func (d *Driver) loseLease() {
	if d.rest.phase >= asleep {
		d.endIdle(awake)
	}

	if d.held || !d.drop {
		d.dropAt = d.o.Now()
		if d.held {
			d.leases.Add(1)
			d.lostAt = min(d.until, d.dropAt)
			d.dropAt += DeliverySlack
			d.urgent = true
			if !d.canExpire {
				d.dropAt += NameValidity
			}
		}
	}

	d.held = false
	d.until = 0
	d.drop = true
	d.pushes.markAllStale()
}

// dropUrgently makes the kernel forget names and attributes as soon as the lease is lost. This matters after the daemon
// was frozen. On waking, it may send a reply that it had computed before. The kernel would treat that reply as fresh,
// and use it until dropCaches runs.
func (d *Driver) dropUrgently() {
	d.mu.Lock()
	k := d.kernel
	urgent := d.urgent
	d.urgent = false
	d.mu.Unlock()
	if k != nil && urgent {
		d.forgetAttrs(k, d.mayExpire())
	}
	if urgent && d.o.Lost != nil {
		d.o.Lost()
	}
}

// forgetAttrs makes the kernel forget all attributes, and returns the inodes that the kernel knew. If epoch is true, it
// also expires all names.
func (d *Driver) forgetAttrs(k Kernel, epoch bool) []meta.Ino {
	if epoch {
		d.expireNames(k)
	}

	inos := k.Remembered()
	var inFlight []meta.Ino // inodes with a reply on its way; they come last, because their invalidation waits
	for _, ino := range inos {
		if !k.InvalAttrNow(ino) {
			inFlight = append(inFlight, ino)
		}
	}

	// They wait together. The inodes of a late listing arrive only under the next lease, so each wait runs out.
	for some := range slices.Chunk(inFlight, notifyMax) {
		var dropping sync.WaitGroup
		for _, ino := range some {
			dropping.Go(func() {
				if err := k.InvalInode(ino, -1, 0); err != nil {
					d.o.Log.Warn("kernel refused to drop attributes", "ino", ino, "err", err)
				}
			})
		}
		dropping.Wait()
	}
	return inos
}

func (d *Driver) expireNames(k Kernel) {
	if err := k.ExpireNames(); err != nil {
		d.o.Log.Warn("kernel refused to expire names", "err", err)
	}
}

// revokeBeforeLeaseEnd runs shortly before a lease ends without a renewal. It expires all names, as the guard does. It
// also drops attributes, because programs can stat open files and working directories without a look-up. Later replies
// are not cached beyond the lease (Validity).
func (d *Driver) revokeBeforeLeaseEnd(senders *sync.WaitGroup) {
	d.mu.Lock()
	k := d.kernel
	now := d.o.Now()
	due := d.guarded && d.held && now < d.validUntil && d.revoked != d.until && now >= d.until-GuardMargin
	if due {
		d.revoked = d.until
	}
	late := d.renewedLate
	d.renewedLate = false
	d.mu.Unlock()

	if late {
		d.o.Log.Info("the lease was renewed late, so the kernel may have dropped all names")
	}
	if !due {
		return
	}

	if d.mayExpire() {
		d.expireNames(k)
	}

	told := map[meta.Ino]bool{}
	tell := func(inos []meta.Ino) {
		for _, ino := range inos {
			if !told[ino] {
				told[ino] = true
				// This fails if a reply with the inode is on its way. dropCaches handles such inodes.
				k.InvalAttrNow(ino)
			}
		}
	}
	if d.o.Open != nil {
		tell(d.o.Open())
	}
	senders.Go(func() { tell(k.Remembered()) }) // there may be many inodes, and Run must not miss the end of the lease
}

// checkGuard notices when the guard's process has died or has been restarted. Without a guard, nothing may be cached
// beyond the lease. So checkGuard then makes the kernel forget all names and attributes.
func (d *Driver) checkGuard() {
	d.mu.Lock()
	k := d.kernel
	g := d.guard
	if g == nil || g.Working() == d.guarded {
		d.mu.Unlock()
		return
	}

	d.guarded = !d.guarded
	guarded := d.guarded
	if guarded {
		d.updateGuard()
	} else {
		d.dropAgainAt = d.o.Now() + deliveredAfter
	}
	d.mu.Unlock()

	if !guarded {
		d.forgetAttrs(k, d.mayExpire())
	}
}

// ForgetAll makes the kernel forget all names and attributes during a lease. It is used when earlier replies have
// turned out to be wrong.
func (d *Driver) ForgetAll() {
	epoch := d.mayExpire()
	d.mu.Lock()
	k := d.kernel
	d.dropAgainAt = d.o.Now() + deliveredAfter
	d.mu.Unlock()
	if k != nil {
		d.forgetAttrs(k, epoch)
	}
}

// LeaseUntil reports whether the mount may answer now, and until when.
func (d *Driver) LeaseUntil() (until time.Duration, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.until, d.held && d.o.Now() < d.until
}

// LeaseNumber returns the number of the current lease. One answer may need several reads, and the lease may be lost
// between them. If LeaseNumber has changed at the end, the kernel must not cache the answer, whatever validities the
// reads returned.
func (d *Driver) LeaseNumber() uint64 { return d.leases.Load() }

// CutOff reports whether the mount is cut off: it has had no lease for so long that operations no longer wait for one.
// The first result is the time at which the last lease ended. A mount whose operations always wait is never cut off.
func (d *Driver) CutOff() (since time.Duration, cut bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := d.o.Now()
	return d.lostAt, d.o.WhenCutOff != Wait && !(d.held && now < d.until) && d.waitLeft(now) <= 0
}

// CatchingUp reports that this peer is receiving a snapshot from another peer. So it is not cut off, although it has no
// lease, and the wait for CutOffAfter starts again.
func (d *Driver) CatchingUp() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lostAt = max(d.lostAt, d.o.Now())
}

// LeaseTimeout returns how long operations wait for a lease. The default grows on slow machines and links, but a limit
// that a person has chosen holds.
func (d *Driver) LeaseTimeout() time.Duration {
	if d.o.CutOffAfter != cutOffAfter {
		return d.o.CutOffAfter
	}
	return d.o.Stretch(cutOffAfter)
}

// waitLeft returns how much longer operations wait for a lease. Time during which the process was stopped, or its
// machine suspended, does not count: the mount could not try to get a lease.
func (d *Driver) waitLeft(now time.Duration) time.Duration {
	if d.rest.phase == asleep {
		return d.LeaseTimeout()
	}
	left := d.lostAt + d.LeaseTimeout() - now
	if d.lastTick > 0 && now-d.lastTick > stopped {
		left = max(left, poll)
	}
	return left
}

// checkLease ends the lease when its time is over, and advances the Core's timers.
func (d *Driver) checkLease() {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := d.o.Now()
	if d.held && now >= d.until {
		d.loseLease()
	}

	if gap := now - d.lastTick; d.lastTick > 0 && gap > stopped {
		d.lostAt += gap
	}
	d.lastTick = now
	d.core.Tick(now)
	d.core.Sweep(now)
}

// dropCaches makes the kernel forget everything after the lease was lost, and then asks for a new lease. It returns
// false if no drop was due.
//
// It always expires names and attributes, because under a guard they may be valid for longer than the lease. Pages are
// dropped in the background (driver_pages.go).
func (d *Driver) dropCaches(senders *sync.WaitGroup) bool {
	d.mu.Lock()
	k := d.kernel
	drop := d.drop && (d.kernel == nil || d.o.Now() >= d.dropAt)
	d.mu.Unlock()
	if !drop {
		return false
	}

	epoch := d.mayExpire()
	if !epoch && d.awaitsNames() {
		return false
	}
	if k != nil {
		d.dropPages(k, d.forgetAttrs(k, epoch), senders)
	}

	d.mu.Lock()
	d.drop = false
	d.stale = false
	d.due = nil
	// If long validities were ever given, drop again later. A frozen daemon may still send an old reply, and its
	// validity begins only when it arrives.
	if d.validUntil > 0 {
		d.dropAgainAt = d.o.Now() + deliveredAfter
	}
	d.core.CachesDropped()
	d.mu.Unlock()

	d.o.Log.Info("the kernel's caches of this mount were dropped, because its lease had ended")
	d.o.Rejoin()
	return true
}

// dropAgain drops names and attributes a second time, deliveredAfter after the first time. This removes replies that
// took longer than DeliverySlack to reach the kernel.
func (d *Driver) dropAgain() {
	d.mu.Lock()
	k := d.kernel
	due := d.dropAgainAt > 0 && d.o.Now() >= d.dropAgainAt
	if due {
		d.dropAgainAt = 0
	}
	d.mu.Unlock()
	if due && k != nil {
		d.forgetAttrs(k, d.mayExpire())
	}
}
