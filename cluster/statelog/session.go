package statelog

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"sync/atomic"
	"time"

	"dfs/cluster/state"
	"dfs/net/clock"
	"dfs/net/fault"
)

const (
	SessionPoll = 20 * time.Millisecond // pause between two checks for a session
	// after this time, presence continues while the session is still being opened
	OpenTimeout    = 5 * time.Second
	OpenRetryDelay = 30 * time.Second
)

// Session is the session in which this daemon proposes ops. Usually it lasts as long as the process. But the leader
// ends the session if the process is silent for long, for example because it is frozen or cut off. A session
// with locks ends sooner; drive.LeaderDuties decides. The session's locks are then freed, and its pending
// proposals are refused. The daemon begins a new session, and keeps its mount and its open files.
type Session struct {
	ID atomic.Uint64
	// Snapshots counts the installed snapshots. A snapshot skips a part of the log, so the outcome of ops in that part
	// is unknown.
	Snapshots atomic.Uint64
	Begun     atomic.Bool // the session is open, and is renewed until it ends

	// Used only by the goroutine that opens and renews the session.
	Number uint64    // orders the incarnations of this peer
	Asked  time.Time // when the newest session was requested; zero: it is open
}

// Wait returns when the present session is open.
func (i *Session) Wait(ctx context.Context, s *Client) error {
	tick := time.NewTicker(SessionPoll)
	defer tick.Stop()
	for {
		err := s.ReadFacts(func(v state.View) error {
			_, err := v.Session(i.ID.Load())
			return err
		})
		if !errors.Is(err, fault.NotExist) && !errors.Is(err, ErrFetching) {
			return err
		}
		if !clock.Await(ctx, tick.C) {
			return fault.WrapKind("wait for a session", fault.Timeout, ctx.Err())
		}
	}
}

// RandomSession returns a number that no other session has, and that is not 0.
func RandomSession() uint64 { return Random() | 1 }

// Random returns a number that cannot be predicted.
func Random() uint64 {
	var b [8]byte
	rand.Read(b[:])
	return binary.BigEndian.Uint64(b[:])
}
