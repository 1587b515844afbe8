package coherence

import (
	"time"

	"dfs/fs/meta"
)

// A kernel answers from its cache even if the daemon is frozen or dead. So without further help, nothing may be cached
// beyond the end of the lease. That is a short time. Leases are kept short, because a silent mount delays all
// changes until its lease ends.
//
// A guard allows names and attributes to be cached for longer. The guard is a separate process that shares the mount's
// descriptor of /dev/fuse. If a lease is not renewed, the guard makes the kernel forget every name just before the
// lease ends. Programs then need the daemon for every path, and the daemon gives no answer without a lease.
//
// Expiring names does not help for inodes that programs reach without a look-up. The attributes of directories
// are therefore never cached beyond the lease (DirBarrierController). For open files, and for files that are mounted
// somewhere else, the daemon itself drops the attributes just before the lease ends. A frozen daemon cannot do that, so
// their attributes can then be stale (docs/limits.md). The guard drops the attributes of the open directories that use
// a cached listing (KernelListingValidator), so a new listing waits for the daemon. It also drops those of marked
// files, which would last for minutes.

const (
	// GuardedValidity is how long a kernel may cache the attributes of files under a guard.
	GuardedValidity = 10 * time.Second
	// GuardMargin is how long before the end of a lease the guard acts, because its process may be woken late. Answers
	// that are given within this margin may be cached only until the lease ends.
	GuardMargin = 150 * time.Millisecond
)

// LeaseExpiryWatchdog makes the kernel forget its names when a lease ends, even if this process is frozen or dead. The
// kernel must be able to expire names without a lock. Neither method may block.
type LeaseExpiryWatchdog interface {
	// Watch tells the guard when the current lease ends.
	Watch(lease time.Duration)
	// Working reports whether the guard's process is running. If that process ends, a new process is started, which is
	// told the time that was last passed to Watch.
	Working() bool
}

const (
	// guardRepeat is the pause between two expirations of all names. The guard repeats the expiration, because a reply
	// that was still on its way may put a name back into the cache.
	guardRepeat = 50 * time.Millisecond
	// guardPollInterval is the pause between two checks for a new lease. It is shorter than GuardMargin, so that the
	// guard is never late.
	guardPollInterval = 100 * time.Millisecond
	deliveryTimeMax   = time.Second // every reply reaches the kernel within this time
)

// NextGuardStep decides what the guard does next. leaseEnd is the end of the newest lease that the guard knows; 0 means
// none. If the first result is true, the guard must expire all names now. The second result is the pause before the
// guard calls NextGuardStep again.
func NextGuardStep(now, leaseEnd time.Duration) (expire bool, wait time.Duration) {
	switch begin := leaseEnd - GuardMargin; {
	case leaseEnd == 0 || now > leaseEnd+GuardedValidity+deliveryTimeMax:
		return false, guardPollInterval
	case now < begin:
		return false, begin - now
	default:
		return true, guardRepeat
	}
}

// MustDropMarks reports whether the guard must drop the attributes of the marked files, unless it has done so for this
// lease. There may be many, so it does that once, when no reply is on its way any more.
func MustDropMarks(now, leaseEnd time.Duration) bool {
	return leaseEnd != 0 && now > leaseEnd+deliveryTimeMax
}

// Validity returns how long a kernel may cache an answer about obj that is given now, under a lease that ends at
// leaseEnd. Names are also limited to NameValidity.
func Validity(obj CachedObject, now, leaseEnd time.Duration, guarded bool) time.Duration {
	left := leaseEnd - now
	if obj.kind == kindBytes { // no reply carries this validity; it only says that the pages are current now
		return max(0, left)
	}
	if guarded && left > GuardMargin && (obj.kind == kindEntry || (obj.kind == kindAttr && obj.ino != meta.Root)) {
		return GuardedValidity
	}
	// An expiry does not cover the names in a listing that is on its way, so the reply must arrive before the first
	// one.
	if guarded && left > GuardMargin+DeliverySlack && obj.kind == kindList {
		return GuardedValidity
	}
	return max(0, left-DeliverySlack)
}
