// Package link connects the sidecar with the state of the control plane, which lives in the daemon.
//
// The interface Daemon lets the sidecar propose ops, read the state, and learn of changes. cmd/dfsd/planehost
// implements the interface, and offers it with Serve on the unix socket machine.sock in the data directory (mode 0600).
// The sidecar connects with Dial. Ops and questions are HTTP requests in the encoding of package plane.
//
// Changes arrive as lines of one endless HTTP answer. If the sidecar may have missed some changes, for example after a
// broken connection, the daemon reports that anything may have changed. So the sidecar never has to poll the state.
package link

import (
	"context"
	"time"

	"dfs/sched/plane"
)

// SocketName is the name of the socket in the data directory.
const SocketName = "machine.sock"

// SidecarVerb is the prefix in the names of requests that one sidecar sends to another, such as "near/output".
const SidecarVerb = "near/"

// ReportTTL is the time for which the daemon believes a sidecar's report of its capacity (Daemon.ReportCapacity).
const ReportTTL = 5 * time.Second

// Daemon is the sidecar's interface to the daemon of its peer. Safe for concurrent use.
type Daemon interface {
	State

	// ReportCapacity tells the daemon how many tasks this peer accepts. The report is valid for ReportTTL.
	ReportCapacity(ctx context.Context, w plane.Report) error
}

// State is the part of a Daemon that clients of the control plane need. Safe for concurrent use.
type State interface {
	// Propose proposes op and returns when this peer has applied it. After fault.Timeout or fault.Unreachable, op may
	// still be applied later. After any other error, op has changed nothing.
	Propose(ctx context.Context, op plane.Op) (plane.Result, error)

	// Ask reads the state. If the parameter fresh is true, the answer contains every change that was complete before
	// the call; this needs a quorum. Otherwise the answer comes from this peer's copy of the state, which may lag, and
	// Ask works without a quorum. The returned duration says how far the answer may lag at most.
	Ask(ctx context.Context, a plane.Ask, fresh bool) (plane.Reply, time.Duration, error)

	// Follow calls fn after each change of the state, in order, with the topics that have changed. A topic names a part
	// of the state, such as one task (plane.TopicTask). A nil list means that any topic may have changed; the first
	// call of fn always gets nil. Follow returns when ctx ends or the connection breaks. After a break, call Follow
	// again.
	Follow(ctx context.Context, fn func(topics []string)) error

	// ProposeAt changes, and AskAt reads, the keys and values that one peer stores outside the log. The parameter peer
	// is that peer's name or id; "" means this peer. (plane.Commit is a transaction on keys and values, not the commit
	// of a file.)
	ProposeAt(ctx context.Context, peer string, op *plane.Commit) (plane.Result, error)
	AskAt(ctx context.Context, peer string, a plane.Ask) (plane.Reply, error)

	// Relay sends a JSON request to the sidecar of another peer, through both daemons, and returns the answer. The
	// parameter peer is a name or an id; "" means this peer. The parameter verb names the kind of request, and must
	// begin with SidecarVerb. An error of the other sidecar arrives with its fault.Kind.
	Relay(ctx context.Context, peer, verb string, ask []byte) ([]byte, error)

	// Self returns the name of this peer.
	Self() string
}
