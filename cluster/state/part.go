package state

import (
	"dfs/net/cluster"
)

// Tx is the state that a part reads and writes while it applies a proposal. It contains all earlier proposals and the
// part's own writes. If the proposal fails, its writes are dropped.
type Tx interface {
	// Get returns the value of key, or nil and false. The slice belongs to the caller.
	Get(key []byte) ([]byte, bool, error)
	// Scan calls fn for each key that starts with prefix and is >= from (nil: all), in order, until fn returns
	// false. The slices are valid only during the call. fn must not write to the transaction.
	Scan(prefix, from []byte, fn func(key, value []byte) bool) error
	Set(key, value []byte) error
	Delete(key []byte) error
}

// ProposalContext holds the values that a proposal may depend on besides its body and the state.
type ProposalContext struct {
	Index   uint64 // of the log entry
	Op      uint32 // number of the proposal in its entry, from 0
	Session uint64
	Time    int64          // the proposer's clock, UTC nanoseconds
	Peer    cluster.PeerID // the member whose session it is; zero before the session is open
	Role    cluster.Role   // of Peer; a part refuses what the role does not permit
}

// SubStateMachine is one state machine behind the log. It must be deterministic, and must not keep tx, body or any
// value read from them after the call.
type SubStateMachine interface {
	// Apply applies one proposal. body is the part after the tag; it comes from a peer and may contain any bytes. The
	// subscribers receive change; nil means that the state did not change. An error becomes the proposal's result and
	// undoes its writes. Two kinds of error stop the replica instead: a failure of tx itself, and an error from
	// NewerVersionError.
	Apply(tx Tx, c ProposalContext, body []byte) (result []byte, change any, err error)

	// Event reports a fact that has just changed, in the same transaction. An error undoes the fact's change.
	Event(tx Tx, c ProposalContext, e MembershipEvent) (change any, err error)
}

// MembershipEvent is a fact that concerns parts: SessionEnded or MembersChanged.
type MembershipEvent interface{ event() }

// SessionEnded reports that a session will never propose again, so a part frees everything that the session holds.
type SessionEnded struct {
	Session   uint64
	Inherited bool // the proposal's session gets its file locks
}

// MembersChanged lists all current members, sorted by ID, including those declared lost.
type MembersChanged struct{ Members []cluster.Member }

func (SessionEnded) event()   {}
func (MembersChanged) event() {}

// ClusterChangeSummary lists the changes of a proposal with TagFacts.
type ClusterChangeSummary struct {
	Members  bool     // a member was added, changed or removed
	Tokens   bool     // a token was created, used or revoked
	Genesis  bool     // the cluster began
	Opened   uint64   // session that was opened; 0: none
	Ended    []uint64 // sessions that ended
	Level    uint32   // format level that began; 0: none
	DataKeys bool     // the cluster has a new data key
	Absences bool     // a member went away, came back, or has other maintenance
	Admitted *cluster.Member
	Removed  *cluster.Member
	NonAdmin bool // a member without the role admin was changed
}
