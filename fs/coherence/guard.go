package coherence

import (
	"time"

	"dfs/fs/meta"
)

// The guard. A kernel answers from its cache even if the daemon is frozen or dead. So without a guard, validities must
// end with the lease. But leases are short, because other mounts must wait until the lease of a silent mount has ended.
//
// With a guard, names and attributes may be valid for longer than a lease. The guard is another process that has the
// mount's device open. If a lease is not renewed, the guard makes the kernel forget every name just before the lease
// ends. Programs then need the daemon for every path, and the daemon gives no answer without a lease.
//
// The root has no name, so its attributes may not outlast the lease. Programs also reach other inodes without a name:
// open files, working directories, and directories that are mounted elsewhere. The daemon makes the kernel forget the
// attributes of these inodes when the guard would act. If the daemon itself is frozen, these attributes stay in the
// cache. Users are told of this exception.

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
	guardRepeat = 50 * time.Millisecond // between two expirations: a late reply of the daemon may land after the first
	// Between two checks for a lease; shorter than GuardMargin, so that none is missed.
	guardIdle   = 100 * time.Millisecond
	landedAfter = time.Second // by then every reply that was in flight has reached the kernel
)

// GuardDue returns the next step of a guard. lease is the end of the newest lease it knows; 0 means none. expire says
// that the kernel must forget all names now. The guard asks again after wait.
func GuardDue(now, lease time.Duration) (expire bool, wait time.Duration) {
	switch begin := lease - GuardMargin; {
	case lease == 0 || now > lease+GuardedValidity+landedAfter:
		return false, guardIdle
	case now < begin:
		return false, begin - now
	default:
		return true, guardRepeat
	}
}

// Keep returns how long a kernel may cache an answer about obj that is given now, under a lease that ends at until.
func Keep(obj Object, now, until time.Duration, guarded bool) time.Duration {
	left := until - now
	if guarded && left > GuardMargin && (obj.kind == entry || obj.kind == attr && obj.ino != meta.Root) {
		return GuardedValidity
	}
	return max(0, left-DeliverySlack)
}
