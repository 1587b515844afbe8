// Package link connects the sidecar with the state of the control plane, which lives in the daemon.
//
// A Daemon proposes ops, answers questions and reports changes. cmd/dfsd/node implements it, and offers it with Serve
// on the unix socket DATA/machine.sock (mode 0600). The sidecar connects with Dial. Ops and questions are HTTP requests
// in the encoding of package plane. Changes arrive as lines of one endless HTTP answer. If the sidecar may have missed
// some changes, the daemon tells it that everything has changed. So waiting clients never have to poll.
package link

import (
	"context"
	"time"

	"dfs/sched/plane"
)

// SocketName is the name of the socket in the data directory.
const SocketName = "machine.sock"

// SidecarVerb is the prefix of the requests that one sidecar sends to another.
const SidecarVerb = "near/"

// ReportTTL is the time for which the report of a sidecar is valid.
const ReportTTL = 5 * time.Second

// Daemon is the daemon as the control plane uses it. Safe for concurrent use.
type Daemon interface {
	// Propose proposes op and returns when this peer has applied it. After fault.Timeout or fault.Unreachable, op may
	// still be applied later. After any other error, op has changed nothing.
	Propose(ctx context.Context, op plane.Op) (plane.Result, error)

	// Ask reads the state. If fresh is true, the answer contains every change that was complete before the call; this
	// needs a quorum. Otherwise the local replica answers at once. The duration is an upper bound of the answer's age.
	Ask(ctx context.Context, a plane.Ask, fresh bool) (plane.Reply, time.Duration, error)

	// Follow calls fn with the topics of each change, in order. nil means that any topic may have changed; the first
	// call always has nil. Follow returns when ctx ends or the connection breaks. After a break, call Follow again.
	Follow(ctx context.Context, fn func(topics []string)) error

	// ProposeAt and AskAt use the keys and values that one peer keeps for itself, outside the log. peer is a name or an
	// id; "" means this peer.
	ProposeAt(ctx context.Context, peer string, op *plane.Commit) (plane.Result, error)
	AskAt(ctx context.Context, peer string, a plane.Ask) (plane.Reply, error)

	// ReportCapacity tells the daemon how many tasks this peer accepts. The report is valid for ReportTTL.
	ReportCapacity(ctx context.Context, w plane.Report) error

	// Relay sends a JSON request to the sidecar of another peer, through both daemons. peer is a name or an id; ""
	// means this peer. verb must begin with SidecarVerb. Errors keep their fault.Kind.
	Relay(ctx context.Context, peer, verb string, ask []byte) ([]byte, error)

	// Self returns the peer's name.
	Self() string
}
