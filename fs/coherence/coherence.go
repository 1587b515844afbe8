// Package coherence makes all mounts agree: an answer of one mount, or of its kernel's cache, never contradicts what
// another mount was told.
//
// Each mount sees a change at three moments:
//   - Applied: the local replica of the metadata contains the change.
//   - Acknowledged: the mount's kernel has dropped everything it had cached of the changed objects.
//   - Released: the leader knows that every mount has acknowledged the change, or has no lease.
//
// Outside delegated directories, a close or a change of names returns when the change is released. To answer about an
// object, a mount finds the object's oldest change that is not yet both acknowledged and released. The answer depends
// on the stage of that change:
//
//	not acknowledged:           answer with the state before it; the kernel must not cache the answer
//	acknowledged, not released: wait for the release
//	there is no such change:    answer with the current state; the kernel may cache it (Keep)
//
// So no mount shows a change before every kernel has dropped the old state. And no mount shows the old state after the
// program that made the change was told that it is done.
//
// A request for attributes or a listing waits only for changes that this mount had applied or prepared before the
// request came (Question). The request treats later changes as not acknowledged, and gets the state before them.
// Otherwise a request for an object that changes all the time would never end.
//
// A change may be prepared: its log entry is known, but not yet committed. The mount acknowledges a prepared change as
// usual. From then on a request about the changed objects waits until the change is applied and released, or until
// another entry replaces it in the log.
//
// Core implements these rules as a pure state machine. Its inputs are changes, finished notifies, requests and
// releases. Its outputs are notifies: messages that make the kernel drop something from its cache. Driver is the thin
// loop around Core.
//
// A mount acknowledges the changes of one object in log order. So every wait is for a smaller index, and waits cannot
// form a circle, with one exception. While a program changes a name, its kernel locks the directory until we reply, and
// we reply when the change is released. A notify for an earlier change in that directory waits for the lock. Both
// changes alter the directory's listing, so the program's change is acknowledged, and released, only after that notify.
// To break this circle, the driver expires all names of the mount at once, which needs no lock (FUSE_NOTIFY_INC_EPOCH,
// Linux 6.16). Older kernels get names with a short validity, and the driver waits until the validity has passed. The
// driver uses the same remedies whenever a notify for a name takes long, because the kernel may hold a lock that the
// daemon cannot see: a rename locks one directory while it waits for another, and look-ups lock directories, too.
//
// Even the reply to an op that failed or changed nothing tells of earlier changes: EEXIST says that a name exists. So
// such an op is acknowledged, and released, after all earlier ops.
//
// There is one weaker promise. While a mount changes a name, its own programs may see the old file under that name
// until the kernel has the reply. Programs on other mounts may see the new file earlier.
//
// Package sim runs this package, the leases, the log and a fake kernel together over many seeds.
package coherence

import "time"

const (
	// OldKernelValidity limits the validity of names on kernels that cannot expire all names at once.
	OldKernelValidity = 250 * time.Millisecond
	// DeliverySlack is the longest time a reply may need to reach the kernel. A validity begins only when the reply
	// arrives.
	DeliverySlack = 50 * time.Millisecond
)
