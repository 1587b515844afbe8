package raft

import (
	"context"

	"dfs/net/cluster"
)

// Proposal is one op on its way through the log. Session and Seq ensure that it is applied exactly once. The machine
// keeps the results of a session's proposals from Low on. It answers a repeated proposal with the stored result.
type Proposal struct {
	Session uint64 // one run of a daemon
	Seq     uint64 // 1, 2, 3, ... within the session
	Low     uint64 // every smaller Seq has been answered; its result may be forgotten
	Time    int64  // the proposer's clock, UTC nanoseconds
	Body    []byte // the op; its first byte selects the part of the machine that applies it
}

// Machine is the state machine that applies the log on every peer. One goroutine calls Apply, Restore and Snapshot.
type Machine interface {
	// Apply applies one entry and returns one result per proposal. Its index is Applied plus one, unless entries
	// without proposals lie between. Apply is deterministic. An error means that the machine cannot continue, for
	// example because of a bad disk. The replica then stops.
	Apply(index uint64, ps []Proposal) ([][]byte, error)

	// Applied returns the index of the newest entry in the state.
	Applied() uint64

	// Durable returns the index up to which the state survives a crash of the computer without the log.
	Durable() uint64

	// Snapshot returns the state as of Applied. It stays readable while later entries are applied.
	Snapshot() (Snapshot, error)

	// Restore replaces the state with a snapshot. The snapshot arrives in chunks until the function next returns a nil
	// chunk. If Restore is interrupted, the machine must not report the partial state as complete after a restart. When
	// Restore returns, the state must be durable, because the log before it is then deleted.
	Restore(index uint64, next func() ([]byte, error)) error
}

// StateFlusher is a Machine that can make its state durable on request, so that the log can be cut. Its methods are
// safe for concurrent use with all others.
type StateFlusher interface {
	// Flush returns when everything applied before the call is durable.
	Flush(ctx context.Context) error
	// Size returns the approximate size of the state in bytes.
	Size() int64
}

// SpeculativeApplier is a Machine that can do the work of an entry before the entry is known to be committed. The
// goroutine that calls Apply also calls these methods.
type SpeculativeApplier interface {
	// Prepare computes the changes of entry index, the next one to apply. Readers do not see them yet. The next Apply
	// publishes the changes if it is for the same entry. Unprepare, or the Apply of another entry, discards them.
	Prepare(index uint64, ps []Proposal) error

	// Unprepare discards the prepared changes.
	Unprepare()
}

// UnknownOpDetector is a Machine that recognizes proposals which only a later version of the program can apply. A
// leader keeps such proposals out of the log, where they would stop every replica of this version.
type UnknownOpDetector interface{ Knows(body []byte) bool }

// OpCompatibilityChecker is a Machine that recognizes proposals which some member's version cannot apply yet. The
// proposer's peer refuses them with the error of Admits, and a leader keeps them out of the log.
type OpCompatibilityChecker interface{ Admits(body []byte) error }

// SessionOwnerChecker is a Machine that knows which peer owns each session. A leader accepts the proposals of a session
// only from its owner, so that a member cannot act with the rights of another. Owns is true for an unknown session,
// unless body opens that session for another peer.
//
// MayLead reports whether a peer may ever be the leader. It is true for peers that the machine does not know yet.
type SessionOwnerChecker interface {
	Owns(peer cluster.PeerID, session uint64, body []byte) bool
	MayLead(peer cluster.PeerID) bool
}

// Snapshot is the state at one index. It is read once, from start to end.
type Snapshot interface {
	// Index returns the newest entry in the state.
	Index() uint64
	// Next returns the next chunk of at most 1 MiB, or nil at the end. Chunks are self-contained.
	Next() ([]byte, error)
	// Close frees the snapshot, also before its end.
	Close()
}
