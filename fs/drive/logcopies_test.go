package drive

import (
	"context"
	"errors"
	"testing"
	"time"

	"dfs/blockstore/placement"
	"dfs/cluster/raft"
	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/latency"
)

// followerLog is the log as a third peer sees it, which does not lead.
type followerLog struct{ status raft.Status }

func (l followerLog) Status() raft.Status { return l.status }

func (followerLog) AwaitMatch(ctx context.Context, _ cluster.PeerID, _ uint64) (uint64, error) {
	<-ctx.Done()
	return 0, nil
}

// An fsync on a laptop awaits entry 10 of term 2 on the second server.
func TestFsyncAwaitsSecondLogWhileItMakesProgress(t *testing.T) {
	voter, second, laptop := cluster.PeerID{1}, cluster.PeerID{2}, cluster.PeerID{3}
	const never = time.Hour
	for name, tc := range map[string]struct {
		perEntry, silentAfter, cutOffAfter time.Duration
		term                               uint64
		copies                             uint8
		leaderless, stalled                bool
		loaded                             bool
		want                               time.Duration
		wantErr                            error
	}{
		"slow is awaited":      {perEntry: 20 * time.Second, term: 2, want: 200 * time.Second},
		"one copy":             {perEntry: never, term: 2, copies: 1},
		"stalled":              {perEntry: never, term: 2, stalled: true},
		"goes away":            {perEntry: never, term: 2, silentAfter: 5 * time.Second, want: 5 * time.Second},
		"a full link":          {perEntry: time.Second, term: 2, silentAfter: 1, loaded: true, want: 10 * time.Second},
		"stands still":         {perEntry: never, term: 2, want: logStuckAfter},
		"entries of old terms": {perEntry: time.Second, term: 1, want: 10*time.Second + logStuckAfter},
		"the voter has died": {
			perEntry:    never,
			term:        2,
			leaderless:  true,
			cutOffAfter: time.Minute,
			want:        time.Minute,
			wantErr:     fault.CutOff,
		},
	} {
		clocktest.Run(t, func(t *testing.T) {
			start := time.Now()
			hasElapsed := func(d time.Duration) bool { return d > 0 && time.Since(start) >= d }
			status := raft.Status{Self: laptop, Term: 2, Voters: []cluster.PeerID{voter}}
			if !tc.leaderless {
				status.Leader = voter
			}

			members := cluster.NewView(laptop, 1, []cluster.Peer{
				{Member: cluster.Member{ID: voter}},
				{Member: cluster.Member{ID: second}, Stalled: tc.stalled},
				{Member: cluster.Member{ID: laptop, NoStore: true}},
			})
			waiter := &LogReplicaWaiter{
				Log:     followerLog{status: status},
				Stretch: latency.Unscaled,
				Members: func() cluster.View { return members },
				Silent:  func(cluster.PeerID) bool { return hasElapsed(tc.silentAfter) },
				Loaded:  func(cluster.PeerID) bool { return tc.loaded },
				TailOf: func(context.Context, cluster.PeerID) (raft.LogTail, error) {
					return raft.LogTail{
						Last: min(10, uint64(time.Since(start)/tc.perEntry)),
						Term: tc.term,
					}, nil
				},
				CutOff: func() error {
					if hasElapsed(tc.cutOffAfter) {
						return fault.CutOff
					}
					return nil
				},
			}

			for range 2 { // the second fsync does not wait again
				err := waiter.SecureNames(t.Context(), 10, placement.Layout{Copies: tc.copies})
				if took := time.Since(start).Truncate(time.Second); took != tc.want || !errors.Is(err, tc.wantErr) {
					t.Errorf("%s: %v after %v", name, err, took)
				}
			}
		})
	}
}

// One late answer, long after a wait that was interrupted, does not let an fsync do without the second log.
func TestInterruptedWaitIsNoStall(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		waiter := &LogReplicaWaiter{Stretch: latency.Unscaled}
		id := cluster.PeerID{2}
		waiter.noteLag(id, 9)
		for i, step := range []struct {
			pause time.Duration
			want  bool
		}{{time.Hour, false}, {logStuckAfter, true}, {time.Hour, true}} {
			time.Sleep(step.pause)
			if waiter.noteLag(id, 0) != step.want {
				t.Errorf("look %d: stalled should be %v", i, step.want)
			}
		}
	})
}
