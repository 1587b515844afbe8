package coherence

import (
	"time"

	"dfs/fs/meta"
)

// A kernel answers from its cache even if the daemon is frozen or dead. So by default nothing may be cached beyond the
// end of the lease. But a lease must be short, because a silent mount delays all changes until its lease ends.
//
// A guard allows names and attributes to be cached for longer. The guard is a separate process that shares the mount's
// descriptor of /dev/fuse. If a lease is not renewed, the guard makes the kernel forget every name just before the
// lease ends. Programs then need the daemon for every path, and the daemon gives no answer without a lease.
//
// Expiring names does not help for inodes that programs reach without a look-up. The root is one, so its attributes are
// never cached beyond the lease. The others are open files, working directories and bind mounts. The daemon itself
// drops their attributes just before the lease ends. If the daemon is frozen, these attributes can be stale
// (docs/limits.md).

const (
	// GuardedValidity is how long a kernel may cache names and attributes under a guard. A program that returns to a
	// file within this time causes no request.
	GuardedValidity = 10 * time.Second
	// GuardMargin is how long before the end of a lease the guard acts, because its process may be woken late. From
	// then on no validity is longer than the lease.
	GuardMargin = 150 * time.Millisecond
)

// Guard makes the kernel forget its names when a lease ends, even if this process is frozen or dead. The kernel must be
// able to expire names without a lock. Neither method may block.
type Guard interface {
	// Watch sets the end of the lease.
	Watch(lease time.Duration)
	// Working reports whether the guard's process is running. If that process ends, a new process is started, which
	// gets the last value of Watch.
	Working() bool
}

const (
	// pause between two expirations; they are repeated because a late reply may arrive after the first
	guardRepeat = 50 * time.Millisecond
	// guardIdle is the pause between two checks for a new lease. It is shorter than GuardMargin, so that the guard is
	// never late.
	guardIdle      = 100 * time.Millisecond
	deliveredAfter = time.Second // by then every reply that was in flight has reached the kernel
)

// GuardDue decides what the guard does next. lease is the end of the newest lease that the guard knows; 0 means none.
// If expire is true, the guard must expire all names now. It calls GuardDue again after wait.
func GuardDue(now, lease time.Duration) (expire bool, wait time.Duration) {
	switch begin := lease - GuardMargin; {
	case lease == 0 || now > lease+GuardedValidity+deliveredAfter:
		return false, guardIdle
	case now < begin:
		return false, begin - now
	default:
		return true, guardRepeat
	}
}

// Validity returns how long a kernel may cache an answer about obj that is given now, under a lease that ends at the
// time "until".
func Validity(obj Object, now, until time.Duration, guarded bool) time.Duration {
	left := until - now
	if guarded && left > GuardMargin && (obj.kind == entry || obj.kind == attr && obj.ino != meta.Root) {
		return GuardedValidity
	}
	return max(0, left-DeliverySlack)
}
