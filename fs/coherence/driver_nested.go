package coherence

import (
	"sync"

	"dfs/fs/meta"
)

// An expiry of all names detaches every file system that is mounted inside the drive, and its programs then write into
// the drive. So while there is one, the mount behaves as on kernels that cannot expire names.
//
// The names that were cached before may outlast the lease. But the kernel checks the mode of a directory before it uses
// a name in it. So once the attributes last no longer than the lease, these names are out of reach without a lease. If
// the lease is lost, the mount takes no new one until they have timed out, and shortenNames has ended the long ones.

// SubmountAwareKernel is a Kernel on whose names other file systems can depend.
type SubmountAwareKernel interface {
	// HasNestedMounts reports whether a file system is mounted inside the drive, or has a layer there. It may take
	// milliseconds.
	HasNestedMounts() bool
	// InvalOwnEntry is InvalEntry after a change by this mount. Under a delegation the change may be long done, so a
	// file system that was mounted on the name since must stay.
	InvalOwnEntry(dir meta.Ino, name string) error
}

// SetCanExpire sets whether all names may be expired. It must not be set on kernels that cannot do so.
func (d *Driver) SetCanExpire(ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.canExpire == ok {
		return
	}

	now := d.opts.Now()
	d.canExpire = ok
	d.mustDropGuardedAttrs = !ok && d.validUntil > 0
	d.namesValidUntil = 0
	if d.mustDropGuardedAttrs {
		d.namesValidUntil = now + NameValidity + DeliverySlack
		d.wakeRun()
	}
	d.updateGuard()
}

// mayExpire reports whether all names may be expired now. Call it before each expiry.
func (d *Driver) mayExpire() bool {
	d.mu.Lock()
	k := d.kernel
	ok := d.canExpire
	d.mu.Unlock()
	if n, is := k.(SubmountAwareKernel); is && ok && n.HasNestedMounts() {
		d.SetCanExpire(false)
		return false
	}
	return ok
}

// dropGuardedAttrs drops the attributes that were cached under the guard, once names may no longer be expired. The
// guard has no work after that.
func (d *Driver) dropGuardedAttrs(senders *sync.WaitGroup) {
	d.mu.Lock()
	k := d.kernel
	due := d.mustDropGuardedAttrs
	until := d.namesValidUntil
	d.mustDropGuardedAttrs = false
	d.mu.Unlock()
	if !due {
		return
	}

	senders.Go(func() {
		d.forgetAttrs(k, false)
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.namesValidUntil == until {
			d.validUntil = 0
			d.dropAgainAt = d.opts.Now() + deliveryTimeMax
			d.guard.Watch(0)
		}
	})
}

// mustAwaitNameExpiry reports whether a new lease must wait for names to time out. The mount is not cut off meanwhile,
// unless it waits for long names: the requests that fail then may have locked their directories.
func (d *Driver) mustAwaitNameExpiry() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := d.opts.Now()
	if now >= d.namesValidUntil {
		return d.core.marks.Any()
	}
	d.lostAt = max(d.lostAt, now)
	return true
}
