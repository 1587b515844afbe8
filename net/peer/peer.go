// Package peer carries messages between the members of a cluster: requests with replies, and notices without.
//
// Every link uses TLS 1.3 with a certificate on both ends. Rights depend on the identity in the certificate, never on
// the address. Control and bulk traffic use separate pooled connections, so that a heartbeat does not wait behind an
// extent of 4 MiB.
package peer

import (
	"context"
	"time"

	"dfs/net/cluster"
	"dfs/net/wire"
)

// Caller sends requests to other peers and waits for the answers.
type Caller interface {
	// Call sends req to the peer and decodes its answer into reply. With a nil reply it only reports success. Errors
	// of the other side keep their kind.
	//
	// It returns fault.Unreachable when there is no link or the link broke; the other side may have handled the
	// request then. It returns fault.Timeout or fault.Canceled when ctx ended first; the handler's context ends soon
	// after. It returns fault.TooBig when a message exceeds the limit of its kind. Once Call has returned, the
	// transport no longer reads req's payload. A context without a deadline gets the transport's default.
	//
	// While bytes of the call, or bytes in front of them, move, ctx gets reports (package progress). It also gets those
	// of the handler. They extend the default limit of the call, but not that of the handler.
	Call(ctx context.Context, to cluster.PeerID, req, reply wire.Message) error
}

// UploadAwaitingRequest is a request whose answer waits for bytes that the caller sends in other requests, perhaps to
// another peer. They count as load of the link (Net.IsLoaded).
type UploadAwaitingRequest interface{ AwaitedBytes() (bytes int64) }

// ExpressBulkRequest is a bulk request that may move few bytes, also in its answer. If so, it overtakes large requests.
type ExpressBulkRequest interface{ Brief() bool }

// Sender sends notices to other peers and does not wait. A notice may be lost, but is never duplicated, and never
// overtakes another notice to the same peer. Send never blocks: when a queue is full, it drops the new notice. Before
// it returns, it encodes the fields and copies the payload.
type Sender interface {
	// Send sends small messages together.
	Send(to cluster.PeerID, ms ...wire.Message)
}

// Handler answers one request. Its ctx ends when the caller stops waiting, when the link ends, or when this transport
// stops. A nil reply is an empty one. The handler owns the body; after it has returned, the transport owns the
// reply's payload, which must not change any more. Handlers run concurrently, but notices of one sender are handled
// in the order they were sent, so a handler of notices must be quick and never wait for a peer.
type Handler func(
	ctx context.Context, from cluster.PeerID, kind wire.Kind, body wire.UndecodedMessage,
) (wire.Message, error)

// Transport is one peer's end of all its links. It uses TCP with TLS, or net/simnet in tests.
type Transport interface {
	Caller
	Sender

	// Serve passes messages of kinds lo..hi, both included, to h. It must be called before Run.
	Serve(lo, hi wire.Kind, h Handler)

	// RTT returns the smoothed round-trip time to a peer, or zero if it was not measured yet.
	RTT(to cluster.PeerID) time.Duration

	// Run serves until ctx ends, and returns once every goroutine of the transport has ended.
	Run(ctx context.Context) error
}
