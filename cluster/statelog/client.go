// Package statelog is a peer's access to the replicated state and its log. A Client reads the local copy, proposes
// facts, and waits until an index is applied or released. It also has the daemon's session, and ends waiting changes
// when the peer is cut off. Package fs/drive adds the ops of the file system.
package statelog

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"dfs/cluster/raft"
	"dfs/cluster/state"
	"dfs/net/clock"
	"dfs/net/fault"
)

// keyTries is how often a fact with wrapped keys is made anew, because keys or members have changed meanwhile.
const keyTries = 8

// ProposeKeys proposes the fact that decide makes from the newest state, unless that is nil. After a conflict this peer
// has applied the change that came between, so decide is asked again.
func (s *Client) ProposeKeys(ctx context.Context, decide func(state.View) (state.ClusterFactOp, error)) (raw []byte,
	err error) {
	for range keyTries {
		var f state.ClusterFactOp
		err = s.ReadFacts(func(v state.View) (err error) {
			f, err = decide(v)
			return err
		})
		if err != nil || f == nil {
			return nil, err
		}
		if raw, err = s.Propose(ctx, f); !errors.Is(err, fault.Conflict) {
			break
		}
	}
	return raw, err
}

// EndTimeout is the time limit for telling the others that this daemon ends.
const EndTimeout = time.Second

// EntryFullDelay is the pause before an op whose log entry was full is proposed again.
const EntryFullDelay = 5 * time.Millisecond

// Client reads this peer's copy of the replicated state, and proposes facts to the log.
type Client struct {
	Group    *raft.Group
	Machine  *state.Machine
	Releases *ReleaseTracker
	Applied  *AppliedIndex // index up to which the log is applied here
	CutOff   *PartitionWriteGuard
	Session  *Session
	Cramped  atomic.Bool // the voters' disks are nearly full, so ops that need space are refused

	lastRefusal atomic.Pointer[time.Time] // when that last happened
}

// ErrFetching says that this peer has no state yet.
var ErrFetching = fault.New("state", fault.Busy, "the state is being fetched from the others")

// ReadFacts calls fn with the newest members, tokens and sessions. It returns ErrFetching while there is no state.
func (s *Client) ReadFacts(fn func(state.View) error) error {
	r, index := s.Machine.At(0)
	defer r.Close()
	if index == 0 {
		return ErrFetching
	}
	return fn(state.NewView(r))
}

// Sessions returns the sessions that have not ended, oldest first.
func (s *Client) Sessions() (sessions []state.Session, err error) {
	err = s.ReadFacts(func(v state.View) (err error) {
		sessions, err = v.Sessions()
		return err
	})
	return sessions, err
}

// Propose sends a state.ClusterFactOp through the log: an op about the cluster itself, such as its members, tokens or
// sessions.
func (s *Client) Propose(ctx context.Context, f state.ClusterFactOp) ([]byte, error) {
	body := state.Encode(f)
	return retryWhileBusy(ctx, func() ([]byte, error) {
		_, raw, err := s.Group.Propose(ctx, body)
		return raw, err
	})
}

// retryWhileBusy calls the given function, which proposes a state.ClusterFactOp, and returns the decoded result. It
// calls the function again after fault.Busy, which means that the log entry had no room for more changes.
func retryWhileBusy(ctx context.Context, propose func() ([]byte, error)) ([]byte, error) {
	for {
		raw, err := propose()
		if err == nil {
			raw, err = state.DecodeResult(raw)
		}
		if !errors.Is(err, fault.Busy) {
			return raw, err
		}
		clock.Sleep(ctx, EntryFullDelay) // if ctx has ended, the next try returns its error
	}
}
