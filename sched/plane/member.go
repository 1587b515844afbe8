package plane

import (
	"strconv"
	"strings"
)

// A member is a user who may run tasks through the setting task-group, and has no other right in the control plane.

// memberPrefix begins the Owner of a member's task. Clients name owners in JSON, which cannot carry this byte.
const memberPrefix = "\xff"

// MemberOwner returns the Owner of the tasks of the member with this number on the drive.
func MemberOwner(uid uint32) string { return memberPrefix + strconv.FormatUint(uint64(uid), 10) }

// IsMember reports whether an Owner is a member.
func IsMember(owner string) bool { return strings.HasPrefix(owner, memberPrefix) }

// OwnerName returns an Owner as JSON and quotas name it. For a member that is the number on the drive.
func OwnerName(owner string) string { return strings.TrimPrefix(owner, memberPrefix) }

// Ends of Ready.Runtime.
const (
	suffixNetwork = "+network" // a member's task uses the network
	suffixRoot    = "+root"    // root's task uses the drive
)

// requiredRuntime returns Ready.Runtime. Each value has its own list of ready tasks, so tasks that no peer accepts hide
// no others.
func (t *Task) requiredRuntime() string {
	switch {
	case t.needsRoot():
		return t.Runtime + suffixRoot
	case !IsMember(t.Owner):
		return t.Runtime
	case t.Network:
		return t.Runtime + t.Owner + suffixNetwork
	}
	return t.Runtime + t.Owner
}

// needsRoot reports whether t must avoid the peers whose root has no rights on the drive. A person who names the peer
// may run it there nevertheless.
func (t *Task) needsRoot() bool {
	if !t.OnDrive() || t.OnlyPeer != "" || IsMember(t.Owner) {
		return false
	}
	opts, _ := t.RunOptions()
	return opts.As != nil && opts.As.UID == 0
}

// Member returns the OwnerName of the member whose task is ready, or "" if its owner is no member.
func (r *Ready) Member() string {
	_, member, _ := strings.Cut(r.Runtime, memberPrefix)
	return strings.TrimSuffix(member, suffixNetwork)
}

// Bits of Report.Runtimes that concern members' tasks. Earlier versions set none, and so get no such tasks.
const (
	WholeSandbox  = 1 << 30 // the peer has Linux and every layer of the sandbox
	MemberNetwork = 1 << 29 // it has the setting task-network
	userShift     = 32
)

// RunBy returns the bits of Report.Runtimes that name the user who runs the peer, by the number on the drive.
func RunBy(uid uint32) uint64 { return uint64(uid) << userShift }

// Lacks says why the peer cannot run t however idle it is, or returns "".
func (w *Report) Lacks(t Ready) string {
	if t.NoSandbox {
		return w.lacksForNoSandbox(&t)
	}

	runtime, member, _ := strings.Cut(t.Runtime, memberPrefix)
	member, needsNetwork := strings.CutSuffix(member, suffixNetwork)
	runtime, needsRoot := strings.CutSuffix(runtime, suffixRoot)
	switch peerUID := w.Runtimes >> userShift; {
	case !w.Has(runtime):
		return "it cannot run " + strings.TrimSuffix(runtime, ForTrusting) + " programs"
	case needsRoot && w.Runtimes&RootSquashed != 0:
		return "its root has no rights on the drive: run the task as another user, or with --peer " + w.Peer
	case member == "":
	case w.Runtimes&WholeSandbox == 0:
		return "tasks of a task-group need Linux with the whole sandbox: dfsd doctor, on that peer"
	case peerUID != 0 && strconv.FormatUint(peerUID, 10) != member:
		return "it is run by neither root nor the task's user"
	case needsNetwork && w.Runtimes&MemberNetwork == 0:
		return "it allows a task-group no --network: dfsd config set task-network true, on that peer"
	}
	return ""
}
