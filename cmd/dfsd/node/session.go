package node

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"dfs/cluster/fault"
	"dfs/cluster/state"
)

const (
	sessionPoll = 20 * time.Millisecond // pause between two looks for a session
	openWithin  = 5 * time.Second       // after this time, presence continues while the session is still being opened
	openAgain   = 30 * time.Second
)

// incarnation is the session in which this daemon proposes ops. Usually it lasts as long as the process. But the leader
// ends the session if the process is silent for sessionExpiry, for example because it is frozen or cut off. A session
// with locks ends sooner, after lockExpiry or waitedExpiry. The session's locks are then freed, and its pending
// proposals are refused. The daemon begins a new session, and keeps its mount and its open files.
type incarnation struct {
	id atomic.Uint64
	// skips counts the installed snapshots. A snapshot skips a part of the log, so the outcome of ops in that part is
	// unknown.
	skips atomic.Uint64
	begun atomic.Bool // the session is open, and is renewed until it ends

	// Used only by presence.
	number uint64    // orders the incarnations of this peer
	asked  time.Time // when the newest session was requested; zero: it is open
}

// wait returns when the present session is open.
func (i *incarnation) wait(ctx context.Context, s *stateLog) error {
	tick := time.NewTicker(sessionPoll)
	defer tick.Stop()
	for {
		err := s.facts(func(v state.View) error {
			_, err := v.Session(i.id.Load())
			return err
		})
		if !errors.Is(err, fault.NotExist) && !errors.Is(err, errFetching) {
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fault.Because("wait for a session", fault.Timeout, ctx.Err())
		}
	}
}

// entryFull is the pause before an op whose log entry was full is proposed again.
const entryFull = 5 * time.Millisecond
