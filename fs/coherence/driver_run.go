package coherence

import (
	"context"
	"sync"

	"dfs/fs/meta"
	"dfs/net/clock"
)

// Hold notes that the daemon has a request for which the kernel holds the locks of dirs exclusively. Call end when the
// request is answered. If exclusive is false, the request is a look-up in one directory.
func (d *Driver) Hold(exclusive bool, dirs ...meta.Ino) (end func()) {
	if !exclusive {
		return d.holdLookup(dirs[0])
	}
	d.mu.Lock()
	d.markUsed()
	work := d.core.Hold(dirs...)
	d.mu.Unlock()
	if work { // do not wake Run for every change of a name
		d.wakeRun()
	}
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.core.Unhold(dirs...)
	}
}

// Run sends notifies and watches the lease until ctx ends. It returns when every notify has returned. Unmount the drive
// first, or a notify may block for ever.
func (d *Driver) Run(ctx context.Context) error {
	var senders sync.WaitGroup
	defer senders.Wait()
	slots := make(chan struct{}, notifyMax)
	attrSlots := make(chan struct{}, notifyMax)
	tick := &pausableTicker{AlignedTicker: clock.NewAlignedTicker(ctx, pollInterval)}
	defer tick.setPaused(ctx, true)

	// jobs holds at most the notifies of one lease, because it is emptied when the lease is lost.
	var jobs []func()
	var attrNotifies []Notify // these never wait for a lock, only for replies in flight
	worked := false           // since the last tick

	for {
		select {
		case <-ctx.Done():
			return nil
		case <-d.runWakeup:
			worked = true
			tick.SetIdle(false)
		case <-tick.C:
			d.checkLease()
			d.checkGuard()
			d.dropDirAttrsIfOverdue(&senders)
			d.revokeBeforeLeaseEnd(&senders)
			d.repeatCacheDrop()
			d.shortenNames(ctx, &senders)
			d.startIdlingIfUnused(ctx, &senders)
			tick.SetIdle(!worked && d.hasNoWork())
			worked = false
		}

		tick.setPaused(ctx, d.advanceIdlePhase())
		d.dropAfterLeaseLoss()
		d.dropGuardedAttrs(&senders)

		// The kernel has dropped everything, so the notifies of the lost lease are needless.
		if d.dropCaches(&senders) {
			jobs = nil
			attrNotifies = nil
		}
		d.dropOutdatedPages(&senders)

		for _, n := range d.takeDueNotifies() {
			if n.Kind == InvalAttr {
				attrNotifies = append(attrNotifies, n)
			} else {
				jobs = append(jobs, func() { d.sendNotify(n) })
			}
		}

		// This loop must never wait for the kernel. Only this loop can unblock a stuck notify, by noticing that the
		// names have timed out or by ending the lease.
		for len(jobs) > 0 && len(slots) < cap(slots) {
			d.startSender(jobs[0], slots, &senders)
			jobs = jobs[1:]
		}
		if batch := attrNotifies; len(batch) > 0 && len(attrSlots) < cap(attrSlots) {
			attrNotifies = nil
			d.startSender(func() {
				for _, n := range batch {
					d.sendNotify(n)
				}
			}, attrSlots, &senders)
		}

		d.reportAcks()
	}
}

// hasNoWork reports whether the next two ticks would find nothing to do.
func (d *Driver) hasNoWork() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mustDropCaches || d.dropAgainAt > 0 || len(d.core.notifies) > 0 {
		return false
	}
	if !d.leaseHeld {
		return d.kernel == nil
	}

	now := d.opts.Now()
	return d.leaseEnd-now > GuardMargin+4*pollInterval && d.dirDropTime()-now > 2*pollInterval
}

// startSender runs fn on a new goroutine that occupies a slot. Run waits for it.
func (d *Driver) startSender(fn func(), slots chan struct{}, senders *sync.WaitGroup) {
	slots <- struct{}{}
	senders.Go(func() {
		fn()
		<-slots
		d.wakeRun()
	})
}

// takeDueNotifies returns the notifies that Run must send.
func (d *Driver) takeDueNotifies() []Notify {
	d.notifyNow() // requests and ticks may have queued notifies as well
	d.mu.Lock()
	defer d.mu.Unlock()
	due := d.dueNotifies
	d.dueNotifies = nil
	return due
}

// sendNotify sends one notify and waits until the kernel has acted on it.
func (d *Driver) sendNotify(n Notify) {
	d.mu.Lock()
	k := d.kernel
	d.core.NotifyBegun(n.ID)
	d.mu.Unlock()

	if k != nil {
		if err := d.callKernel(k, n); err != nil {
			// The change stays unacknowledged, which is safe. The leader waits until this mount's lease has ended, and
			// the mount then drops its caches.
			d.opts.Log.Warn("kernel refused an invalidation", "ino", n.Ino, "name", n.Name, "err", err)
			return
		}
	}

	d.mu.Lock()
	d.core.NotifyDone(n.ID)
	d.mu.Unlock()
}

func (d *Driver) callKernel(k Kernel, n Notify) error {
	switch n.Kind {
	case InvalAttr:
		return k.InvalInode(n.Ino, -1, 0)
	case InvalBytes:
		return d.forgetBytes(k, n.Ino)
	case Evict:
		return d.evict(k, n)
	case InvalEntry:
		if nester, ok := k.(SubmountAwareKernel); ok && n.Own {
			return nester.InvalOwnEntry(n.Ino, n.Name)
		}
		return d.dropName(k, n)
	default: // InvalNames
		return k.InvalEntry(n.Ino, meta.Nameless)
	}
}

func (d *Driver) dropName(k Kernel, n Notify) error {
	settler, ok := k.(RenameSettlingKernel)
	if !ok {
		return k.InvalEntry(n.Ino, n.Name)
	}

	dropped, err := settler.DropName(n.Ino, n.Name)
	if dropped {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.core.NameDropped(n.ID)
	}
	return err
}
