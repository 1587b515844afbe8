// Package coherence keeps the mounts consistent. Once a program on one mount has seen a change, no mount shows the old
// state, not even from its kernel's cache. The unit of this promise is a CachedObject: the attributes of an inode, one
// name, the listing of a directory, or the bytes of a file.
//
// On each mount, a change passes through three stages:
//   - Applied: the local replica of the metadata contains the change.
//   - Acknowledged: the mount's kernel has dropped everything it had cached of the changed objects.
//   - Released: the leader knows that every mount has acknowledged the change, or has no lease.
//
// A close or a change of names returns when the change is released. (Delegated directories need no release; see
// fs/delegate.) To answer a request, a mount looks for the oldest change of the object that has not passed all three
// stages:
//
//	not acknowledged:           answer with the state before it; the kernel must not cache the answer
//	acknowledged, not released: wait for the release
//	there is no such change:    answer with the current state; the kernel may cache it (Validity)
//
// So no mount shows a change before every kernel has dropped the old state. And once the call that made the change has
// returned, no mount shows the old state.
//
// The holder of a delegation shows its own changes at once, and must not take them back when the delegation ends. So it
// never answers with a state before such a change: a read of bytes gets the change, and other requests wait for it.
//
// If an object changes all the time, it always has an unreleased change, and a request could wait for ever. So a
// request for attributes or a listing waits only for the changes that this mount knew when the request arrived. It then
// gets the state after these changes, without any later ones. The type RetriableObjectRead remembers that limit.
//
// To save a round trip, a mount may acknowledge a change whose log entry is not committed yet. Such a change is called
// prepared. After the acknowledgement, a request about the changed objects waits until the change is applied and
// released, or until another entry replaces it in the log.
//
// Core implements these rules as a pure state machine. Its outputs are notifies: messages that make the kernel drop
// something from its cache. Its inputs are changes, finished notifies, requests and releases. Driver connects
// Core with the kernel and the log.
//
// A mount acknowledges the changes of one object in log order. Together with the kernel's directory locks, this order
// can deadlock. Suppose that a local program creates a file. The kernel locks the directory until the daemon replies,
// and the daemon replies only when the creation is released. Now suppose that an earlier change of that directory, by
// another mount, still needs a notify. The notify waits for the directory's lock, so it waits for the creation. And the
// creation cannot be acknowledged before the earlier change. Neither can finish.
//
// To break this deadlock, names are cached only briefly, and the driver waits until they have timed out. After that,
// the directory's names are not cached while the conflicts go on (core_contended.go). The driver also uses this remedy
// whenever a notify for a name takes long, because the notify may be waiting for a directory lock that the daemon does
// not know of.
//
// Linux 6.16 can expire all names of a mount without a lock (FUSE_NOTIFY_INC_EPOCH). But it then drops each name at its
// next use instead of checking it, and getcwd fails for all programs below. So that is only the last resort for
// the long names of old files, which cannot be left to time out (marks.go).
//
// The reply to an op that failed or changed nothing can reveal earlier changes. For example, EEXIST reveals that a name
// exists. The caller must not learn of a change while another mount still shows the old state. So such an op is
// acknowledged, and thus released, only after all earlier ops.
//
// The promise has three exceptions:
//   - A mount can be configured to answer reads without a lease (Options.WhenCutOff). Such answers may be old.
//   - If a daemon is frozen, its kernel may still show old data of open files (guard.go).
//   - A change of a name can show on other mounts a moment before it shows on the mount that makes it. That mount's
//     kernel keeps the old name until it has the reply to the request.
//
// Package sim runs this package, the leases, the log and a fake kernel together over many seeds.
package coherence

import "time"

const (
	// NameValidity limits the validity of all but long names. A validity is the time for which the kernel may cache an
	// answer. A conflict waits for it, so it must be well below lease.AckBudget.
	NameValidity = 250 * time.Millisecond
	// DeliverySlack is the longest time a reply may need to reach the kernel. A validity begins only when the reply
	// arrives.
	DeliverySlack = 50 * time.Millisecond
)
