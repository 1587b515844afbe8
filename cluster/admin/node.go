package admin

import (
	"context"
	"slices"

	"dfs/net/fault"
)

// ManagedPeer is one peer, as served by this package. It has the methods that the server needs for every verb.
//
// A peer answers the verbs of a subject by also implementing that subject's handler, such as QuotaHandler. Without it,
// those verbs return fault.Unsupported.
//
// All methods, including those of handlers, are called concurrently. Paths are absolute within the drive
// ("/docs/a.txt"). The server fills Schema and Self.HTTP. A method returns fault.Unsupported while some peers are too
// old for its feature.
type ManagedPeer interface {
	StatusSource
	Gatekeeper
}

// StatusSource reports the state of a peer.
type StatusSource interface {
	// Status returns this peer's current knowledge. It is cheap and never waits for another peer.
	Status(ctx context.Context) (Status, error)
	// ReadyAt returns SelfStatus.Mount and SelfStatus.Ready, with less work than a Status takes.
	ReadyAt() (mount string, ready bool)
	// SnapshotStatus counts the snapshots in this peer's own state.
	SnapshotStatus() SnapshotStatus
	// Metrics returns the peer's current metrics.
	Metrics() []Metric
	// Attend brings the state of a resting peer up to date, and keeps it so until end is called.
	Attend(ctx context.Context) (end func())
}

// Gatekeeper has the facts by which the server admits a request, and keeps the audit log.
type Gatekeeper interface {
	// Rank returns this peer's role, and the names of the members with the role admin, the present ones first.
	Rank() (role string, admins []string)
	// Stat describes a file. The server also uses it to find the owner.
	Stat(ctx context.Context, path string) (FileStat, error)
	// RemovedErr returns fault.ReadOnly while this peer takes no changes, because a recovered drive has removed it.
	RemovedErr() error
	// FloorErr returns fault.Unsupported while the cluster is below level.Floor.
	FloorErr() error
	// Record remembers an act of this peer. It sets Time and Peer, and never waits.
	Record(a Act)
}

// handlerOf returns peer as the handler H.
func handlerOf[H any](peer ManagedPeer) (H, error) {
	handler, ok := peer.(H)
	if !ok {
		return handler, fault.New("control", fault.Unsupported, "this dfsd cannot do that")
	}
	return handler, nil
}

// UnhandledVerbs returns the sorted names of the verbs whose handlers peer does not implement.
func UnhandledVerbs(peer ManagedPeer) (names []string) {
	for _, route := range routes {
		if !route.isHandledBy(peer) {
			names = append(names, route.name)
		}
	}
	slices.Sort(names)
	return names
}
